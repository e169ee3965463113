using System.Globalization;
using System.Net;
using Diststore.Server.Connections.Cluster;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>The setup of a cluster.</summary>
internal sealed record ClusterShape
{
    /// <summary>The number of nodes.</summary>
    public required int Nodes { get; init; }

    /// <summary>
    /// Whether a process without a node is the only voter. Two nodes always have it. By default, the first three nodes
    /// are voters, or the only one.
    /// </summary>
    public bool HasSeparateVoter { get; init; }

    /// <summary>The network of all nodes, or <see langword="null"/> for the host network.</summary>
    public NetworkNamespace? Network { get; init; }

    /// <summary>A network with a machine for each node. It replaces <see cref="Network"/>.</summary>
    public Lan? Lan { get; init; }

    /// <summary>Returns the command prefix of a node, by its name.</summary>
    public Func<string, IReadOnlyList<string>> Prefix { get; init; } = static _ => [];

    /// <summary>
    /// Prepares the data before the first start. Its argument is the parent of the nodes' directories.
    /// </summary>
    public Action<string>? Prepare { get; init; }

    /// <summary>The cluster key on the command line of every node, or <see langword="null"/> for none.</summary>
    public string? Key { get; init; } = ProcessCluster.Key;

    /// <summary>More settings for every node, as <c>Section:Name=value</c> below <c>Diststore:</c>.</summary>
    public IReadOnlyList<string> Settings { get; init; } = [];

    /// <summary>The command that starts a gateway, such as <c>env</c> with variables.</summary>
    public IReadOnlyList<string> GatewayPrefix { get; init; } = [];

    /// <summary>Returns more settings for one node, by its name.</summary>
    public Func<string, IReadOnlyList<string>> SettingsOf { get; init; } = static _ => [];
}

/// <summary>
/// Nodes in their own processes at 127.1.2.1 and the following addresses. All have the same ports and the same
/// multicast group. They are named node-01 and so on: elections prefer the lowest name in a tie.
/// </summary>
internal sealed class ProcessCluster : IAsyncDisposable
{
    /// <summary>The cluster key of all nodes.</summary>
    public const string Key = "the key of the cluster under test";

    private const int Voters = 3; // if nodes are voters

    private readonly TempDirectory _directory = new();
    private readonly SeparateVoter? _voter;
    private readonly NetworkNamespace? _network;
    private readonly string[] _gatewaySettings;
    private readonly IReadOnlyList<string> _gatewayPrefix;
    private readonly string[] _nodeSettings;
    private readonly int _http;
    private readonly List<SiloProcess> _others = [];
    private readonly SiloProcess[] _nodes;
    private ChildProcess? _lastGateway; // all gateways append to one log

    private ProcessCluster(ClusterShape shape, string id, SeparateVoter? voter)
    {
        (Id, _voter) = (id, voter);
        _network = NetworkOf(shape);
        IPAddress[] addresses =
        [
            .. Enumerable
                .Range(1, shape.Nodes)
                .Select(number => shape.Lan?.Machines[number - 1].Address ?? IPAddress.Parse($"127.1.2.{number}")),
        ];
        int[] ports = Ports.Free(
            6,
            [IPAddress.Loopback, .. addresses.Where(static address => IPAddress.IsLoopback(address))]
        );
        GatewayPort = ports[4];
        SiloPort = ports[1];
        SiloGatewayPort = ports[2];
        VoterPort = ports[5];
        string Join(IEnumerable<IPAddress> nodes, int port) =>
            $"Cluster:Join={string.Join(',', nodes.Select(address => $"{address}:{port}"))}";
        string? gatewayKey = shape.Key is null ? null : ClusterKey.GatewayKey([Key], "gateway");
        _gatewaySettings = [Join(addresses, ports[2]), $"Cluster:Id={Id}", .. KeySetting(gatewayKey)];
        int http = ports[0];
        string[] settings =
        [
            voter is null ? Join(addresses.Take(Voters), ports[5]) : $"Cluster:Join={voter.Address}",
            $"Cluster:Port={ports[5]}",
            $"Cluster:Id={Id}",
            $"Silo:Port={ports[1]}",
            $"Silo:GatewayPort={ports[2]}",
            $"Multicast:Port={ports[3]}",
            $"Security:AllowInsecure={shape.Lan is not null}", // otherwise HTTP without tokens stays on loopback
            .. shape.Settings,
        ];
        (_http, _nodeSettings) = (http, settings);
        _nodes =
        [
            .. addresses
                .Select((address, index) => (address, index, name: $"node-{index + 1:00}"))
                .Select(node => new SiloProcess(
                    node.name,
                    node.address,
                    http,
                    _directory.Path,
                    [.. KeySetting(shape.Key), .. settings, .. shape.SettingsOf(node.name)],
                    shape.Lan?.Machines[node.index] ?? shape.Network,
                    shape.Prefix(node.name)
                )),
        ];
        _gatewayPrefix = shape.GatewayPrefix;
    }

