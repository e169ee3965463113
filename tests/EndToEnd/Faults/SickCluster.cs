using System.Diagnostics;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>
/// Three machines whose disks, processes and links a test makes sick, and a gateway whose Redis clients increment
/// counters. The registry begins on the node that is no master.
/// </summary>
internal sealed class SickCluster(ITestOutputHelper output) : IAsyncDisposable
{
    private const int Writers = 4;

    private static readonly IPEndPoint Redis = new(IPAddress.Loopback, 6379);
    private static readonly TimeSpan RateWindow = TimeSpan.FromSeconds(2);

    private readonly TempDirectory _directory = new();
    private readonly List<CounterWriter> _writers = [];
    private ProcessCluster _cluster = null!;
    private GatewayProcess _gateway = null!;

    /// <summary>The network. The gateway runs at its switch.</summary>
    public Lan Lan { get; } = Lan.Create(3);

    /// <summary>The disks of the nodes.</summary>
    public SlowDisks Disks { get; } = new();

    /// <summary>All nodes.</summary>
    public IReadOnlyList<SiloProcess> Nodes => _cluster.Nodes;

    /// <summary>The view before the fault.</summary>
    public ClusterView Before { get; private set; } = null!;

    /// <summary>The node that had a role before the fault.</summary>
    public SiloProcess this[NodeRole role] =>
        role switch
        {
            NodeRole.Primary => _cluster[Before.Primary!],
            NodeRole.Secondary => _cluster[Before.Secondary!],
            _ => Nodes.Single(node => !Before.Masters.Contains(node.Name)),
        };

    /// <summary>Starts the nodes with more settings, the gateway and its clients.</summary>
    public static async Task<SickCluster> StartAsync(ITestOutputHelper output, params string[] settings)
    {
        string? missing = NetworkNamespace.Missing ?? SlowDisks.Missing;
        Needs.NothingMissing(missing);
        var sick = new SickCluster(output);
        try
        {
            await sick.StartProgramsAsync(settings);
            return sick;
        }
        catch
        {
            await sick.DisposeAsync();
            throw;
        }
    }

    /// <summary>Stops a node at the start of each period, until a task ends. Throws the failure of that task.</summary>
    public static async Task StallAsync(SiloProcess node, TimeSpan stall, TimeSpan period, Task until)
    {
        while (!until.IsCompleted)
        {
            node.Process.Pause();
            await Task.Delay(stall, TimeProvider.System); // the fault
            node.Process.Resume();
            await Task.Delay(period - stall, TimeProvider.System); // the time between the faults
        }

        await until;
    }

    /// <summary>Connects another client to the gateway.</summary>
    public async Task<Wire> ConnectAsync() => await NetworkNamespace.ConnectRedisAsync(Lan.Server, Redis);

    /// <summary>Runs the command <c>diststore</c> against the gateway.</summary>
    public Task<(int ExitCode, string Output)> RunAsync(params string[] command) =>
        ChildProcess.RunAsync(
            _directory.Path,
            Lan.Server.Wrap([.. Programs.Cli, .. command, "--url", _gateway.Http.Url])
        );

    /// <summary>Waits for a view that meets a condition. Fails as soon as a client has got an error.</summary>
    public Task<ClusterView> WaitForViewAsync(Func<ClusterView, bool> condition) =>
        Eventually.GetAsync<ClusterView>(
            async () =>
            {
                CheckNoErrors();
                ClusterView view = await this[NodeRole.Cache].Http.ClusterAsync();
                return condition(view) ? (view, null) : (null, $"{view}");
            },
            Eventually.Timeout
        );

    /// <summary>Measures the clients' acknowledged writes per second.</summary>
    public async Task<double> MeasureRateAsync()
    {
        int before = _writers.Sum(static writer => writer.Acknowledged);
        var clock = Stopwatch.StartNew();
        await Task.Delay(RateWindow, TimeProvider.System); // the measurement
        return (_writers.Sum(static writer => writer.Acknowledged) - before) / clock.Elapsed.TotalSeconds;
    }

    /// <summary>Checks that all clients still write, have got no error, and have lost no increment.</summary>
    public async Task CheckClientsAsync()
    {
        // The first reply may already be on its way. Only the second one shows that writes work now.
        TimeSpan[] pauses = await Task.WhenAll(_writers.Select(static each => each.TakeLongestPauseAsync(writes: 2)));
        output.WriteLine($"the longest pause of a client: {pauses.Max().TotalSeconds:F2} s");
        CheckNoErrors();
    }

    /// <summary>Prints the last lines of the nodes' logs, and ends everything.</summary>
    public async ValueTask DisposeAsync()
    {
        using (_directory)
        using (Lan)
        using (Disks)
        await using (_cluster)
        using (_gateway)
        {
            output.WriteLine(_cluster?.Tails() ?? "the nodes did not start");
            await Task.WhenAll(_writers.Select(static writer => writer.DisposeAsync().AsTask()));
        }
    }

    private void CheckNoErrors()
    {
        string? error = _writers.SelectMany(static writer => writer.Errors).FirstOrDefault();
        Assert.True(error is null, $"a client got {error}");
    }

    private async Task StartProgramsAsync(string[] settings)
    {
        _cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                Lan = Lan,
                Prefix = Disks.Prefix,
                Settings = settings,
            }
        );
        await _cluster[1].Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
        _gateway = await _cluster.StartGatewayAsync($"Redis:Port={Redis.Port}");
        (Before, _) = await _cluster.WaitForRegistryOnThirdNodeAsync();
        output.WriteLine($"before the fault: {Before}");
        for (int i = 0; i < Writers; i++)
        {
            _writers.Add(await CounterWriter.OverRedisAsync(Lan.Server, Redis));
        }

        await Task.WhenAll(_writers.Select(static writer => writer.TakeLongestPauseAsync()));
    }
}
