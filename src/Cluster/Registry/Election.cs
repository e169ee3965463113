using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Registry;

/// <summary>Ranks nodes for the roles of masters. Pure functions of the nodes' ping replies.</summary>
internal static class Election
{
    // Limits the nodes that an explanation lists.
    private const int MaxNodesShown = 5;

    /// <summary>
    /// Creates the first view of a cluster. Returns <see langword="null"/> if several stores hold replicated entries:
    /// their logs cannot be compared, so an operator has to force an election. Also returns <see langword="null"/> if
    /// no node is eligible, or if the only node with replicated entries is not eligible. <paramref name="writer"/>
    /// names the node that is about to write a key, if any. That node is ranked as if it had one more key.
    /// </summary>
    public static ViewChange? CreateFirstView(
        IReadOnlyCollection<PingReply> nodes,
        string? writer,
        Guid timeline,
        Guid cluster
    )
    {
        if (nodes.Count(static node => node.HasReplicatedData) > 1)
        {
            return null;
        }

        // The node with replicated entries is ranked even if it is not eligible. Such a node comes first and prevents
        // the election, because with any other primary those entries would be lost.
        PingReply[] ranked =
        [
            .. nodes
                .Where(static node => node.IsEligible || node.HasReplicatedData)
                .OrderByDescending(static node => node.HasReplicatedData)
                .ThenByDescending(node => KeysOf(node, writer))
                .ThenBy(static node => node.Id.Name, StringComparer.Ordinal),
        ];
        if (ranked.Length == 0 || !ranked[0].IsEligible)
        {
            return null;
        }

        long epoch = nodes.Max(static node => node.HighestEpoch) + 1;
        MasterId? learner = ranked.ElementAtOrDefault(1)?.Id;
        var view = new MasterView(epoch, timeline, ranked[0].Id, learner, OtherInSync: false, ClusterIdentity: cluster)
        {
            // Restored data is on one disk anyway, and its copy can take long.
            NeedsTwoDisks =
                !ranked[0].HasReplicatedData && WitnessPolicy.CountVoters(nodes) >= VoterReport.MinToSpareOne,
        };
        string? learnerReason = learner is null ? null : ExplainFirst(ranked[1..]);
        return new ViewChange(view, $"the cluster had no masters, and {ExplainFirst(ranked)}", learnerReason);

        string ExplainFirst(PingReply[] ranking)
        {
            PingReply first = ranking[0];
            if (first.HasReplicatedData)
            {
                return $"only {first.Id.Name} has data on its disk: {KeyCountText.Of(first.Details.StoredKeys)}";
            }

            return Explain(ranking, writer);
        }
    }

    /// <summary>
    /// Returns the member of the in-sync set with the longest log, even if that member is no longer eligible, because
    /// it may have the only copy of a write.
    /// </summary>
    public static PingReply LongestLog(IEnumerable<PingReply> members) =>
        members
            .OrderByDescending(static node => node.Last)
            .ThenByDescending(static node => node.IsEligible)
            .ThenBy(static node => node.Id.Name, StringComparer.Ordinal)
            .First();

    /// <summary>
    /// Sorts the candidates for the learner. The node with the most keys comes first. A node that has stepped down may
    /// limp, so it is a candidate only if all others have stepped down after it. A node with a low disk would make the
    /// cluster refuse writes, so it is a candidate only if all others are low too. The same holds for a node that has
    /// no room for the primary's files.
    /// </summary>
    public static PingReply[] RankLearners(IEnumerable<PingReply> nodes, DiskReport primary)
    {
        PingReply[] ranked =
        [
            .. nodes
                .OrderBy(Handicap)
                .ThenByDescending(static node => node.Keys)
                .ThenBy(static node => node.Id.Name, StringComparer.Ordinal),
        ];
        return [.. ranked.TakeWhile(node => Handicap(node) == Handicap(ranked[0]))];

        (DiskSpace, bool, long) Handicap(PingReply node) =>
            (node.Disk.Space, !node.HasRoomFor(primary), node.StepDownEpoch);
    }

    /// <summary>Tells operators why the first of these candidates has won.</summary>
    /// <param name="ranked">At least one candidate, sorted by their keys.</param>
    /// <param name="writer">The node that counts one more key, if any.</param>
    public static string Explain(PingReply[] ranked, string? writer = null)
    {
        string winner = ranked[0].Id.Name;
        if (ranked.Length == 1)
        {
            return $"{winner} is the only candidate, with {DescribeKeys(ranked[0], writer)}";
        }

        string counts = string.Join(
            ", ",
            ranked.Take(MaxNodesShown).Select(node => $"{node.Id.Name}: {DescribeKeys(node, writer)}")
        );
        if (ranked.Length > MaxNodesShown)
        {
            counts += $", and {ranked.Length - MaxNodesShown} more";
        }

        bool isTie = KeysOf(ranked[1], writer) == KeysOf(ranked[0], writer);
        return isTie
            ? $"{winner} is the first by name of the candidates with the most keys ({counts})"
            : $"{winner} is the candidate with the most keys ({counts})";
    }

    private static string DescribeKeys(PingReply node, string? writer)
    {
        string count = KeyCountText.Of(KeysOf(node, writer));
        if (node.Id.Name == writer)
        {
            return $"{count} with its first write";
        }

        // Otherwise a former master with an empty cache would seem to have lost its data.
        return node.Details.StoredKeys > node.Keys
            ? $"{count} in its cache and {KeyCountText.Of(node.Details.StoredKeys)} still on disk"
            : count;
    }

    private static long KeysOf(PingReply node, string? writer) => node.Id.Name == writer ? node.Keys + 1 : node.Keys;
}
