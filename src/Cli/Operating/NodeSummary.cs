using Diststore.Client;
using Diststore.Server.Formats;

namespace Diststore.Cli.Operating;

/// <summary>
/// The state of a live node, of a missing master, or of a node that is down. A node is <em>live</em> while it
/// is in the membership, even if it does not answer. A master is <em>missing</em> while the cluster waits for its
/// return. A master can be both live and missing.
/// </summary>
/// <param name="Name">The node's name.</param>
/// <param name="Role">
/// The role in the current view. A node that is not a master has <c>witness</c> or <c>cache</c>. The role is
/// <c>none</c> for a node that is down, and for a stopped master that the view names only in a restart grace.
/// </param>
internal sealed record NodeSummary(string Name, string Role)
{
    /// <summary>The node's own report, or null if the node is not live.</summary>
    public NodeState? Node { get; private init; }

    /// <summary>The details if the node is a missing master; otherwise null.</summary>
    public MissingNode? Missing { get; private init; }

    /// <summary>The details if the node is down, and no missing master; otherwise null.</summary>
    public MissingNode? Down { get; private init; }

    /// <summary>The number of changes that the primary has applied and the node has not, or null if unknown.</summary>
    public long? Behind { get; private init; }

    /// <summary>
    /// The last position in the node's log, or null if the position is unknown or the node has no log.
    /// </summary>
    public string? LastLogPosition { get; private init; }

    /// <summary>For a learner, its number of keys divided by the primary's, 0 to 1; null for other nodes.</summary>
    public double? SyncedFraction { get; private init; }

    /// <summary>
    /// The state: <c>up</c>, <c>syncing</c>, <c>silent</c>, <c>maintenance</c>, <c>missing</c> or <c>down</c>.
    /// </summary>
    public string State =>
        this switch
        {
            { Missing: { } missing } => missing.IsInMaintenance ? "maintenance" : "missing",
            { Down: not null } => "down",
            { Node.IsReachable: false } => "silent",
            { Role: "learner" } => "syncing",
            _ => "up",
        };

    /// <summary>Returns a summary for each live node, then for each missing master, then for the others.</summary>
    public static IReadOnlyList<NodeSummary> Of(ClusterState state)
    {
        NodeState? primary = state.Nodes.FirstOrDefault(static node => node is { Role: "primary", IsReachable: true });
        IReadOnlyList<MissingNode> missingMasters = state.Masters?.Missing ?? [];
        var rows = new List<NodeSummary>();
        foreach (NodeState node in state.Nodes)
        {
            MissingNode? missing = missingMasters.FirstOrDefault(master => master.Name == node.Name);
            NodeSummary row = ForLiveNode(node, primary, missing);
            bool isOnlyWitness = node.Role == "cache" && node.Name == state.Masters?.Witness;
            rows.Add(isOnlyWitness ? row with { Role = "witness" } : row);
        }

        foreach (MissingNode missing in missingMasters)
        {
            bool isLive = state.Nodes.Any(node => node.Name == missing.Name);
            if (!isLive)
            {
                rows.Add(new NodeSummary(missing.Name, RoleIn(state.Masters!, missing.Name)) { Missing = missing });
            }
        }

        foreach (MissingNode down in state.Down)
        {
            if (!rows.Exists(row => row.Name == down.Name))
            {
                rows.Add(new NodeSummary(down.Name, Role: "none") { Down = down });
            }
        }

        return rows;
    }

    private static NodeSummary ForLiveNode(NodeState node, NodeState? primary, MissingNode? missing)
    {
        // A node with the role "cache" is not a master, so any log that it has is a leftover. Such a log is shown only
        // while no primary answers, because the log may then hold the only data that is left.
        bool isLogRelevant = primary is null || node.Role != "cache";
        bool showsLog = node.IsReachable && isLogRelevant;
        return new NodeSummary(node.Name, node.Role)
        {
            Node = node,
            Missing = missing,
            Behind = showsLog ? ChangesBehind(node, primary) : null,
            LastLogPosition = showsLog ? node.Last : null,
            SyncedFraction = SyncedFractionOf(node, primary),
        };
    }

    private static long? ChangesBehind(NodeState node, NodeState? primary)
    {
        if (Sequence(primary?.Applied) is { } primarySequence && Sequence(node.Applied) is { } nodeSequence)
        {
            return Math.Max(0, primarySequence - nodeSequence);
        }

        return null;
    }

    private static double? SyncedFractionOf(NodeState node, NodeState? primary)
    {
        bool isSyncing = node.Role == "learner" && node.IsReachable;
        if (!isSyncing || primary is null || primary.Keys <= 0)
        {
            return null;
        }

        return Math.Min(1, (double)node.Keys / primary.Keys);
    }

    private static string RoleIn(MastersState masters, string name) =>
        masters switch
        {
            _ when masters.Primary == name => "primary",
            _ when masters.Secondary == name => "secondary",
            _ when masters.Learner == name => "learner",
            _ => "none",
        };

    // A log position is EPOCH-SEQUENCE. Sequences continue across epochs.
    private static long? Sequence(string? position) => EntryVersion.ParseOrNull(position)?.Position?.Sequence;
}

/// <summary>Formats a missing master.</summary>
internal static class MissingNodeText
{
    /// <summary>Returns the master's state, such as "missing since TIME".</summary>
    public static string StateText(this MissingNode missing)
    {
        string state = missing.IsInMaintenance ? "in maintenance" : "missing";
        return missing.Since is { } since ? $"{state} since {Rfc3339.Format(since)}" : state;
    }
}
