namespace Diststore.Core.Model.Monitoring;

/// <summary>Numbers of requests, or rates of them per second.</summary>
/// <param name="Reads">Reads: each key that is read counts once, and so does each listing.</param>
/// <param name="Hits">The reads that the process answered without calling another one.</param>
/// <param name="Writes">Requests that write.</param>
/// <param name="Errors">Reads and writes that failed with a status of 500 or above.</param>
/// <param name="Bytes">Bytes of responses and of request bodies.</param>
[GenerateSerializer, Immutable, Alias("diststore.requestcounts")]
public readonly record struct RequestCounts(
    [property: Id(0)] double Reads,
    [property: Id(1)] double Hits,
    [property: Id(2)] double Writes,
    [property: Id(3)] double Errors,
    [property: Id(4)] double Bytes
)
{
    /// <summary>Returns the sum of these numbers and others.</summary>
    public RequestCounts Plus(in RequestCounts other) =>
        new(Reads + other.Reads, Hits + other.Hits, Writes + other.Writes, Errors + other.Errors, Bytes + other.Bytes);

    /// <summary>Returns these numbers, each multiplied by a factor.</summary>
    public RequestCounts Times(double factor) =>
        new(Reads * factor, Hits * factor, Writes * factor, Errors * factor, Bytes * factor);
}

/// <summary>A key and how often clients read or write it.</summary>
/// <param name="Key">The key.</param>
/// <param name="Requests">Its requests per second, estimated from a sample.</param>
[GenerateSerializer, Immutable, Alias("diststore.keyactivity")]
public readonly record struct KeyStats([property: Id(0)] string Key, [property: Id(1)] double Requests);

/// <summary>The current request statistics of one node or gateway.</summary>
/// <param name="Name">The name of the process.</param>
/// <param name="Rates">All requests per second.</param>
/// <param name="ReadSeconds">The 99th percentile of the reads' latencies; <see langword="null"/> without reads.</param>
/// <param name="WriteSeconds">The same percentile for writes.</param>
/// <param name="Connections">Open connections of clients.</param>
/// <param name="KeyRequests">
/// Requests per second for all keys, also for those that are not in <paramref name="Keys"/>, over the same period.
/// </param>
/// <param name="Keys">The keys with the most requests, if requested; at most <see cref="MaxKeys"/>.</param>
/// <param name="Commands">Null until a client of commands has connected.</param>
/// <param name="MemoryBytes">The resident memory of the process; null if it is unknown.</param>
/// <param name="ProcessorCores">Its seconds of processor time per second; null if they are unknown.</param>
[GenerateSerializer, Immutable, Alias("diststore.processactivity")]
public sealed record ProcessStats(
    [property: Id(0)] string Name,
    [property: Id(1)] RequestCounts Rates,
    [property: Id(2)] double? ReadSeconds,
    [property: Id(3)] double? WriteSeconds,
    [property: Id(4)] int Connections,
    [property: Id(5)] double KeyRequests,
    [property: Id(6)] KeyStats[] Keys,
    [property: Id(7)] CommandStats? Commands = null,
    [property: Id(8)] long? MemoryBytes = null,
    [property: Id(9)] double? ProcessorCores = null
)
{
    /// <summary>The maximum number of keys.</summary>
    public const int MaxKeys = 1023;

    /// <summary>The maximum sum of the keys' lengths, in characters. Further keys are left out.</summary>
    public const int MaxKeyCharacters = 128 * 1024;

    /// <summary>Returns the most used keys, up to <see cref="MaxKeys"/> and <see cref="MaxKeyCharacters"/>.</summary>
    public static KeyStats[] MostUsed(IEnumerable<KeyStats> keys)
    {
        var top = new List<KeyStats>();
        int characters = 0;
        foreach (KeyStats key in keys.OrderByDescending(static key => key.Requests).Take(MaxKeys))
        {
            characters += key.Key.Length;
            if (characters > MaxKeyCharacters)
            {
                break;
            }

            top.Add(key);
        }

        return [.. top];
    }

    /// <summary>Returns the statistics of a process without any requests.</summary>
    public static ProcessStats None(string name) =>
        new(name, Rates: default, ReadSeconds: null, WriteSeconds: null, Connections: 0, KeyRequests: 0, Keys: []);
}

/// <summary>The clients of a process that send commands.</summary>
/// <param name="BlockedClients">The clients that wait in a blocking command.</param>
/// <param name="SlowCommands">The latest slow commands, the newest first; at most <see cref="MaxSlow"/>.</param>
[GenerateSerializer, Immutable, Alias("diststore.commandstats")]
public sealed record CommandStats([property: Id(0)] int BlockedClients, [property: Id(1)] SlowCommand[] SlowCommands)
{
    /// <summary>The maximum number of slow commands.</summary>
    public const int MaxSlow = 5;
}

/// <summary>A slow command with its first key, if it has one, and without values.</summary>
[GenerateSerializer, Immutable, Alias("diststore.slowcommand")]
public sealed record SlowCommand(
    [property: Id(0)] DateTimeOffset Time,
    [property: Id(1)] string Name,
    [property: Id(2)] string? Key,
    [property: Id(3)] long Milliseconds
);
