using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>
/// Runs several kinds of hostile Redis clients against one node at the same time. <c>DISTSTORE_REDIS_SETRANGES</c> sets
/// the length of the pipeline that rewrites a value of 4 MiB.
/// </summary>
[Trait("Category", "long")]
[Collection(nameof(Alone))]
public sealed class RedisHostileTests(ITestOutputHelper output)
{
    private const int MiB = 1 << 20;
    private const int MaxValueBytes = 4 * MiB;
    private const int UnreadCommands = 1_000_000;
    private const int Transactions = 32;
    private const int HalfCommands = 300;
    private const int ScriptsAtOnce = 3;

    private const int ClientMemoryMiB = 16;
    private const int CacheMiB = 8; // for the store, and again for the local cache

    // These limits are fixed: the queue of the primary, its batches in memory, and the write buffers of the store.
    private const int QueueMiB = 64;
    private const int BatchesMiB = 32;
    private const int WriteBuffersMiB = 32;

    // Each limit counts four times: values are copied, garbage stays until it is collected, and allocators keep free
    // pages.
    private const int MaxGrowthMiB = 4 * (ClientMemoryMiB + (2 * CacheMiB) + QueueMiB + BatchesMiB + WriteBuffersMiB);

    // One script runs at a time. It has 64 MiB of memory, reads 32 MiB and writes 16 MiB. They count four times too.
    private const int MaxScriptsGrowthMiB = 4 * (64 + 32 + 16);

    // The requests of each well-behaved client between two steps of the test.
    private const int RequestsPerStep = 20;

    private static readonly IPAddress Address = IPAddress.Parse("127.1.2.1");
    private static readonly string Kept = new('k', 1000);

    private readonly int _port = Ports.Free(1, [Address])[0];
    private readonly ConcurrentQueue<Wire> _connections = new();
    private int _unreadSent; // interlocked

    [Fact]
    public Task Other_clients_are_answered_and_memory_is_bounded() => CheckAsync(AttackAsync, MaxGrowthMiB);

    [Fact]
    public Task Hostile_scripts_end_with_their_reason_beside_other_clients() =>
        CheckAsync(_ => RunScriptsAsync(), MaxScriptsGrowthMiB);

