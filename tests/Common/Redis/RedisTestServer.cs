using System.Diagnostics.Metrics;
using System.Net;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Registry;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Redis;
using Diststore.Redis.Commands.Collections;
using Diststore.RedisApi;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using Diststore.Server.Connections.Tls;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Tests.Common.Http;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Tests.Common.Redis;

/// <summary>One node in memory with both ports of the Redis protocol, and without the HTTP API.</summary>
internal sealed class RedisTestServer(
    WebApplication app,
    Node node,
    TimeProvider clock,
    MemoryStore stored,
    TestLog log
) : IAsyncDisposable
{
    private const string Name = "test";

    // Only a longer stop moves the node's clock, because a test may go on with the clock or the store.
    private static readonly TimeSpan UsualStopTime = TimeSpan.FromSeconds(1);

    /// <summary>The default times of the ports.</summary>
    public static WaitTimes Times { get; } = new ServerOptions().WaitTimes;

    public Node Node => node;

    public MemoryStore Stored => stored;

    public TestLog Log => log;

    /// <summary>The registry. It ticks only if a test calls it.</summary>
    public required MasterRegistry Registry { get; init; }

    public IServiceProvider Services => app.Services;

    public ConfigurationCopy Configuration => RedisServices.Configuration;

    public RedisServices RedisServices => Services.GetRequiredService<RedisServices>();

    /// <summary>The port for the newest values.</summary>
    public int Port => new Uri(app.Urls.First()).Port;

    public static async Task<RedisTestServer> StartAsync(
        Action<ServerOptions>? configure = null,
        Func<NodeSettings, NodeSettings>? settings = null,
        bool allowsFlush = false,
        CertificateFiles? certificates = null,
        bool requiresTls = false,
        Func<Node, IDiststore>? store = null,
        TimeProvider? portTime = null,
        Uri? announced = null,
        TimeProvider? nodeTime = null,
        int pageBytes = 4096,
        Func<IStore, IStore>? disk = null,
        IMeterFactory? meters = null,
        Func<HostServices, HostServices>? services = null
    )
    {
        TimeProvider time = nodeTime ?? AwakeTime.Clock;
        var transport = new SingleNodeTransport(Name, time, new Random());
        var usual = new NodeSettings { Name = Name };
        var usualServices = new HostServices
        {
            Commands = new CommandEngine(pageBytes),
            CommandThread = new CommandThread(time, onStuck: Environment.FailFast, stuckTime: Eventually.Timeout),
            NewQueryThread = () => new CommandThread(time),
        };
        var log = new TestLog();
        var memory = new MemoryStore(Guid.NewGuid(), time);
        Node node = new NodeBuilder(disk?.Invoke(memory) ?? memory, transport)
        {
            Settings = settings?.Invoke(usual) ?? usual,
            Services = services?.Invoke(usualServices) ?? usualServices,
            Time = time,
            Random = new Random(),
            Log = new Logger<Node>(new LoggerFactory([log])),
            Meters = meters,
        }.Build();
        node.Start();

        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore();
        builder.Logging.AddProvider(log);
        builder.Services.AddSingleton(portTime ?? time);
        var options = new ServerOptions { TlsHandshakeTimeout = Eventually.Timeout }; // it runs on the system's clock
        configure?.Invoke(options);
        builder.Services.AddDiststoreServer(options, certificates);
        IDiststore served = store?.Invoke(node) ?? node;
        builder.Services.AddSingleton(served).AddSingleton((IMessageBus)served).AddSingleton((IRedisLocator)served);
        foreach (bool usesLocalCache in (bool[])[false, true])
        {
            var port = new RedisPort(
                new IPEndPoint(IPAddress.Loopback, 0),
                usesLocalCache,
                certificates,
                requiresTls,
                announced
            );
            builder.ListenForRedis(port);
        }

        WebApplication app = builder.Build();
        if (allowsFlush)
        {
            app.Services.GetRequiredService<ConfigurationCopy>().Change("Redis:AllowFlush=true");
        }

        await app.StartAsync();
        return new RedisTestServer(app, node, time, memory, log) { Registry = (MasterRegistry)transport.Registry };
    }

    /// <summary>Returns the services of another process that uses this node through a store.</summary>
    public static RedisServices ServicesOn(IDiststore store, TimeProvider time) =>
        new(
            store,
            (IMessageBus)store,
            store as IRedisLocator,
            Times,
            time,
            Random.Shared,
            NullLogger.Instance,
            Command.MaxBytes
        )
        {
            RequeuesPops = true,
        };

    public Task<Wire> ConnectAsync(bool usesLocalCache = false) =>
        Wire.ConnectAsync(new Uri(app.Urls.ElementAt(usesLocalCache ? 1 : 0)).Port);

    /// <summary>Returns the stored keys.</summary>
    public async Task<string[]> KeysAsync() =>
        [
            .. (await node.ListAsync(new ListQuery("", null, ListQuery.MaxLimit, IsStrong: true))).Value!.Keys.Select(
                static key => key.Key
            ),
        ];

    /// <summary>Returns the ids of the stored unacked pops.</summary>
    public async Task<string[]> UnackedPopsAsync()
    {
        var scan = new HeaderScan(UnackedPops.KeyOf(""), After: null, ListQuery.MaxLimit, int.MaxValue);
        return [.. (await stored.ScanHeadersAsync(scan)).Headers.Select(header => header.Key[scan.Prefix.Length..])];
    }

    /// <summary>
    /// Runs a command in database 0 as another process would, so the ports know nothing of it. The visibility timeout
    /// of that process is 10 s by default.
    /// </summary>
    public async Task RunElsewhereAsync(string text, string? attemptId = null, TimeSpan? visibilityTimeout = null)
    {
        TimeSpan timeout = visibilityTimeout ?? TimeSpan.FromSeconds(10);
        Command command = TestCommands.Parse(text) with { AttemptId = attemptId, VisibilityTimeout = timeout };
        WriteResult result = await node.WriteAsync(
            new CommandRequest(
                [
                    [command],
                ],
                MaxBytes: RedisServices.MaxValueBytes
            )
        );
        CommandResult evaluated = result.Pipelines![0].Results[0];
        Assert.NotEqual(CommandStatus.Error, evaluated.Status);
    }

    public async ValueTask DisposeAsync()
    {
        await app.StopAsync();
        await app.DisposeAsync();
        await StopNodeAsync();
        string errors = log.TakeErrors();
        Assert.True(errors == "", errors);
    }

    // The node waits for its last requests on its own clock. If that clock stood still, the stop would never end.
    private async Task StopNodeAsync()
    {
        Task stopping = node.StopAsync();
        await stopping.WaitAsync(UsualStopTime).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (clock is TestTime { Runs: false } time && !stopping.IsCompleted)
        {
            await time.AdvanceUntilAsync(() => Task.FromResult(stopping.IsCompleted));
        }

        await stopping;
    }
}
