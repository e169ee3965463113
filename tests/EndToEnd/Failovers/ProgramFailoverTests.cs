using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>Programs with their default settings at a gateway. No process exits, and each job runs once.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "failovers")]
public sealed class ProgramFailoverTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int Failovers = 10;

    private readonly IPEndPoint _server = new(IPAddress.Loopback, Ports.Free(1, [IPAddress.Any])[0]);
    private ProcessCluster _cluster = null!;
    private GatewayProcess? _gateway;

    public async ValueTask InitializeAsync()
    {
        _cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await _cluster[1].Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
        _gateway = await _cluster.StartGatewayAsync($"Redis:Port={_server.Port}");
    }

    public async ValueTask DisposeAsync()
    {
        _gateway?.Dispose();
        await _cluster.DisposeAsync();
    }

    [Theory]
    [InlineData("socketio-faults.js")]
    [InlineData("bullmq-faults.js")]
    [InlineData("celery-faults.py")]
    [InlineData("rq-faults.py")]
    [InlineData(JobLoad.Sidekiq)]
    public async Task A_program_sees_ten_failovers_only_as_pauses(string script)
    {
        using var load = new JobLoad(script, _server);
        await load.StartAsync();

        Fault[] faults = Enum.GetValues<Fault>();
        for (int failover = 0; failover < Failovers; failover++)
        {
            SiloProcess primary = await _cluster.WaitForRoleAsync(NodeRole.Primary);
            await _cluster.FailAndRecoverAsync(primary, faults[failover % faults.Length], () =>
                load.WaitForJobsAsync()
            );
        }

        output.WriteLine(await load.CheckAsync());
    }

    // The script runs until Redis:MaxCommandTime, and holds up all writes meanwhile.
    [Fact]
    public async Task RQ_loses_nothing_beside_a_long_script()
    {
        using var load = new JobLoad("rq-faults.py", _server);
        await load.StartAsync(workers: 8);
        await load.WaitForJobsAsync(100);

        using Wire client = await Wire.ConnectAsync(_server.Port);
        string reply = await client.AskAsync("EVAL repeat(redis.call)('incr','n')until(false) 0");

        Assert.EndsWith("(Redis:MaxCommandTime)", reply, StringComparison.Ordinal);
        await load.WaitForJobsAsync(100);
        output.WriteLine(await load.CheckAsync());
    }
}
