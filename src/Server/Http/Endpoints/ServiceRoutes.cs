using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Views;
using Diststore.Server.Access;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary>The state of the cluster, the rights of a token, and the API's description.</summary>
internal sealed class ServiceRoutes(INodeAccess nodes, TimeProvider time)
{
    private static readonly byte[] OpenApi = ReadOpenApi();

    // Each status asks all nodes. Callers that accept a recent one share it, so that many open pages cost little.
    private readonly SharedResult<ClusterStatus> _recent = new(
        () => nodes.GetStatusAsync().AsTask(),
        TimeSpan.FromMilliseconds(500),
        time
    );
    private readonly SharedBody<ClusterStatus> _recentBody = new(Json);

    public static Task OpenApiAsync(HttpContext context) =>
        ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, OpenApi, isFree: true);

    /// <summary>
    /// Returns the masters' view and all live nodes. <c>Cache-Control: max-age=1</c> accepts a recent status.
    /// </summary>
    public Task ClusterAsync(HttpContext context, RequestTarget target) =>
        RejectParameters(context, target)
        ?? (
            context.Request.Headers.CacheControl == "max-age=1"
                ? ShowClusterAsync(context, nodes, _recent.GetAsync(), _recentBody.Get)
                : ShowClusterAsync(context, nodes)
        );

    /// <summary>Returns what the request's token allows. Without tokens everybody is an administrator.</summary>
    public static Task AccessAsync(HttpContext context, RequestTarget target) =>
        RejectParameters(context, target) ?? ShowAccessAsync(context);

    private static Task? RejectParameters(HttpContext context, RequestTarget target) =>
        target.TryGetNoParameters(out string? problem)
            ? null
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    private static Task ShowAccessAsync(HttpContext context)
    {
        var principal = TokenPrincipal.Of(context);
        byte[] body = JsonText.Of(
            new AccessResponse(principal?.Name, principal?.Role ?? TokenRole.Admin, principal?.Prefix)
        );
        return ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, body, isFree: true);
    }

    /// <summary>Returns the current status of the cluster.</summary>
    public static Task ShowClusterAsync(HttpContext context, INodeAccess nodes) =>
        ShowClusterAsync(context, nodes, nodes.GetStatusAsync().AsTask(), Json);

    private static async Task ShowClusterAsync(
        HttpContext context,
        INodeAccess nodes,
        Task<ClusterStatus> found,
        Func<ClusterStatus, byte[]> write
    )
    {
        ClusterStatus status = await found;
        await (
            status.Nodes.Length == 0
                ? ResponseWriter.WriteUnavailable(
                    context,
                    ProblemType.NotKnown,
                    nodes.NotReadyReason ?? "no node responds"
                )
                : ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, write(status), status.Node, isFree: true)
        );
    }

    private static byte[] Json(ClusterStatus status) =>
        JsonText.Of(
            new ClusterResponse(
                status.Masters is { } masters ? ToBody(masters.View, masters.Missing, status.Availability) : null,
                status.Nodes.Select(ToBody),
                status.Down ?? [],
                WritesRefused: status.Availability.IsWritable ? null : status.Availability.Refusal,
                WritesRefusedBecause: status.Availability.Reason,
                status.Availability.IsRegistryReachable,
                FailoverPossible: status.Availability.NoFailoverReason is null,
                status.Availability.NoFailoverReason,
                status.Voters ?? [],
                status.Warnings ?? []
            )
        );

    private static MastersBody ToBody(MasterView view, MissingMaster[] missing, Availability availability) =>
        new(
            Number: 0,
            view.Epoch,
            view.Primary.Name,
            Secondary: view.OtherInSync ? view.Other?.Name : null,
            Learner: view.OtherInSync ? null : view.Other?.Name,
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
            node.Version
        );

    private static byte[] ReadOpenApi()
    {
        using Stream stream = typeof(ServiceRoutes).Assembly.GetManifestResourceStream("openapi.json")!;
        var text = new MemoryStream();
        stream.CopyTo(text);
        return text.ToArray();
    }
}
