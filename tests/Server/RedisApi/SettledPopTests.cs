using System.Net;
using System.Net.Sockets;
using Diststore.RedisApi;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>An element stays popped if its client has shown that it has the element.</summary>
public sealed class SettledPopTests : IAsyncLifetime
{
    private static readonly TimeSpan Stall = TimeSpan.FromSeconds(1.5);

    private readonly TestTime _time = new();
    private RedisTestServer _server = null!;
    private Wire _other = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync(portTime: _time, nodeTime: new TestTime { HasSystemTimers = true });
        _other = await _server.ConnectAsync();
    }

    public async ValueTask DisposeAsync()
    {
        _other.Dispose();
        await WaitUntilDecidedAsync();
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task A_client_that_resets_after_each_pop_gets_each_job_once()
    {
        int[] jobs = [.. Enumerable.Range(0, 20)];
        await _other.AskAsync($"RPUSH k {string.Join(' ', jobs)}");

        foreach (int job in jobs)
        {
            using TcpClient socket = await ConnectAsync();
            using var worker = new Wire(socket);

            // After these round trips, the client's machine delays its acknowledgements.
            for (int i = 0; i < 3; i++)
            {
                await worker.AskAsync("PING");
            }

            string reply = await worker.AskAsync("BLPOP k 0");
            socket.Client.Close(timeout: 0);
            await WaitUntilDecidedAsync();
            Assert.Equal($"[k {job}]", reply);
        }
    }

    [Theory]
    [InlineData("", "[]")]
    [InlineData("a long wait", "[a]")] // as for a worker whose machine has restarted
    [InlineData("a stall", "[a]")]
    [InlineData("a FIN", "[a]")]
    public async Task A_reset_acknowledges_only_a_prompt_reply(string before, string left)
    {
        Needs.Linux("IP_MINTTL");
        using TcpClient socket = await ConnectAsync();
        using var worker = new Wire(socket);
        await worker.WriteAsync(Wire.Encode("BLPOP k 0"));
        await Eventually.TrueAsync(() => _server.RedisServices.Waiters.Count > 0);
        DropIncomingPackets(socket.Client);
        for (int i = 0; i < 10 && before == "a long wait"; i++)
        {
            _time.Advance(StallMonitor.Period);
            _time.FireAll(StallMonitor.Period);
        }

        await _other.AskAsync("RPUSH k a");
        await Eventually.TrueAsync(() =>
            _server
                .Services.GetRequiredService<ConnectionLimit>()
                .OpenConnections.All(static c => c.Stats.SentBytes > 0)
        );
        await _other.AskAsync("PING"); // the reply leaves the socket meanwhile
        _time.Advance(before == "a stall" ? Stall : TimeSpan.Zero);
        if (before == "a FIN")
        {
            socket.Client.Shutdown(SocketShutdown.Send);
        }

        socket.Client.Close(timeout: 0);

        await WaitUntilDecidedAsync();
        Assert.Equal(left, await _other.AskAsync("LRANGE k 0 -1"));
    }

    [Theory]
    [InlineData("own", "RPUSH s permit", "[permit]")]
    [InlineData("own", "RPUSH s another", "[another]")]
    [InlineData("own", "DEL s", "[]")]
    [InlineData("own", "MULTI, LPUSH s permit, EXEC", "[permit]")]
    [InlineData("own", "EVAL return(redis.call('rpush',KEYS[1],'permit')) 1 s", "[permit]")]
    [InlineData("other", "RPUSH s permit", "[permit]")]
    [InlineData("other", "MULTI, HDEL holders a, lpush s permit, EXEC", "[permit]")]
    [InlineData("own", "MULTI, LLEN s, DEL empty, EXEC", "[permit]")] // returns
    [InlineData("own", "LSET s 0 x", "[permit]")] // fails, so the element returns
    [InlineData("other", "RPUSH s another", "[permit another]")]
    [InlineData("other", "RPUSH elsewhere permit", "[permit]")]
    [InlineData("other", "DEL s", "[permit]")]
    public async Task A_stall_returns_no_element_whose_client_has_gone_on(string writer, string writes, string left)
    {
        using Wire holder = await _server.ConnectAsync();
        await holder.SendAsync("RPUSH s permit", "BLPOP empty s 0");

        await (writer == "own" ? holder : _other).SendAsync(writes.Split(", "));
        _time.Advance(Stall);
        holder.Dispose();

        await WaitUntilDecidedAsync();
        Assert.Equal(left, await _other.AskAsync("LRANGE s 0 -1"));
    }

    [Theory]
    [InlineData("2", "RPUSH s a", "BLPOP s 0")]
    [InlineData("3", "RPUSH s a b", "BLMPOP 0 1 s LEFT COUNT 2")]
    [InlineData("3", "ZADD s 1 a", "BZPOPMIN s 0")]
    public async Task A_delete_by_the_client_leaves_no_copy_that_a_crash_could_return(
        string protocol,
        string push,
        string pop
    )
    {
        using Wire holder = await _server.ConnectAsync();
        await holder.SendAsync($"HELLO {protocol}", "SELECT 3", push, pop);

        await holder.AskAsync("DEL s");

        await WaitUntilDecidedAsync();
        Assert.Empty(await _server.KeysAsync());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task One_push_settles_one_pop(bool isOwn)
    {
        using Wire first = await _server.ConnectAsync();
        using Wire second = await _server.ConnectAsync();
        await first.SendAsync("RPUSH s permit permit", "BLPOP s 0");
        await second.AskAsync("BLPOP s 0");

        await (isOwn ? second : _other).AskAsync("RPUSH s permit");
        _time.Advance(Stall);
        first.Dispose();
        second.Dispose();

        await WaitUntilDecidedAsync();
        Assert.Equal("[permit permit]", await _other.AskAsync("LRANGE s 0 -1"));
    }

    [Theory]
    [InlineData("BLPOP s 0, DEL s")]
    [InlineData("BLPOP s 0")]
    public async Task A_write_that_was_sent_before_the_reply_settles_nothing(string own)
    {
        using Wire worker = await _server.ConnectAsync();
        Task<string[]> replies = worker.SendAsync(own.Split(", "));
        await Eventually.TrueAsync(() => _server.RedisServices.Waiters.Count > 0);

        await _other.AskAsync("RPUSH s job");
        await replies;
        _time.Advance(Stall);
        worker.Dispose();

        await WaitUntilDecidedAsync();
        Assert.Equal("[job]", await _other.AskAsync("LRANGE s 0 -1"));
    }

    // The socket then acknowledges nothing, because packets arrive with a lower TTL. A socket filter would need root.
    private static void DropIncomingPackets(Socket socket)
    {
        const int MinTtlOption = 21;
        socket.SetRawSocketOption((int)SocketOptionLevel.IP, MinTtlOption, BitConverter.GetBytes(255));
    }

    private async Task<TcpClient> ConnectAsync()
    {
        var socket = new TcpClient { NoDelay = true };
        await socket.ConnectAsync(IPAddress.Loopback, _server.Port);
        return socket;
    }

    private Task WaitUntilDecidedAsync() =>
        Eventually.TrueAsync(async () =>
        {
            _time.FireAll(WaitTimes.PopCheckPeriod);
            _time.FireAll(WaitTimes.RetryPause);
            return await _server.UnackedPopsAsync() is [];
        });
}
