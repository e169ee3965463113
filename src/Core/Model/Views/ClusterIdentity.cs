using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Model.Views;

/// <summary>
/// Compares cluster identities. The first election draws a random id that never changes afterwards. Each view and each
/// store has this id. A store with an empty id belongs to no cluster yet and can join any.
/// </summary>
internal static class ClusterIdentity
{
    /// <summary>Returns whether both ids are set and differ.</summary>
    public static bool Differ(Guid one, Guid other) => one != other && one != Guid.Empty && other != Guid.Empty;

    /// <summary>Returns the replies without those of nodes that belong to another cluster.</summary>
    public static Dictionary<string, PingReply> ExcludeForeign(
        Guid cluster,
        IReadOnlyDictionary<string, PingReply> replies
    ) => replies.Where(reply => !Differ(cluster, reply.Value.ClusterIdentity)).ToDictionary();

    /// <summary>Finds the cluster that the nodes belong to while no view is stored.</summary>
    /// <param name="replies">The replies of the live nodes.</param>
    /// <param name="conflict">The reason, if these nodes belong to several clusters.</param>
    /// <returns>The cluster's identity; empty if it is unknown or if there is a conflict.</returns>
    public static Guid Find(IReadOnlyCollection<PingReply> replies, out string? conflict)
    {
        PingReply[][] clusters = GroupByCluster(SelectDecidingNodes(replies));
        if (clusters.Length > 1)
        {
            string nodes = string.Join(" and ", clusters.Select(DescribeCluster));
            conflict =
                $"{nodes} hold data of different clusters; "
                + "decide which data to keep, and empty the other nodes (diststore restore --empty)";
            return Guid.Empty;
        }

        conflict = null;
        if (clusters.Length == 0)
        {
            return Guid.Empty;
        }

        PingReply[] members = clusters[0];
        return members[0].ClusterIdentity;
    }

    // Returns the nodes whose cluster identities count: the running masters. If there are no masters, returns the nodes
    // with replicated data. If no node has such data, returns all nodes.
    private static IReadOnlyCollection<PingReply> SelectDecidingNodes(IReadOnlyCollection<PingReply> replies)
    {
        // Every role other than Cache is that of a master.
        PingReply[] masters = [.. replies.Where(static reply => reply.Role != NodeRole.Cache)];
        if (masters.Length > 0)
        {
            return masters;
        }

        PingReply[] nodesWithData = [.. replies.Where(static reply => reply.HasReplicatedData)];
        return nodesWithData.Length > 0 ? nodesWithData : replies;
    }

    // Returns the nodes of each cluster, sorted by name. The clusters are in the order of their first nodes.
    private static PingReply[][] GroupByCluster(IEnumerable<PingReply> replies)
    {
        IEnumerable<PingReply[]> clusters = replies
            .Where(static reply => reply.ClusterIdentity != Guid.Empty)
            .OrderBy(static reply => reply.Id.Name, StringComparer.Ordinal)
            .GroupBy(static reply => reply.ClusterIdentity)
            .Select(static group => group.ToArray());
        return [.. clusters];
    }

    private static string DescribeCluster(PingReply[] nodes) => string.Join(", ", nodes.Select(DescribeNode));

    private static string DescribeNode(PingReply node) =>
        $"{node.Id.Name} ({KeyCountText.Of(node.Details.StoredKeys)} on disk, log up to {node.Last})";
}
