using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;
using Microsoft.Extensions.Logging;

namespace Diststore.Grains;

/// <summary>
/// Collects the activity of the cluster: asks all live nodes at once. A node that does not answer in time is reported
/// as unreachable. Thread-safe.
/// </summary>
internal sealed partial class ClusterMonitor : IClusterStats
{
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);

    private readonly Node _node;
    private readonly IGrainFactory _grains;
    private readonly ClusterMembers _members;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly IRequestStats _requests;

    /// <param name="node">This node.</param>
    /// <param name="grains">Reaches the other nodes.</param>
    /// <param name="members">The live nodes.</param>
    /// <param name="time">The clock.</param>
    /// <param name="logger">The log.</param>
    /// <param name="requests">The requests of this node's clients.</param>
    public ClusterMonitor(
        Node node,
        IGrainFactory grains,
        ClusterMembers members,
        TimeProvider time,
        ILogger<ClusterMonitor> logger,
        IRequestStats requests
    )
    {
        (_node, _grains, _members, _time, _logger, _requests) = (node, grains, members, time, logger, requests);
        Gateways = new GatewayReports(time);
    }

    /// <summary>The gateways that report to this node.</summary>
    public GatewayReports Gateways { get; }

    /// <inheritdoc/>
    public async Task<ClusterStats> GetStatsAsync()
    {
        (string Name, NodeStats? Reply)[] nodes = await AskNodesAsync(withKeys: false);
        return new ClusterStats(
            _node.Name,
            [
                .. nodes.Select(static node => new MemberStats(
                    node.Reply?.Activity ?? ProcessStats.None(node.Name),
                    IsGateway: false,
                    IsReachable: node.Reply is not null,
                    node.Reply?.Sync,
                    node.Reply?.Disk
                )),
                .. GatewaysOf(nodes)
                    .Select(static gateway => new MemberStats(gateway, IsGateway: true, IsReachable: true)),
            ]
        );
    }

    /// <inheritdoc/>
    public async Task<HotKeys> GetHotKeysAsync()
    {
        (string Name, NodeStats? Reply)[] nodes = await AskNodesAsync(withKeys: true);
        ProcessStats[] processes =
        [
            .. nodes.Select(static node => node.Reply?.Activity).OfType<ProcessStats>(),
            .. GatewaysOf(nodes),
        ];
        KeyStats[] top = HotKeyRanking.Merge(processes);
        string[] keys = [.. top.Select(static key => key.Key)];
        (string Name, bool[]? Holds)[] holders = await Task.WhenAll(
            nodes
                .Where(static node => node.Reply is not null)
                .Select(async node =>
                    (
                        node.Name,
                        Holds: node.Name == _node.Name
                            ? await _node.HoldsAsync(keys)
                            : await CallAsync(node.Name, grain => grain.HoldsAsync(keys))
                    )
                )
        );
        string[][] nodesOfKeys =
        [
            .. keys.Select(
                (_, i) =>
                    holders.Where(holder => holder.Holds?[i] == true).Select(static holder => holder.Name).ToArray()
            ),
        ];
        return new HotKeys(
            _node.Name,
            processes.Sum(static process => process.KeyReads),
            [.. top.Take(HotKeys.MaxKeys).Select((key, i) => new HotKey(key.Key, key.Reads, nodesOfKeys[i]))],
            HotKeyRanking.Rank(
                [.. nodesOfKeys.Select(static holding => holding.Length)],
                allKeys: nodes.Max(static node => node.Reply is { Role: NodeRole.Primary } primary ? primary.Keys : 0),
                allHeld: nodes.Sum(static node => node.Reply?.Keys ?? 0)
            )
        );
    }

    /// <summary>Returns the activity of this node alone.</summary>
    public async Task<NodeStats> ReadOwnAsync(bool withKeys)
    {
        PingReply state = await _node.PingAsync(write: false);
        ProcessStats activity = _requests.Read(withKeys);
        return new NodeStats(
            activity with
            {
                Name = _node.Name,
            },
            [.. withKeys ? GatewayReports.Limit(Gateways.Current()) : Gateways.Current().Select(WithoutKeys)],
            state.Role,
            state.Keys,
            _node.Sync,
            _node.ReadDiskStats()
        );
    }

    private static GatewayReport WithoutKeys(GatewayReport report) =>
        report with
        {
            Activity = report.Activity with { Keys = [] },
        };

    private Task<(string Name, NodeStats? Reply)[]> AskNodesAsync(bool withKeys) =>
        Task.WhenAll(
            _members.Current.Names.Select(async name =>
                (
                    name,
                    name == _node.Name
                        ? await ReadOwnAsync(withKeys)
                        : await CallAsync(name, grain => grain.ReadStatsAsync(withKeys))
                )
            )
        );

    // Any exception means that the node did not answer.
    private async Task<T?> CallAsync<T>(string node, Func<IStatsGrain, Task<T>> call)
        where T : class
    {
        try
        {
            return await call(_grains.GetGrain<IStatsGrain>(node)).WaitAsync(ReplyTimeout, _time);
        }
        catch (Exception exception)
        {
            LogNoAnswer(node, exception.Message);
            return null;
        }
    }

    // A gateway may have reported to several nodes.
    private static IEnumerable<ProcessStats> GatewaysOf((string Name, NodeStats? Reply)[] nodes) =>
        nodes
            .SelectMany(static node => node.Reply?.Gateways ?? [])
            .GroupBy(static report => report.Id)
            .Select(static reports => reports.MinBy(static report => report.Age)!.Activity);

    [LoggerMessage(2063, LogLevel.Debug, "The activity of {Node} is unknown: {Reason}")]
    private partial void LogNoAnswer(string node, string reason);
}