    /// <summary>The name of the cluster.</summary>
    public string Id { get; }

    /// <summary>A free port for a gateway on 127.0.0.1.</summary>
    public int GatewayPort { get; }

    /// <summary>The settings with which a gateway joins this cluster.</summary>
    public IReadOnlyList<string> GatewaySettings => _gatewaySettings;

    /// <summary>The port on which each silo accepts others.</summary>
    public int SiloPort { get; }

    /// <summary>The port on which each silo accepts gateways.</summary>
    public int SiloGatewayPort { get; }

    /// <summary>The port of each node's voter.</summary>
    public int VoterPort { get; }

    /// <summary>The only voter, if it is separate.</summary>
    public SeparateVoter Voter => _voter ?? throw new InvalidOperationException("nodes of this cluster are the voters");

    /// <summary>All nodes, running or not.</summary>
    public IReadOnlyList<SiloProcess> Nodes => _nodes;

    /// <summary>The nodes that run.</summary>
    public IEnumerable<SiloProcess> Running => _nodes.Where(static node => node.IsRunning);

    /// <summary>A node by its name.</summary>
    public SiloProcess this[string name] => _nodes.Single(node => node.Name == name);

    /// <summary>A node by its number, from 1.</summary>
    public SiloProcess this[int number] => _nodes[number - 1];

