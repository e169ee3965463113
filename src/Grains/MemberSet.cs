using System.Collections.Frozen;
using System.Net;

namespace Diststore.Grains;

/// <summary>The live nodes of one membership snapshot, with their names and addresses.</summary>
public sealed class MemberSet
{
    private const char SiloAddressPrefix = '@';

    private readonly FrozenDictionary<string, SiloAddress> _silosByName;
    private readonly FrozenDictionary<string, SocketAddress> _endpointsByName;
    private readonly FrozenDictionary<SocketAddress, string> _namesByEndpoint;

    internal MemberSet(ClusterMembershipSnapshot snapshot, string self, SiloAddress local)
    {
        Snapshot = snapshot;
        Self = self;
        var silos = new Dictionary<string, SiloAddress>();
        foreach (ClusterMember member in snapshot.Members.Values)
        {
            if (member.Status != SiloStatus.Active)
            {
                continue;
            }

            SiloAddress? known = silos.GetValueOrDefault(member.Name);
            if (known is null || HasPrecedenceOver(member.SiloAddress, known))
            {
                silos[member.Name] = member.SiloAddress;
            }
        }

        // Include this node even while it joins or leaves, unless another silo of the same name has precedence.
        if (!silos.TryGetValue(self, out SiloAddress? holder) || !HasPrecedenceOver(holder, local))
        {
            silos[self] = local;
        }

        DuplicateSilos = [.. snapshot.Members.Values.Where(IsDuplicate).Select(static member => member.SiloAddress)];
        Names = [.. silos.Keys.Order(StringComparer.Ordinal)];
        _silosByName = silos.ToFrozenDictionary();
        _endpointsByName = silos.ToFrozenDictionary(
            static pair => pair.Key,
            static pair => pair.Value.Endpoint.Serialize()
        );
        _namesByEndpoint = _endpointsByName
            .DistinctBy(static pair => pair.Value)
            .ToFrozenDictionary(static pair => pair.Value, static pair => pair.Key);

        bool IsDuplicate(ClusterMember member) =>
            member.Name == self && IsActiveOrLeaving(member) && !member.SiloAddress.Endpoint.Equals(local.Endpoint);
    }

    /// <summary>The name of this node.</summary>
    public string Self { get; }

    /// <summary>Other silos with this node's name that are active or shutting down.</summary>
    public IReadOnlyList<SiloAddress> DuplicateSilos { get; }

    /// <summary>The names of the live nodes in ordinal order.</summary>
    public IReadOnlyList<string> Names { get; }

    /// <summary>The UDP endpoints of the nodes. They have the address and port number of the silo.</summary>
    public IReadOnlyDictionary<string, SocketAddress> Endpoints => _endpointsByName;

    internal ClusterMembershipSnapshot Snapshot { get; }

    /// <summary>Returns the live node that sends from an endpoint, or <see langword="null"/>.</summary>
    public string? FindSender(SocketAddress endpoint) => _namesByEndpoint.GetValueOrDefault(endpoint);

    /// <summary>Returns the endpoint of a live node's silo, or <see langword="null"/>.</summary>
    public IPEndPoint? EndpointOf(string name) => FindSilo(name)?.Endpoint;

    /// <summary>
    /// Returns a grain key that names a silo by its address, and not by the name of its node. The grain key begins with
    /// <c>@</c>, so it cannot be mistaken for a node's name.
    /// </summary>
    public static string KeyOf(SiloAddress silo) => SiloAddressPrefix + silo.ToParsableString();

    /// <summary>
    /// Returns the silo of a live node, or <see langword="null"/>. <paramref name="name"/> is a node's name, or a grain
    /// key from <see cref="KeyOf"/>.
    /// </summary>
    public SiloAddress? FindSilo(string name)
    {
        if (!name.StartsWith(SiloAddressPrefix))
        {
            return _silosByName.GetValueOrDefault(name);
        }

        return Snapshot.Members.Keys.FirstOrDefault(silo => name.AsSpan(1).SequenceEqual(silo.ToParsableString()));
    }

    /// <summary>
    /// Returns true if <paramref name="one"/> keeps the name that both silos have. At the same endpoint, the later silo
    /// keeps it, because the earlier one must be dead. At different endpoints, the earlier silo keeps it, or else the
    /// one with the lower address. A silo's generation is its start time.
    /// </summary>
    public static bool HasPrecedenceOver(SiloAddress one, SiloAddress other)
    {
        if (one.Endpoint.Equals(other.Endpoint))
        {
            return one.Generation > other.Generation;
        }

        if (one.Generation != other.Generation)
        {
            return one.Generation < other.Generation;
        }

        return string.CompareOrdinal(one.Endpoint.ToString(), other.Endpoint.ToString()) < 0;
    }

    internal static bool IsActiveOrLeaving(ClusterMember member) =>
        member.Status is SiloStatus.Active or SiloStatus.ShuttingDown or SiloStatus.Stopping;
}
