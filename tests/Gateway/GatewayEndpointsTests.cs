using System.Net;
using System.Net.Sockets;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Settings.Values;
using Diststore.Tests.Common;

namespace Diststore.Gateway.Tests;

public sealed class GatewayEndpointsTests
{
    private readonly TestTime _time = new();
    private readonly Dictionary<string, string[]> _names = new() { ["both"] = ["::1", "127.0.0.1", "127.0.0.2"] };

    [Fact]
    public async Task All_addresses_of_a_name_are_returned_IPv4_first()
    {
        GatewayEndpoints endpoints = Create("both:30000", "[::2]:30001");
        Assert.Equal(
            ["127.0.0.1:30000", "127.0.0.2:30000", "[::1]:30000", "[::2]:30001"],
            await endpoints.ResolveAsync()
        );
        Assert.Equal("both:30000 (127.0.0.1, 127.0.0.2, ::1), [::2]:30001", endpoints.Description);
    }

    [Fact]
    public async Task A_name_is_resolved_each_time_and_keeps_its_addresses_if_that_fails()
    {
        GatewayEndpoints endpoints = Create("both:1", "late:2");
        Assert.Equal(3, (await endpoints.ResolveAsync()).Length);
        Assert.Contains("late:2 (no such name)", endpoints.Description, StringComparison.Ordinal);

        _names["late"] = ["127.0.0.9"];
        _names["both"] = ["127.0.0.7"];
        _time.Advance(NameCache.RenewalPause);
        Assert.Equal(["127.0.0.7:1", "127.0.0.9:2"], await endpoints.ResolveAsync());

        _names.Remove("both");
        _time.Advance(NameCache.RenewalPause);
        Assert.Equal(["127.0.0.7:1", "127.0.0.9:2"], await endpoints.ResolveAsync());
        Assert.Contains("both:1 (no such name)", endpoints.Description, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_number_of_addresses_per_name_is_limited()
    {
        _names["many"] =
        [
            .. Enumerable.Range(1, 2 * GatewayEndpoints.MaxAddresses).Select(static number => $"127.0.0.{number}"),
        ];
        Assert.Equal(GatewayEndpoints.MaxAddresses, (await Create("many:1").ResolveAsync()).Length);
    }

    private GatewayEndpoints Create(params string[] endpoints) =>
        new(
            [.. endpoints.Select(static text => HostAndPort.TryParse(text, 30000)!)],
            new NameCache(
                name =>
                    _names.TryGetValue(name, out string[]? addresses)
                        ? Task.FromResult(addresses.Select(IPAddress.Parse).ToArray())
                        : Task.FromException<IPAddress[]>(new NoSuchName()),
                _time
            ),
            _time
        );

    private sealed class NoSuchName() : SocketException((int)SocketError.HostNotFound)
    {
        public override string Message => "no such name";
    }
}
