using System.Collections.Concurrent;
using System.Net;
using System.Text;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Grains;
using Diststore.Grains.Hosting;
using Diststore.Redis;
using Diststore.Silo.Membership;
using Diststore.Silo.Multicast;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.TestingHost;

namespace Diststore.Integration.Tests;

/// <summary>
/// An Orleans <see cref="TestCluster"/> whose silos are nodes. Grains, membership, connections and the multicast
/// responders with their sockets are the real ones. The stores are in memory.
/// </summary>
/// <remarks>
/// The nodes share one process with other tests, so they can all be silent for seconds. They therefore wait longer for
/// each other than real nodes, and declare no node dead until a test calls <see cref="DetectFailures"/>.
/// </remarks>
internal sealed class TestNodes : IAsyncDisposable
{
    private static readonly TimeSpan PatientReplyTimeout = TimeSpan.FromSeconds(4);

    private readonly int _multicastPort = Ports.Free(1, [IPAddress.Loopback])[0];
    private readonly StandaloneCluster _clustering = new(
        new SiloSettings(),
        NullLoggerFactory.Instance,
        EventRecorder.None
    );
    private readonly NodeSettings _settings;
    private readonly Action<ISiloBuilder>? _configure;
    private readonly int _maxValueBytes;
    private readonly TestCluster _cluster;
    private int _missedProbesLimit; // that of a real node

