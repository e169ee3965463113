namespace Diststore.Grains;

/// <summary>
/// Provides the live nodes from the cluster's membership. A silo's name is the name of its node. Thread-safe.
/// </summary>
public sealed class ClusterMembers(IClusterMembershipService membership, ILocalSiloDetails local, string self)
{
    // Built from the latest membership snapshot. If two threads race, each builds a MemberSet, which is harmless.
    private volatile MemberSet? _current;

    /// <summary>The current live nodes.</summary>
    public MemberSet Current
    {
        get
        {
            ClusterMembershipSnapshot snapshot = membership.CurrentSnapshot;
            MemberSet? current = _current;
            if (current is null || !ReferenceEquals(current.Snapshot, snapshot))
            {
                current = new MemberSet(snapshot, self, local.SiloAddress);
                _current = current;
            }

            return current;
        }
    }
}
