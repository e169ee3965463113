using System.Globalization;
using System.Text;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Clients that send pipelines and transactions to sessions of the Redis protocol, and never repeat one. Each pipeline
/// counts as one operation on a number, so the checker finds one that was reordered, split or done twice. A new key
/// is used every few seconds.
/// </summary>
internal sealed class SimRedisClients(Pump pump, IReadOnlyList<SimNode> nodes, History history)
{
    /// <summary>The usual limit for the length of a value, in bytes.</summary>
    public const int MaxValueBytes = 1 << 20;

    /// <summary>The time limit of large commands.</summary>
    public static readonly TimeSpan MaxCommandTime = TimeSpan.FromSeconds(15);

    /// <summary>The default times of a port.</summary>
    public static readonly WaitTimes UsualTimes = new(FailoverTimeout: TimeSpan.FromSeconds(15), MaxCommandTime);

    /// <summary>With these times, faults make commands fail.</summary>
    public static readonly WaitTimes ShortTimes = new(FailoverTimeout: WaitTimes.Probe, MaxCommandTime: TimeSpan.Zero);

    private const int MaxAmount = 9999;
    private const int MaxPauseMilliseconds = 300;
    private const int MaxSessionsAtOnce = 3;

    private static readonly TimeSpan KeyLifetime = TimeSpan.FromSeconds(3);

    private long _values;

    public bool IsStopped { get; set; }

    /// <summary>Pipelines that have written.</summary>
    public int Runs { get; private set; }

    /// <summary>Transactions that were done, and those that WATCH has prevented.</summary>
    public (int Done, int Prevented) Transactions { get; private set; }

    public void Start(int number)
    {
        var scheduler = new SimScheduler(pump, $"redis-{number}", 260 + number);
        var clock = new SimClock(pump, scheduler, 1, TimeSpan.Zero);
        scheduler.Post(async () =>
        {
            while (!IsStopped)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, MaxPauseMilliseconds)), clock);
                if (nodes.Where(static node => node.IsResponsive).ToList() is not { Count: > 0 } candidates)
                {
                    continue;
                }

                RedisServices services = ServicesOn(pump.Pick(candidates).Node!, clock, pump, ShortTimes);

