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
        // Without a primary, show every log. An old one may be the only copy left.
        NodeState? primary = state.Nodes.FirstOrDefault(static node => node is { Role: "primary", IsReachable: true });
        IReadOnlyList<MissingNode> missing = state.Masters?.Missing ?? [];
        return
        [
            .. state.Nodes.Select(node => new NodeRow(node.Name, node.Role)
            {
                Node = node,
                Missing = missing.FirstOrDefault(one => one.Name == node.Name),
                Behind =
                    HasLog(node) && Sequence(primary?.Applied) is { } latest && Sequence(node.Applied) is { } own
                        ? Math.Max(0, latest - own)
                        : null,
                Last = HasLog(node) ? node.Last : null,
                Synced =
                    node is { Role: "learner", IsReachable: true } && primary is { Keys: > 0 and var keys }
                        ? Math.Min(1, (double)node.Keys / keys)
                        : null,
            }),
            .. missing
                .Where(one => state.Nodes.All(node => node.Name != one.Name))
                .Select(one => new NodeRow(one.Name, RoleIn(state.Masters!, one.Name)) { Missing = one }),
        ];

        bool HasLog(NodeState node) => node.IsReachable && (primary is null || node.Role != "copies");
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
    private static long? Sequence(string? position) =>
        position is not null
        && long.TryParse(
            position.AsSpan(position.LastIndexOf('-') + 1),
            NumberStyles.None,
            CultureInfo.InvariantCulture,
            out long sequence
        )
            ? sequence
            : null;
}

/// <summary>Formats a missing master.</summary>
internal static class MissingNodeText
{
    /// <summary>Returns its state, such as "missing since TIME".</summary>
    public static string StateText(this MissingNode missing) =>
        (missing.IsInMaintenance ? "in maintenance" : "missing")
        + (missing.Since is { } since ? $" since {EntryJson.Timestamp(since)}" : "");
}
