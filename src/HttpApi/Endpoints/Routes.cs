using Diststore.HttpApi.Dashboard;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// Maps all routes of the API. A new route is one line here and one operation in <c>openapi.json</c>.
/// </summary>
internal static class Routes
{
    /// <summary>The methods of a route that reads.</summary>
    public static readonly string[] GetOrHead = ["GET", "HEAD"];

    public static void Map(IEndpointRouteBuilder app)
    {
        // MapGroup("") adds nothing to the paths. Such a group only gives all of its routes the same metadata.
        RouteGroupBuilder api = app.MapGroup("");

        api.WithDisplayName(NameOf);

        RedisRoutes redis = Create<RedisRoutes>(api);
        MapMetrics(api.MapGroup("").RequireAuthorization(RoleNames.Metrics).AbortedOnRevocation(), redis);
        MapReads(api.MapGroup("").RequireAuthorization(RoleNames.Read).AbortedOnRevocation(), redis);
        MapHistory(api, ActivatorUtilities.CreateInstance<HistoryRoutes>(app.ServiceProvider, redis));
        MapWrites(api.MapGroup("").RequireAuthorization(RoleNames.Write).CountedAs(RequestKind.Write));
        MapAdministration(api.MapGroup("/v1/cluster").RequireAuthorization(RoleNames.Admin));
        MapOpenRoutes(api.MapGroup("").AllowAnonymous().WithKeys(KeySource.None));

        // The fallback answers 404 or 405 if no route matches. WithKeys admits access tokens that are limited to a key
        // prefix, and WithIdempotencyKey admits requests with that header. Otherwise such requests would get 403 or
        // 400, and the client would not learn that its route is wrong.
        app.MapFallback("{**path}", app.ServiceProvider.GetRequiredService<ExactMatcherPolicy>().RefuseAsync)
            .RequireAuthorization(RoleNames.Read)
            .WithKeys(KeySource.None)
            .WithIdempotencyKey()
            .WithDisplayName("");
    }

    private static void MapMetrics(IEndpointRouteBuilder metrics, RedisRoutes redis)
    {
        metrics.MapMethods("/v1/queues/metrics", GetOrHead, redis.ShowQueueMetricsAsync).WithKeys(KeySource.Handler);
        metrics
            .MapPrometheusScrapingEndpoint("/metrics")
            .WithMetadata(new HttpMethodMetadata(GetOrHead))
            .WithKeys(KeySource.None);
    }

    private static void MapReads(IEndpointRouteBuilder reads, RedisRoutes redis)
    {
        RouteGroupBuilder oneKey = reads.MapGroup("").WithKeys(KeySource.Path).CountedAs(RequestKind.Read);
        PlainRoutes plain = Create<PlainRoutes>(reads);
        oneKey.MapMethods("/v1/kv/{**key}", GetOrHead, Create<KeyRoutes>(reads).InvokeAsync);
        oneKey.MapMethods("/get/{**key}", GetOrHead, plain.GetAsync);
        oneKey.MapMethods("/getlocal/{**key}", GetOrHead, plain.GetLocalAsync);

        // Not counted. Otherwise the dashboard would make the key that it shows a hot key.
        reads.MapMethods("/v1/elements/{**key}", GetOrHead, redis.ShowElementsAsync).WithKeys(KeySource.Path);

        RouteGroupBuilder manyKeys = reads.MapGroup("").WithKeys(KeySource.Handler);
        manyKeys.MapMethods("/v1/kv", GetOrHead, Create<ListRoutes>(reads).InvokeAsync).CountedAs(RequestKind.Read);
        manyKeys.MapPost("/v1/read", Create<MultiGetRoutes>(reads).InvokeAsync).CountedAs(RequestKind.Read);
        manyKeys.MapMethods("/v1/changes", GetOrHead, Create<ChangeRoutes>(reads).InvokeAsync);
        manyKeys.MapMethods("/v1/queues", GetOrHead, redis.ShowQueuesAsync);
        manyKeys.MapMethods("/list", GetOrHead, Create<NodeKeyRoutes>(reads).InvokeAsync);

        RouteGroupBuilder noKeys = reads.MapGroup("").WithKeys(KeySource.None);
        noKeys.MapMethods("/v1/cluster", GetOrHead, Create<ServiceRoutes>(reads).ClusterAsync);
        noKeys.MapMethods("/v1/access", GetOrHead, ServiceRoutes.AccessAsync);
        noKeys.MapMethods("/v1/time", GetOrHead, redis.ShowTimeAsync);

        // The next routes describe the whole cluster. They have no WithKeys, so an access token that is limited to a
        // key prefix cannot use them.
        StatsRoutes stats = Create<StatsRoutes>(reads);
        reads.MapMethods("/v1/activity", GetOrHead, stats.ShowStatsAsync);
        reads.MapMethods("/v1/hot", GetOrHead, stats.ShowHotKeysAsync);
        reads.MapMethods("/v1/slow", GetOrHead, redis.ShowSlowAsync);
        reads.MapMethods("/v1/databases", GetOrHead, redis.ShowDatabasesAsync);
        reads.MapMethods("/v1/events", GetOrHead, Create<EventRoutes>(reads).InvokeAsync);
    }

