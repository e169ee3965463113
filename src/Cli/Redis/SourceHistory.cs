using System.Globalization;

namespace Diststore.Cli.Redis;

/// <summary>A server's report on the origin of its data, at one moment.</summary>
/// <param name="info">The fields of <c>INFO</c>.</param>
internal sealed class SourceHistory(Dictionary<string, string> info)
{
    /// <summary>True for a replica that is not in sync.</summary>
    public bool IsLinkDown => info.GetValueOrDefault("master_link_status") == "down";

    /// <summary>The timeline of a Diststore cluster. No two clusters have the same.</summary>
    public string? Timeline => info.GetValueOrDefault("timeline");

    /// <summary>The databases that have keys.</summary>
    public int[] UsedDatabases => [.. info.Keys.Select(DatabaseOf).OfType<int>()];

    // The data of a cluster outlives its processes.
    private string? RunId => Timeline is null ? info.GetValueOrDefault("run_id") : null;

    // A master's own id does not count, because it also changes when its first replica connects.
    private string? MasterId =>
        info.GetValueOrDefault("role") == "slave" ? info.GetValueOrDefault("master_replid") : null;

    // Each process of a cluster has a count of its own.
    private long? ProcessedCommands => Timeline is null ? NumberOf("total_commands_processed") : null;

    // A cluster still reports a database that it is flushing.
    private long UnflushedDatabaseCount => UsedDatabases.Length - (NumberOf("pending_flushes") ?? 0);

    /// <summary>Returns what has happened to the server, or null if it continues the earlier history.</summary>
    public string? FindBreakSince(SourceHistory earlier)
    {
        if (RunId != earlier.RunId)
        {
            return "has restarted";
        }

        if (IsLinkDown || MasterId != earlier.MasterId)
        {
            return "has lost its master, or has a new one";
        }

        return Timeline == earlier.Timeline ? null : "was restored, had a forced election, or is another cluster now";
    }

    /// <summary>
    /// Returns whether there were enough flushes to empty all databases. The number of keys does not show that, because
    /// programs write again right after a flush.
    /// </summary>
    public bool MayBeFlushedSince(SourceHistory earlier)
    {
        long flushedDatabases = FlushesBy("flushdb") - earlier.FlushesBy("flushdb");
        return flushedDatabases >= Math.Max(1, earlier.UnflushedDatabaseCount)
            || FlushesBy("flushall") > earlier.FlushesBy("flushall");
    }

    /// <summary>Returns whether <c>CONFIG RESETSTAT</c> has hidden the commands since then.</summary>
    public bool HasResetCountsSince(SourceHistory earlier) => ProcessedCommands < earlier.ProcessedCommands;

    /// <summary>Returns whether two databases may have changed places.</summary>
    public bool MayBeSwappedSince(SourceHistory earlier) =>
        CallsOf("swapdb") != earlier.CallsOf("swapdb") || HasResetCountsSince(earlier);

    // The fields are named db0, db1 and so on. Other sections of Redis 8 also have fields that begin with "db".
    private static int? DatabaseOf(string field) =>
        field.StartsWith("db", StringComparison.Ordinal) && int.TryParse(field[2..], out int number) ? number : null;

    private long? NumberOf(string field) =>
        info.TryGetValue(field, out string? number) ? long.Parse(number, CultureInfo.InvariantCulture) : null;

    // A cluster has totals, because each of its processes counts only the calls of its own clients.
    private long FlushesBy(string command) => NumberOf($"total_{command}") ?? CallsOf(command);

    // The field begins with "calls=7,".
    private long CallsOf(string command) =>
        info.TryGetValue($"cmdstat_{command}", out string? counts)
            ? long.Parse(counts.Split('=', ',')[1], CultureInfo.InvariantCulture)
            : 0;
}
