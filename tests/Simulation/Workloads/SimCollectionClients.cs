using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Clients of Redis collections. They push unique jobs to queues, move them and pop them, so that a lost or doubled job
/// shows. They also grow, cut, rename and drop other collections, whose pages <see cref="SimTrees"/> checks.
/// </summary>
internal sealed class SimCollectionClients(Pump pump, IReadOnlyList<SimNode> nodes, SimRedisClients redis)
{
    /// <summary>The size of a page. A few elements fill it, so small collections have high trees.</summary>
    public const int PageBytes = 64;

    /// <summary>The keys of the lists that hold jobs.</summary>
    public static readonly string[] Queues = ["jobs", "jobs-taken"];

    private const int MaxPauseMilliseconds = 200;
    private const int MaxJobsAtOnce = 8;
    private const int MaxElementsAtOnce = 50;
    private const int Fields = 120;

    // The script finds its second key by itself, and goes on after a call that fails. Commands are split at spaces.
    private const string MoveScript =
        "redis.pcall('hset',KEYS[1],'a','b')\nreturn(redis.call('lmove',KEYS[1],KEYS[1]..'-taken','left','right'))";

    // A request to a killed node never completes.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(8);

    private readonly HashSet<string> _pushed = new(StringComparer.Ordinal); // acknowledged
    private readonly HashSet<string> _mayBePushed = new(StringComparer.Ordinal); // also with an unknown outcome
    private readonly HashSet<string> _popped = new(StringComparer.Ordinal);
    private int _mayBePoppedUnseen; // the most jobs that pops without a reply have taken
    private int _jobs;

    public bool IsStarted { get; private set; }

    public bool IsStopped { get; set; }

    /// <summary>True if the nodes accept large commands. The clients then send many.</summary>
    public bool SendsLargeCommands { get; set; }

    /// <summary>The transactions that were done at their second attempt.</summary>
    public int LargeTransactions { get; private set; }

    /// <summary>The commands that have ended with an unknown outcome.</summary>
    public int UnknownOutcomes { get; private set; }

    /// <summary>The jobs that clients have received.</summary>
    public int PoppedJobs => _popped.Count;

    /// <summary>The scripts that have moved a job.</summary>
    public int Scripts { get; private set; }

    /// <summary>The transactions of which a part or all was undone.</summary>
    public int FailedTransactions { get; private set; }

