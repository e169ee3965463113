using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.RedisApi;
using Diststore.RedisApi.Cluster;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>An element that a blocking pop has taken reaches its client, or goes back.</summary>
[Trait("Category", "long")]
public sealed class UnackedPopTests
{
    private const int Dropped = 69; // event id of the log

    private static readonly WaitTimes Times = RedisTestServer.Times;
    private static readonly TimeSpan Tick = WaitTimes.PopCheckPeriod;
    private static readonly TimeSpan RestOfAckDelay = WaitTimes.AckDelay - WaitTimes.AckDelayAtStop;

    // Stands still. Otherwise the primary would requeue the pops of a slow test.
    private readonly TestTime _nodeTime = new() { HasSystemTimers = true };

    [Fact]
    public async Task The_elements_of_a_dead_process_go_back_to_their_ends_also_after_a_delete_and_in_a_full_store()
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            settings: static usual => usual with { DataMaxBytes = 100_000 },
            nodeTime: time
        );
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("RPUSH l a b c d e", "RPUSH deleted a b", "ZADD z 1 a 2 b 3 c", "RPUSH text a");
        await client.AskAsync($"SET cache {new string('x', 100_000)}");
        string[] pops = ["BLMPOP 0 1 l LEFT COUNT 2", "BRPOP l 0", "BLPOP deleted 0", "BZPOPMAX z 0", "BLPOP text 0"];
        for (int i = 0; i < pops.Length; i++)
        {
            await server.RunElsewhereAsync(pops[i], attemptId: $"0/{i}");
        }

        Assert.Equal(
            ["[c d]", ":1", "+OK"],
            await client.SendAsync("LRANGE l 0 -1", "DEL deleted", "RENAME cache text")
        );

        await time.AdvanceUntilAsync(async () => await server.UnackedPopsAsync() is []);
        Assert.Equal(
            ["[a b c d e]", "[a]", "[a 1 b 2 c 3]", "+string"],
            await client.SendAsync("LRANGE l 0 -1", "LRANGE deleted 0 -1", "ZRANGE z 0 -1 WITHSCORES", "TYPE text")
        );
    }

    [Theory]
    [InlineData("RPUSH a x", "BLPOP a 0", "lpush")]
    [InlineData("LPUSH a x y", "BLMPOP 0 1 a RIGHT COUNT 2", "rpush")]
    [InlineData("ZADD a 1 x", "BZPOPMIN a 0", "zadd")]
    public async Task A_requeue_emits_the_event_of_a_push(string push, string pop, string expected)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _nodeTime);
        using Wire client = await server.ConnectAsync();
        using Wire subscriber = await server.ConnectAsync();
        await client.SendAsync(push, "CONFIG SET notify-keyspace-events Klz");
        await server.RunElsewhereAsync(pop, attemptId: "0/a");
        await subscriber.AskAsync("SUBSCRIBE __keyspace@0__:a");

        await server.RedisServices.Pops.AckOrRequeueAsync("0/a", isDelivered: Task.FromResult(false), age: default);

        Assert.Equal($"[message __keyspace@0__:a {expected}]", await subscriber.ReadAsync());
    }

    [Fact]
    public async Task The_metric_counts_a_requeued_pop_and_no_delivered_one()
    {
        await using ServiceProvider services = new ServiceCollection().AddMetrics().BuildServiceProvider();
        IMeterFactory meters = services.GetRequiredService<IMeterFactory>();
        long requeued = 0;
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Name == "diststore.pops.requeued" && instrument.Meter.Scope == meters)
            {
                listener.EnableMeasurementEvents(instrument);
            }
        };
        listener.SetMeasurementEventCallback<long>((_, value, _, _) => Interlocked.Add(ref requeued, value));
        listener.Start();
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _nodeTime, meters: meters);
        await server.RunElsewhereAsync("RPUSH a x y");
        await server.RunElsewhereAsync("BLPOP a 0", attemptId: "0/a");
        await server.RunElsewhereAsync("BLPOP a 0", attemptId: "0/b");

        await server.RedisServices.Pops.AckOrRequeueAsync("0/a", isDelivered: Task.FromResult(true), age: default);
        await server.RedisServices.Pops.AckOrRequeueAsync("0/b", isDelivered: Task.FromResult(false), age: default);

        Assert.Equal(1, requeued);
    }

    [Fact]
    public async Task A_member_that_was_added_again_keeps_its_new_score_and_the_log_says_so()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _nodeTime);
        using Wire client = await server.ConnectAsync();
        await client.AskAsync("ZADD z 1 a 2 b");
        await server.RunElsewhereAsync("BZMPOP 0 1 z MIN COUNT 2", attemptId: "0/a");
        await client.AskAsync("ZADD z 7 a");

        await server.RedisServices.Pops.AckOrRequeueAsync("0/a", isDelivered: Task.FromResult(false), age: default);

        Assert.Equal("[b 2 a 7]", await client.AskAsync("ZRANGE z 0 -1 WITHSCORES"));
        Assert.Contains("* has the member again", Assert.Single(server.Log.AllOf(Dropped)), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(1500, 1, 1000)]
    [InlineData(4, 900_000, 2)]
    public async Task A_pop_takes_only_what_one_step_can_put_back(int count, int bytes, int expected)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _nodeTime);
        using Wire client = await server.ConnectAsync();
        await client.SendAsync(Enumerable.Range(0, count).Select(i => $"ZADD z {i} {i}{new string('x', bytes)}"));

        await server.RunElsewhereAsync("BZMPOP 0 1 z MIN COUNT 1000000", attemptId: "0/a");
        Assert.Equal($":{count - expected}", await client.AskAsync("ZCARD z"));

        await server.RedisServices.Pops.AckOrRequeueAsync("0/a", isDelivered: Task.FromResult(false), age: default);
        Assert.Equal($":{count}", await client.AskAsync("ZCARD z"));
    }

    [Theory]
    [InlineData(1000, 12)]
    [InlineData(100_000, 1)]
    public async Task A_whole_ack_delay_rewrites_a_large_job_only_once(int bytes, int rewrites)
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: time);
        await server.RunElsewhereAsync($"RPUSH k {new string('x', bytes)}");
        await server.RunElsewhereAsync("BLPOP k 0", attemptId: "0/a", Times.VisibilityTimeout);
        var scan = new HeaderScan(UnackedPops.KeyOf(""), After: null, ListQuery.MaxLimit, int.MaxValue);
        HashSet<LogPosition> versions = [];

        for (TimeSpan waited = TimeSpan.Zero; waited < WaitTimes.AckDelay; waited += Times.PopExtension)
        {
            time.Advance(Times.PopExtension);
            Command[] extension = [new ExtendAckDeadline("0/a", Times.VisibilityTimeout)];
            await server.Node.WriteAsync(new CommandRequest([extension]));
            versions.Add(Assert.Single((await server.Stored.ScanHeadersAsync(scan)).Headers).Version);
        }

        Assert.Equal(rewrites, versions.Count);
        await time.AdvanceUntilAsync(async () => await server.KeysAsync() is ["k"]);
    }

    [Fact]
    public async Task A_flush_deletes_the_unacked_pops_of_its_database_in_steps()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(allowsFlush: true, nodeTime: _nodeTime);
        using Wire client = await server.ConnectAsync();
        foreach (string id in (string[])["0/a", "10/a", "1/a", "1/b", "1/c", "1/d", "1/e", "1/f"])
        {
            await client.AskAsync($"RPUSH l {new string('x', 900_000)}");
            await server.RunElsewhereAsync("BLPOP l 0", id);
        }

        Assert.Equal(["+OK", "+OK"], await client.SendAsync("SELECT 1", "FLUSHDB"));
        Assert.Equal(["0/a", "10/a"], await server.UnackedPopsAsync());
        Assert.Equal("+OK", await client.AskAsync("FLUSHALL"));
        Assert.Empty(await server.UnackedPopsAsync());
    }

    [Theory]
    [InlineData(false, true)]
    [InlineData(true, true)]
    [InlineData(false, false)]
    [InlineData(true, false)]
    public async Task Only_a_reply_that_the_clients_machine_has_acknowledged_counts(bool hasTls, bool readsReply)
    {
        using TrialAuthority authority = CertificateFolder.NewAuthority();
        using var folder = new CertificateFolder(authority);
        using X509Certificate2 expected = X509Certificate2.CreateFromPem(File.ReadAllText(folder.Certificate.Path));
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            certificates: folder.Open(checksPeers: false)
        );

        // The server's socket takes the whole reply, but the client's has no room for it.
        const int Bytes = 30_000;
        using var socket = new TcpClient { ReceiveBufferSize = 4096 };
        await socket.ConnectAsync(IPAddress.Loopback, server.Port);
        using var worker = new Wire(socket);
        if (hasTls)
        {
            await worker.BeginTlsAsync(
                new SslClientAuthenticationOptions
                {
                    TargetHost = "localhost",
                    RemoteCertificateValidationCallback = (_, certificate, _, _) => expected.Equals(certificate),
                }
            );
        }

        await worker.AskAsync($"RPUSH k {new string('x', Bytes)}");
        ConnectionStats stats = server.Services.GetRequiredService<ConnectionLimit>().OpenConnections[0].Stats;
        await worker.WriteAsync(Wire.Encode("BLPOP k 0"));
        await Eventually.TrueAsync(() => stats.SentBytes > Bytes);
        if (readsReply)
        {
            await worker.ReadAsync();
        }

        worker.Dispose();

        await Eventually.TrueAsync(async () => await server.UnackedPopsAsync() is []);
        string[] keys = readsReply || !OperatingSystem.IsLinux() ? [] : ["k"];
        Assert.Equal(keys, await server.KeysAsync());
    }

    // Celery leaves a reply unread while it runs its timers. So no silence shows that a worker has its job.
    [Theory]
    [InlineData("another connection sends quick commands")]
    [InlineData("the process is stopped")]
    [InlineData("a write waits, and the process seldom runs")]
    public async Task A_job_returns_if_its_process_dies_seconds_after_the_pop(string meanwhile)
    {
        var time = new TestTime();
        var nodeTime = new TestTime();
        var writes = new ObservedWrites();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: time,
            nodeTime: nodeTime,
            store: writes.StoreOf
        );
        using Wire popping = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        await other.AskAsync("RPUSH k a");
        await popping.WriteAsync(Wire.Encode("BRPOP k 0"));
        await WaitUntilHeldAsync(time);

        switch (meanwhile)
        {
            case "another connection sends quick commands":
                await WorkAsync(server, time, TimeSpan.FromSeconds(4.3));
                break;
            case "the process is stopped":
                time.AdvanceAndFire(TimeSpan.FromSeconds(4.3));
                break;
            default:
                await other.WriteAsync(Wire.Encode("INCR waits"));
                await Eventually.TrueAsync(() => writes.HasWaitingWrite);
                for (int run = 0; run < 18; run++)
                {
                    time.AdvanceAndFire(TimeSpan.FromMilliseconds(450));
                    await Eventually.TrueAsync(() => time.HasTimer(WaitTimes.CheckPeriod));
                }

                writes.MayEnd.SetResult();
                await other.ReadAsync();
                break;
        }

        // The process extends only the pops whose acks are pending. Its clock stops for good at the second extension.
        await WorkUntilAsync(server, time, () => writes.Extensions >= 2);
        await nodeTime.AdvanceUntilAsync(async () => await server.UnackedPopsAsync() is []);
        Assert.Contains("k", await server.KeysAsync());

        // Otherwise the server's stop would wait for the ack delay. The store has no pop any more, and the close
        // removes the session, so only this task shows that the process is done with the pop.
        Task acks = Task.WhenAll(server.RedisServices.Sessions.Values.Select(static session => session.LastPopAck));
        popping.Dispose();
        await Eventually.TrueAsync(() =>
        {
            time.FireAll(Tick);
            time.FireAll(WaitTimes.RetryPause);
            return acks.IsCompleted;
        });
    }

    [Theory]
    [InlineData(3)]
    [InlineData(15)]
    [InlineData(30)]
    public async Task A_job_returns_only_after_its_extension_could_wait_for_the_failover_timeout(int seconds)
    {
        var time = new TestTime();
        var nodeTime = new TestTime();
        WaitTimes times = Times with { FailoverTimeout = TimeSpan.FromSeconds(seconds) };
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            options => options.Limits.FailoverTimeout = new(times.FailoverTimeout),
            portTime: time,
            nodeTime: nodeTime
        );
        using Wire worker = await server.ConnectAsync();
        await worker.SendAsync("RPUSH k a", "BLPOP k 0");
        long popAt = nodeTime.GetTimestamp();

        // The clock of the ports stands still, so no extension arrives.
        await nodeTime.AdvanceUntilAsync(async () => await server.KeysAsync() is ["k"]);

        TimeSpan returnedAfter = nodeTime.GetElapsedTime(popAt);
        worker.Dispose();
        await WaitUntilPopsResolvedAsync(server, time);
        Assert.InRange(returnedAfter, times.PopExtension + times.FailoverTimeout, TimeSpan.MaxValue);
    }

    [Fact]
    public async Task A_pop_whose_reply_was_late_is_extended_at_once()
    {
        var time = new TestTime();
        var writes = new ObservedWrites();
        await using RedisTestServer server = await StartForWorkersAsync(time, writes);
        using Wire worker = await server.ConnectAsync();
        await worker.AskAsync("RPUSH k a");
        Task<string> pop = worker.AskAsync("BLPOP k waits 0");
        await Eventually.TrueAsync(() => writes.HasWaitingWrite);

        time.Advance(Times.PopExtension);
        writes.MayEnd.SetResult();

        Assert.Equal("[k a]", await pop);
        await Eventually.TrueAsync(() =>
        {
            time.FireAll(Tick);
            return writes.Extensions > 0;
        });
        worker.Dispose();
        await WaitUntilPopsResolvedAsync(server, time);
    }

    [Fact]
    public async Task A_long_wait_for_a_job_causes_no_extension()
    {
        var time = new TestTime();
        var writes = new ObservedWrites();
        await using RedisTestServer server = await StartForWorkersAsync(time, writes);
        using Wire worker = await server.ConnectAsync();
        using Wire producer = await server.ConnectAsync();
        Task<string> pop = worker.AskAsync("BLPOP k 0");
        await Eventually.TrueAsync(() => server.RedisServices.Waiters.Count > 0);

        Idle(time, 2 * Times.PopExtension);
        await producer.AskAsync("RPUSH k a");

        Assert.Equal("[k a]", await pop);
        await WaitUntilHeldAsync(time);
        worker.Dispose();
        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal(0, writes.Extensions);
    }

    [Fact]
    public async Task A_worker_that_sends_nothing_has_its_job_after_a_minute()
    {
        var time = new TestTime();
        await using RedisTestServer server = await StartForWorkersAsync(time);
        using Wire worker = await server.ConnectAsync();
        await worker.SendAsync("RPUSH k a", "BLPOP k 0");
        await WaitUntilHeldAsync(time);

        await WorkAsync(server, time, TimeSpan.FromSeconds(59));
        Assert.Single(await server.UnackedPopsAsync());
        long began = time.GetTimestamp();
        await WorkUntilAsync(server, time, () => AreAllDecided(server));

        // The clock can run ahead of the process, which then sets its timers late.
        Assert.InRange(time.GetElapsedTime(began).TotalSeconds, 1, 15);
        Assert.Empty(await server.KeysAsync());
    }

    // Celery records its job on another connection, and RQ on the same one. Both drop the job if that fails.
    [Theory]
    [InlineData("", "closes", "[]")]
    [InlineData("", "pops again", "[]")]
    [InlineData("", "is cut off", "[a]")]
    [InlineData("another connection fails", "closes", "[a]")]
    [InlineData("another connection fails", "pops again", "[]")]
    [InlineData("another connection fails", "works", "[a]")]
    [InlineData("another connection leaves a delayed write", "closes", "[a]")]
    [InlineData("its connection fails", "pops again", "[a]")]
    [InlineData("its connection fails", "works", "[a]")]
    [InlineData("the process stalls for 1 s", "closes", "[a]")]
    [InlineData("the process stalls for 1 s", "pops again", "[]")]
    [InlineData("the process stalls for 1 s", "works", "[a]")]
    [InlineData("the process stalls for 0.5 s", "closes", "[]")]
    public async Task After_a_failure_only_the_next_pop_shows_that_a_worker_has_its_job(
        string failure,
        string worker,
        string left
    )
    {
        var time = new TestTime();
        var writes = new ObservedWrites();
        await using RedisTestServer server = await StartForWorkersAsync(time, writes);
        using Wire popping = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        using Wire reader = await server.ConnectAsync();
        string id = (await popping.SendAsync("CLIENT ID", "RPUSH k a", "BLPOP k 0"))[0][1..];
        await WaitUntilHeldAsync(time);
        await WorkAsync(server, time, TimeSpan.FromSeconds(30));

        switch (failure)
        {
            case "another connection fails" or "its connection fails":
                Wire failing = failure == "its connection fails" ? popping : other;
                Assert.StartsWith("-UNKNOWN", await failing.AskAsync("INCR fails"));
                break;
            case "another connection leaves a delayed write":
                await LeaveDelayedWriteAsync(server, time, other, writes);
                break;
            case "the process stalls for 1 s" or "the process stalls for 0.5 s":
                time.Advance(TimeSpan.FromSeconds(failure.EndsWith("1 s", StringComparison.Ordinal) ? 1 : 0.5));
                break;
        }

        Assert.Single(await server.UnackedPopsAsync());
        switch (worker)
        {
            case "closes":
                popping.Dispose();
                break;
            case "pops again":
                await popping.WriteAsync(Wire.Encode("BLPOP empty 0"));
                break;
            case "is cut off":
                await reader.AskAsync($"CLIENT KILL ID {id}");
                break;
            default:
                await WorkThroughHoldAsync(server, time);
                break;
        }

        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal(left, await reader.AskAsync("LRANGE k 0 -1"));
    }

    [Theory]
    [InlineData(3.8, "[a]")]
    [InlineData(4.2, "[]")]
    public async Task A_failure_before_a_pop_counts_for_four_seconds(double seconds, string left)
    {
        var time = new TestTime();
        await using RedisTestServer server = await StartForWorkersAsync(time);
        using Wire worker = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        await other.SendAsync("RPUSH k a");
        Assert.StartsWith("-UNKNOWN", await other.AskAsync("INCR fails"));
        await WorkAsync(server, time, TimeSpan.FromSeconds(seconds));

        await worker.AskAsync("BLPOP k 0");
        await WaitUntilHeldAsync(time);
        worker.Dispose();

        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal(left, await other.AskAsync("LRANGE k 0 -1"));
    }

    // Celery records its job in a transaction, and exits if that fails.
    [Theory]
    [InlineData("MULTI, HSET unacked tag a, EXEC", "-EXECABORT ", "[a]")]
    [InlineData("EVAL return(redis.call('incr','n')) 0", "OOM ", "[a]")]
    [InlineData("SET result a", "-OOM ", "[a]")]
    [InlineData("EVAL return(redis.error_reply('ROOM\\32taken')) 0", "ROOM taken", "[]")]
    public async Task A_job_returns_if_its_worker_closes_after_OOM(string commands, string error, string left)
    {
        var time = new TestTime();
        await using RedisTestServer server = await StartAtQuotaAsync(time, "RPUSH k a");
        using Wire popping = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        await popping.AskAsync("BLPOP k 0");
        await WaitUntilHeldAsync(time);

        Assert.Contains(error, (await other.SendAsync(commands.Split(", ")))[^1], StringComparison.Ordinal);
        popping.Dispose();

        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal(left, await other.AskAsync("LRANGE k 0 -1"));
    }

    // Celery finishes its running tasks before it exits.
    [Fact]
    public async Task A_job_returns_if_its_worker_closes_minutes_after_OOM()
    {
        var time = new TestTime();
        await using RedisTestServer server = await StartAtQuotaAsync(time, "RPUSH k a");
        using Wire popping = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        await popping.AskAsync("BLPOP k 0");
        await WaitUntilHeldAsync(time);
        Assert.StartsWith("-OOM ", await other.AskAsync("HSET unacked tag a"));

        await WorkAsync(server, time, TimeSpan.FromMinutes(2));
        popping.Dispose();

        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal("[a]", await other.AskAsync("LRANGE k 0 -1"));
    }

    [Fact]
    public async Task A_worker_that_gets_OOM_in_each_job_empties_its_queue()
    {
        var time = new TestTime();
        await using RedisTestServer server = await StartAtQuotaAsync(time, "RPUSH k a b c");
        using Wire worker = await server.ConnectAsync();

        foreach (string job in (string[])["a", "b", "c"])
        {
            Assert.Equal($"[k {job}]", await worker.AskAsync("BLPOP k 0"));
            Assert.StartsWith("-OOM ", await worker.AskAsync("SET result a"));
        }

        await worker.WriteAsync(Wire.Encode("BLPOP k 0"));
        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal(["cache"], await server.KeysAsync());
    }

    [Fact]
    public async Task Without_requeuing_a_semaphore_gains_no_permit()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.Redis.RequeuePops = false,
            nodeTime: _nodeTime
        );
        using Wire holder = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        string id = (await holder.AskAsync("CLIENT ID"))![1..];
        await holder.WriteAsync(Wire.Encode("BLPOP permits 0"));
        await Eventually.TrueAsync(() => server.RedisServices.Waiters.Count > 0);
        await other.AskAsync("RPUSH permits a");
        Assert.Equal("[permits a]", await holder.ReadAsync());

        // No copy exists that the death of the process could bring back.
        Assert.Empty(await server.UnackedPopsAsync());
        await other.AskAsync($"CLIENT KILL ID {id}");

        await Eventually.TrueAsync(() => server.RedisServices.Sessions.Count == 1);
        Assert.Empty(await server.KeysAsync());
    }

    [Theory]
    [InlineData("is killed", "works", "[]")]
    [InlineData("is killed", "closes", "[a]")]
    [InlineData("lags", "works", "[]")]
    [InlineData("lags", "closes", "[a]")]
    public async Task A_disconnected_neighbor_returns_a_job_only_if_its_worker_closes(
        string neighbor,
        string worker,
        string left
    )
    {
        var time = new TestTime();
        await using RedisTestServer server = await StartForWorkersAsync(time);
        using Wire popping = await server.ConnectAsync();
        using Wire dropped = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        string id = (await dropped.SendAsync("CLIENT ID", neighbor == "lags" ? "SUBSCRIBE c" : "PING"))[0][1..];
        await popping.SendAsync("RPUSH k a", "BLPOP k 0");
        await WaitUntilHeldAsync(time);

        string harm = neighbor == "lags" ? $"PUBLISH c {new string('x', 1 << 20)}" : $"CLIENT KILL ID {id}";
        await Eventually.TrueAsync(async () => await other.AskAsync(harm) == ":0");
        await Eventually.TrueAsync(() =>
            server.Services.GetRequiredService<ConnectionLimit>().OpenConnections is [_, _]
        );
        if (worker == "closes")
        {
            popping.Dispose();
        }
        else
        {
            await WorkAsync(server, time, WaitTimes.AckDelay);
            await WorkUntilAsync(server, time, () => time.HasTimer(WaitTimes.AckDelayAfterForcedDisconnect));
            time.FireAll(WaitTimes.AckDelayAfterForcedDisconnect);
        }

        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal(left, await other.AskAsync("LRANGE k 0 -1"));
    }

    [Fact]
    public async Task A_reset_returns_no_job_if_input_has_followed_the_reply()
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time, nodeTime: _nodeTime);
        using Wire other = await server.ConnectAsync();
        using var socket = new TcpClient { LingerState = new LingerOption(enable: true, seconds: 0) };
        await socket.ConnectAsync(IPAddress.Loopback, server.Port);
        using var worker = new Wire(socket);
        await worker.SendAsync("RPUSH k a", "BLPOP k 0");
        await worker.AskAsync("PING");

        socket.Client.Close(timeout: 0);

        await Eventually.TrueAsync(() => server.RedisServices.Sessions.Count < 2);
        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal("[]", await other.AskAsync("LRANGE k 0 -1"));
    }

    [Fact]
    public async Task A_process_that_stops_serves_its_workers_until_their_pops_are_decided_and_hands_out_no_more()
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time, nodeTime: _nodeTime);
        using Wire worker = await server.ConnectAsync();
        await worker.SendAsync("RPUSH k a b", "BLPOP k 0");
        await WaitUntilHeldAsync(time);
        int port = server.Port;

        Task stopping = server.Services.GetRequiredService<IHost>().StopAsync();

        Assert.Equal("+OK", await worker.AskAsync("SET started a"));
        using Wire further = await Wire.ConnectAsync(port);
        Assert.Equal("+OK", await further.AskAsync("SET recorded a"));
        await worker.WriteAsync(Wire.Encode("BLPOP k 0"));
        Task<string?> closed = worker.ReadAsync();
        await Eventually.TrueAsync(() =>
        {
            time.FireAll(Tick);
            return closed.IsCompleted;
        });
        Assert.Null(await closed);
        await WaitUntilPopsResolvedAsync(server, time);
        await stopping;
        Reply<PipelineResult[]> left = await server.Node.QueryAsync(
            new([
                [TestCommands.Parse("LRANGE k 0 -1")],
            ])
        );
        Assert.Equal("*1 $1 b", left.Value![0].Results[0].Text());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(30)]
    public async Task A_process_that_stops_acknowledges_a_running_job_when_that_is_four_seconds_old(int age)
    {
        var time = new TestTime();
        await using RedisTestServer server = await StartForWorkersAsync(time);
        using Wire worker = await server.ConnectAsync();
        await worker.SendAsync("RPUSH k a", "BLPOP k 0");
        await WaitUntilHeldAsync(time);
        await WorkAsync(server, time, TimeSpan.FromSeconds(age));

        server.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
        if (age == 0)
        {
            await WorkAsync(server, time, TimeSpan.FromSeconds(3.8));
            Assert.Single(await server.UnackedPopsAsync());
            time.AdvanceAndFire(StallMonitor.Period);
        }

        await WaitUntilClosingAsync(server, time);
        Assert.Empty(await server.KeysAsync());
    }

    [Fact]
    public async Task A_job_returns_if_its_connection_closes_while_the_process_stops()
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time, nodeTime: _nodeTime);
        using Wire worker = await server.ConnectAsync();
        await worker.SendAsync("RPUSH k a", "BLPOP k 0");
        await WaitUntilHeldAsync(time);

        server.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
        worker.Dispose();

        await WaitUntilClosingAsync(server, time);
        Assert.Equal(["k"], await server.KeysAsync());
    }

    // A gap disconnects subscribers, even if no command fails. Celery then closes its other connections, without
    // reading the reply of its pop. A busy worker does that only after its job.
    [Theory]
    [InlineData("disconnect, pop, close", "[a b c]")]
    [InlineData("pop, disconnect, close", "[a b c]")]
    [InlineData("pop, work, disconnect, idle, pop, close", "[b c]")]
    [InlineData("disconnect, pop, work, idle, pop, close", "[a b c]")]
    [InlineData("pop, work, disconnect, idle, pop, work", "[c]")]
    [InlineData("disconnect, idle, pop, work, pop, close", "[c]")]
    [InlineData("pop, work, disconnect, idle, poll, pop, close", "[c]")]
    public async Task A_job_returns_if_its_worker_may_have_closed_because_its_subscriber_was_disconnected(
        string steps,
        string left
    )
    {
        var time = new TestTime();
        var poll = new TaskCompletionSource<Reply<MessageReply>>();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: time,
            nodeTime: _nodeTime,
            store: node => new SlowStore(node)
            {
                OnExchange = async request =>
                    request is { Kind: MessageRequestKind.Poll, IsUrgent: false }
                        ? await poll.Task
                        : await node.CallBrokerAsync(request),
            }
        );
        using Wire worker = await server.ConnectAsync();
        using Wire subscriber = await server.ConnectAsync();
        using Wire producer = await server.ConnectAsync();
        string id = (await worker.AskAsync("CLIENT ID"))[1..];
        await subscriber.AskAsync("SUBSCRIBE control");
        await producer.AskAsync("RPUSH k a b c");

        foreach (string step in steps.Split(", "))
        {
            switch (step)
            {
                case "pop":
                    await worker.AskAsync("BLPOP k 0");
                    await WaitUntilHeldAsync(time);
                    break;
                case "poll":
                    Task<string> reply = worker.AskAsync("BLPOP empty 1");
                    await Eventually.TrueAsync(() => server.RedisServices.Waiters.Count > 0);
                    await producer.AskAsync($"CLIENT UNBLOCK {id}");
                    Assert.Equal("*-1", await reply);
                    break;
                case "work":
                    Idle(time, WaitTimes.PopLookBack);
                    time.FireAll(WaitTimes.AckDelayAtStop);
                    await Eventually.TrueAsync(() => time.HasTimer(RestOfAckDelay));
                    time.FireAll(RestOfAckDelay);
                    await WaitUntilPopsResolvedAsync(server, time);
                    break;
                case "disconnect":
                    poll.SetResult(new Refusal(RefusalCode.Gone, "gap"));
                    Assert.Null(await subscriber.ReadAsync());

                    // The end of the session records the disconnection once more, which must happen before time passes.
                    await Eventually.TrueAsync(() => server.RedisServices.Sessions.Count == 2);
                    time.Advance(Tick);
                    break;
                case "idle":
                    Idle(time, 2 * WaitTimes.PopLookBack);
                    break;
                default:
                    worker.Dispose();
                    await WaitUntilPopsResolvedAsync(server, time);
                    break;
            }
        }

        Assert.Equal(left, await producer.AskAsync("LRANGE k 0 -1"));
    }

    [Fact]
    public async Task A_job_returns_if_the_node_is_paused_right_after_the_reply_and_the_worker_closes()
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time, nodeTime: _nodeTime);
        using Wire worker = await server.ConnectAsync();
        using Wire producer = await server.ConnectAsync();
        await producer.AskAsync("RPUSH k a");
        await worker.AskAsync("BLPOP k 0");
        await Eventually.TrueAsync(() => time.HasTimer(Tick));

        time.Advance(TimeSpan.FromSeconds(1));
        worker.Dispose();

        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal("[a]", await producer.AskAsync("LRANGE k 0 -1"));
    }

    [Fact]
    public async Task No_job_returns_while_its_reply_is_on_its_way_to_a_worker_that_reads_nothing_for_12_seconds()
    {
        const int Jobs = 200;
        string job = new('x', 200_000);
        var time = new TestTime();
        var writes = new ObservedWrites();
        await using RedisTestServer server = await StartForWorkersAsync(time, writes);
        using Wire producer = await server.ConnectAsync();
        Wire[] workers = await Task.WhenAll(Enumerable.Range(0, Jobs).Select(BeginPopAsync));

        // This pop is the last to become due. Its return shows that the primary has passed all others.
        await producer.AskAsync("RPUSH marker a");
        await server.RunElsewhereAsync("BLPOP marker 0", attemptId: "0/marker", Times.VisibilityTimeout);

        _nodeTime.Advance(TimeSpan.FromSeconds(5));
        time.AdvanceSeconds(5);
        await Eventually.TrueAsync(() =>
        {
            time.FireAll(Tick);
            time.FireAll(WaitTimes.RetryPause); // on a busy machine, the node can time out
            return writes.Extensions >= Jobs;
        });
        _nodeTime.Advance(Times.VisibilityTimeout);
        time.Advance(TimeSpan.FromSeconds(7));
        await Eventually.TrueAsync(async () =>
        {
            // The primary sees its time pass, but the time of day stays before the postponed deadlines.
            _nodeTime.Advance(TimeSpan.FromMilliseconds(100));
            _nodeTime.JumpWall(TimeSpan.FromMilliseconds(-100));
            return await producer.AskAsync("LLEN marker") == ":1";
        });
        await Task.WhenAll(
            workers.Select(
                async (worker, i) =>
                {
                    Assert.Equal($"[{i} {job}]", await worker.ReadAsync());
                    await worker.WriteAsync(Wire.Encode("BLPOP empty 0"));
                }
            )
        );

        await WaitUntilPopsResolvedAsync(server, time);
        Array.ForEach(workers, static worker => worker.Dispose());
        Assert.Equal(["marker"], await server.KeysAsync());

        async Task<Wire> BeginPopAsync(int key)
        {
            var socket = new TcpClient { ReceiveBufferSize = 16 * 1024 };
            await socket.ConnectAsync(IPAddress.Loopback, server.Port);
            var worker = new Wire(socket);
            Assert.Equal(":1", await worker.AskAsync($"RPUSH {key} {job}"));
            await worker.WriteAsync(Wire.Encode($"BLPOP {key} 0"));
            await Eventually.TrueAsync(() => socket.Available > 0);
            return worker;
        }
    }

    [Theory]
    [InlineData("other", 0)]
    [InlineData("own", 200)]
    public async Task Only_a_LOADING_for_the_token_of_the_workers_returns_their_jobs(string token, int returned)
    {
        const int Jobs = 200;
        var time = new TestTime();
        string[] tokens =
        [
            TestConfiguration.Line("workers", "write", "own"),
            TestConfiguration.Line("tenant", "write", "other"),
        ];
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            options => options.UseTokens(tokens),
            portTime: time,
            nodeTime: _nodeTime,
            store: static node => new SlowStore(node) { Locations = new(HasView: false, Primary: null, Others: []) }
        );
        using Wire tenant = await server.ConnectAsync();
        Wire[] workers = await Task.WhenAll(Enumerable.Range(0, Jobs).Select(_ => server.ConnectAsync()));
        await Task.WhenAll(
            workers.Select(static (worker, i) => worker.SendAsync("AUTH own", $"RPUSH {i} a", $"BLPOP {i} 0"))
        );

        // A worker can have its reply before the port has noted the time of that reply.
        await Eventually.TrueAsync(() => time.CountTimers(Tick) >= Jobs);
        string[] replies = await tenant.SendAsync($"AUTH {token}", "SENTINEL MASTERS");
        await WorkThroughHoldAsync(server, time);

        Array.ForEach(workers, static worker => worker.Dispose());
        Assert.StartsWith("-LOADING ", replies[^1], StringComparison.Ordinal);
        Assert.Equal(returned, (await server.KeysAsync()).Length);
    }

    [Theory]
    [InlineData("RPUSH q a", "BLPOP q 0")]
    [InlineData("RPUSH q a b", "BLPOP q 0")]
    [InlineData("ZADD q 1 a", "BZPOPMIN q 0")]
    public async Task An_element_that_returns_keeps_the_expiry_of_its_key(string add, string pop)
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time, nodeTime: _nodeTime);
        using Wire worker = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        string[] replies = await worker.SendAsync("CLIENT ID", add, "EXPIRE q 3000", "PEXPIRETIME q", pop);

        await other.AskAsync($"CLIENT KILL ID {replies[0][1..]}");

        await WaitUntilPopsResolvedAsync(server, time);
        Assert.Equal(replies[3], await other.AskAsync("PEXPIRETIME q"));
    }

    [Fact]
    public async Task Many_unacked_pops_are_deleted_by_few_requests_also_without_replies()
    {
        const int Count = 200;
        int deletions = 0;
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: time,
            nodeTime: _nodeTime,
            store: node => new SlowStore(node)
            {
                OnWrite = async request =>
                {
                    deletions += request.Pipelines[0][0].AllKeys is [] ? 1 : 0;
                    return await node.WriteAsync(request);
                },
            }
        );
        using Wire client = await server.ConnectAsync();
        string pops = string.Concat(Enumerable.Repeat("RPUSH k a\r\nBLPOP k 0\r\n", Count));
        await client.WriteAsync($"CLIENT REPLY OFF\r\n{pops}CLIENT REPLY ON\r\n");
        Assert.Equal("+OK", await client.ReadAsync());
        Assert.Equal(Count, (await server.UnackedPopsAsync()).Length);

        await WaitUntilPopsResolvedAsync(server, time);

        Assert.Equal(1, deletions);
        Assert.Empty(await server.KeysAsync());
    }

    [Theory]
    [InlineData("BLPOP k 0", true, "[k a]", "[b]")]
    [InlineData("BLPOP k 0", false, "[k a]", "[b]")]
    [InlineData("BLPOP k 0.001", true, null, "[a b]")]
    [InlineData("BLMOVE k l LEFT LEFT 0", true, "-UNKNOWN", "[b]")]
    public async Task An_unknown_outcome_loses_nothing_and_is_never_nil(
        string pop,
        bool hasRun,
        string? reply,
        string left
    )
    {
        var time = new TestTime { Runs = true };
        var lost = new LostWrite(time, BlockingTests.IsAttempt) { HasRun = hasRun };
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time, store: lost.StoreOf);
        using Wire worker = await server.ConnectAsync();
        await worker.AskAsync("RPUSH k a b");

        await worker.WriteAsync(Wire.Encode(pop));
        Task<string?> reading = worker.ReadAsync();
        await Eventually.TrueAsync(() => reading.IsCompleted || server.RedisServices.Waiters.Count > 0);
        await (reply is ['[', ..] ? Task.CompletedTask : reading);
        lost.LetFencePass();

        Assert.Equal(reply, (await reading)?.Split(" the ")[0]);
        if (reply is ['[', ..])
        {
            // A close would return the job, because the lost write has made the clock jump, as a stall does.
            await worker.AskAsync("BLPOP empty 0.001");
        }

        worker.Dispose();
        await server.Node.WriteAsync(lost.Request!); // arrives late
        await Eventually.TrueAsync(async () => await server.UnackedPopsAsync() is []);
        using Wire client = await server.ConnectAsync();
        Assert.Equal(left, await client.AskAsync("LRANGE k 0 -1"));
    }

    private Task<RedisTestServer> StartForWorkersAsync(TestTime time, ObservedWrites? writes = null) =>
        RedisTestServer.StartAsync(portTime: time, nodeTime: _nodeTime, store: (writes ?? new()).StoreOf);

    private async Task<RedisTestServer> StartAtQuotaAsync(TestTime time, string push)
    {
        RedisTestServer server = await RedisTestServer.StartAsync(
            settings: static usual => usual with { DataMaxBytes = 100_000 },
            portTime: time,
            nodeTime: _nodeTime
        );
        await server.RunElsewhereAsync(push);
        await server.RunElsewhereAsync($"SET cache {new string('x', 100_000)}");
        return server;
    }

    // Lets time pass without a stall, while another connection sends quick commands.
    private static async Task WorkAsync(RedisTestServer server, TestTime time, TimeSpan duration)
    {
        using Wire other = await server.ConnectAsync();
        for (TimeSpan passed = TimeSpan.Zero; passed < duration; passed += StallMonitor.Period)
        {
            time.AdvanceAndFire(StallMonitor.Period);
            await other.AskAsync("DEL nothing");
        }
    }

    private static Task WorkUntilAsync(RedisTestServer server, TestTime time, Func<bool> condition) =>
        Eventually.TrueAsync(async () =>
        {
            await WorkAsync(server, time, StallMonitor.Period);
            return condition();
        });

    private static async Task WorkThroughHoldAsync(RedisTestServer server, TestTime time)
    {
        await WorkAsync(server, time, WaitTimes.AckDelay);
        await WorkUntilAsync(server, time, () => AreAllDecided(server));
    }

    // Lets time pass without a stall. No other timer fires, so a poll that hangs does not time out.
    private static void Idle(TestTime time, TimeSpan duration)
    {
        for (TimeSpan passed = TimeSpan.Zero; passed < duration; passed += StallMonitor.Period)
        {
            time.Advance(StallMonitor.Period);
            time.FireAll(StallMonitor.Period);
        }
    }

    private static async Task LeaveDelayedWriteAsync(
        RedisTestServer server,
        TestTime time,
        Wire client,
        ObservedWrites writes
    )
    {
        ClientGroup group = server.RedisServices.Sessions.Values.First().Group;
        await client.WriteAsync(Wire.Encode("INCR waits"));
        await Eventually.TrueAsync(() => writes.HasWaitingWrite);
        Idle(time, WaitTimes.DisconnectCheckDelay);
        client.Dispose();

        // The write counts as abandoned only if it still waits when the server handles the close.
        await Eventually.TrueAsync(() => group.LastFailure.Age(time) < TimeSpan.MaxValue);
        writes.MayEnd.SetResult();
        await server.RedisServices.Writes.Calls.Abandoned.Of(group);
    }

    // Waits until the client's machine has acknowledged the reply, and the pop's ack is pending.
    private static Task WaitUntilHeldAsync(TestTime time) =>
        Eventually.TrueAsync(() =>
        {
            time.FireAll(Tick);
            return time.HasTimer(WaitTimes.AckDelayAtStop);
        });

    private static Task WaitUntilPopsResolvedAsync(RedisTestServer server, TestTime time) =>
        Eventually.TrueAsync(async () =>
        {
            time.FireAll(Tick);
            time.FireAll(WaitTimes.RetryPause);

            // A stop waits for the last pops, and their timers fire only here.
            return await server.UnackedPopsAsync() is [] && AreAllDecided(server);
        });

    private static async Task WaitUntilClosingAsync(RedisTestServer server, TestTime time)
    {
        await WaitUntilPopsResolvedAsync(server, time);
        await Eventually.TrueAsync(() =>
        {
            time.FireAll(Tick);
            return server.RedisServices.Cluster.Stopping.IsCancellationRequested;
        });
    }

    private static bool AreAllDecided(RedisTestServer server) =>
        server.RedisServices.Sessions.Values.All(static session => session.LastPopAck.IsCompleted);
}
