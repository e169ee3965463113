using Diststore.Contracts;

namespace Diststore.Gateway;

/// <summary>
/// Keeps the list of live nodes up to date by long polling. So the gateway learns of a node's death one round trip
/// after the cluster has declared the node dead. The watcher polls several nodes at the same time, because a polled
/// node may itself die. The watcher also <em>probes</em> each node that <see cref="NodePool"/> has ejected. A probe is
/// a poll that the node answers at once, and shows whether the node is usable again.
/// </summary>
/// <param name="nodes">The nodes to poll, and to update.</param>
/// <param name="describeEndpoints">Describes the endpoints of the cluster, for log messages.</param>
/// <param name="time">The clock.</param>
/// <param name="logger">The logger.</param>
internal sealed partial class MembershipWatcher(
    NodePool nodes,
    Func<string> describeEndpoints,
    TimeProvider time,
    ILogger<MembershipWatcher> logger
)
{
    /// <summary>
    /// The number of nodes that are polled at the same time. As long as one polled node survives, the gateway learns of
    /// the others' deaths.
    /// </summary>
    public const int MaxPolls = 3;

    /// <summary>The time that a node waits for a change before it replies.</summary>
    public static readonly TimeSpan LongPollWait = TimeSpan.FromSeconds(0.5);

    /// <summary>The timeout of a poll, including <see cref="LongPollWait"/>.</summary>
    public static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);

    /// <summary>The pause between two probes of the ejected nodes.</summary>
    public static readonly TimeSpan ProbePause = TimeSpan.FromMilliseconds(250);

    // The pause after a failed poll of a node, and between two checks whether the registry has to be asked.
    private static readonly TimeSpan LoopPause = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan SilenceBeforeAskingRegistry = TimeSpan.FromSeconds(1);

    private readonly HashSet<ClusterNode> _polledNodes = []; // also serves as the lock

    /// <summary>Polls until <paramref name="stopping"/> is cancelled.</summary>
    /// <exception cref="OperationCanceledException">The gateway is stopping.</exception>
    public Task RunAsync(IMembersGrain registry, CancellationToken stopping) =>
        Task.WhenAll([
            PollRegistryAsync(registry, stopping),
            ProbeEjectedAsync(stopping),
            .. Enumerable.Range(0, MaxPolls).Select(_ => PollNodesAsync(stopping)),
        ]);

    // Orleans routes all calls for a node through one silo. If the network between that silo and the node is cut, the
    // node stays a member but never replies. Without probes, clients' requests would go to that node whenever its
    // ejection ends, and would time out.
    private async Task ProbeEjectedAsync(CancellationToken stopping)
    {
        while (true)
        {
            long now = time.GetTimestamp();
            IEnumerable<ClusterNode> ejected = nodes.All.Where(node => node.IsEjected(now));
            await Task.WhenAll(ejected.Select(node => ProbeAsync(node, stopping)));
            await Task.Delay(ProbePause, time, stopping);
        }
    }

    private async Task ProbeAsync(ClusterNode node, CancellationToken stopping)
    {
        // Keeps the node ejected during the probe, even if its ejection time ends meanwhile.
        node.AwaitsProbe = true;
        bool isUsable = await PollNodeAsync(node, wait: TimeSpan.Zero, stopping);
        node.AwaitsProbe = !isUsable;
    }

    // Asks the registry for the member list at the start, and whenever no known node replies. This loop also logs when
    // the gateway loses the cluster and finds it again.
    private async Task PollRegistryAsync(IMembersGrain registry, CancellationToken stopping)
    {
        string? previousProblem = nodes.NotConnectedReason;
        while (true)
        {
            string? problem = nodes.NotConnectedReason;
            if (problem is not null && previousProblem is null)
            {
                LogLost(problem, describeEndpoints());
            }
            else if (problem is null && previousProblem is not null)
            {
                LogFound();
            }

            previousProblem = problem;
            if (nodes.All.Count == 0 || nodes.TimeSinceUpdate > SilenceBeforeAskingRegistry)
            {
                await UpdateAndCheckSourceAsync("the registry", registry.GetMembersAsync, stopping);
            }

            await Task.Delay(LoopPause, time, stopping);
        }
    }

    private async Task PollNodesAsync(CancellationToken stopping)
    {
        ClusterNode? node = null;
        while (true)
        {
            node = ChooseNode(node);
            if (node is not null)
            {
                bool isUsable = await PollNodeAsync(node, LongPollWait, stopping);
                if (isUsable)
                {
                    continue;
                }

                nodes.Eject(node);
            }

            await Task.Delay(LoopPause, time, stopping);
        }
    }

    // Returns `previous` if that node is still usable. Otherwise returns the best node that no other loop of
    // PollNodesAsync is polling.
    private ClusterNode? ChooseNode(ClusterNode? previous)
    {
        long now = time.GetTimestamp();
        lock (_polledNodes)
        {
            if (previous is not null)
            {
                if (previous.IsUsable(now) && nodes.All.Contains(previous))
                {
                    return previous;
                }

                _polledNodes.Remove(previous);
            }

            // The order of preference: usable nodes, then ejected nodes (the earliest end of the ejection first), then
            // nodes that are leaving.
            IEnumerable<ClusterNode> candidates = nodes.All.Where(node => !_polledNodes.Contains(node));
            ClusterNode? next = candidates
                .OrderBy(static node => node.IsLeaving)
                .ThenBy(node => node.IsEjected(now) ? node.EjectedUntil : 0)
                .FirstOrDefault();
            if (next is not null)
            {
                _polledNodes.Add(next);
            }

            return next;
        }
    }

    private Task<bool> PollNodeAsync(ClusterNode node, TimeSpan wait, CancellationToken stopping) =>
        UpdateAndCheckSourceAsync(node.Name, () => node.Grain.WaitForMembersAsync(nodes.Version, wait), stopping);

    // Reads a member list from a node or the registry, and passes the list to NodePool.Update. Returns false if the
    // source did not reply, or if the source is cut off from the primary.
    private async Task<bool> UpdateAndCheckSourceAsync(
        string sourceName,
        Func<Task<MemberList>> read,
        CancellationToken stopping
    )
    {
        try
        {
            MemberList members = await read().WaitAsync(ReplyTimeout, time, stopping);
            return nodes.Update(members);
        }
        catch (Exception exception) when (!stopping.IsCancellationRequested)
        {
            LogReadFailed(sourceName, exception.Message);
            return false;
        }
    }

    [LoggerMessage(2001, LogLevel.Debug, "Reading the live nodes from {Node} failed: {Reason}")]
    private partial void LogReadFailed(string node, string reason);

    [LoggerMessage(2002, LogLevel.Warning, "Lost the connection to the cluster: {Reason}. Trying again: {Endpoints}.")]
    private partial void LogLost(string reason, string endpoints);

    [LoggerMessage(2003, LogLevel.Information, "The cluster answers.")]
    private partial void LogFound();
}
