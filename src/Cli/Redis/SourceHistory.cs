namespace Diststore.Cli.Redis;

/// <summary>Identifies the sequence of writes from which a server's data has come.</summary>
/// <param name="RunId">The process of a Redis; null for Diststore, whose data outlives its processes.</param>
/// <param name="MasterId">The replication id of a replica's master; null unless the server is a replica.</param>
/// <param name="IsLinkDown">True for a replica that is not in sync.</param>
/// <param name="Timeline">The timeline of a Diststore cluster; null for Redis. No two clusters have the same.</param>
internal sealed record SourceHistory(string? RunId, string? MasterId, bool IsLinkDown, string? Timeline)
{
    /// <summary>Reads the fields of INFO. Returns null for a node that got no answer from its primary.</summary>
    public static SourceHistory? Of(Dictionary<string, string> info)
    {
        if (info.GetValueOrDefault("server_name") == "diststore")
        {
            string? timeline = info.GetValueOrDefault("timeline");
            return timeline is null ? null : new(RunId: null, MasterId: null, IsLinkDown: false, timeline);
        }

        // A master's own id does not count, because it also changes when its first replica connects.
        bool isReplica = info.GetValueOrDefault("role") == "slave";
        return new SourceHistory(
            info.GetValueOrDefault("run_id"),
            MasterId: isReplica ? info.GetValueOrDefault("master_replid") : null,
            IsLinkDown: info.GetValueOrDefault("master_link_status") == "down",
            Timeline: null
        );
    }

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
}