    private static void MapHistory(IEndpointRouteBuilder api, HistoryRoutes history)
    {
        RouteGroupBuilder reads = api.MapGroup("").RequireAuthorization(RoleNames.Read).AbortedOnRevocation();
        reads.MapMethods("/v1/history", GetOrHead, history.ShowPrefixAsync).WithKeys(KeySource.Handler);
        reads.MapMethods("/v1/history/{**key}", GetOrHead, history.ShowKeyAsync).WithKeys(KeySource.Path);
        reads.MapMethods("/v1/deployments", GetOrHead, history.ShowDeploymentsAsync).WithKeys(KeySource.Handler);
        api.MapDelete("/v1/history/{**key}", history.ForgetAsync)
            .RequireAuthorization(RoleNames.Admin)
            .WithKeys(KeySource.Path);
    }

    private static void MapWrites(IEndpointRouteBuilder writes)
    {
        RouteGroupBuilder keyInPath = writes.MapGroup("").WithKeys(KeySource.Path);
        PlainRoutes plain = Create<PlainRoutes>(writes);
        keyInPath
            .MapMethods(
                "/v1/kv/{**key}",
                ["PUT", "DELETE", "PATCH", "POST"],
                Create<KeyWriteRoutes>(writes).InvokeAsync
            )
            .WithIdempotencyKey();
        keyInPath.MapPost("/local/{**key}", plain.PostLocalAsync);
        keyInPath.MapDelete("/local/{**key}", plain.DeleteLocalAsync);
        keyInPath.MapPost(ExactMatcherPolicy.RootKeyPattern, plain.PostAsync).WithIdempotencyKey();

        RouteGroupBuilder keysElsewhere = writes.MapGroup("").WithKeys(KeySource.Handler);
        keysElsewhere.MapDelete("/v1/kv", Create<PrefixDeleteRoutes>(writes).InvokeAsync);
        keysElsewhere.MapPost("/v1/transaction", Create<TransactionRoutes>(writes).InvokeAsync).WithIdempotencyKey();
        keysElsewhere.MapPost("/local", plain.PostLocalFormAsync);
        keysElsewhere.MapPost("/", plain.PostFormAsync).WithIdempotencyKey();
    }

    private static void MapAdministration(IEndpointRouteBuilder cluster)
    {
        BackupRoutes backups = Create<BackupRoutes>(cluster);
        cluster.MapPost("/backup", backups.DownloadAsync).AbortedOnRevocation();
        cluster.MapPost("/backup/stored", backups.RecordStoredAsync);

        RoleRoutes roles = Create<RoleRoutes>(cluster);
        cluster.MapPost("/step-down", roles.StepDownAsync);
        cluster.MapPost("/maintenance", roles.MaintainAsync);
        cluster.MapPost("/force-election", roles.ForceAsync);

        ConfigurationRoutes configuration = Create<ConfigurationRoutes>(cluster);
        cluster.MapMethods("/configuration", GetOrHead, configuration.ShowAsync);
        cluster.MapPost("/configuration", configuration.ChangeAsync);
    }

    private static void MapOpenRoutes(IEndpointRouteBuilder open)
    {
        open.MapHealthChecks("/health/live", HealthRoutes.Liveness).WithMetadata(new HttpMethodMetadata(GetOrHead));
        open.MapHealthChecks("/health/ready", HealthRoutes.Readiness).WithMetadata(new HttpMethodMetadata(GetOrHead));
        open.MapMethods("/openapi/v1.json", GetOrHead, ServiceRoutes.OpenApiAsync);
        open.MapMethods("/", GetOrHead, DashboardRoutes.RedirectBrowserAsync);

        // Despite its name, the placeholder "key" stands for the path of a file here.
        open.MapMethods("/ui/{**key}", GetOrHead, DashboardRoutes.CreateFileServer(open));
    }

    // The name of a route in metrics and in the audit log is its path in openapi.json: "{**key}" becomes "{key}".
    private static string NameOf(EndpointBuilder route)
    {
        string pattern = ((RouteEndpointBuilder)route).RoutePattern.RawText!;
        return pattern.Replace("**", "");
    }

    private static T Create<T>(IEndpointRouteBuilder routes) =>
        ActivatorUtilities.CreateInstance<T>(routes.ServiceProvider);
}
