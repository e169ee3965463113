using Diststore.Core.Concurrency;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Microsoft.Extensions.Logging;

namespace Diststore.Cluster.Gateways;

/// <summary>
/// The links of a gateway. The pool opens a link to each node that <see cref="KnownMembers"/> has chosen, and polls
/// the node through it. So the gateway observes each node on the connection that carries its clients' requests.
/// Thread-safe.
/// </summary>
/// <param name="transport">Connects to nodes.</param>
/// <param name="adopt">
/// Takes a newer configuration from a node, and returns <see cref="Refusal"/>. One call at a time.
/// </param>
/// <param name="time">The clock.</param>
/// <param name="random">Chooses the nodes.</param>
/// <param name="logger">The log.</param>
internal sealed partial class NodePool<TNode>(
    IGatewayTransport<TNode> transport,
    Func<ClusterConfiguration, string?> adopt,
    TimeProvider time,
    Random random,
    ILogger logger
)
    where TNode : class
{
    // With fewer links to chosen nodes, the pool also uses the endpoints of Cluster:Join.
    private const int MinDirectLinks = 2;

    private static readonly TimeSpan CheckPeriod = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan ResolvePeriod = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollTimeout = TimeSpan.FromSeconds(1);

    // A killed node leaves the membership within this time. So no work for a new connection delays a failover.
    private static readonly TimeSpan ReconnectPause = TimeSpan.FromSeconds(1);

    // If Cluster:Join has more endpoints than the pool may use at once, it tries the next ones after this time.
    private static readonly TimeSpan JoinRotationPeriod = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly KnownMembers _members = new(random); // guarded by _lock
    private readonly RetryLog _retryLog = new(); // guarded by _lock

    // The task that runs each link. It ends a pause after the link has closed. The loop of RunAsync only.
    private readonly Dictionary<NodeLink<TNode>, Task> _runs = [];
    private bool _wasConnected; // the loop of RunAsync only

    private volatile NodeLink<TNode>[] _links = [];
    private volatile string[] _joinEndpoints = [];
    private volatile string? _refusal;
    private volatile bool _hasFoundCluster;
    private long _hadPrimaryAt = time.GetTimestamp(); // volatile

    // For round-robin. It begins at random, so that gateways differ. In a race, one link gets two calls in a row.
    private volatile int _nextIndex = random.Next();

    public IReadOnlyList<NodeLink<TNode>> Links => _links;

    /// <summary>The incarnation id of the primary; null before the first election.</summary>
    public Guid? Primary => _members.View?.Primary.IncarnationId;

    /// <summary>The number of nodes in the cluster.</summary>
    public int NodeCount => _members.Count;

    /// <summary>The reason why the gateway must serve no data, or null.</summary>
    public string? Refusal => _refusal;

    /// <summary>The reason why the gateway cannot serve requests, or null.</summary>
    public string? NotReadyReason
    {
        get
        {
            if (Refusal is not null || FindBestResponder() is not { } node)
            {
                return Refusal ?? NotConnectedReason;
            }

            return node.NotReadyReason is { } reason ? $"no connected node is ready; {node.Id.Name}: {reason}" : null;
        }
    }

    /// <summary>The cluster's ability to acknowledge writes, according to the node that would get a write.</summary>
    public Availability Availability =>
        Refusal is null && FindBestResponder() is { } node
            ? node.Availability
            : Availability.Unreachable(Refusal ?? NotConnectedReason);

    /// <summary>
    /// The time for which the gateway has reached no primary. It is unlimited during a <see cref="Refusal"/>, which no
    /// wait would end.
    /// </summary>
    public TimeSpan TimeWithoutPrimary
    {
        get
        {
            if (Refusal is not null)
            {
                return TimeSpan.MaxValue;
            }

            return Availability.HasLostPrimary ? time.GetElapsedTime(Volatile.Read(ref _hadPrimaryAt)) : TimeSpan.Zero;
        }
    }

    /// <summary>True if no node answers.</summary>
    public bool IsIsolated => FindBestResponder() is null;

    // If true, a node that takes itself for the whole cluster may be a machine that was set up anew. One name can
    // have an IPv4 and an IPv6 address of the same machine, and only the latter begins with a bracket.
    private bool ExpectsSeveralNodes =>
        transport.JoinCount > 1
        || _members.Count > 1
        || _joinEndpoints.CountBy(static endpoint => endpoint.StartsWith('[')).Any(static family => family.Value > 1);

    private string NotConnectedReason =>
        _hasFoundCluster ? "no node of the cluster answers" : "the gateway has not yet found the cluster";

    /// <summary>
    /// Returns a link in the best state. Among equals, returns the preferred one, or else the next one round-robin.
    /// Returns null if no link is usable, and during a <see cref="Refusal"/>.
    /// </summary>
    /// <param name="preferred">The incarnation id of the preferred node.</param>
    /// <param name="avoided">The link of the previous attempt. It comes last among equals.</param>
    public NodeLink<TNode>? Choose(Guid? preferred, NodeLink<TNode>? avoided = null)
    {
        NodeLink<TNode>? link = FindBest(_nextIndex, preferred, avoided);
        if (preferred is null && link is not null)
        {
            _nextIndex = Array.IndexOf(_links, link) + 1;
        }

        return Refusal is null ? link : null;
    }

    /// <summary>Opens and closes links until the gateway stops.</summary>
    /// <exception cref="OperationCanceledException">The gateway is stopping.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        Task resolving = ResolveJoinAsync(stopping);
        try
        {
            while (!resolving.IsCompleted)
            {
                CheckLinks(stopping);
                LogIfConnectionChanged();
                if (!Availability.HasLostPrimary)
                {
                    Volatile.Write(ref _hadPrimaryAt, time.GetTimestamp());
                }

                await Task.Delay(CheckPeriod, time, stopping);
            }

            await resolving;
        }
        finally
        {
            Array.ForEach(_links, static link => link.Close());
            await Task.WhenAll(_runs.Values);
        }
    }

    private NodeLink<TNode>? FindBest(int start, Guid? preferred, NodeLink<TNode>? avoided)
    {
        NodeLink<TNode>[] links = _links;
        long now = time.GetTimestamp();
        NodeLink<TNode>? best = null;
        LinkState bestState = LinkState.Unusable;
        for (long i = 0; i < links.Length; i++)
        {
            NodeLink<TNode> link = links[(start + i) % links.Length];
            LinkState state = link.StateAt(now);
            if (state == LinkState.Unusable)
            {
                continue;
            }

            bool isPreferred = link != avoided && link.Responder.Id.IncarnationId == preferred;
            bool winsTie = isPreferred || best == avoided;
            if (state < bestState || (state == bestState && winsTie))
            {
                best = link;
                bestState = state;
            }
        }

        return best;
    }

    // Returns null if no node has replied for too long.
    private ResponderState? FindBestResponder()
    {
        NodeLink<TNode>? link = FindBest(start: 0, Primary, avoided: null);
        return link?.TimeSinceReply < GatewayTimeouts.NotReady ? link.Responder : null;
    }

    private async Task ResolveJoinAsync(CancellationToken stopping)
    {
        while (true)
        {
            _joinEndpoints = await transport.ResolveJoinAsync();
            if (_joinEndpoints.Length == 0 && !_hasFoundCluster)
            {
                LogConnectFailure(transport.JoinDescription);
            }

            await Task.Delay(ResolvePeriod, time, stopping);
        }
    }

    private void CheckLinks(CancellationToken stopping)
    {
        string[] wanted = FindWantedEndpoints();
        foreach (NodeLink<TNode> link in _links)
        {
            Check(link, isWanted: wanted.Contains(link.Endpoint));
        }

        foreach (string endpoint in wanted.Except(_links.Select(static link => link.Endpoint)))
        {
            var link = new NodeLink<TNode>(endpoint, time);
            _links = [.. _links, link];
            _runs.Add(link, RunLinkAsync(link, stopping));
        }
    }

    // Cluster:Join is needed at the start, after all nodes have got new addresses, and if the nodes' own endpoints
    // cannot be reached, as behind NAT. Its links are like any other.
    private string[] FindWantedEndpoints()
    {
        string[] chosen;
        lock (_lock)
        {
            chosen = _members.ChosenEndpoints;
        }

        int needed = ExpectsSeveralNodes ? MinDirectLinks : 1;
        string[] ready = [.. _links.Where(link => link.State < LinkState.NotReady).Select(link => link.Endpoint)];
        if (chosen.Count(ready.Contains) >= needed)
        {
            return chosen;
        }

        string[] join = [.. _joinEndpoints.Except(chosen)];
        long rotations = (long)(time.GetElapsedTime(startingTimestamp: 0) / JoinRotationPeriod);
        int first = (int)(rotations * KnownMembers.MaxChosen % Math.Max(join.Length, 1));

        // A link that works stays, even if its name now has other addresses.
        string[] candidates = [.. ready.Except(chosen), .. join[first..], .. join[..first]];
        return [.. chosen, .. candidates.Distinct().Take(KnownMembers.MaxChosen)];
    }

    private void Check(NodeLink<TNode> link, bool isWanted)
    {
        if (_runs[link].IsCompleted)
        {
            _runs.Remove(link);
            _links = Array.FindAll(_links, other => other != link);
            return;
        }

        if (IsDeadOrDeposed(link))
        {
            link.Close();
        }
        else if (!isWanted)
        {
            link.Drain();
        }

        if (link.State == LinkState.Silent && _links.Any(static other => other.State < LinkState.Silent))
        {
            link.EndRepeatableCalls();
        }
    }

    // A primary that knows its successor keeps its link, because it forwards its calls. Otherwise a planned handover
    // would give writes an unknown outcome.
    private bool IsDeadOrDeposed(NodeLink<TNode> link)
    {
        lock (_lock)
        {
            if (link.List is not { } list)
            {
                return false;
            }

            long deposedAt = link.DeposedAt ?? time.GetTimestamp();
            link.DeposedAt = _members.IsDeposed(list.Responder) ? deposedAt : null;
            bool isDue = link.DeposedAt is not null && time.GetElapsedTime(deposedAt) >= GatewayTimeouts.DeposedPrimary;
            return isDue || _members.HasDied(list);
        }
    }

    private async Task RunLinkAsync(NodeLink<TNode> link, CancellationToken stopping)
    {
        try
        {
            await using var connection = await transport.ConnectAsync(link.Endpoint, OnRetry, link.Closed);
            using CancellationTokenRegistration onLost = connection.Lost.Register(link.Close);
            long connectedAt = time.GetTimestamp();
            await PollAsync(link, connection);
            LogDisconnected(link);

            // Without any link, clients would get errors during the pause.
            bool wasLastLink = _links.All(static other => other.State == LinkState.Unusable);
            if (wasLastLink && time.GetElapsedTime(connectedAt) > ReconnectPause)
            {
                return;
            }
        }
        catch (Exception exception)
        {
            LogFailure(link, exception);
        }

        await Task.Delay(ReconnectPause, time, stopping).IgnoreFailure();

        void OnRetry(Exception exception) => LogFailure(link, exception);
    }

    // Polls until the link closes, or the node fails. After a long silence, a new connection recovers sooner than this
    // one, whose retransmissions become rare. One timeout is not enough, because this process may have been paused.
    private async Task PollAsync(NodeLink<TNode> link, INodeConnection<TNode> connection)
    {
        bool hasTimedOut = false;
        while (!link.Closed.IsCancellationRequested)
        {
            MemberList? last = link.List;

            // With the epoch -1, the node replies at once.
            long knownEpoch = last is not null && !hasTimedOut ? last.Responder.Epoch : -1;
            try
            {
                Task<MemberList> poll = connection.PollAsync(knownEpoch, last?.KnownVersion);
                MemberList reply = await poll.WaitAsync(PollTimeout, time, link.Closed);
                OnPolled(link, connection, reply.WithKnownMembers(last));
                hasTimedOut = false;
            }
            catch (TimeoutException)
                when (!hasTimedOut || time.GetElapsedTime(connection.ReceivedAt) < GatewayTimeouts.Call)
            {
                hasTimedOut = true;
            }
            catch (Exception exception) when (last is not null) // otherwise connecting has failed
            {
                LogFailure(link, exception);
                link.Close();
            }
        }
    }

    private void OnPolled(NodeLink<TNode> link, INodeConnection<TNode> connection, MemberList list)
    {
        // Such a node would acknowledge writes that the cluster never gets, and replace the gateway's access tokens.
        if (list.IsStandalone && ExpectsSeveralNodes)
        {
            throw new IOException(
                "that node is a separate store, because it was started without Cluster:Join. Let it join the cluster, "
                    + "or remove it from this gateway's list. To use it alone, restart the gateway with only its address"
            );
        }

        lock (_lock)
        {
            if (link.List is null)
            {
                _retryLog.OnSuccess();
                LogConnected(list.Responder.Id.Name, link.Endpoint);
            }

            // This comes before the link can be used. Otherwise an open gateway would serve data for a moment.
            if (list.Configuration is { } configuration)
            {
                string? former = _refusal;
                _refusal = adopt(configuration);
                if (_refusal is { } refusal && refusal != former)
                {
                    LogRefusing(refusal);
                }
            }

            if (list.Responder.HasStarted)
            {
                var others = _links.Where(other => other != link && other.State < LinkState.Silent);
                _members.Update(list, others.Select(static other => other.List).OfType<MemberList>());
                _hasFoundCluster = true;
            }

            link.OnPolled(connection, list);
        }
    }

    private void LogIfConnectionChanged()
    {
        bool isConnected = !IsIsolated;
        if (isConnected && !_wasConnected)
        {
            LogFound();
        }
        else if (_wasConnected && !isConnected)
        {
            LogLost(transport.JoinDescription);
        }

        _wasConnected = isConnected;
    }

    private void LogFailure(NodeLink<TNode> link, Exception exception)
    {
        // Closing a link cancels its work, which is no failure.
        if (!link.Closed.IsCancellationRequested)
        {
            string join = _hasFoundCluster ? "" : $"; Cluster:Join is {transport.JoinDescription}";
            LogConnectFailure($"{link}: {ExceptionText.ReasonOf(exception.GetBaseException()).TrimEnd('.')}{join}");
        }
    }

    private void LogConnectFailure(string reason)
    {
        lock (_lock)
        {
            if (_retryLog.OnFailure(reason))
            {
                LogNotConnected(reason.ReplaceLineEndings(" ").TrimEnd('.'));
            }
        }
    }

    [LoggerMessage(2051, LogLevel.Error, "All clients are refused: {Reason}.")]
    private partial void LogRefusing(string reason);

    [LoggerMessage(2002, LogLevel.Warning, "Lost the connection to the cluster. Trying again: {Endpoints}.")]
    private partial void LogLost(string endpoints);

    [LoggerMessage(2003, LogLevel.Information, "The cluster answers.")]
    private partial void LogFound();

    [LoggerMessage(2011, LogLevel.Information, "Connected to {Node} at {Endpoint}.")]
    private partial void LogConnected(string node, string endpoint);

    [LoggerMessage(2012, LogLevel.Warning, "Cannot reach a node, trying again: {Reason}.")]
    private partial void LogNotConnected(string reason);

    [LoggerMessage(2013, LogLevel.Information, "Disconnected from {Link}.")]
    private partial void LogDisconnected(NodeLink<TNode> link);
}
