using System.Diagnostics;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>Jobs whose acks are pending at a gateway are neither lost, nor repeated without a cause.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "jobs")]
public sealed class PendingAckTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int Workers = 6;
    private const int Kills = 10;
    private const int QuotaMiB = 16;

    private readonly IPEndPoint _server = new(IPAddress.Loopback, Ports.Free(1, [IPAddress.Any])[0]);
    private ProcessCluster _cluster = null!;
    private GatewayProcess? _gateway;

    public async ValueTask InitializeAsync()
    {
        var shape = new ClusterShape { Nodes = 3, Settings = [$"Data:MaxBytes={QuotaMiB} MiB"] };
        _cluster = await ProcessCluster.StartAsync(shape);
        await _cluster[1].Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
        await StartGatewayAsync();
    }

    public async ValueTask DisposeAsync()
    {
        _gateway?.Dispose();
        await _cluster.DisposeAsync();
    }

    // kombu 5.2 sends BRPOP, runs its timers, and only then reads the reply. One timer restores old entries of the hash
    // "unacked", in a transaction that it repeats for as long as the other workers change that hash.
    [Fact]
    public async Task Celery_loses_nothing_if_its_gateway_is_killed_while_it_restores_tasks()
    {
        using JobLoad celery = NewCelery();
        await celery.StartAsync(Workers);

        for (int kill = 0; kill < Kills; kill++)
        {
            using (Wire client = await Wire.ConnectAsync(_server.Port))
            {
                await PlantEntriesAsync(client);
                await WaitForLongRestoreAsync(client);
            }

            await StartGatewayAsync();
            using (Wire client = await Wire.ConnectAsync(_server.Port))
            {
                await client.SendAsync("HDEL unacked old1 old2", "ZREM unacked_index old1 old2");
                await client.AskAsync("DEL planted unacked_mutex");
            }

            await celery.WaitForJobsAsync();
        }

        output.WriteLine($"{celery.Enqueued} tasks, none lost");
    }

    // A worker records its task in "unacked" before it runs it. If that gets OOM, the worker exits.
    [Fact]
    public async Task Celery_loses_nothing_in_a_full_store()
    {
        using JobLoad celery = NewCelery();
        await celery.StartAsync(Workers);
        using Wire client = await Wire.ConnectAsync(_server.Port);
        celery.Workers.ToList().ForEach(static worker => worker.Pause());
        await Eventually.TrueAsync(async () => await client.AskAsync("LINDEX celery 20") != "$-1");
        string[] fillers = [.. Enumerable.Range(0, QuotaMiB + 1).Select(static number => $"filler{number}")];
        foreach (string filler in fillers)
        {
            await client.AskAsync($"SET {filler} {new string('x', 1 << 20)}");
        }

        Assert.StartsWith("-OOM ", await client.AskAsync("SET more x"));
        celery.Workers.ToList().ForEach(static worker => worker.Resume());
        await Eventually.TrueAsync(() => celery.Starts >= 2 * Workers, () => celery.Output);
        await client.AskAsync($"DEL {string.Join(' ', fillers)}");

        await celery.WaitForJobsAsync();
        output.WriteLine($"{celery.Enqueued} tasks, none lost; workers have started {celery.Starts} times");
    }

    [Fact]
    public async Task A_long_job_runs_once_through_failovers_and_an_orderly_restart_of_its_gateway()
    {
        using Wire worker = await Wire.ConnectAsync(_server.Port);
        Assert.Equal([":2", "[jobs a]"], await worker.SendAsync("RPUSH jobs a b", "BLPOP jobs 0"));
        Task job = Task.Delay(TimeSpan.FromSeconds(30), TimeProvider.System); // the length of the job
        foreach (Fault fault in Enum.GetValues<Fault>())
        {
            SiloProcess primary = await _cluster.WaitForRoleAsync(NodeRole.Primary);
            await _cluster.FailAndRecoverAsync(primary, fault, async () =>
                Assert.Equal("+OK", await worker.AskAsync("SET progress 1"))
            );
        }

        await job;
        Assert.Equal("[jobs b]", await worker.AskAsync("BLPOP jobs 0"));
        await Task.Delay(TimeSpan.FromSeconds(5), TimeProvider.System); // the age of the second job at the restart
        _gateway!.Process.Terminate();
        await _gateway.Process.WaitForExitAsync(Eventually.Timeout);
        await StartGatewayAsync();

        await JobLoad.WaitForRequeuesAsync(JobLoad.ShortFailoverTimeout);
        using Wire reader = await Wire.ConnectAsync(_server.Port);
        Assert.Equal("[]", await reader.AskAsync("LRANGE jobs 0 -1"));
    }

    // Two old entries, whose JSON takes so long to parse and to print that their transactions are always aborted.
    private static async Task PlantEntriesAsync(Wire client)
    {
        string entry = $"[{{\"body\":[{string.Join(',', Enumerable.Repeat("0.1", 200_000))}]}},\"\",\"planted\"]";
        await client.SendAsync($"HSET unacked old1 {entry} old2 {entry}", "ZADD unacked_index 1 old1 1 old2");
    }

    // Waits until one worker has held the lock for restores for 7 s. A restore that ends early gets new entries.
    private static async Task WaitForLongRestoreAsync(Wire client)
    {
        string holder = "$-1";
        var held = Stopwatch.StartNew();
        await Eventually.TrueAsync(async () =>
        {
            string[] replies = await client.SendAsync("GET unacked_mutex", "DEL planted");
            if (replies[1] != ":0")
            {
                await PlantEntriesAsync(client);
            }

            if (replies[0] != holder || holder == "$-1")
            {
                holder = replies[0];
                held.Restart();
            }

            return held.Elapsed >= TimeSpan.FromSeconds(7);
        });
    }

    // Kills the former gateway if that still runs.
    private async Task StartGatewayAsync()
    {
        _gateway?.Dispose();
        string timeout = $"Limits:FailoverTimeout={JobLoad.ShortFailoverTimeout}";
        _gateway = await _cluster.StartGatewayAsync($"Redis:Port={_server.Port}", timeout);
    }

    private JobLoad NewCelery() =>
        new("celery-faults.py", _server) { Variables = ["OWN_NODE_FAILS=1", "RESTORES_OFTEN=1"], JobsPerSecond = 30 };
}
