using Diststore.Core.Model.Monitoring;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// <c>GET /v1/activity</c> and <c>/v1/hot</c>: the current statistics of the cluster, and its most used keys.
/// </summary>
internal sealed class StatsRoutes(IClusterStats cluster)
{
    private const int DefaultLimit = 20;

    private readonly SerializedBodyCache<ClusterStats> _statsBody = new(StatsToJson);

    public async Task ShowStatsAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        ClusterStats stats = await cluster.GetStatsAsync();
        await RespondAsync(context, stats.Node, () => _statsBody.Get(stats));
    }

    public async Task ShowHotKeysAsync(HttpContext context, RequestTarget target)
    {
        if (
            !target.TryGetParameter("limit", out string? limitText, out string? problem)
            || !LimitParameter.TryParse(limitText, DefaultLimit, HotKeys.MaxKeys, out int limit, out problem)
        )
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        HotKeys hot = await cluster.GetHotKeysAsync();
        await RespondAsync(context, hot.Node, () => HotKeysToJson(hot, limit));
    }

    private static byte[] StatsToJson(ClusterStats stats)
    {
        IEnumerable<ProcessBody> processes = stats
            .Members.OrderBy(static member => member.IsGateway)
            .ThenBy(static member => member.Stats.Name, StringComparer.Ordinal)
            .Select(ToBody);
        return JsonText.Serialize(new StatsResponse(stats.Node, processes));
    }

    private static ProcessBody ToBody(MemberStats member) =>
        new(
            member.Stats.Name,
            Kind: member.IsGateway ? "gateway" : "node",
            member.IsReachable,
            RoundRate(member.Stats.Rates.Reads),
            RoundRate(member.Stats.Rates.Hits),
            RoundRate(member.Stats.Rates.Writes),
            RoundRate(member.Stats.Rates.Errors),
            RoundRate(member.Stats.Rates.Bytes),
            ToMilliseconds(member.Stats.ReadSeconds),
            ToMilliseconds(member.Stats.WriteSeconds),
            member.Stats.Connections,
            member.Stats.MemoryBytes,
            member.Stats.ProcessorCores is { } cores ? Math.Round(cores, 3) : null,
            member.Sync is { } sync ? Rounded(sync) : null,
            member.Disk is { } disk
                ? new DiskBody(ToMilliseconds(disk.FsyncSeconds), disk.FreeBytes, disk.SizeBytes)
                : null,
            member.Stats.Commands
        );

    private static SyncEstimate Rounded(SyncEstimate sync) =>
        new(Math.Round(sync.Done, 3), sync.SecondsLeft is { } left ? Math.Ceiling(left) : null);

    private static byte[] HotKeysToJson(HotKeys hot, int limit)
    {
        IEnumerable<HotKeyBody> keys = hot.Keys.Take(limit).Select(ToBody);
        IEnumerable<RankHolders> ranks = hot.Ranks.Select(RoundAverage);
        var response = new HotKeysResponse(
            hot.Node,
            HotKeys.WindowSeconds,
            RoundRate(hot.RequestsPerSecond),
            keys,
            ranks
        );
        return JsonText.Serialize(response);
    }

    private static HotKeyBody ToBody(HotKey key) =>
        new(
            key.Key,
            Math.Round(key.RequestsPerSecond, 2), // one request in the window must not be 0
            key.Nodes,
            key.Header is null ? null : KnownHeaders.MediaTypeOf(key.Header.Format),
            key.Header?.ValueBytes
        );

    // RankHolders.Nodes is an average: the number of nodes that hold a key, over the keys in a range of popularity.
    private static RankHolders RoundAverage(RankHolders holders) =>
        holders with
        {
            Nodes = Math.Round(holders.Nodes, 2),
        };

    private static Task RespondAsync(HttpContext context, string node, Func<byte[]> createBody)
    {
        // The name of the node that collected the stats is empty if no node has answered.
        if (node.Length == 0)
        {
            return ResponseWriter.WriteUnavailableAsync(context, ProblemType.ReadUnavailable, "no node responds");
        }

        return ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, createBody(), node, ignoresMemoryLimit: true);
    }

    private static double RoundRate(double perSecond) => Math.Round(perSecond, 1);

    private static double? ToMilliseconds(double? seconds) => seconds is { } known ? Math.Round(1000 * known, 3) : null;
}
