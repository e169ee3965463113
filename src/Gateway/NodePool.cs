using Diststore.Contracts;
using Diststore.Core.Model.Health;
using Orleans.Serialization;

namespace Diststore.Gateway;

/// <summary>
/// The live nodes of the cluster, used round-robin. A node that fails is <em>ejected</em>: for a while that node gets
/// requests only if no other node is usable. If no node replies, the pool keeps its last list of nodes, because trying
/// a dead node is better than trying none. If a node dies, the pool ends the calls to that node. Thread-safe.
/// </summary>
internal sealed partial class NodePool(OpenGatewayCheck openCheck, TimeProvider time, ILogger<NodePool> logger)
{
    /// <summary>The time for which a node is ejected if it did not reply.</summary>
    public static readonly TimeSpan EjectionTime = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The time for which a stopped node is ejected. This is long enough for the node to leave the membership.
    /// </summary>
    public static readonly TimeSpan StoppedNodeEjectionTime = TimeSpan.FromSeconds(5);

    /// <summary>The timeout of a read, after which another node is tried.</summary>
    public static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(1.5);

    /// <summary>The timeout of writes and of calls to a named node. Orleans ends every call after this time.</summary>
    public static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(5);

    /// <summary>
    /// For this long after an update, the pool ignores a member list with a lower membership version, as a late reply.
    /// Later, the pool accepts a lower version, because the entire cluster must then have restarted and counts versions
    /// anew.
    /// </summary>
    public static readonly TimeSpan LateReplyWindow = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan SilenceBeforeNotReady = TimeSpan.FromSeconds(3);

    // How long a node's report "I reach the primary" stays valid. This is longer than MembershipWatcher.LongPollWait,
    // so a polled node that reaches the primary renews its report in time.
    private static readonly TimeSpan PrimaryReportLifetime = TimeSpan.FromSeconds(1.5);

    private readonly Lock _updateLock = new();
    private volatile ClusterNode[] _nodes = [];
    private volatile Availability _availability = Availability.Joined; // written under _updateLock
    private volatile Func<string, INodeGrain>? _getGrain; // set when connected, before _nodes
    private long _membershipVersion; // written under _updateLock
    private long _updatedAt; // written under _updateLock
    private long? _primaryReachedAt; // when a node last reported that it reaches the primary; guarded by _updateLock
    private uint _roundRobinCounter;
    private long _lastDeathAt; // when a node last died without an orderly stop; 0 if never

    /// <summary>The serializer of the Orleans client. It is set before there are nodes.</summary>
    public Serializer? Serializer { get; set; }

    /// <summary>All live nodes, ordered by name.</summary>
    public IReadOnlyList<ClusterNode> All => _nodes;

    /// <summary>The membership version of the last accepted member list.</summary>
    public long Version => Volatile.Read(ref _membershipVersion);

    public TimeSpan TimeSinceUpdate => time.GetElapsedTime(Volatile.Read(ref _updatedAt));

    /// <summary>The reason why the gateway cannot serve requests, or null.</summary>
    public string? NotReadyReason => Refusal ?? NotConnectedReason;

    /// <inheritdoc cref="OpenGatewayCheck.Refusal"/>
    public string? Refusal => openCheck.Refusal;

    /// <summary>The reason why the gateway reaches no node, or null.</summary>
    public string? NotConnectedReason
    {
        get
        {
            if (_getGrain is null)
            {
                return "the gateway has not yet found the cluster";
            }

            if (_nodes.Length == 0)
            {
                return "the cluster has not yet named a live node";
            }

            return TimeSinceUpdate > SilenceBeforeNotReady ? "no node of the cluster answers" : null;
        }
    }

    /// <summary>The cluster's ability to acknowledge writes, according to the last update.</summary>
    public Availability Availability => NotReadyReason is { } reason ? Availability.Unreachable(reason) : _availability;

    /// <summary>
    /// Marks the gateway as connected, and sets the function that returns a node's grain by its name.
    /// </summary>
    public void Connect(Func<string, INodeGrain> getGrain) => _getGrain = getGrain;

    /// <summary>
    /// Returns the next node that is neither ejected nor leaving, or any node if there is no such node. Returns null if
    /// the pool is empty, and during a <see cref="Refusal"/>.
    /// </summary>
    public ClusterNode? Next()
    {
        ClusterNode[] nodes = _nodes;
        if (nodes.Length == 0 || Refusal is not null)
        {
            return null;
        }

        uint next = Interlocked.Increment(ref _roundRobinCounter);
        long now = time.GetTimestamp();
        for (uint i = 0; i < nodes.Length; i++)
        {
            ClusterNode node = nodes[(next + i) % nodes.Length];
            if (node.IsUsable(now))
            {
                return node;
            }
        }

        return nodes[next % nodes.Length];
    }

