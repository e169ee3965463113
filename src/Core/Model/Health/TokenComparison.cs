namespace Diststore.Core.Model.Health;

/// <summary>
/// Compares the access tokens of nodes and gateways by their digests. A process without tokens has no digest. Digests
/// must never be shown or logged, because a reader could test guesses of a weak token against them.
/// </summary>
internal static class TokenComparison
{
    // A group consists of the processes that have the same tokens. These limits keep the warning short.
    private const int MaxNamedGroups = 3;
    private const int MaxNamesInGroup = 5;

    /// <summary>Returns a warning that names the groups, the smallest first; null if there is only one.</summary>
    public static string? FindWarning(IEnumerable<NodeStatus> nodes, IEnumerable<GatewayStatus> gateways)
    {
        string[] groups =
        [
            .. ProcessesToCompare(nodes, gateways)
                .GroupBy(static process => process.Digest, static process => process.Name)
                .OrderBy(static group => group.Count())
                .Select(Describe),
        ];
        if (groups.Length < 2)
        {
            return null;
        }

        string others = string.Join(" and from those of ", groups.Take(MaxNamedGroups).Skip(1));
        string rest = groups.Length > MaxNamedGroups ? $" ({groups.Length} different sets in all)" : "";
        return $"{groups[0]}: the access tokens differ from those of {others}{rest}, "
            + "so a revoked token may still work; "
            + "copy the tokens from the machine of your last change to all others, with 'diststore join --update'";
    }

    private static IEnumerable<(string Name, ulong? Digest)> ProcessesToCompare(
        IEnumerable<NodeStatus> nodes,
        IEnumerable<GatewayStatus> gateways
    )
    {
        // If no node has tokens, only the gateways are compared, because they may guard nodes in a closed network.
        NodeStatus[] reachable = [.. nodes.Where(static node => node.Reachable)];
        if (reachable.Any(static node => node.TokensDigest is not null))
        {
            foreach (NodeStatus node in reachable)
            {
                yield return (node.Name, node.TokensDigest);
            }
        }

        // GatewayStatus.FindWarnings reports a gateway without tokens.
        foreach (GatewayStatus gateway in gateways.Where(static gateway => gateway.TokensDigest is not null))
        {
            yield return ($"gateway {gateway.Name}", gateway.TokensDigest);
        }
    }

    private static string Describe(IGrouping<ulong?, string> group)
    {
        string names = string.Join(", ", group.Take(MaxNamesInGroup));
        int unnamed = group.Count() - MaxNamesInGroup;
        string more = unnamed > 0 ? $" and {unnamed} more" : "";
        string note = group.Key is null ? " (no tokens)" : "";
        return names + more + note;
    }
}
