using System.Net;
using System.Net.Sockets;
using Diststore.Cluster.Paxos;
using Diststore.Server.Connections.Cluster;
using Diststore.Silo.Voters;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Silo.Tests;

[Trait("Category", "long")]
public sealed class VoterConnectionsTests
{
    [Fact]
    public async Task A_working_connection_ends_if_its_name_has_moved()
    {
        using var listener = new TcpListener(IPAddress.Loopback, port: 0);
        listener.Start();
        IPAddress[] addresses = [IPAddress.Loopback];
        var names = new NameCache(_ => Task.FromResult(addresses), TimeProvider.System);
        await using ServiceProvider services = new ServiceCollection().BuildServiceProvider();
        using var voters = new VoterConnections(services, names, IPAddress.Loopback, identity: null, isPatient: true);
        Task call = voters.At($"voter.test:{((IPEndPoint)listener.LocalEndpoint).Port}").GetAsync();
        using Socket accepted = await listener.AcceptSocketAsync().WaitAsync(Eventually.Timeout);
        await using var stream = new NetworkStream(accepted);
        await stream.ReadExactlyAsync(new byte[1]);
        await stream.WriteAsync("HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\n\r\n"u8.ToArray());
        await Assert.ThrowsAsync<MetadataUnavailableException>(() => call);
        Task reading = stream.CopyToAsync(Stream.Null);
        Assert.False(reading.IsCompleted);

        addresses = [IPAddress.Parse("127.0.0.2")];

        // A reset counts too. The deadline is below the minute after which HttpClient closes an idle connection.
        await Task.WhenAny(reading).WaitAsync(Eventually.Timeout / 2);
    }
}
