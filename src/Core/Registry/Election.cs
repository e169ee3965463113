using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Registry;

/// <summary>Ranks nodes for the roles of masters. Pure functions of the nodes' ping replies.</summary>
internal static class Election
{
    /// <summary>
    /// Creates the first view of a cluster. Returns <see langword="null"/> if several stores hold replicated entries:
    /// their logs cannot be compared, so an operator has to force an election. Also returns <see langword="null"/> if
    /// no node is eligible, or if the only node with replicated entries is not eligible.
    /// </summary>
    /// <param name="nodes">The replies of the live nodes.</param>
    /// <param name="writer">
    /// The name of the node that is about to write a key, if any. That node is ranked as if it had one more key.
    /// </param>
    /// <param name="timeline">The random id of the new timeline.</param>
    /// <param name="cluster">The cluster's identity.</param>
    public static MasterView? CreateFirstView(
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
        // the election, because with any other primary those entries would be lost. Nodes with a wrong clock come after
        // the others, because false sorts before true.
        PingReply[] ranked =
        [
            .. nodes
                .Where(static node => node.IsEligible || node.HasReplicatedData)
                .OrderByDescending(static node => node.HasReplicatedData)
                .ThenBy(node => NodeComparison.HasWrongClock(node, nodes))
                .ThenByDescending(node => node.Keys + (node.Id.Name == writer ? 1 : 0))
                .ThenBy(static node => node.Id.Name, StringComparer.Ordinal),
        ];
        if (ranked.Length == 0 || !ranked[0].IsEligible)
        {
            return null;
        }

        long epoch = nodes.Max(static node => node.HighestEpoch) + 1;
        MasterId primary = ranked[0].Id;
        MasterId? learner = ranked.Skip(1).FirstOrDefault(static node => node.IsEligible)?.Id;
        return new MasterView(epoch, timeline, primary, learner, OtherInSync: false, ClusterIdentity: cluster);
    }

    /// <summary>
    /// Returns the member of the in-sync set with the longest log, even if that member is no longer eligible, because
    /// it may have the only copy of a write.
    /// </summary>
    /// <param name="members">The replies of the members.</param>
    /// <param name="all">
    /// The replies of all nodes. If logs are equal, a member whose clock agrees with the clocks of these nodes is
    /// preferred.
    /// </param>
    public static PingReply LongestLog(IEnumerable<PingReply> members, IEnumerable<PingReply> all) =>
        members
            .OrderByDescending(static node => node.Last)
            .ThenByDescending(static node => node.IsEligible)
            .ThenBy(node => NodeComparison.HasWrongClock(node, all))
            .ThenBy(static node => node.Id.Name, StringComparer.Ordinal)
            .First();

    /// <summary>Returns the node whose store has the most keys; <see langword="null"/> if there are no nodes.</summary>
    public static MasterId? PickLearner(IEnumerable<PingReply> nodes) =>
        nodes
            .OrderByDescending(static node => node.Keys)
            .ThenBy(static node => node.Id.Name, StringComparer.Ordinal)
            .FirstOrDefault()
            ?.Id;
}
