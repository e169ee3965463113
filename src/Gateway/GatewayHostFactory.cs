using System.Diagnostics.Metrics;
using Diststore.Cluster.Gateways;
using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Gateway.Settings;
using Diststore.HttpApi;
using Diststore.RedisApi;
using Diststore.Server.Hosting;
using Orleans.Serialization;

namespace Diststore.Gateway;

internal static class GatewayHostFactory
{
    /// <summary>
    /// Builds the host. The started host connects to the cluster, and answers 503 until it is connected.
    /// </summary>
    public static WebApplication Build(GatewaySettings settings, IConfiguration configuration, ConsoleLog log)
    {
        var options = new WebApplicationOptions { ApplicationName = "Diststore.Gateway" };
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(options);
        builder.Configuration.AddConfiguration(configuration);
        log.AddTo(builder.Logging);
        builder.WebHost.UseKestrelCore();
        builder.Services.AddDiststoreServer(settings.ToServerOptions(), settings.Certificate);
        builder.AddHttpApi(settings);
        AddCluster(builder.Services, settings);
        builder.AddRedisApi(settings);

        WebApplication app = builder.Build();
        settings.LogConfiguration(app.Logger);
        AddGauges(app.Services, settings.Node.Name);
        app.Use(ForwardOperatorToken);
        app.UseDiststore();
        return app;
    }

    private static void AddCluster(IServiceCollection services, GatewaySettings settings)
    {
        services.AddSingleton(settings);
        services.AddSingleton(GatewayCache.Of(settings, TimeProvider.System));
        settings.AddConnectionGuard(services);
        services.AddSerializer();
        services.AddSingleton<OrleansTransport>();
        services.AddSingleton(provider => new NodePool<NodeGrains>(
            provider.GetRequiredService<OrleansTransport>(),
            settings.Configuration.Adopt,
            TimeProvider.System,
            new Random(),
            provider.GetRequiredService<ILogger<NodePool<NodeGrains>>>()
        ));
        services.AddSingleton<Router<NodeGrains>>();
        services.AddSingleton<CallLimiters>();
        services.AddSingleton<StatsReporter>();
        services.AddSingleton<ClusterDiststore>();
        services.AddSingleton<OperatorCalls>();
        services.AddSingleton<IDiststore>(GetStore);
        services.AddSingleton<IMessageBus>(GetStore);
        services.AddSingleton<IClusterAdmin>(GetOperatorCalls);
        services.AddSingleton<INamedNodeEntries>(GetOperatorCalls);
        services.AddSingleton<IConfigurationChanger>(GetOperatorCalls);
        services.AddSingleton<IClusterEvents>(GetOperatorCalls);
        services.AddSingleton<IClusterStats>(static provider => new CachedClusterStats(
            GetOperatorCalls(provider),
            TimeProvider.System
        ));
        services.AddHostedService<ClusterConnection>();
    }

    private static void AddGauges(IServiceProvider services, string name)
    {
        var meters = services.GetRequiredService<IMeterFactory>();
        services.GetRequiredService<GatewayCache>().Observe(meters);

        OperatorCalls cluster = GetOperatorCalls(services);
        Meter meter = meters.CreateFor(name, GatewayCache.MeterName);
        meter.ObserveAvailability(NodeMeters.TagOf(name), () => cluster.Availability);
    }

    private static OperatorCalls GetOperatorCalls(IServiceProvider services) =>
        services.GetRequiredService<OperatorCalls>();

    private static ClusterDiststore GetStore(IServiceProvider services) =>
        services.GetRequiredService<ClusterDiststore>();

    // For an administrative request, the node also checks the operator's access token. So the gateway attaches that
    // token to the grain calls of the request.
    private static Task ForwardOperatorToken(HttpContext context, RequestDelegate next)
    {
        HttpRequest request = context.Request;
        bool isAdministrative =
            HttpMethods.IsPost(request.Method)
            && request.Path.StartsWithSegments("/v1/cluster", StringComparison.Ordinal);
        return isAdministrative ? ServeWithTokenAsync(context, next) : next(context);
    }

    // OperatorToken.Attach stores the access token in an async-local value. This method has to be async: such a value
    // is reset when an async method returns, so later requests do not inherit the access token.
    private static async Task ServeWithTokenAsync(HttpContext context, RequestDelegate next)
    {
        OperatorToken.Attach(context.Request.Headers.Authorization);
        await next(context);
    }
}