                // Concurrent sessions of one process share requests.
                int sessions = pump.Random.Next(1, MaxSessionsAtOnce + 1);
                Task[] running = [.. Enumerable.Range(0, sessions).Select(_ => RunSessionAsync(services, number))];
                foreach (Task session in running)
                {
                    await session;
                }
            }
        });
    }

    /// <summary>Sends commands on a new connection. Call it on the scheduler of a client.</summary>
    public Task<string[]> SendOnceAsync(Node node, string[] commands, int maxValueBytes = MaxValueBytes)
    {
        var clock = new SimClock(pump, (SimScheduler)TaskScheduler.Current, 1, TimeSpan.Zero);
        return new SimClient(
            ServicesOn(node, clock, pump, ShortTimes with { MaxCommandTime = MaxCommandTime / 2 }, maxValueBytes)
        ).SendAsync(commands);
    }

    /// <summary>Returns the services of a Redis port. They must be used on the scheduler of the clock.</summary>
    public static RedisServices ServicesOn(
        IDiststore store,
        SimClock clock,
        Pump pump,
        WaitTimes times,
        int maxValueBytes = MaxValueBytes
    ) =>
        new(
            store,
            (IMessageBus)store,
            store as IRedisLocator,
            times,
            clock,
            pump.Random,
            NullLogger.Instance,
            maxValueBytes
        )
        {
            RequeuesPops = true,
        };

    /// <summary>Splits a command at its spaces.</summary>
    public static RespRequest RequestOf(string command) =>
        new([.. command.Split(' ').Select(Encoding.ASCII.GetBytes)], command.Length);

    /// <summary>Returns the lines of replies without the lengths of values; an empty one for a missing value.</summary>
    public static string[] LinesOf(byte[] replies)
    {
        string[] lines = Encoding.ASCII.GetString(replies).Split("\r\n", StringSplitOptions.RemoveEmptyEntries);
        return
        [
            .. lines
                .Where(static line => line == "$-1" || line[0] != '$')
                .Select(static line => line == "$-1" ? "" : line),
        ];
    }

    private static long NumberOf(string reply) =>
        reply.Length == 0 ? 0 : long.Parse(reply.TrimStart(':'), CultureInfo.InvariantCulture);

    private Task RunSessionAsync(RedisServices services, int number)
    {
        // Some clients close their connection at once. The pipelines of the others must not be lost or done twice then.
        bool isGone = pump.Random.Next(5) == 0;
        string key = $"number-{pump.Now / KeyLifetime.Ticks}";
        int kind = pump.Random.Next(10);
        var session = new SimClient(services, usesLocalCache: kind >= 2);
        if (isGone)
        {
            session.Gone.Cancel();
        }

        return kind switch
        {
            < 2 => ReadAsync(session, key),
            < 5 => AddAsync(session, key),
            < 6 => ReplaceAsync(session, key),
            < 7 => ExpireAsync(session, $"expiring-{number}"),
            _ => WatchAsync(session, key),
        };
    }

    private async Task ReadAsync(SimClient session, string key)
    {
        long began = pump.Now;
        string[] replies = await session.SendAsync([.. Enumerable.Repeat($"GET {key}", pump.Random.Next(1, 3))]);
        if (IsAnswered(replies))
        {
            pump.Require(replies[0] == replies[^1], $"reads of one pipeline differ: {string.Join(' ', replies)}");
            history.Add(
                key,
                new Operation(OperationKind.Read, NumberOf(replies[0]), 0, OperationOutcome.Existed, began, pump.Now)
            );
        }
    }

    private async Task AddAsync(SimClient session, string key)
    {
        (long began, int amount) = (pump.Now, pump.Random.Next(1, MaxAmount));
        string[] replies = await session.SendAsync($"INCRBY {key} {amount}", $"GET {key}", $"INCR {key}");
        if (IsAnswered(replies, key, OperationKind.Add, amount + 1, began))
        {
            long sum = NumberOf(replies[0]);
            pump.Require(
                NumberOf(replies[1]) == sum && NumberOf(replies[2]) == sum + 1,
                $"a pipeline was split: {string.Join(' ', replies)}"
            );
            history.Add(
                key,
                new Operation(OperationKind.Add, amount + 1, sum + 1, OperationOutcome.Existed, began, pump.Now)
            );
            Runs++;
        }
    }

    // Long and short writes have queues of their own at the primary.
    private async Task ReplaceAsync(SimClient session, string key)
    {
        (long began, long value) = (pump.Now, ++_values << 32);
        string[] replies = await session.SendAsync(
            $"SET {key} {new string('x', Write.LargeWriteBytes + 1)} GET",
            $"GETDEL {key}", // a long reply, which the sender confirms
            $"SET {key} {value}",
            $"GET {key}"
        );
        if (IsAnswered(replies, key, OperationKind.Put, value, began))
        {
            pump.Require(
                replies[^1] == $"{value}" && !replies[0].StartsWith('x'),
                $"a short SET has overtaken a long one to {key}"
            );
            history.Add(
                key,
                new Operation(
                    OperationKind.Swap,
                    value,
                    NumberOf(replies[0]),
                    OperationOutcome.Existed,
                    began,
                    pump.Now
                )
            );
            Runs++;
        }
    }

    private async Task ExpireAsync(SimClient session, string key)
    {
        string[] replies = await session.SendAsync($"SET {key} 1", $"EXPIRE {key} 2", $"PTTL {key}");
        pump.Require(
            !IsAnswered(replies) || replies is ["+OK", ":1", ":2000"],
            $"the expiry of {key} is wrong: {string.Join(' ', replies)}"
        );
    }

    private async Task WatchAsync(SimClient session, string key)
    {
        (long began, int amount) = (pump.Now, pump.Random.Next(1, MaxAmount));
        _ = await session.SendAsync($"GET {key}"); // caches the entry
        string[] read = await session.SendAsync($"WATCH {key}", $"GET {key}");
        if (!IsAnswered(read))
        {
            return;
        }

        long sum = NumberOf(read[1]) + amount;
        string[] replies = await session.SendAsync("MULTI", $"SET {key} {sum}", "EXEC");
        if (IsAnswered(replies, key, OperationKind.Swap, sum, began, sum - amount))
        {
            bool isDone = replies[^1] == "+OK";
            pump.Require(isDone || replies[^1] == "*-1", $"EXEC returned {string.Join(' ', replies)}");
            Transactions = (Transactions.Done + (isDone ? 1 : 0), Transactions.Prevented + (isDone ? 0 : 1));
            if (isDone)
            {
                history.Add(
                    key,
                    new Operation(OperationKind.Swap, sum, sum - amount, OperationOutcome.Existed, began, pump.Now)
                );
            }
        }
    }

    // After LOADING nothing was done, so nothing is recorded.
    private bool IsAnswered(
        string[] replies,
        string? key = null,
        OperationKind kind = default,
        long value = 0,
        long began = 0,
        long expected = 0
    )
    {
        string? error = Array.Find(replies, static reply => reply.StartsWith('-'));
        pump.Require(error is null || error.Split(' ')[0] is "-LOADING" or "-UNKNOWN", $"a command failed: {error}");
        if (key is not null && error?.StartsWith("-UNKNOWN", StringComparison.Ordinal) == true)
        {
            history.Add(key, new Operation(kind, value, expected, OperationOutcome.Unknown, began, long.MaxValue));
        }

        return error is null;
    }
}
