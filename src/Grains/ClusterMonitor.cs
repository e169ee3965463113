using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Microsoft.Extensions.Logging;

namespace Diststore.Grains;

/// <summary>
/// Collects the statistics of all live nodes. A node that does not answer in time is reported as unreachable.
/// Thread-safe.
/// </summary>
internal sealed partial class ClusterMonitor(
    Node self,
    IGrainFactory grains,
    ClusterMembers members,
    TimeProvider time,
    ILogger<ClusterMonitor> logger,
    IRequestStats requestStats
) : IClusterStats
{
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);

    /// <summary>The gateways that report to this node.</summary>
    public GatewayReports Gateways { get; } = new(time);

    public async Task<ClusterStats> GetStatsAsync()
    {
        NodeReply[] nodes = await AskNodesAsync(withHotKeys: false);
        GatewayReport[] reports = [.. GatewaysOf(nodes)];
        var gateways = reports.Select(static report => new MemberStats(
            report.Stats,
            IsGateway: true,
            IsReachable: true
        ));
        GatewayStatus[] statuses =
        [
            .. reports.OrderBy(static report => report.Age).Select(static report => report.Status),
        ];
        return new ClusterStats(self.Name, [.. nodes.Select(ToMemberStats), .. gateways], statuses);
    }

    /// <summary>Returns the gateways of which some node has a recent report; null if a node does not answer.</summary>
    public async Task<Guid[]?> FindReportingGatewaysAsync()
    {
        NodeReply[] nodes = await AskNodesAsync(withHotKeys: false);
        if (nodes.Any(static node => node.Stats is null))
        {
            return null;
        }

        return [.. nodes.SelectMany(static node => node.Stats!.Gateways).Select(static report => report.Id)];
    }

    public async Task<HotKeys> GetHotKeysAsync()
    {
        NodeReply[] nodes = await AskNodesAsync(withHotKeys: true);
        NodeReply[] reachable = [.. nodes.Where(static node => node.Stats is not null)];
        ProcessStats[] processes =
        [
            .. reachable.Select(static node => node.Stats!.Stats),
            .. GatewaysOf(nodes).Select(static report => report.Stats),
        ];
        KeyStats[] ranking = HotKeyRanking.Merge(processes);

        string[] keys = [.. ranking.Select(static key => key.Key)];
        string[] names = [.. reachable.Select(static node => node.Name)];
        EntryHeader?[]?[] held = await Task.WhenAll(names.Select(name => AskWhichKeysAreHeldAsync(name, keys)));

        // For each key of the ranking, the names of the nodes that hold it.
        string[][] holders =
        [
            .. keys.Select((_, key) => names.Where((_, node) => held[node]?[key] is not null).ToArray()),
        ];
        HotKey[] hotKeys =
        [
            .. ranking
                .Take(HotKeys.MaxKeys)
                .Select((key, i) => new HotKey(key.Key, key.Requests, holders[i], NewestHeaderOf(i))),
        ];

        int[] holderCounts = [.. holders.Select(static ofKey => ofKey.Length)];

        // The primary holds every key of the cluster. The count is 0 if no primary answered.
        long clusterKeyCount = nodes.Max(static node =>
            node.Stats is { Role: NodeRole.Primary } primary ? primary.Keys : 0
        );
        long heldKeyCountOfAllNodes = nodes.Sum(static node => node.Stats?.Keys ?? 0);
        RankHolders[] ranks = HotKeyRanking.AverageHoldersByRank(holderCounts, clusterKeyCount, heldKeyCountOfAllNodes);
        return new HotKeys(self.Name, processes.Sum(static process => process.KeyRequests), hotKeys, ranks);

        EntryHeader? NewestHeaderOf(int key) =>
            held.Select(ofNode => ofNode?[key]).MaxBy(static header => header?.Version);
    }

    /// <summary>Returns the statistics of this node, and of the gateways that report to it.</summary>
    public async Task<NodeStats> ReadOwnAsync(bool withHotKeys)
    {
        PingReply state = await self.Calls.Peer.PingAsync(write: false);
        ProcessStats stats = requestStats.Read(withHotKeys) with { Name = self.Name };
        GatewayReport[] reports = Gateways.Recent;
        IEnumerable<GatewayReport> gateways = withHotKeys
            ? GatewayReports.LimitKeys(reports)
            : reports.Select(GatewayReports.WithoutKeys);

        // On the scheduler of AdminGrain, a disk that hangs would block all calls of operators.
        DiskStats disk = await Task.Run(self.ReadDiskStats);
        return new NodeStats(stats, [.. gateways], state.Role, state.Keys, self.SyncProgress, disk);
    }

    private static MemberStats ToMemberStats(NodeReply node)
    {
        ProcessStats stats = node.Stats?.Stats ?? ProcessStats.None(node.Name);
        return new MemberStats(
            stats,
            IsGateway: false,
            IsReachable: node.Stats is not null,
            node.Stats?.Sync,
            node.Stats?.Disk
        );
    }

    private Task<NodeReply[]> AskNodesAsync(bool withHotKeys) =>
        Task.WhenAll(members.Current.Names.Select(name => AskNodeAsync(name, withHotKeys)));

    private async Task<NodeReply> AskNodeAsync(string name, bool withHotKeys)
    {
        if (name == self.Name)
        {
            return new NodeReply(name, await ReadOwnAsync(withHotKeys));
        }

        return new NodeReply(name, await CallAsync(name, grain => grain.ReadStatsAsync(withHotKeys)));
    }

    // Returns null if the node did not answer.
    private async Task<EntryHeader?[]?> AskWhichKeysAreHeldAsync(string name, string[] keys) =>
        name == self.Name ? await self.HoldsAsync(keys) : await CallAsync(name, grain => grain.HoldsAsync(keys));

    // Any exception means that the node did not answer.
    private async Task<T?> CallAsync<T>(string node, Func<IMonitorGrain, Task<T>> call)
        where T : class
    {
        try
        {
            return await call(grains.GetGrain<IMonitorGrain>(node)).WaitAsync(ReplyTimeout, time);
        }
        catch (Exception exception)
        {
            LogNoAnswer(node, ExceptionText.ReasonOf(exception));
            return null;
        }
    }

    // A gateway may have reported to several nodes. Its newest report counts.
    private static IEnumerable<GatewayReport> GatewaysOf(NodeReply[] nodes) =>
        nodes
            .SelectMany(static node => node.Stats?.Gateways ?? [])
            .GroupBy(static report => report.Id)
            .Select(static reports => reports.MaxBy(static report => (report.Number, report.Stats.Keys.Length))!)
            .Where(static report => !report.IsLeaving);

    // Stats is null if the node did not answer.
    private sealed record NodeReply(string Name, NodeStats? Stats);

    [LoggerMessage(2063, LogLevel.Debug, "The statistics of {Node} are unknown: {Reason}")]
    private partial void LogNoAnswer(string node, string reason);
}
