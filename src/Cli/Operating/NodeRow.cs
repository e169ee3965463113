using System.Globalization;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Operating;

/// <summary>The state of a live node or of a missing master.</summary>
/// <param name="Name">The name.</param>
/// <param name="Role">The role in the current view, or <c>none</c> if only a reservation exists.</param>
internal sealed record NodeRow(string Name, string Role)
{
    /// <summary>The node's own report, or null if the node is not live.</summary>
    public NodeState? Node { get; private init; }

    /// <summary>The missing master, if it is one.</summary>
    public MissingNode? Missing { get; private init; }

    /// <summary>The number of changes that the primary has applied and the node has not, or null if unknown.</summary>
    public long? Behind { get; private init; }

    /// <summary>The last position in the node's log, or null if unknown or if it has no log.</summary>
    public string? Last { get; private init; }

    /// <summary>The synced part of the keys, 0 to 1. Only set for a learner.</summary>
    public double? Synced { get; private init; }

    /// <summary>The state: <c>up</c>, <c>syncing</c>, <c>silent</c>, <c>maintenance</c> or <c>missing</c>.</summary>
    public string State =>
        this switch
        {
            { Missing: { } missing } => missing.IsInMaintenance ? "maintenance" : "missing",
            { Node.IsReachable: false } => "silent",
            { Role: "learner" } => "syncing",
            _ => "up",
        };

    /// <summary>Returns a row for each live node, then for each missing master.</summary>
    public static IReadOnlyList<NodeRow> Of(ClusterState state)
    {
        NodeState? primary = state.Nodes.FirstOrDefault(static node => node is { Role: "primary", IsReachable: true });
        IReadOnlyList<MissingNode> missingMasters = state.Masters?.Missing ?? [];
        var rows = new List<NodeRow>();
        foreach (NodeState node in state.Nodes)
        {
            MissingNode? missing = missingMasters.FirstOrDefault(master => master.Name == node.Name);
            rows.Add(ForLiveNode(node, primary, missing));
        }

        foreach (MissingNode missing in missingMasters)
        {
            bool isLive = state.Nodes.Any(node => node.Name == missing.Name);
            if (!isLive)
            {
                rows.Add(new NodeRow(missing.Name, RoleIn(state.Masters!, missing.Name)) { Missing = missing });
            }
        }

        return rows;
    }

    private static NodeRow ForLiveNode(NodeState node, NodeState? primary, MissingNode? missing)
    {
        // Without a primary, the log of every node is shown, because an old one may hold the only data that is left.
        bool isLogRelevant = primary is null || node.Role != "copies";
        bool showsLog = node.IsReachable && isLogRelevant;
        return new NodeRow(node.Name, node.Role)
        {
            Node = node,
            Missing = missing,
            Behind = showsLog ? ChangesBehind(node, primary) : null,
            Last = showsLog ? node.Last : null,
            Synced = SyncedShare(node, primary),
        };
    }

    private static long? ChangesBehind(NodeState node, NodeState? primary)
    {
        if (Sequence(primary?.Applied) is { } latest && Sequence(node.Applied) is { } own)
        {
            return Math.Max(0, latest - own);
        }

        return null;
    }

    private static double? SyncedShare(NodeState node, NodeState? primary)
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
    private static long? Sequence(string? position)
    {
        if (position is null)
        {
            return null;
        }

        ReadOnlySpan<char> digits = position.AsSpan(position.LastIndexOf('-') + 1);
        return long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out long sequence)
            ? sequence
            : null;
    }
}

/// <summary>Formats a missing master.</summary>
internal static class MissingNodeText
{
    /// <summary>Returns its state, such as "missing since TIME".</summary>
    public static string StateText(this MissingNode missing)
    {
        string state = missing.IsInMaintenance ? "in maintenance" : "missing";
        return missing.Since is { } since ? $"{state} since {EntryJson.Timestamp(since)}" : state;
    }
}
