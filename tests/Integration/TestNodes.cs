using System.Collections.Concurrent;
using System.Net;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes;
using Diststore.Core.Replication;
using Diststore.Grains;
using Diststore.Grains.Hosting;
using Diststore.Redis;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Configuration;
using Orleans.TestingHost;
using Xunit.Abstractions;

namespace Diststore.Integration.Tests;

/// <summary>
/// An Orleans <see cref="TestCluster"/> whose silos are nodes. Grains, membership and connections are the real ones.
/// The stores are in memory, and datagrams use an in-memory bus.
/// </summary>
internal sealed class TestNodes : IAsyncDisposable
{
    private readonly DatagramBus _bus = new();
    private readonly StandaloneCluster _clustering = new(new SiloSettings(), NullLoggerFactory.Instance);
    private readonly NodeSettings _settings;
    private readonly Action<ISiloBuilder>? _configure;
    private readonly int _maxValueBytes;
    private readonly TestCluster _cluster;

    private TestNodes(
        ITestOutputHelper output,
        short count,
        NodeSettings settings,
        Action<ISiloBuilder>? configure,
        int maxValueBytes
    )
    {
        Output = output;
        _settings = settings;
        _configure = configure;
        _maxValueBytes = maxValueBytes;

        var builder = new TestClusterBuilder(count) { CreateSiloAsync = CreateSiloAsync };
        builder.Options.ServiceId = builder.Options.ClusterId;
        builder.Options.ConfigureFileLogging = false;

        // TestCluster would keep the membership in its first silo, and would use another grain directory than a node.
        builder.Options.UseTestClusterMembership = false;
        builder.Options.SiloBuilderConfiguratorTypes.Clear();
        builder.AddClientBuilderConfigurator<ClientConfigurator>();
        _cluster = builder.Build();
    }

    /// <summary>Receives the logs. A test prints them if it fails.</summary>
    public ITestOutputHelper Output { get; }

    public DatagramBus Bus => _bus;

    public string ClusterId => _cluster.Options.ClusterId;

    public IReadOnlyList<InProcessSiloHandle> Silos => [.. _cluster.Silos.Cast<InProcessSiloHandle>()];

    public IReadOnlyList<Node> Nodes => [.. Silos.Select(NodeOf)];

    public IGrainFactory Client => _cluster.Client;

    /// <summary>The requests of each node's clients.</summary>
    public ConcurrentDictionary<string, FakeRequests> Requests { get; } = new();

    /// <summary>Starts nodes. <paramref name="configure"/> is called for each silo.</summary>
    public static async Task<TestNodes> StartAsync(
        ITestOutputHelper output,
        short count = 3,
        NodeSettings? settings = null,
        Action<ISiloBuilder>? configure = null,
        int maxValueBytes = 4 << 20
    )
    {
        settings ??= new NodeSettings { Name = "" };
        var nodes = new TestNodes(output, count, settings, configure, maxValueBytes);
        await nodes._cluster.DeployAsync();
        return nodes;
    }

    public static Node NodeOf(InProcessSiloHandle silo) => silo.SiloHost.Services.GetRequiredService<Node>();

    /// <summary>Returns the activation of a grain in any silo, or <see langword="null"/>.</summary>
    public IGrainContext? ActivationOf(GrainId grain) =>
        _cluster.TryGetGrainContext(grain, out IGrainContext? context) ? context : null;

    public IClusterStats MonitorOf(string name) =>
        Silos.Single(silo => silo.Name == name).SiloHost.Services.GetRequiredService<IClusterStats>();

    public Node Named(string name) => Nodes.Single(node => node.Name == name);

    public async Task KillAsync(string name)
    {
        _bus.Cut(name);
        await _cluster.KillSiloAsync(_cluster.Silos.Single(silo => silo.Name == name));
    }

    /// <summary>Starts another node.</summary>
    public async Task<InProcessSiloHandle> AddAsync() => (InProcessSiloHandle)await _cluster.StartAdditionalSiloAsync();

