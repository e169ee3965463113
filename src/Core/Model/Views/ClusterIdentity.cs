using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Model.Views;

/// <summary>
/// Compares cluster identities. The first election draws a random id that never changes afterwards. Each view carries
/// it and each store keeps it. A store with an empty id belongs to no cluster yet and can join any.
/// </summary>
internal static class ClusterIdentity
{
    /// <summary>Returns whether both ids are set and differ.</summary>
    public static bool Differ(Guid one, Guid other) => one != other && one != Guid.Empty && other != Guid.Empty;

    /// <summary>Returns the replies without those of nodes that belong to another cluster.</summary>
    public static Dictionary<string, PingReply> ExcludeForeign(
        Guid cluster,
        IReadOnlyDictionary<string, PingReply> replies
    ) => replies.Where(reply => !Differ(cluster, reply.Value.ClusterIdentity)).ToDictionary(StringComparer.Ordinal);

    /// <summary>
    /// Finds the cluster that the nodes belong to while no view is stored. Running masters decide. Without masters, the
    /// stores with replicated data decide; without those, all stores.
    /// </summary>
    /// <param name="replies">The replies of the live nodes.</param>
    /// <param name="conflict">The reason, if these nodes belong to several clusters.</param>
    /// <returns>The cluster's identity; empty if it is unknown or if there is a conflict.</returns>
    public static Guid Find(IReadOnlyCollection<PingReply> replies, out string? conflict)
    {
        PingReply[] masters = [.. replies.Where(static reply => reply.Role != NodeRole.Copies)];
        PingReply[] holders = [.. replies.Where(static reply => reply.HasReplicatedData)];
        PingReply[][] clusters = [.. (
                masters.Length > 0 ? masters
                : holders.Length > 0 ? holders
                : replies
            ).Where(static reply => reply.ClusterIdentity != Guid.Empty).GroupBy(static reply => reply.ClusterIdentity).Select(static group => group.OrderBy(static reply => reply.Id.Name, StringComparer.Ordinal).ToArray()).OrderBy(static group => group[0].Id.Name, StringComparer.Ordinal)];
        conflict =
            clusters.Length < 2
                ? null
                : $"{string.Join(" and ", clusters.Select(Describe))} hold data of different clusters; "
                    + "decide which data to keep, and empty the other nodes (diststore restore --empty)";
        return clusters.Length == 1 ? clusters[0][0].ClusterIdentity : Guid.Empty;
    }

    private static string Describe(PingReply[] nodes) =>
        string.Join(
            ", ",
            nodes.Select(static node => $"{node.Id.Name} ({node.Keys} {(node.Keys == 1 ? "key" : "keys")})")
        );
}