    /// <summary>Starts all nodes and waits until each is ready and sees all others.</summary>
    public static async Task<ProcessCluster> StartAsync(ClusterShape shape)
    {
        string id = $"test-{Guid.NewGuid():N}";
        SeparateVoter? voter =
            shape.HasSeparateVoter || shape.Nodes == 2
                ? await SeparateVoter.StartAsync(NetworkOf(shape), id, shape.Key, shape.Settings)
                : null;
        var cluster = new ProcessCluster(shape, id, voter);
        try
        {
            shape.Prepare?.Invoke(Path.Combine(cluster._directory.Path, "data"));

            // Start the voters first, because others join through them. Then start two at a time. On a small machine,
            // more would be so slow that the others declare them dead.
            int first = voter is null ? Voters : 1;
            foreach (SiloProcess[] pair in cluster._nodes.Skip(first).Chunk(2).Prepend([.. cluster._nodes.Take(first)]))
            {
                Array.ForEach(pair, static node => node.Start());
                await Task.WhenAll(pair.Select(static node => node.WaitUntilReadyAsync()));
            }

            await cluster.WaitUntilCompleteAsync();
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    /// <summary>Returns the address of a node as a voter.</summary>
    public string VoterOf(SiloProcess node) =>
        string.Create(CultureInfo.InvariantCulture, $"{node.Address}:{VoterPort}");

    /// <summary>Returns the data directory of a node.</summary>
    public string DataOf(SiloProcess node) => Path.Combine(_directory.Path, "data", node.Name);

    /// <summary>Starts all stopped nodes and waits until each is ready and sees all others.</summary>
    public async Task StartAgainAsync()
    {
        SiloProcess[] stopped = [.. _nodes.Where(static node => !node.IsRunning)];
        Array.ForEach(stopped, static node => node.Start());
        await Task.WhenAll(stopped.Select(static node => node.WaitUntilReadyAsync()));
        await WaitUntilCompleteAsync();
    }

    /// <summary>
    /// Creates another node in the network of the others without starting it. It is not in <see cref="Nodes"/>.
    /// </summary>
    public SiloProcess Another(
        string name,
        string address,
        string? directory = null,
        IReadOnlyList<string>? prefix = null,
        string? key = Key,
        params string[] settings
    )
    {
        var node = new SiloProcess(
            name,
            IPAddress.Parse(address),
            _http,
            directory ?? _directory.Path,
            [.. KeySetting(key), .. _nodeSettings, .. settings],
            _network,
            prefix ?? []
        );
        _others.Add(node);
        return node;
    }

    /// <summary>Starts a gateway.</summary>
    public Task<GatewayProcess> StartGatewayAsync(params string[] settings) => StartGatewayAsync(_network, settings);

    /// <summary>
    /// Starts a gateway on a machine of the <see cref="Lan"/>. It listens on the machine's loopback address.
    /// </summary>
    public async Task<GatewayProcess> StartGatewayAsync(NetworkNamespace? machine, params string[] settings)
    {
        GatewayProcess gateway = await GatewayProcess.StartAsync(
            IPAddress.Loopback,
            GatewayPort,
            _directory.Path,
            [.. _gatewaySettings, .. settings],
            machine,
            _gatewayPrefix
        );
        _lastGateway = gateway.Process;
        return gateway;
    }

    /// <summary>Waits until every running node sees all running nodes and no others.</summary>
    public Task WaitUntilCompleteAsync() =>
        Eventually.TrueAsync(
            async () =>
            {
                string[] expected = [.. Running.Select(static node => node.Name)];
                foreach (SiloProcess node in Running)
                {
                    ClusterView view = await node.Http.ClusterAsync();
                    if (!view.Nodes.Keys.Order(StringComparer.Ordinal).SequenceEqual(expected))
                    {
                        return $"{node.Name} sees {view}, expected {string.Join(' ', expected)}";
                    }
                }

                return null;
            },
            Eventually.Timeout,
            Tails
        );

    /// <summary>Waits until <paramref name="observer"/> reports two in-sync masters that both run.</summary>
    public Task<ClusterView> WaitForTwoMastersAsync(SiloProcess observer, TimeSpan deadline) =>
        Eventually.GetAsync<ClusterView>(
            async () =>
            {
                ClusterView view = await observer.Http.ClusterAsync();
                bool good = view.HasTwoMasters && view.Masters.All(name => this[name].IsRunning);
                return good ? (view, null) : (null, $"{observer.Name} says {view}");
            },
            deadline,
            Tails
        );

    /// <summary>
    /// Makes one of three nodes the primary and kills the other master, so that all data comes from that node's disk.
    /// </summary>
    public async Task FailOverToAsync(SiloProcess next, TimeSpan deadline)
    {
        ClusterView view = await WaitForTwoMastersAsync(next, deadline);
        if (!view.Masters.Contains(next.Name))
        {
            SiloProcess other = this[view.Secondary!]; // it has taken the place of that node
            other.Kill();
            view = await WaitForTwoMastersAsync(next, deadline);
            other.Start();
            await other.WaitUntilReadyAsync();
            await WaitUntilCompleteAsync();
        }

        this[view.Masters.Single(name => name != next.Name)].Kill();
        await next.Http.PutUntilDoneAsync("failed over", "1", Tails);
    }

    /// <summary>
    /// Makes two of three nodes the masters while the registry runs on the third. Elections prefer nodes with more
    /// keys, so the two nodes get local-only keys first.
    /// </summary>
    public async Task<(ClusterView View, SiloProcess Registry)> MakeMastersApartFromRegistryAsync()
    {
        SiloProcess registry = await Eventually.GetAsync<SiloProcess>(
            () =>
            {
                SiloProcess[] at = [.. _nodes.Where(static node => HostsRegistry(node.Output))];
                return Task.FromResult(
                    at.Length == 1 ? (at[0], (string?)null) : (null, $"the registry is on {at.Length} nodes")
                );
            },
            Eventually.Timeout,
            Tails
        );
        SiloProcess[] others = [.. _nodes.Where(node => node != registry)];
        foreach (
            (SiloProcess node, string key) in new[] { (others[0], "own 1"), (others[0], "own 2"), (others[1], "own 3") }
        )
        {
            Assert.Equal(200, (await node.Http.PostLocalAsync(key, "1")).Status);
        }

        await others[0].Http.PostUntilDoneAsync("first", "1", Tails);
        ClusterView view = await WaitForTwoMastersAsync(others[0], Eventually.Timeout);
        Assert.True(view.Primary == others[0].Name && view.Secondary == others[1].Name, $"{view}\n{Tails()}");

        await registry.WaitForLogAsync(", because "); // the registry logs the reason for the view
        return (view, registry);
    }

    /// <summary>Waits until the third of three nodes has the registry. Returns the view and that node.</summary>
    public async Task<(ClusterView View, SiloProcess Registry)> WaitForRegistryOnThirdNodeAsync()
    {
        ClusterView view = await WaitForTwoMastersAsync(this[1], Eventually.Timeout);
        SiloProcess third = _nodes.Single(node => !view.Masters.Contains(node.Name));
        await Eventually.TrueAsync(() => HostsRegistry(third.Output), Tails, $"the registry is not on {third.Name}");
        return (view, third);
    }

    /// <summary>Waits until three nodes have settled, and returns the node with a role.</summary>
    public async Task<SiloProcess> WaitForRoleAsync(NodeRole role)
    {
        (ClusterView view, SiloProcess third) = await WaitForRegistryOnThirdNodeAsync();
        return role switch
        {
            NodeRole.Primary => this[view.Primary!],
            NodeRole.Secondary => this[view.Secondary!],
            _ => third,
        };
    }

    /// <summary>Lets a node go away, runs <paramref name="meanwhile"/>, and starts the node again.</summary>
    public async Task FailAndRecoverAsync(SiloProcess node, Fault fault, Func<Task> meanwhile)
    {
        switch (fault)
        {
            case Fault.Kill:
                node.Kill();
                break;
            case Fault.Freeze:
                node.Process.Pause();
                break;
            default:
                node.Process.Terminate();
                break;
        }

        await meanwhile();
        if (fault == Fault.Freeze)
        {
            SiloProcess other = Running.First(each => each != node);
            await Eventually.TrueAsync("the node is missed", async () =>
                !(await other.Http.ClusterAsync()).Nodes.ContainsKey(node.Name)
            );
            node.Process.Resume();
            await WaitUntilCompleteAsync(); // it exits if it was declared dead
        }
        else
        {
            await node.Process.WaitForExitAsync(Eventually.Timeout);
        }

        await StartAgainAsync();
    }

    private static bool HostsRegistry(string output) =>
        output.LastIndexOf("The registry runs on this node", StringComparison.Ordinal)
        > output.LastIndexOf("The registry leaves this node", StringComparison.Ordinal);

    /// <summary>Returns the last lines of every node and of the gateway, for failure messages.</summary>
    public string Tails()
    {
        string ofNodes = string.Join('\n', _nodes.Select(static node => $"--- {node.Name}\n{node.Tail}"));
        return _lastGateway is null ? ofNodes : $"{ofNodes}\n--- gateway\n{_lastGateway.Tail()}";
    }

    private static string[] KeySetting(string? key) => key is null ? [] : [$"Security:ClusterKey={key}"];

    private static NetworkNamespace? NetworkOf(ClusterShape shape) => shape.Lan?.Server ?? shape.Network;

    /// <inheritdoc/>
    public ValueTask DisposeAsync()
    {
        Array.ForEach(_nodes, static node => node.Dispose());
        _others.ForEach(static node => node.Dispose());
        _voter?.Dispose();
        _directory.Dispose();
        return ValueTask.CompletedTask;
    }
}