    /// <summary>Stops a node in an orderly way.</summary>
    public Task StopAsync(string name) => _cluster.StopSiloAsync(_cluster.Silos.Single(silo => silo.Name == name));

    /// <summary>Waits for two live masters in sync.</summary>
    public async Task<MasterView> TwoMastersAsync()
    {
        MasterView? view = null;
        await Eventually.TrueAsync("there are two in-sync masters, both alive", async () =>
        {
            view = (await Nodes[0].Access.GetStatusAsync()).Masters?.View;
            return view is { OtherInSync: true }
                && Nodes.Count(node => node.Name == view.Primary.Name || node.Name == view.Other!.Name) == 2;
        });
        return view!;
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    private async Task<SiloHandle> CreateSiloAsync(string defaultName, IConfiguration configuration)
    {
        // TestCluster's names are "Primary", "Secondary_1" and so on, which would be mistaken for roles.
        string number = defaultName == "Primary" ? "0" : defaultName.Split('_')[1];
        string name = $"node-{number}";
        return await InProcessSiloHandle.CreateAsync(name, configuration, host =>
            host.UseOrleans(silo => AddNode(silo, name))
        );
    }

    private void AddNode(ISiloBuilder silo, string name)
    {
        silo.Configure<SiloOptions>(options => options.SiloName = name);
        silo.ConfigureLogging(logging => logging.AddXUnit(Output).AddFilter("Orleans", LogLevel.Warning));
        _clustering.Configure(silo);
        silo.Services.AddSingleton<IStore>(new MemoryStore(Guid.NewGuid(), TimeProvider.System));
        silo.Services.AddSingleton<IDatagrams>(_bus.For(name));
        silo.Services.AddSingleton<IRequestStats>(Requests.GetOrAdd(name, static name => new FakeRequests(name)));
        var nodeServices = new NodeServices
        {
            Configuration = new FakeNodeConfiguration(_settings)
            {
                Current = ClusterConfiguration.Empty.With("Redis:AllowFlush=true"),
            },
            Commands = new CommandEngine(),
            CommandThread = new CommandThread(TimeProvider.System),
            NewQueryThread = static () => new CommandThread(TimeProvider.System),
        };
        silo.AddDiststoreGrains(_settings with { Name = name }, nodeServices, _maxValueBytes);
        silo.Services.AddHostedService(services => new BusNode(services.GetRequiredService<Node>(), _bus));
        _configure?.Invoke(silo);
    }

    private sealed class ClientConfigurator : IClientBuilderConfigurator
    {
        public void Configure(IConfiguration configuration, IClientBuilder clientBuilder)
        {
            int firstPort = configuration.GetValue<int>(nameof(TestClusterOptions.BaseGatewayPort));
            int count = configuration.GetValue<int>(nameof(TestClusterOptions.InitialSilosCount));
            clientBuilder.UseStaticClustering([
                .. Enumerable.Range(firstPort, count).Select(static port => new IPEndPoint(IPAddress.Loopback, port)),
            ]);

            // As a gateway does.
            clientBuilder.Configure<ClientMessagingOptions>(static messaging =>
                messaging.WaitForCancellationAcknowledgement = true
            );
        }
    }

    private sealed class BusNode(Node node, DatagramBus bus) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken)
        {
            bus.Join(node);
            node.Start();
            return Task.CompletedTask;
        }

        public Task StopAsync(CancellationToken cancellationToken)
        {
            bus.Cut(node.Name);
            return node.StopAsync();
        }
    }
}

/// <summary>The requests that a node's clients would have made.</summary>
internal sealed class FakeRequests(string name) : IRequestStats
{
    private int _reads;

    public KeyStats[] Keys { get; set; } = [];

    public Exception? Failure { get; set; }

    /// <summary>How often the activity was read.</summary>
    public int Reads => Volatile.Read(ref _reads);

    public ProcessStats Read(bool withKeys)
    {
        Interlocked.Increment(ref _reads);
        return Failure is null
            ? ProcessStats.None(name) with
            {
                Keys = Keys,
                KeyRequests = Keys.Sum(static key => key.Requests),
            }
            : throw Failure;
    }
}
