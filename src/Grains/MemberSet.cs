using System.Collections.Frozen;
using System.Net;
using Diststore.Contracts;

namespace Diststore.Grains;

/// <summary>The live nodes of one membership snapshot, with their names and addresses.</summary>
public sealed class MemberSet
{
    private const char SiloPrefix = '@';

    private readonly FrozenDictionary<string, SiloAddress> _silos;
    private readonly FrozenDictionary<string, SocketAddress> _endpoints;
    private readonly FrozenDictionary<SocketAddress, string> _senders;

    /// <param name="snapshot">The membership.</param>
    /// <param name="self">The name of this node.</param>
    /// <param name="local">The silo of this node.</param>
    internal MemberSet(ClusterMembershipSnapshot snapshot, string self, SiloAddress local)
    {
        Snapshot = snapshot;
        Self = self;
        var silos = new Dictionary<string, SiloAddress>(StringComparer.Ordinal);
        foreach (ClusterMember member in snapshot.Members.Values)
        {
            if (
                member.Status == SiloStatus.Active
                && (
                    !silos.TryGetValue(member.Name, out SiloAddress? known)
                    || HasPrecedenceOver(member.SiloAddress, known)
                )
            )
            {
                silos[member.Name] = member.SiloAddress;
            }
        }

        // Include this node even while it joins or leaves, unless another node has precedence for the name.
        if (!silos.TryGetValue(self, out SiloAddress? holder) || !HasPrecedenceOver(holder, local))
        {
            silos[self] = local;
        }

        DuplicateSilos =
        [
            .. snapshot
                .Members.Values.Where(member =>
                    member.Name == self
                    && member.Status is SiloStatus.Active or SiloStatus.ShuttingDown or SiloStatus.Stopping
                    && !member.SiloAddress.Endpoint.Equals(local.Endpoint)
                )
                .Select(static member => member.SiloAddress),
        ];
        Names = [.. silos.Keys.Order(StringComparer.Ordinal)];
        _silos = silos.ToFrozenDictionary(StringComparer.Ordinal);
        _endpoints = silos.ToFrozenDictionary(
            static pair => pair.Key,
            static pair => pair.Value.Endpoint.Serialize(),
            StringComparer.Ordinal
        );
        _senders = _endpoints
            .DistinctBy(static pair => pair.Value)
            .ToFrozenDictionary(static pair => pair.Value, static pair => pair.Key);
    }

    /// <summary>The name of this node.</summary>
    public string Self { get; }

    /// <summary>Other silos with this node's name that are active or shutting down.</summary>
    public IReadOnlyList<SiloAddress> DuplicateSilos { get; }

    /// <summary>The names of the live nodes in ordinal order.</summary>
    public IReadOnlyList<string> Names { get; }

    /// <summary>The UDP endpoints of the nodes. They have the address and port number of the silo.</summary>
    public IReadOnlyDictionary<string, SocketAddress> Endpoints => _endpoints;

    internal ClusterMembershipSnapshot Snapshot { get; }

    /// <summary>Returns the live node that sends from an endpoint, or <see langword="null"/>.</summary>
    public string? FindSender(SocketAddress endpoint) => _senders.GetValueOrDefault(endpoint);

    /// <summary>Returns the endpoint of a live node's silo, or <see langword="null"/>.</summary>
    public IPEndPoint? EndpointOf(string name) => FindSilo(name)?.Endpoint;

    /// <summary>Returns a grain key that addresses a silo directly. No node name begins with its prefix.</summary>
    public static string KeyOf(SiloAddress silo)
    {
        ArgumentNullException.ThrowIfNull(silo);
        return SiloPrefix + silo.ToParsableString();
    }

    /// <summary>Returns the silo of a live node, or <see langword="null"/>.</summary>
    public SiloAddress? FindSilo(string name) =>
        name.StartsWith(SiloPrefix)
            ? Snapshot.Members.Keys.FirstOrDefault(silo => name.AsSpan(1).SequenceEqual(silo.ToParsableString()))
            : _silos.GetValueOrDefault(name);

    /// <summary>
    /// Returns true if <paramref name="one"/> has precedence over another silo of the same name. At the same endpoint
    /// the later silo wins, because the other one is dead. Otherwise the earlier one wins, then the lower address.
    /// </summary>
    public static bool HasPrecedenceOver(SiloAddress one, SiloAddress other) =>
        one.Endpoint.Equals(other.Endpoint) ? one.Generation > other.Generation
        : one.Generation != other.Generation ? one.Generation < other.Generation
        : string.CompareOrdinal(one.Endpoint.ToString(), other.Endpoint.ToString()) < 0;
}

/// <summary>Provides the live nodes from the cluster's membership. A silo has its node's name. Thread-safe.</summary>
/// <param name="membership">The silos.</param>
/// <param name="local">This silo.</param>
/// <param name="self">The name of this node.</param>
public sealed class ClusterMembers(IClusterMembershipService membership, ILocalSiloDetails local, string self)
{
    private volatile MemberSet? _current; // of the latest snapshot; a race only creates it twice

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

    /// <summary>Returns the members for clients. Nodes with the same membership version return the same list.</summary>
    public MemberList List()
    {
        ClusterMembershipSnapshot snapshot = membership.CurrentSnapshot;
        IEnumerable<Member> members = snapshot
            .Members.Values.Where(static silo =>
                silo.Status is SiloStatus.Active or SiloStatus.ShuttingDown or SiloStatus.Stopping
            )
            .GroupBy(static silo => silo.Name, StringComparer.Ordinal)
            .Select(static silos =>
                (
                    Name: silos.Key,
                    Silo: silos
                        .OrderByDescending(static silo => silo.Status == SiloStatus.Active)
                        .ThenBy(
                            static silo => silo.SiloAddress,
                            Comparer<SiloAddress>.Create(
                                static (one, other) =>
                                    one.Equals(other) ? 0
                                    : MemberSet.HasPrecedenceOver(one, other) ? -1
                                    : 1
                            )
                        )
                        .First()
                )
            )
            .Select(static node => new Member(
                node.Name,
                node.Silo.SiloAddress.ToParsableString(),
                node.Silo.Status != SiloStatus.Active
            ));
        return new MemberList(snapshot.Version.Value, [.. members]);
    }

    /// <summary>
    /// Returns the members after a change since the version <paramref name="known"/>, or after a timeout.
    /// </summary>
    public async Task<MemberList> WaitAsync(long known, TimeSpan timeout)
    {
        if (membership.CurrentSnapshot.Version.Value <= known && timeout > TimeSpan.Zero)
        {
            using var deadline = new CancellationTokenSource(
                timeout < INodeGrain.MaxMembersWait ? timeout : INodeGrain.MaxMembersWait
            );
            try
            {
                await foreach (
                    ClusterMembershipSnapshot snapshot in membership.MembershipUpdates.WithCancellation(deadline.Token)
                )
                {
                    if (snapshot.Version.Value > known)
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
}
