using Diststore.Core.Model.Monitoring;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary>
/// <c>GET /v1/activity</c> and <c>/v1/hot</c>: what clients do with the cluster now.
/// </summary>
internal sealed class StatsRoutes(IClusterStats cluster)
{
    private const int DefaultLimit = 20;

    private readonly SharedBody<ClusterStats> _processes = new(WriteProcesses);

    private static readonly ApiProblem NoAnswer = new(
        StatusCodes.Status503ServiceUnavailable,
        ProblemType.NotKnown,
        "no node responds"
    );

    public Task ShowProcessesAsync(HttpContext context, RequestTarget target) =>
        target.TryGetNoParameters(out string? problem)
            ? ShowProcessesAsync(context)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    public Task ShowHotKeysAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> values = [null];
        int limit = DefaultLimit;
        if (target.TryGetParameters(["limit"], values, out string? problem))
        {
            problem = LimitParameter.Apply(values[0], HotKeys.MaxKeys, ref limit);
        }

        return problem is null
            ? ShowHotKeysAsync(context, limit)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
    }

    private async Task ShowProcessesAsync(HttpContext context)
    {
        ClusterStats activity = await cluster.GetStatsAsync();
        await RespondAsync(context, activity.Node, () => _processes.Get(activity));
    }

    private static byte[] WriteProcesses(ClusterStats activity) =>
        JsonText.Of(
            new StatsResponse(
                activity.Node,
                activity
                    .Members.OrderBy(static member => member.IsGateway)
                    .ThenBy(static member => member.Activity.Name, StringComparer.Ordinal)
                    .Select(ToBody)
            )
        );

    private static ProcessBody ToBody(MemberStats member) =>
        new(
            member.Activity.Name,
            Kind: member.IsGateway ? "gateway" : "node",
            member.IsReachable,
            Rate(member.Activity.Rates.Reads),
            Rate(member.Activity.Rates.Hits),
            Rate(member.Activity.Rates.Writes),
            Rate(member.Activity.Rates.Errors),
            Rate(member.Activity.Rates.Bytes),
            Milliseconds(member.Activity.ReadSeconds),
            Milliseconds(member.Activity.WriteSeconds),
            member.Activity.Connections,
            member.Sync is { } sync ? Rounded(sync) : null,
            member.Disk is { } disk ? new(Milliseconds(disk.FsyncSeconds), disk.FreeBytes, disk.SizeBytes) : null
        );

    private static SyncEstimate Rounded(SyncEstimate sync) =>
        new(Math.Round(sync.Done, 3), sync.SecondsLeft is { } left ? Math.Ceiling(left) : null);

    private async Task ShowHotKeysAsync(HttpContext context, int limit)
    {
        HotKeys hot = await cluster.GetHotKeysAsync();
        await RespondAsync(context, hot.Node, () =>
            JsonText.Of(
                new HotKeysResponse(
                    hot.Node,
                    HotKeys.WindowSeconds,
                    Rate(hot.ReadsPerSecond),
                    hot.Keys.Take(limit).Select(static key => key with { ReadsPerSecond = Rate(key.ReadsPerSecond) }),
                    hot.Ranks.Select(static rank => rank with { Nodes = Math.Round(rank.Nodes, 2) })
                )
            )
        );
    }

    private static Task RespondAsync(HttpContext context, string node, Func<byte[]> body) =>
        node.Length == 0
            ? Problems.WriteAsync(context, NoAnswer)
            : ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, body(), node, isFree: true);

    private static double Rate(double perSecond) => Math.Round(perSecond, 1);

    private static double? Milliseconds(double? seconds) => seconds is { } known ? Math.Round(1000 * known, 3) : null;
}