    /// <summary>
    /// Returns the node with this name, even if <see cref="All"/> does not include that node. Returns null until the
    /// first member list has arrived, and during a <see cref="Refusal"/>.
    /// </summary>
    public ClusterNode? Named(string name)
    {
        if (_getGrain is not { } getGrain || _nodes.Length == 0 || Refusal is not null)
        {
            return null;
        }

        ClusterNode? listed = Array.Find(_nodes, node => node.Name == name);
        return listed ?? new ClusterNode(name, incarnation: "", getGrain(name));
    }

    /// <summary>Ejects a node that did not reply, or that has stopped.</summary>
    public void Eject(ClusterNode node, bool isGone = false)
    {
        TimeSpan duration = isGone ? StoppedNodeEjectionTime : EjectionTime;
        long durationInTimestampUnits = (long)(duration.TotalSeconds * time.TimestampFrequency);
        node.EjectUntil(time.GetTimestamp() + durationInTimestampUnits);
    }

    /// <summary>
    /// Handles the loss of a connection to some silo. Earlier calls may have been routed through that silo. Usually
    /// those calls end later, when <see cref="Update"/> finds that a node has died. But a stalled silo can be declared
    /// dead before the connection is lost. So if a node has died within the last <see cref="CallTimeout"/>, this method
    /// ends the earlier calls at once.
    /// </summary>
    public void OnConnectionLost()
    {
        ClusterNode[] nodes = _nodes;
        Array.ForEach(nodes, static node => node.OnConnectionLost());
        long diedAt = Interlocked.Read(ref _lastDeathAt);
        if (diedAt != 0 && time.GetElapsedTime(diedAt) < CallTimeout)
        {
            Array.ForEach(nodes, static node => node.EndEarlierCalls());
        }
    }

    /// <summary>
    /// Updates the pool with a member list from a node or from the registry. Returns true if the sender is usable for
    /// requests, even if the pool ignores the list. Returns false only if the sender has lost the primary while another
    /// node reaches the primary. A request to such a sender would only wait.
    /// </summary>
    public bool Update(MemberList list)
    {
        lock (_updateLock)
        {
            long now = time.GetTimestamp();
            bool hasLostPrimary = list.Availability is { HasLostPrimary: true };
            if (hasLostPrimary && WasPrimaryReachedRecently(now))
            {
                return false;
            }

            if (_getGrain is not { } getGrain)
            {
                return true;
            }

            bool isLateReply = list.Version < _membershipVersion && TimeSinceUpdate < LateReplyWindow;
            if (isLateReply)
            {
                return true;
            }

            Volatile.Write(ref _membershipVersion, list.Version);
            Volatile.Write(ref _updatedAt, now);
            _availability = list.Availability ?? _availability;
            if (list.Availability is { HasLostPrimary: false })
            {
                _primaryReachedAt = now;
            }

            if (list.Members.Length > 0)
            {
                ReplaceNodes(list, getGrain);
            }

            return true;
        }
    }

    private bool WasPrimaryReachedRecently(long now) =>
        _primaryReachedAt is { } reachedAt && time.GetElapsedTime(reachedAt, now) < PrimaryReportLifetime;

    private void ReplaceNodes(MemberList list, Func<string, INodeGrain> getGrain)
    {
        ClusterNode[] before = _nodes;
        var after = new List<ClusterNode>();
        foreach (Member member in list.Members.OrderBy(static member => member.Name, StringComparer.Ordinal))
        {
            ClusterNode? node = Array.Find(before, IsSameIncarnation);
            node ??= new ClusterNode(member.Name, member.Incarnation, getGrain(member.Name));
            node.IsLeaving = member.IsLeaving;
            node.RequiresToken |= list.NodesWithTokens?.Contains(member.Name) == true;
            after.Add(node);

            bool IsSameIncarnation(ClusterNode known) =>
                known.Name == member.Name && known.Incarnation == member.Incarnation;
        }

        // This comes before the nodes can be used. Otherwise an open gateway would serve data for a moment.
        openCheck.Update([.. after.Where(static node => node.RequiresToken).Select(static node => node.Name)]);
        if (after.SequenceEqual(before))
        {
            return;
        }

        _nodes = [.. after];
        LogNodes(string.Join(", ", after.Select(static node => node.Name)));
        ClusterNode[] gone = [.. before.Except(after)];
        Array.ForEach(gone, static node => node.EndAllCalls());

        // A node that died may have been routing calls to other nodes, and those calls get no reply. An orderly stop
        // loses no calls.
        bool hasAnyDied = gone.Any(static node => !node.IsLeaving);
        if (hasAnyDied)
        {
            // OnConnectionLost may run concurrently: it begins a new generation of calls in each ClusterNode, and then
            // reads _lastDeathAt. This method sets _lastDeathAt first, and then ends the earlier generations. So at
            // least one of the two methods ends the calls from before the lost connection.
            Interlocked.Exchange(ref _lastDeathAt, time.GetTimestamp());
            after.ForEach(static node => node.EndEarlierCalls());
        }
    }

    [LoggerMessage(2000, LogLevel.Information, "Live nodes: {Nodes}.")]
    private partial void LogNodes(string nodes);
}
