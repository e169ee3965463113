using Diststore.Contracts;
using Diststore.Core.Model.Health;

namespace Diststore.Gateway;

/// <summary>
/// The live nodes of the cluster, used in turn. The list stays if no node replies, because trying a dead node is better
/// than trying none. If a node dies, the pool ends the calls to it. Thread-safe.
/// </summary>
internal sealed partial class NodePool(TimeProvider time, ILogger<NodePool> logger)
{
    /// <summary>The time for which a node is ejected if it did not reply.</summary>
    public static readonly TimeSpan EjectionTime = TimeSpan.FromSeconds(1);

    /// <summary>The time for which a stopped node is ejected. By then it has left the membership.</summary>
    public static readonly TimeSpan GoneTime = TimeSpan.FromSeconds(5);

    /// <summary>The timeout of a read, after which another node is tried.</summary>
    public static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(1.5);

    /// <summary>The timeout of every call.</summary>
    public static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(5);

    /// <summary>The time for which older lists are ignored. Later, the entire cluster must have restarted.</summary>
    public static readonly TimeSpan OldListTime = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan SilenceBeforeNotReady = TimeSpan.FromSeconds(3);

    // Longer than the time between two replies of a node that is polled.
    private static readonly TimeSpan PrimaryReachedTime = TimeSpan.FromSeconds(1.5);

    private readonly Lock _updating = new();
    private volatile ClusterNode[] _nodes = [];
    private volatile Availability _availability = Availability.Joined; // written under _updating
    private volatile Func<string, INodeGrain>? _grains; // set when connected, before _nodes
    private long _version; // written under _updating
    private long _updatedAt; // written under _updating
    private long? _primaryReachedAt; // when a node last reported that it reaches the primary; guarded by _updating
    private uint _next;
    private long _diedAt; // when a node last died without an orderly stop; 0 if never

    /// <summary>All live nodes, ordered by name.</summary>
    public IReadOnlyList<ClusterNode> All => _nodes;

    /// <summary>The membership version of the list.</summary>
    public long Version => Volatile.Read(ref _version);

    /// <summary>The time since the last update.</summary>
    public TimeSpan Silence => time.GetElapsedTime(Volatile.Read(ref _updatedAt));

    /// <summary>The reason why the gateway cannot serve requests, or null.</summary>
    public string? NotReadyReason =>
        _grains is null ? "the gateway has not yet found the cluster"
        : _nodes.Length == 0 ? "the cluster has not yet named a live node"
        : Silence > SilenceBeforeNotReady ? "no node of the cluster answers"
        : null;

    /// <summary>Whether the cluster can acknowledge writes, according to the last update.</summary>
    public Availability Availability => NotReadyReason is { } reason ? Availability.Unreachable(reason) : _availability;

    /// <summary>Sets the connection to the cluster.</summary>
    public void Connect(Func<string, INodeGrain> grains) => _grains = grains;

    /// <summary>Returns the next node, or null if none is known.</summary>
    public ClusterNode? Next()
    {
        ClusterNode[] nodes = _nodes;
        if (nodes.Length == 0)
        {
            return null;
        }

        uint next = Interlocked.Increment(ref _next);
        long now = time.GetTimestamp();
        for (uint i = 0; i < nodes.Length; i++)
        {
            ClusterNode node = nodes[(next + i) % nodes.Length];
            if (!node.IsEjected(now) && !node.IsLeaving)
            {
                return node;
            }
        }

        return nodes[next % nodes.Length];
    }

    /// <summary>Returns the node with this name, in the list or not, or null before the gateway is connected.</summary>
    public ClusterNode? Named(string name) =>
        _grains is not { } grains
            ? null
            : Array.Find(_nodes, node => node.Name == name) ?? new ClusterNode(name, "", grains(name));

    /// <summary>Ejects a node that did not reply, or that has stopped.</summary>
    public void Eject(ClusterNode node, bool isGone = false) =>
        node.EjectUntil(
            time.GetTimestamp() + (long)((isGone ? GoneTime : EjectionTime).TotalSeconds * time.TimestampFrequency)
        );

    /// <summary>
    /// Handles the loss of a connection to some silo. Calls that may have been routed through it end as soon as a node
    /// is declared dead. If that happened within <see cref="CallTimeout"/> before, they end now, because a stalled silo
    /// can lose its connection later.
    /// </summary>
    public void OnConnectionLost()
    {
        ClusterNode[] nodes = _nodes;
        Array.ForEach(nodes, static node => node.OnConnectionLost());
        if (Interlocked.Read(ref _diedAt) is not 0 and var died && time.GetElapsedTime(died) < CallTimeout)
        {
            Array.ForEach(nodes, static node => node.EndEarlier());
        }
    }

    /// <summary>
    /// Updates the pool with a list from a node or from the registry. Returns false if that node has lost the primary
    /// while another one reaches it. Its clients would only wait there.
    /// </summary>
    public bool Update(MemberList list)
    {
        lock (_updating)
        {
            long now = time.GetTimestamp();
            bool isCutOff =
                list.Availability is { HasLostPrimary: true }
                && _primaryReachedAt is { } reachedAt
                && time.GetElapsedTime(reachedAt, now) < PrimaryReachedTime;
            if (isCutOff || _grains is not { } grains || (list.Version < _version && Silence < OldListTime))
            {
                return !isCutOff;
            }

            Volatile.Write(ref _version, list.Version);
            Volatile.Write(ref _updatedAt, now);
            _availability = list.Availability ?? _availability;
            if (list.Availability is { HasLostPrimary: false })
            {
                _primaryReachedAt = now;
            }

            if (list.Members.Length > 0)
            {
                Replace(list.Members, grains);
            }

            return true;
        }
    }

    private void Replace(Member[] members, Func<string, INodeGrain> grains)
    {
        ClusterNode[] before = _nodes;
        var after = new List<ClusterNode>();
        foreach (Member member in members.OrderBy(static member => member.Name, StringComparer.Ordinal))
        {
            ClusterNode node = Array.Find(before, node =>
                node.Name == member.Name && node.Incarnation == member.Incarnation
            ) ?? new ClusterNode(member.Name, member.Incarnation, grains(member.Name));
            node.IsLeaving = member.IsLeaving;
            after.Add(node);
        }

        if (after.SequenceEqual(before))
        {
            return;
        }

        _nodes = [.. after];
        LogNodes(string.Join(", ", after.Select(static node => node.Name)));
        ClusterNode[] gone = [.. before.Except(after)];
        Array.ForEach(gone, static node => node.End());

        // A node that stopped in order has completed and routed all its calls.
        if (gone.Any(static node => !node.IsLeaving))
        {
            // Set this first, so that either this method or OnConnectionLost ends the calls.
            Interlocked.Exchange(ref _diedAt, time.GetTimestamp());
            after.ForEach(static node => node.EndEarlier());
        }
    }

    [LoggerMessage(2000, LogLevel.Information, "Live nodes: {Nodes}.")]
    private partial void LogNodes(string nodes);
}