    private TestNodes(
        ITestOutputHelper output,
        short count,
        NodeSettings settings,
        Action<ISiloBuilder>? configure,
        int maxValueBytes
    )
    {
        Output = output;
        _settings = count == 1 ? settings : settings with { ReplyTimeout = PatientReplyTimeout };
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

    /// <summary>Repeats a write until it is acknowledged. On a busy machine, one attempt can time out.</summary>
    public static Task PutAsync(Node node, string key, string value) =>
        Eventually.TrueAsync(async () =>
            (await node.WriteAsync(new Write(key, Encoding.UTF8.GetBytes(value)))).IsAcknowledged
        );

    /// <summary>Returns the activation of a grain in any silo, or <see langword="null"/>.</summary>
    public IGrainContext? ActivationOf(GrainId grain) =>
        _cluster.TryGetGrainContext(grain, out IGrainContext? context) ? context : null;

    public IClusterStats MonitorOf(string name) => ServiceOf<IClusterStats>(name);

    public DatagramTap TapOf(string name) => (DatagramTap)ServiceOf<IDatagrams>(name);

    public Node Named(string name) => Nodes.Single(node => node.Name == name);

    /// <summary>From now on, the present silos declare a silent one dead as soon as real nodes would.</summary>
    public void DetectFailures()
    {
        foreach (InProcessSiloHandle silo in Silos)
        {
            var membership = ServiceOf<IOptionsMonitor<ClusterMembershipOptions>>(silo.Name);
            membership.CurrentValue.NumMissedProbesLimit = _missedProbesLimit;
        }
    }

    public async Task KillAsync(string name)
    {
        ServiceOf<DatagramSockets>(name).Dispose();
        await _cluster.KillSiloAsync(_cluster.Silos.Single(silo => silo.Name == name));
        DetectFailures();
    }

    /// <summary>Starts another node.</summary>
    public async Task<InProcessSiloHandle> AddAsync() => (InProcessSiloHandle)await _cluster.StartAdditionalSiloAsync();

    /// <summary>Stops a node in an orderly way.</summary>
    public Task StopAsync(string name) => _cluster.StopSiloAsync(_cluster.Silos.Single(silo => silo.Name == name));

    /// <summary>
    /// Makes the first node the primary by writing the key <c>first</c>, and waits until the view no longer changes.
    /// Before that, a node may refuse a request, which only the senders of a process would repeat.
    /// </summary>
    public async Task<MasterView> ElectAsync()
    {
        await PutAsync(Nodes[0], "first", "value");
        MasterView view = await TwoMastersAsync();
        await Eventually.TrueAsync(() => Nodes.All(node => node.KnownView?.Epoch >= view.Epoch));
        await PutAsync(Nodes[0], "first", "value"); // acknowledged once both masters act in that view
        return view;
    }

    /// <summary>Waits for two live masters in sync.</summary>
    public async Task<MasterView> TwoMastersAsync()
    {
        MasterView? view = null;
        await Eventually.TrueAsync("there are two in-sync masters, both alive", async () =>
        {
            view = (await Nodes[0].Admin.GetStatusAsync()).Masters?.View;
            return view is { OtherInSync: true }
                && Nodes.Count(node => node.Name == view.Primary.Name || node.Name == view.Other!.Name) == 2;
        });
        return view!;
    }

    /// <summary>
    /// Returns the nodes that are no masters, once each of them keeps copies. A node does so after its first poll of the
    /// primary. The key <c>first</c> must exist.
    /// </summary>
    public async Task<Node[]> CacheNodesAsync(MasterView view)
    {
        Node[] cacheNodes = [.. Nodes.Where(node => node.Name != view.Primary.Name && node.Name != view.Other!.Name)];
        foreach (Node node in cacheNodes)
        {
            await Eventually.TrueAsync(
                async () => await node.GetAsync("first") is { Outcome: ReadOutcome.Found, FetchedFrom: null },
                what: $"{node.Name} keeps a copy"
            );
        }

        return cacheNodes;
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    private T ServiceOf<T>(string name)
        where T : notnull => Silos.Single(silo => silo.Name == name).SiloHost.Services.GetRequiredService<T>();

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
        silo.ConfigureLogging(logging =>
            logging.AddProvider(new OutputLog(Output)).AddFilter("Orleans", LogLevel.Warning)
        );
        _clustering.Configure(silo);
        silo.Services.AddSingleton<IStore>(new MemoryStore(Guid.NewGuid(), TimeProvider.System));
        silo.Services.AddSingleton<IRequestStats>(Requests.GetOrAdd(name, static name => new FakeRequests(name)));
        var hostServices = new HostServices
        {
            Configuration = new FakeNodeConfiguration(_settings)
            {
                Current = ClusterConfiguration.Empty.With("Redis:AllowFlush=true"),
            },
            Commands = new CommandEngine(),
            CommandThread = new CommandThread(TimeProvider.System),
            NewQueryThread = static () => new CommandThread(TimeProvider.System),
        };
        NodeSettings settings = _settings with { Name = name, UsesMulticast = MulticastProbe.Problem is null };
        silo.AddDiststoreGrains(settings, hostServices, _maxValueBytes);
        silo.Configure<ClusterMembershipOptions>(membership =>
        {
            _missedProbesLimit = membership.NumMissedProbesLimit;
            membership.NumMissedProbesLimit = 1000;
        });
        silo.Services.AddSingleton(CreateSockets);
        silo.Services.AddSingleton<IDatagrams>(static services => new DatagramTap(
            services.GetRequiredService<DatagramSockets>()
        ));
        silo.Services.AddHostedService<NodeStarter>();
        silo.Services.AddHostedService<MulticastResponder>();
        _configure?.Invoke(silo);
    }

    private DatagramSockets CreateSockets(IServiceProvider services)
    {
        var silo = services.GetRequiredService<ILocalSiloDetails>();

        // Linux also delivers to a socket that has not joined its group, if any other socket has. So the group is one
        // that no other cluster on this machine uses.
        string group = $"239.193.{_multicastPort / 256}.{_multicastPort % 256}";
        var settings = new SiloSettings
        {
            Node = { Name = silo.Name },
            Silo = { Port = silo.SiloAddress.Endpoint.Port },
            Multicast =
            {
                Enabled = MulticastProbe.Problem is null,
                Group = group,
                Port = _multicastPort,
            },
        };
        return ActivatorUtilities.CreateInstance<DatagramSockets>(services, settings);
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

    private sealed class NodeStarter(Node node, DatagramSockets sockets) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken)
        {
            sockets.Open();
            node.Start();
            return Task.CompletedTask;
        }

        public Task StopAsync(CancellationToken cancellationToken) => node.StopAsync();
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
