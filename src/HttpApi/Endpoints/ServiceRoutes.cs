using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Views;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// Serves the status of the cluster (<c>/v1/cluster</c>), the rights of an access token (<c>/v1/access</c>), and the
/// OpenAPI document.
/// </summary>
internal sealed class ServiceRoutes(IClusterAdmin nodes, IClusterStats stats, TimeProvider time)
{
    private static readonly byte[] OpenApi = ReadOpenApi();

    // Getting the cluster's status calls all nodes. Requests with "Cache-Control: max-age=1" share one status for half
    // a second, so many open dashboards cost little.
    private readonly SharedResult<FullStatus> _recentStatus = new(
        () => FetchAsync(nodes, stats),
        TimeSpan.FromMilliseconds(500),
        time
    );
    private readonly SerializedBodyCache<FullStatus> _recentStatusBody = new(ToJson);

    public static Task OpenApiAsync(HttpContext context) =>
        ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, OpenApi, ignoresMemoryLimit: true);

    /// <summary>
    /// Responds with the status of the cluster: the masters, all live nodes and the gateways. A request with
    /// <c>Cache-Control: max-age=1</c> may get a status that was fetched for an earlier request.
    /// </summary>
    public Task ClusterAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        if (context.Request.Headers.CacheControl == "max-age=1")
        {
            return ShowClusterAsync(context, nodes, _recentStatus.GetAsync(), _recentStatusBody.Get);
        }

        return ShowClusterAsync(context, nodes, stats);
    }

    /// <summary>
    /// Responds with the rights of the request's access token. If no tokens are configured, every client is an
    /// administrator.
    /// </summary>
    public static Task AccessAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        AccessToken? token = TokenPrincipal.Of(context)?.Token;
        TokenRule[] rules = token?.Rules ?? [];
        TokenRole role = token?.Role ?? TokenRole.Admin;
        var access = new AccessResponse(token?.Name, role, rules.FirstOrDefault()?.Prefix, rules);
        return ResponseWriter.WriteBodyAsync(
            context,
            KnownHeaders.Json,
            JsonText.Serialize(access),
            ignoresMemoryLimit: true
        );
    }

    /// <summary>Fetches the current status of the cluster, and responds with it.</summary>
    public static Task ShowClusterAsync(HttpContext context, IClusterAdmin nodes, IClusterStats stats) =>
        ShowClusterAsync(context, nodes, FetchAsync(nodes, stats), ToJson);

    private static async Task<FullStatus> FetchAsync(IClusterAdmin nodes, IClusterStats stats)
    {
        Task<ClusterStats> reports = stats.GetStatsAsync();
        ClusterStatus status = await nodes.GetStatusAsync();
        GatewayStatus[] newestFirst = (await reports).Gateways ?? [];
        IEnumerable<GatewayStatus> gateways = newestFirst
            .DistinctBy(static gateway => (gateway.Name, gateway.Url))
            .OrderBy(static gateway => gateway.Name, StringComparer.Ordinal);
        return new FullStatus(status, [.. gateways]);
    }

    private static async Task ShowClusterAsync(
        HttpContext context,
        IClusterAdmin nodes,
        Task<FullStatus> statusTask,
        Func<FullStatus, byte[]> serialize
    )
    {
        FullStatus status = await statusTask;
        if (status.Cluster.Nodes.Length == 0)
        {
            string detail = nodes.NotReadyReason ?? "no node responds";
            await ResponseWriter.WriteUnavailableAsync(context, ProblemType.ReadUnavailable, detail);
            return;
        }

        await ResponseWriter.WriteBodyAsync(
            context,
            KnownHeaders.Json,
            serialize(status),
            status.Cluster.Node,
            ignoresMemoryLimit: true
        );
    }

    private static byte[] ToJson(FullStatus full)
    {
        (ClusterStatus status, GatewayStatus[] gateways) = full;
        Availability availability = status.Availability;
        string[] warnings =
        [
            .. status.Warnings ?? [],
            .. gateways.SelectMany(static gateway =>
                gateway.Warnings.Select(text => $"gateway {gateway.Name}: {text}")
            ),
            .. LimitComparison.FindWarnings(status.Nodes, gateways),
        ];
        var response = new ClusterResponse(
            status.Masters is { } masters ? ToBody(masters.View, masters.Missing, availability) : null,
            status.Nodes.Select(ToBody),
            gateways.Select(static gateway => new GatewayBody(
                gateway.Name,
                gateway.Url,
                gateway.Version,
                gateway.Nodes,
                gateway.IsReady
            )),
            status.Down ?? [],
            WritesRefused: availability.IsWritable ? null : availability.Refusal,
            WritesRefusedBecause: availability.Reason,
            availability.IsRegistryReachable,
            FailoverPossible: availability.NoFailoverReason is null,
            availability.NoFailoverReason,
            status.Voters ?? [],
            warnings
        );
        return JsonText.Serialize(response);
    }

    private static MastersBody ToBody(MasterView view, MissingMaster[] missing, Availability availability) =>
        new(
            view.Epoch,
            view.Primary.Name,
            Secondary: view.OtherInSync ? view.Other?.Name : null,
            Learner: view.OtherInSync ? null : view.Other?.Name,
            Witness: view.Witness?.Node.Name,
            FormerMaster: view.Witness is { LacksBase: false } witness ? witness.Former.Name : null,
            Recovering: view.Witness is { IsRecovering: true },
            availability.InSync,
            availability.IsWritable,
            missing.Select(static master => new MissingBody(master.Name, master.Since, master.IsInMaintenance))
        );

    private static NodeBody ToBody(NodeStatus node) =>
        new(
            node.Name,
            node.Role.ToName(),
            node.Reachable,
            node.Keys,
            node.Applied.ToString(),
            node.Last.ToString(),
            node.Epoch,
            node.Url,
            node.Version,
            node.WhoHas?.ToString().ToLowerInvariant(),
            node.ReserveBytes
        );

    private static byte[] ReadOpenApi()
    {
        using Stream stream = typeof(ServiceRoutes).Assembly.GetManifestResourceStream("openapi.json")!;
        var text = new MemoryStream();
        stream.CopyTo(text);
        return text.ToArray();
    }

    private sealed record FullStatus(ClusterStatus Cluster, GatewayStatus[] Gateways);
}