    private async Task CheckAsync(Func<GoodClient[], Task> attack, int maxGrowthMiB)
    {
        // With AllowFlush, the browser's FLUSHALL would take effect if the node read it.
        string[] settings =
        [
            $"Redis:Port={_port}",
            "Redis:AllowFlush=true",
            "Redis:MaxCommandTime=00:00:00", // a large command may hold up the other clients
            $"Limits:MaxClientMemory={ClientMemoryMiB} MiB",
            $"Data:CacheBytes={CacheMiB} MiB",
            $"LocalCache:MaxBytes={CacheMiB} MiB",
        ];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 1, Settings = settings }
        );
        SiloProcess node = cluster[1];
        await node.Http.PutUntilDoneAsync("kept", Kept, cluster.Tails);
        using Wire wire = await Wire.ConnectAsync(_port, Address);
        using var stop = new CancellationTokenSource();
        GoodClient[] good =
        [
            new("Redis", value => UseRedisAsync(wire, value), stop.Token),
            new("HTTP", value => UseHttpAsync(node.Http, value), stop.Token),
        ];
        try
        {
            await WaitForRequestsAsync(good);
            long before = node.Process.MemoryMiB("VmRSS");
            await attack(good);
            await stop.CancelAsync();
            await Task.WhenAll(good.Select(static client => client.Running));

            long peak = node.Process.MemoryMiB("VmHWM");
            output.WriteLine(
                $"resident memory: {before} MiB before, {peak} MiB at most, the bound is {before + maxGrowthMiB} MiB"
            );
            Array.ForEach(good, client => output.WriteLine($"{client}"));
            Assert.All(good, static client => Assert.Empty(client.Failures));
            Assert.InRange(peak, 0, before + maxGrowthMiB);
            Assert.Equal(Kept, await wire.AskAsync("GET kept"));
            Assert.Equal(":0", await wire.AskAsync("EXISTS half script"));
        }
        finally
        {
            await stop.CancelAsync();
            Array.ForEach([.. _connections], static connection => connection.Dispose());
        }
    }

    private static async Task<string?> UseRedisAsync(Wire wire, string value) =>
        await wire.SendAsync($"SET redis {value}", "GET redis") is var replies && replies.SequenceEqual(["+OK", value])
            ? null
            : string.Join(' ', replies);

    private static async Task<string?> UseHttpAsync(HttpCalls http, string value)
    {
        (Answer put, Answer read) = (await http.PutAsync("http", value), await http.ReadStrongAsync("http"));
        return put.Status is 201 or 204 && read.Text == value ? null : $"PUT: {put}; GET: {read}";
    }

    private static Task WaitForRequestsAsync(GoodClient[] good)
    {
        int[] needed = [.. good.Select(static client => client.Requests + RequestsPerStep)];
        return Eventually.TrueAsync(
            () => good.Zip(needed).All(static one => one.First.Requests >= one.Second),
            () => string.Join('\n', good.Select(static client => $"{client} {client.Running.Exception}"))
        );
    }

    private static string Summarize(IEnumerable<string?> replies) =>
        string.Join(
            ", ",
            replies
                .CountBy(static reply => reply?.Split(' ')[0] ?? "closed")
                .Select(static count => $"{count.Value} times {count.Key}")
        );

    // The node may disconnect a client that holds memory and transfers too little.
    private static async Task<bool> TryWriteAsync(Wire wire, string bytes)
    {
        try
        {
            await wire.WriteAsync(bytes);
            return true;
        }
        catch (Exception exception) when (exception is IOException or ObjectDisposedException)
        {
            return false;
        }
    }

    private async Task AttackAsync(GoodClient[] good)
    {
        for (int i = 0; i < HalfCommands; i++)
        {
            await (await ConnectAsync()).WriteAsync(
                Wire.Encode($"SET half {Kept}").Replace("$1000", $"${MaxValueBytes}", StringComparison.Ordinal)
            );
        }

        Wire unread = await ConnectAsync();
        Task sending = SendWithoutReadingAsync(unread);
        await Task.WhenAll(RewriteLongValueAsync(), HoldTransactionsAsync(good), PostAsBrowserAsync());

        // Waits until the node takes no more commands from the client that does not read.
        for (int sent = -1; sent != Volatile.Read(ref _unreadSent); )
        {
            sent = Volatile.Read(ref _unreadSent);
            await WaitForRequestsAsync(good);
        }

        output.WriteLine(
            $"without reading: {_unreadSent} of {UnreadCommands} commands sent, then {(sending.IsCompleted ? "ended" : "blocked")}"
        );
        unread.Dispose();
        await sending;
    }

    // Each script delays all writes for up to 200 ms. With more at once, the last ones would wait longer than a command
    // may.
    private Task RunScriptsAsync() =>
        Parallel.ForEachAsync(
            HostileScripts.All,
            new ParallelOptions { MaxDegreeOfParallelism = ScriptsAtOnce },
            async (hostile, _) =>
            {
                Wire wire = await ConnectAsync();
                string reply = await wire.AskAsync($"EVAL {Wire.Quote(hostile.Script)} 1 script");
                Assert.True(reply.Contains(hostile.Reason, StringComparison.Ordinal), $"{hostile.Script}: {reply}");
            }
        );

    // The replies to all commands would take 1 GB.
    private async Task SendWithoutReadingAsync(Wire wire)
    {
        const int AtOnce = 1000;
        string commands = string.Concat(Enumerable.Repeat(Wire.Encode("GET kept"), AtOnce));
        while (_unreadSent < UnreadCommands && await TryWriteAsync(wire, commands))
        {
            Interlocked.Add(ref _unreadSent, AtOnce);
        }
    }

    private async Task RewriteLongValueAsync()
    {
        int count = LongRun.Number("DISTSTORE_REDIS_SETRANGES", 50);
        var clock = Stopwatch.StartNew();
        string[] replies = await (await ConnectAsync()).SendAsync(
            Enumerable.Repeat($"SETRANGE k {MaxValueBytes - 1} x", count)
        );
        output.WriteLine($"SETRANGE: {Summarize(replies)} in {clock.Elapsed.TotalSeconds:0.0} s");
        Assert.All(replies, static reply => Assert.Matches($"^(:{MaxValueBytes}$|-LOADING )", reply));
        Assert.Contains($":{MaxValueBytes}", replies);
    }

    // Keeps transactions open while the other clients work. The first value is too long for a transaction. The next
    // ones just fit. Shorter and shorter values then take the memory that the long ones have left.
    private async Task HoldTransactionsAsync(GoodClient[] good)
    {
        int[] lengths =
        [
            MaxValueBytes,
            .. Enumerable.Repeat(MaxValueBytes - 4096, Transactions),
            .. Enumerable.Range(2, 10).Select(static i => MaxValueBytes >> (i / 2)),
        ];
        var open = new List<Wire>();
        var queued = new List<string?>();
        foreach (int length in lengths)
        {
            Wire wire = await ConnectAsync();
            open.Add(wire);
            Assert.Equal("+OK", await wire.AskAsync("MULTI"));
            queued.Add(
                await TryWriteAsync(wire, Wire.Encode($"SET long-{open.Count} {new string('v', length)}"))
                    ? await wire.ReadAsync()
                    : null
            );
        }

        await WaitForRequestsAsync(good);
        string?[] replies = await Task.WhenAll(
            open.Select(static async wire =>
                await TryWriteAsync(wire, Wire.Encode("EXEC")) ? await wire.ReadAsync() : null
            )
        );
        output.WriteLine($"SET in MULTI: {Summarize(queued)}; EXEC: {Summarize(replies)}");
        Assert.Contains("+QUEUED", queued);
        Assert.Contains(queued, static reply => reply?.StartsWith("-LOADING ", StringComparison.Ordinal) is true);
    }

    private async Task PostAsBrowserAsync()
    {
        Wire wire = await ConnectAsync();
        await wire.WriteAsync(
            $"POST / HTTP/1.1\r\nHost: localhost:{_port}\r\nContent-Type: text/plain\r\nContent-Length: 10\r\n\r\nFLUSHALL\r\n"
        );
        while (await wire.ReadAsync() is { } reply)
        {
            Assert.StartsWith("-ERR ", reply, StringComparison.Ordinal);
        }
    }

    private async Task<Wire> ConnectAsync()
    {
        Wire wire = await Wire.ConnectAsync(_port, Address);
        _connections.Enqueue(wire);
        return wire;
    }

    // Writes and reads one value after the other. Other threads read only Requests until Running has ended.
    private sealed class GoodClient
    {
        private readonly string _name;
        private TimeSpan _longest;
        private int _requests; // interlocked

        public GoodClient(string name, Func<string, Task<string?>> findFailure, CancellationToken stop)
        {
            _name = name;
            Running = RunAsync(findFailure, stop);
        }

        public Task Running { get; }

        public int Requests => Volatile.Read(ref _requests);

        public List<string> Failures { get; } = [];

        public override string ToString() =>
            $"{_name} client: {Requests} writes and reads, {Failures.Count} failed, the longest wait was {_longest.TotalMilliseconds:0} ms. "
            + Failures.FirstOrDefault();

        private async Task RunAsync(Func<string, Task<string?>> findFailure, CancellationToken stop)
        {
            while (!stop.IsCancellationRequested)
            {
                long began = Stopwatch.GetTimestamp();
                if (await findFailure($"{Requests}") is { } failure)
                {
                    Failures.Add(failure);
                }

                _longest = TimeSpan.FromTicks(Math.Max(_longest.Ticks, Stopwatch.GetElapsedTime(began).Ticks));
                Interlocked.Increment(ref _requests);
                await Task.Delay(TimeSpan.FromMilliseconds(10), TimeProvider.System, CancellationToken.None); // the node must answer all the time
            }
        }
    }
}
