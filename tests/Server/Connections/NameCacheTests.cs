using System.Net;
using System.Net.Sockets;
using Diststore.Server.Connections.Cluster;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Connections;

public sealed class NameCacheTests
{
    private static readonly IPAddress[] Old = [IPAddress.Parse("10.0.0.1")];
    private static readonly IPAddress[] New = [IPAddress.Parse("10.0.0.2")];

    private readonly TestTime _time = new();
    private readonly NameCache _names;
    private Task<IPAddress[]> _answer = Task.FromResult(Old);
    private int _lookUps;

    public NameCacheTests() => _names = new NameCache(LookUpAsync, _time);

    [Fact]
    public async Task A_slow_name_server_delays_no_call_is_reported_and_its_late_answer_counts()
    {
        await ResolveAsync();
        var late = new TaskCompletionSource<IPAddress[]>();
        _answer = late.Task;
        Assert.Equal(Old, await ResolveAsync());
        Assert.Empty(_names.Warnings);

        await _time.FireAsync(NameCache.SlowLookUp);
        await Eventually.TrueAsync(() => _names.Warnings.Count == 1);
        Assert.Equal(Old, await ResolveAsync());
        Assert.Equal(2, _lookUps);

        late.SetResult(New);
        await Eventually.TrueAsync(() => _names.ProblemOf("a") is null);
        _answer = new TaskCompletionSource<IPAddress[]>().Task;
        Assert.Equal(New, await ResolveAsync());
        Assert.Single(_names.Warnings);
    }

    [Theory]
    [InlineData(SocketError.TryAgain, 1)]
    [InlineData(SocketError.HostNotFound, 0)]
    public async Task A_failure_keeps_the_address_and_only_that_of_the_server_is_reported(
        SocketError error,
        int warnings
    )
    {
        await ResolveAsync();
        _answer = Task.FromException<IPAddress[]>(new SocketException((int)error));
        Assert.Equal(Old, await ResolveAsync());
        Assert.Equal(warnings, _names.Warnings.Count);

        _answer = Task.FromResult(New);
        Assert.Equal(New, await ResolveAsync());
        Assert.Empty(_names.Warnings);
    }

    [Fact]
    public async Task The_warning_ends_if_the_name_is_no_longer_used()
    {
        _answer = Task.FromException<IPAddress[]>(new SocketException((int)SocketError.TryAgain));
        Assert.Empty(await ResolveAsync());
        Assert.Single(_names.Warnings);
        _time.Advance(NameCache.WarningLifetime);
        Assert.Empty(_names.Warnings);
    }

    private Task<IPAddress[]> ResolveAsync()
    {
        _time.Advance(NameCache.RenewalPause);
        return _names.ResolveAsync("a").WaitAsync(Eventually.Timeout);
    }

    private Task<IPAddress[]> LookUpAsync(string host)
    {
        _lookUps++;
        return _answer;
    }
}
