using Diststore.Contracts;

namespace Diststore.Grains;

/// <summary>
/// Provides the live nodes from the cluster's membership. A silo's name is the name of its node. Thread-safe.
/// </summary>
/// <param name="membership">The silos.</param>
/// <param name="local">This silo.</param>
/// <param name="self">The name of this node.</param>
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

    /// <summary>
    /// Returns the members for gateways, including those that are leaving. Nodes with the same membership version
    /// return the same list.
    /// </summary>
    public MemberList List()
    {
        ClusterMembershipSnapshot snapshot = membership.CurrentSnapshot;
        IEnumerable<Member> members = snapshot
            .Members.Values.Where(MemberSet.IsActiveOrLeaving)
            .GroupBy(static silo => silo.Name)
            .Select(ChooseMember);
        return new MemberList(snapshot.Version.Value, [.. members]);
    }

    /// <summary>
    /// Returns the members as soon as the membership version is above <paramref name="knownVersion"/>, or after the
    /// timeout.
    /// </summary>
    public async Task<MemberList> WaitAsync(long knownVersion, TimeSpan timeout)
    {
        if (membership.CurrentSnapshot.Version.Value <= knownVersion && timeout > TimeSpan.Zero)
        {
            TimeSpan wait = timeout < INodeGrain.MaxMembersWait ? timeout : INodeGrain.MaxMembersWait;
            using var deadline = new CancellationTokenSource(wait);
            try
            {
                await foreach (
                    ClusterMembershipSnapshot snapshot in membership.MembershipUpdates.WithCancellation(deadline.Token)
                )
                {
                    if (snapshot.Version.Value > knownVersion)
                    {
                        break;
                    }
                }
            }
            catch (OperationCanceledException) when (deadline.IsCancellationRequested)
            {
                // No change within the timeout.
            }
        }

        return List();
    }

    // Chooses one of the silos that have the same name: an active one if possible. Among equals,
    // MemberSet.HasPrecedenceOver decides.
    private static Member ChooseMember(IEnumerable<ClusterMember> silos)
    {
        ClusterMember chosen = silos
            .OrderByDescending(static silo => silo.Status == SiloStatus.Active)
            .ThenBy(static silo => silo.SiloAddress, Comparer<SiloAddress>.Create(CompareByPrecedence))
            .First();
        bool isLeaving = chosen.Status != SiloStatus.Active;
        return new Member(chosen.Name, chosen.SiloAddress.ToParsableString(), isLeaving);
    }

    private static int CompareByPrecedence(SiloAddress one, SiloAddress other)
    {
        if (one.Equals(other))
        {
            return 0;
        }

        return MemberSet.HasPrecedenceOver(one, other) ? -1 : 1;
    }
}