    public void Start(int number)
    {
        IsStarted = true;
        var scheduler = new SimScheduler(pump, $"collections-{number}", 280 + number);
        var clock = new SimClock(pump, scheduler, 1, TimeSpan.Zero);
        scheduler.Post(async () =>
        {
            while (!IsStopped)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, MaxPauseMilliseconds)), clock);
                if (nodes.Where(static node => node.IsResponsive).ToList() is { Count: > 0 } candidates)
                {
                    Task request = RequestAsync(pump.Pick(candidates).Node!);
                    await Task.WhenAny(request, Task.Delay(Timeout, clock));
                    await (request.IsCompleted ? request : Task.CompletedTask);
                }
            }
        });
    }

    /// <summary>Checks that each acknowledged job was popped or is still queued, and that none exists twice.</summary>
    public void CheckJobs(IEnumerable<string> queued)
    {
        var seen = new HashSet<string>(_popped, StringComparer.Ordinal);
        foreach (string job in queued)
        {
            pump.Require(_mayBePushed.Contains(job), $"the job {job} is queued, but its push was refused");
            pump.Require(seen.Add(job), $"the job {job} is queued twice, or was popped too");
        }

        string[] missing = [.. _pushed.Except(seen)];
        pump.Require(
            missing.Length <= _mayBePoppedUnseen,
            $"jobs are lost; pops without a reply explain {_mayBePoppedUnseen} of these: {string.Join(' ', missing)}"
        );
    }

    private static string? ErrorOf(string[] replies) =>
        Array.Find(replies, static reply => reply.StartsWith('-'))?.Split(' ')[0];

    private Task RequestAsync(Node node) =>
        pump.Random.Next(100) switch
        {
            < 18 => PushAsync(node),
            < 33 => PopAsync(node),
            < 41 => MoveByScriptAsync(node),
            < 45 => PushBesideFailingPartAsync(node),
            < 47 => PushInLargeTransactionAsync(node),
            < 65 when SendsLargeCommands => PushInLargeTransactionAsync(node),
            < 51 => WriteByHttpAsync(node),
            _ => SendAsync(node, ["-WRONGTYPE"], [NextChange()]),
        };

    private string NextChange()
    {
        int count = pump.Random.Next(1, MaxElementsAtOnce);
        int rank = pump.Random.Next(10);
        string Repeat(Func<int, string> element) =>
            string.Join(' ', Enumerable.Range(0, count).Select(_ => element(pump.Random.Next(Fields))));

        string kind = pump.Pick(["list", "hash", "zset"]);
        return pump.Random.Next(100) switch
        {
            < 14 => $"RPUSH {KeyOf("list")} {Repeat(static n => $"element-{n}")}",
            < 22 => $"LTRIM {KeyOf("list")} {rank} {rank + count}",
            < 26 => $"LREM {KeyOf("list")} 0 element-{count}",
            < 42 => $"HSET {KeyOf("hash")} {Repeat(static n => $"field-{n} value-{n}")}",
            < 48 => $"HDEL {KeyOf("hash")} {Repeat(static n => $"field-{n}")}",
            < 66 => $"ZADD {KeyOf("zset")} {Repeat(n => $"{pump.Random.Next(20)} m{n}")}",
            < 78 => $"ZREMRANGEBYRANK {KeyOf("zset")} {rank} -2",
            < 82 => $"ZRANGE {KeyOf("zset")} 0 -1",
            < 88 => $"RENAME {KeyOf(kind)} {KeyOf(kind)}",
            < 91 => $"COPY {kind}-0 {kind}-1 REPLACE",
            < 96 => $"DEL {KeyOf(kind)}",
            _ => $"PEXPIRE {KeyOf(kind)} {count * 10}",
        };
    }

    private string KeyOf(string kind) => $"{kind}-{pump.Random.Next(2)}";

    // A write that knows nothing of pages must still have them deleted, and a touch must keep them.
    private async Task WriteByHttpAsync(Node node)
    {
        string key = KeyOf(pump.Pick(["list", "hash", "zset"]));
        if (pump.Random.Next(2) == 0)
        {
            await node.WriteAsync(new Write(key, Value: null, TimeToLive: TimeSpan.FromDays(7), Kind: WriteKind.Touch));
            return;
        }

        await node.WriteAsync(new Write(key, "text"u8.ToArray()));
        await node.WriteAsync(new Write(key, Value: null));
    }

    private string[] NewJobs()
    {
        string[] jobs = new string[pump.Random.Next(1, MaxJobsAtOnce + 1)];
        for (int i = 0; i < jobs.Length; i++)
        {
            _jobs++;
            jobs[i] = $"job-{_jobs}";
        }

        return jobs;
    }

    private async Task PushAsync(Node node)
    {
        string[] jobs = NewJobs();
        _mayBePushed.UnionWith(jobs);
        string[] replies = await SendAsync(node, [], [$"RPUSH {Queues[0]} {string.Join(' ', jobs)}"]);
        RecordPush(jobs, ErrorOf(replies));
    }

    private void RecordPush(string[] jobs, string? error)
    {
        if (error is null)
        {
            _pushed.UnionWith(jobs);
        }
        else if (error == "-LOADING")
        {
            _mayBePushed.ExceptWith(jobs);
        }
    }

    private async Task PopAsync(Node node)
    {
        int count = pump.Random.Next(1, MaxJobsAtOnce + 1);
        _mayBePoppedUnseen += count;
        string[] replies = await SendAsync(node, [], [$"LPOP {pump.Pick(Queues)} {count}"]);
        if (ErrorOf(replies) == "-UNKNOWN")
        {
            return;
        }

        _mayBePoppedUnseen -= count;

        // The first line is the length of the array, or an error.
        foreach (string job in replies[1..])
        {
            pump.Require(_mayBePushed.Contains(job), $"the job {job} was popped, but its push was refused");
            pump.Require(_popped.Add(job), $"the job {job} was popped twice");
        }
    }

    // The queue exists while the script runs, so its HSET fails.
    private async Task MoveByScriptAsync(Node node)
    {
        string[] jobs = NewJobs();
        _mayBePushed.UnionWith(jobs);
        string push = $"RPUSH {Queues[0]} {string.Join(' ', jobs)}";
        string[] replies = await SendAsync(node, [], ["MULTI", push, $"EVAL {MoveScript} 1 {Queues[0]}", "EXEC"]);
        RecordPush(jobs, ErrorOf(replies));
        Scripts += ErrorOf(replies) is null ? 1 : 0;
    }

    // MSET fails at its second value, after it has replaced the queue. Only that part is undone.
    private async Task PushBesideFailingPartAsync(Node node)
    {
        string[] jobs = NewJobs();
        _mayBePushed.UnionWith(jobs);
        string[] commands =
        [
            "MULTI",
            $"RPUSH {Queues[0]} {string.Join(' ', jobs)}",
            $"MSET {Queues[0]} text other {new string('x', PageBytes + 1)}",
            "EXEC",
        ];
        string? error = ErrorOf(await SendAsync(node, ["-ERR"], commands, maxValueBytes: PageBytes));
        pump.Require(error is not null, "a value above the limit was stored");
        RecordPush(jobs, error == "-ERR" ? null : error);
        FailedTransactions += error == "-ERR" ? 1 : 0;
    }

    // The copies exceed the normal limit of written bytes. Without large commands, the jobs must never appear.
    private async Task PushInLargeTransactionAsync(Node node)
    {
        const int ValueBytes = SimRedisClients.MaxValueBytes;
        int copies = (int)(CommandLimits.Normal.WrittenBytes / ValueBytes);
        string[] jobs = NewJobs();
        string[] commands =
        [
            "MULTI",
            $"RPUSH {Queues[0]} {string.Join(' ', jobs)}",
            $"SETRANGE large {ValueBytes - 1} x",
            .. Enumerable.Range(0, copies).Select(static i => $"COPY large large-{i} REPLACE"),
            "EXEC",
        ];
        if (SendsLargeCommands)
        {
            _mayBePushed.UnionWith(jobs);
            string? failure = ErrorOf(await SendAsync(node, [], commands));
            RecordPush(jobs, failure);
            LargeTransactions += failure is null ? 1 : 0;
            return;
        }

        string? error = ErrorOf(await SendAsync(node, ["-EXECABORT"], commands));
        pump.Require(error is not null, "a transaction has written more than its limit");
        FailedTransactions += error == "-EXECABORT" ? 1 : 0;
    }

    private async Task<string[]> SendAsync(
        Node node,
        string[] expectedErrors,
        string[] commands,
        int maxValueBytes = SimRedisClients.MaxValueBytes
    )
    {
        string[] replies = await redis.SendOnceAsync(node, commands, maxValueBytes);
        string? error = ErrorOf(replies);
        UnknownOutcomes += error == "-UNKNOWN" ? 1 : 0;
        bool isExpected = error is null or "-LOADING" or "-UNKNOWN" || expectedErrors.Contains(error);
        pump.Require(
            isExpected || replies is ["-ERR no such key"],
            $"{string.Join("; ", commands)} failed: {string.Join(' ', replies)}"
        );
        return replies;
    }
}
