using System.Globalization;
using Diststore.Cluster.Nodes;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Clients that read a register with queries, also at paused nodes. A register is a string and a paged list, which one
/// transaction replaces. Its unique value is the length of both, each element, and the string's time to live. So every
/// kind of read shows the value, and enters the history.
/// </summary>
internal sealed class SimQueryClients(Pump pump, IReadOnlyList<SimNode> nodes, SimRedisClients redis, History history)
{
    /// <summary>The beginning of the registers' keys.</summary>
    public const string KeyPrefix = "register-";

    private const int MaxPauseMilliseconds = 120;

    // The unit of the time to live. It is far more than the wall clocks differ.
    private const int UnitSeconds = 1_000_000;

    private static readonly TimeSpan KeyLifetime = TimeSpan.FromSeconds(3);

    private readonly Dictionary<string, int> _lastValues = new(StringComparer.Ordinal);

    /// <summary>The reads that have entered the history.</summary>
    public int Reads { get; private set; }

    /// <summary>Starts requests until the other Redis clients stop. No request waits for an earlier one.</summary>
    public void Start()
    {
        var scheduler = new SimScheduler(pump, "queries", 270);
        StartNext();

        void StartNext()
        {
            if (!redis.IsStopped)
            {
                scheduler.Post(RequestAsync);
                pump.Schedule(TimeSpan.FromMilliseconds(pump.Random.Next(MaxPauseMilliseconds)), StartNext);
            }
        }
    }

    private static long NumberOf(string line) =>
        line.Length == 0 ? 0 : long.Parse(line.TrimStart(':', '*'), CultureInfo.InvariantCulture);

    // Returns the lines of the next reply.
    private static List<string> TakeReply(Queue<string> lines)
    {
        List<string> reply = [lines.Dequeue()];
        for (long left = reply[0].StartsWith('*') ? NumberOf(reply[0]) : 0; left > 0; left--)
        {
            reply.AddRange(TakeReply(lines));
        }

        return reply;
    }

    // A scan is always too costly for a batch.
    private static Access CostlyRead(string key) =>
        new(["MULTI", $"KEYS {key}", $"STRLEN {key}", "EXEC"], static reply => NumberOf(reply[^1]));

    private async Task RequestAsync()
    {
        if (pump.Pick(nodes).Node is not { } node)
        {
            return;
        }

        string key = $"{KeyPrefix}{pump.Now / KeyLifetime.Ticks}";
        Access[] pipeline = pump.Random.Next(100) switch
        {
            < 10 => [NextWrite(key)],
            < 20 => [NextWrite(key), NextRead(key)],
            < 24 => [NextWrite(key), CostlyRead(key), NextWrite(key)],
            < 30 => [NextRead(key), NextWrite(key)],
            < 45 => [NextRead(key), NextRead(key)],
            _ => [NextRead(key)],
        };
        await SendAsync(node, key, pipeline);
    }

    // A write shows the value that it replaces.
    private Access NextWrite(string key)
    {
        string[] delete = ["MULTI", $"STRLEN {key}", $"DEL {key} {key}-list"];
        if (pump.Random.Next(8) == 0)
        {
            return new Access([.. delete, "EXEC"], static reply => NumberOf(reply[1]), Written: 0);
        }

        int value = _lastValues.GetValueOrDefault(key) + 1;
        _lastValues[key] = value;
        string set = $"SET {key} {new string('x', value)} EX {value * UnitSeconds}";
        string push = $"RPUSH {key}-list {string.Join(' ', Enumerable.Repeat($"{value:D16}", value))}";
        return new Access([.. delete, set, push, "EXEC"], static reply => NumberOf(reply[1]), value);
    }

    private Access NextRead(string key) =>
        pump.Random.Next(7) switch
        {
            0 => new([$"EXISTS {key}"], static reply => reply is [":0"] ? 0 : null),
            1 => new([$"TTL {key}"], static reply => (NumberOf(reply[0]) + (UnitSeconds / 2)) / UnitSeconds),
            2 => new([$"STRLEN {key}"], CommonValueOf),
            3 => new([$"LLEN {key}-list"], CommonValueOf),
            4 => new([$"LINDEX {key}-list -1"], CommonValueOf),
            5 => new([$"LRANGE {key}-list 0 -1"], CommonValueOf),
            _ => new(["MULTI", $"STRLEN {key}", $"LRANGE {key}-list 0 -1", "EXEC"], reply => CommonValueOf(reply[1..])),
        };

    private long? CommonValueOf(List<string> lines)
    {
        long value = NumberOf(lines[0]);
        pump.Require(lines.All(line => NumberOf(line) == value), $"a read mixes states: {string.Join(' ', lines)}");
        return value;
    }

    private async Task SendAsync(Node node, string key, Access[] pipeline)
    {
        long began = pump.Now;
        string[] commands = [.. pipeline.SelectMany(static access => access.Commands)];
        var lines = new Queue<string>(await redis.SendOnceAsync(node, commands));

        // The accesses of a pipeline are concurrent in the history, so their order needs its own check. An access
        // must not show a value that a later one writes, or that an earlier one has replaced.
        HashSet<long?> forbidden = [.. pipeline.Select(static access => access.Written)];
        foreach (Access access in pipeline)
        {
            List<string> reply = Array.ConvertAll(access.Commands, _ => TakeReply(lines))[^1];
            forbidden.Remove(access.Written);
            if (reply[0].StartsWith('-'))
            {
                RecordFailure(key, access, reply[0], began);
                continue;
            }

            long? shown = access.Shown(reply);
            pump.Require(shown is null or 0 || !forbidden.Contains(shown), $"a pipeline on {key} was reordered");
            history.Add(key, OperationOf(access, shown, began));
            if (access.Written is null)
            {
                Reads++;
            }
            else
            {
                forbidden.Add(shown);
            }
        }
    }

    private Operation OperationOf(Access access, long? shown, long began)
    {
        // A refused swap states only that the value is not the expected one.
        if (shown is not { } value)
        {
            return new Operation(OperationKind.Swap, Value: 0, Expected: 0, OperationOutcome.Refused, began, pump.Now);
        }

        return access.Written is { } written
            ? new Operation(OperationKind.Swap, written, value, OperationOutcome.Existed, began, pump.Now)
            : new Operation(OperationKind.Read, value, Expected: 0, OperationOutcome.Existed, began, pump.Now);
    }

    private void RecordFailure(string key, Access access, string error, long began)
    {
        string code = error.Split(' ')[0];
        pump.Require(code is "-LOADING" or "-UNKNOWN", $"a command failed: {error}");
        if (code != "-LOADING" && access.Written is { } value)
        {
            history.Add(
                key,
                new Operation(OperationKind.Put, value, Expected: 0, OperationOutcome.Unknown, began, long.MaxValue)
            );
        }
    }

    /// <summary>One operation on a register. The value 0 means that its keys do not exist.</summary>
    /// <param name="Commands">A command or a transaction.</param>
    /// <param name="Shown">Returns the value in the last reply; null if that only shows that the keys exist.</param>
    /// <param name="Written">The new value; null for a read.</param>
    private sealed record Access(string[] Commands, Func<List<string>, long?> Shown, long? Written = null);
}
