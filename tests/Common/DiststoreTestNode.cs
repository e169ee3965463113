using System.Net;
using Diststore.Client;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi;
using Diststore.HttpApi.Settings;
using Diststore.Redis;
using Diststore.RedisApi;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Tests.Common;

/// <summary>
/// A cluster of one node in this process, with its HTTP API on a free port of the loopback address. The data is in
/// memory and is lost when the node stops. Thread-safe.
/// </summary>
public sealed class DiststoreTestNode : IAsyncDisposable
{
    private const string Name = "test";

    private readonly WebApplication _app;
    private readonly Node _node;

    private DiststoreTestNode(WebApplication app, Node node)
    {
        (_app, _node) = (app, node);
        Address = new Uri(app.Urls.First());
    }

    /// <summary>The address of the HTTP API, such as <c>http://127.0.0.1:41234</c>.</summary>
    public Uri Address { get; }

    /// <summary>The Redis port of a node from <see cref="StartWithRedisAsync"/>.</summary>
    public int RedisPort => new Uri(_app.Urls.ElementAt(1)).Port;

    /// <summary>Starts a node. When this returns, the node accepts reads and writes.</summary>
    /// <param name="time">The clock by which entries expire, or null for <see cref="AwakeTime"/>.</param>
    /// <param name="cancellationToken">Ends the start.</param>
    /// <exception cref="InvalidOperationException">
    /// The node did not start within its timeouts, on a very busy machine.
    /// </exception>
    public static Task<DiststoreTestNode> StartAsync(
        TimeProvider? time = null,
        CancellationToken cancellationToken = default
    )
    {
        var services = new HostServices { Commands = new CommandEngine() };
        return StartAsync(
            new NodeSettings { Name = Name },
            configure: null,
            time ?? AwakeTime.Clock,
            cancellationToken,
            services
        );
    }

    /// <summary>Starts a node that also has a Redis port.</summary>
    /// <param name="configure">Changes the options of the ports.</param>
    /// <param name="quotaBytes">The setting <c>Data:MaxBytes</c>.</param>
    /// <param name="time">The clock by which entries expire, or null for <see cref="AwakeTime"/>.</param>
    /// <param name="hasHistory">True if the keys below <c>config/</c> have a history.</param>
    public static Task<DiststoreTestNode> StartWithRedisAsync(
        Action<ServerOptions>? configure = null,
        long quotaBytes = 0,
        TimeProvider? time = null,
        bool hasHistory = false
    )
    {
        var settings = new NodeSettings
        {
            Name = Name,
            DataMaxBytes = quotaBytes,
            HistoryKeys = hasHistory ? new("config/") : default,
            LargeLimits = CommandLimits.Large(TimeSpan.FromSeconds(15), bytes: 128 << 20),
        };
        var services = new HostServices
        {
            Commands = new CommandEngine(),
            CommandThread = new CommandThread(
                AwakeTime.Clock,
                onStuck: Environment.FailFast,
                stuckTime: Eventually.Timeout
            ),
            NewQueryThread = static () => new CommandThread(AwakeTime.Clock),
        };
        return StartAsync(settings, configure, time ?? AwakeTime.Clock, CancellationToken.None, services);
    }

    /// <summary>Builds the server of a node. Its first address is that of HTTP, and its second that of Redis.</summary>
    internal static WebApplication BuildPorts(
        Node node,
        TimeProvider time,
        Action<ServerOptions>? configure = null,
        bool hasRedisPort = true,
        bool usesLocalCache = false,
        IDiststore? store = null
    )
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore();
        var options = new ServerOptions { Name = node.Name };
        configure?.Invoke(options);
        builder.Services.AddDiststoreServer(options);
        builder.Services.AddHttpApi(new HttpApiOptions(), options.Configuration.RequiresTokens);
        builder.ListenOn([IPAddress.Loopback], port: 0);
        if (hasRedisPort)
        {
            var port = new RedisPort(new IPEndPoint(IPAddress.Loopback, 0), usesLocalCache);
            builder.ListenForRedis(port);
            builder.Services.AddSingleton<IMessageBus>(node).AddSingleton<IRedisLocator>(node);
        }

        builder.Services.AddSingleton(time);
        builder.Services.AddSingleton<IClusterStats>(services => new SingleNodeStats(
            node.Name,
            services.GetRequiredService<IRequestStats>()
        ));
        builder.Services.AddSingleton<IClusterEvents>(new NoEvents(node.Name));
        builder.Services.AddSingleton(store ?? node).AddSingleton(node.Admin).AddSingleton(node.NamedNodeEntries);
        WebApplication app = builder.Build();
        app.UseDiststore();
        return app;
    }

    private static async Task<DiststoreTestNode> StartAsync(
        NodeSettings settings,
        Action<ServerOptions>? configure,
        TimeProvider time,
        CancellationToken cancellationToken,
        HostServices? services = null
    )
    {
        var transport = new SingleNodeTransport(Name, time, new Random());
        var store = new MemoryStore(Guid.NewGuid(), time);
        var node = new NodeBuilder(store, transport)
        {
            Settings = settings,
            Services = services,
            Time = time,
            Random = new Random(),
        }.Build();

        WebApplication app = BuildPorts(node, time, configure, hasRedisPort: services?.CommandThread is not null);
        node.Start();
        try
        {
            await app.StartAsync(cancellationToken).ConfigureAwait(false);

            // A strong read waits for the election of the primary.
            ReadResult read = await node.GetAsync(
                    "ready",
                    new Core.Model.Reads.ReadOptions(IsStrong: true),
                    cancellationToken
                )
                .ConfigureAwait(false);
            return read.Outcome == ReadOutcome.NotFound
                ? new DiststoreTestNode(app, node)
                : throw new InvalidOperationException($"The node did not become the primary: {read.Detail}.");
        }
        catch
        {
            await app.DisposeAsync().ConfigureAwait(false);
            await node.StopAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Creates a client of this node. The caller disposes of it.</summary>
    public DiststoreClient CreateClient() => new(Address.ToString());

    /// <summary>Stops the node.</summary>
    public async ValueTask DisposeAsync()
    {
        await _app.DisposeAsync().ConfigureAwait(false);
        await _node.StopAsync().ConfigureAwait(false);
    }

    private sealed class SingleNodeStats(string name, IRequestStats requests) : IClusterStats
    {
        public Task<ClusterStats> GetStatsAsync() =>
            Task.FromResult(
                new ClusterStats(
                    name,
                    [new MemberStats(requests.Read(withKeys: false), IsGateway: false, IsReachable: true)]
                )
            );

        public Task<HotKeys> GetHotKeysAsync()
        {
            ProcessStats own = requests.Read(withKeys: true);
            HotKey[] keys =
            [
                .. own.Keys.Take(HotKeys.MaxKeys).Select(key => new HotKey(key.Key, key.Requests, [name])),
            ];
            return Task.FromResult(new HotKeys(name, own.KeyRequests, keys, []));
        }
    }

    private sealed class NoEvents(string name) : IClusterEvents
    {
        public ValueTask<EventList> GetEventsAsync(int limit, CancellationToken cancellationToken = default) =>
            new(new EventList(name, []));

        public ValueTask<bool> ReportAsync(OperatorRequest request) => new(true);
    }
}
