using System.Diagnostics;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>
/// Runs producers and workers of a job queue at each of three nodes, while nodes are killed and paused. Every job whose
/// enqueue was acknowledged must run. <c>DISTSTORE_JOBS</c> sets the number of jobs. Each queue has its own cluster,
/// because the failed commands of one queue would keep the unacked pops of the others, and so hide their losses.
/// <para>
/// The scripts are in the folder <c>Redis/Scripts</c>. Their arguments are <c>produce</c> or <c>work</c>, an address, a
/// port, the number of jobs, and the jobs per second. They append the id of each job to the files <c>acknowledged</c>
/// and <c>ran</c>. After an error, a producer goes on with a new id. A worker appends its process id to <c>started</c>.
/// With <c>OWN_NODE_FAILS</c>, a script has the settings that the docs recommend for the failure of its own node.
/// </para>
/// </summary>
[Trait("Category", "nightly")]
[Trait("Part", "jobs")]
public sealed class JobLossTests(ITestOutputHelper output) : IDisposable
{
    private const int Nodes = 3;
    private const int WorkersPerNode = 2;
    private const int MaxDescribedJobs = 10;

    // Of each producer. Otherwise a fast queue would be done after a few faults.
    private const int JobsPerSecond = 30;

    private static readonly TimeSpan FaultInterval = TimeSpan.FromSeconds(10);

    // Longer than Sidekiq waits for a reply, so the node wakes up with replies for clients that have left.
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(8);

    // Celery looks for tasks that were taken but not acknowledged only every 100 s.
    private static readonly TimeSpan MaxStandstill = TimeSpan.FromSeconds(130);

    private readonly TempDirectory _directory = new();
    private readonly List<ChildProcess> _producers = [];
    private readonly List<ChildProcess> _workers = [];
    private readonly Stopwatch _standstill = new();
    private long _recordedBytes;

    private string Scripts => _directory["scripts"];

    [Fact]
    public Task Every_acknowledged_job_of_Sidekiq_runs() => RunAsync(JobLoad.Sidekiq);

    [Fact]
    public Task Every_acknowledged_job_of_Celery_runs() => RunAsync("celery-faults.py");

    [Fact]
    public Task Every_acknowledged_job_of_BullMQ_runs() => RunAsync("bullmq-faults.js");

    /// <inheritdoc/>
    public void Dispose()
    {
        _producers.ForEach(static producer => producer.Dispose());
        _workers.ForEach(static worker => worker.Dispose());
        _directory.Dispose();
    }

    private async Task RunAsync(string script)
    {
        await JobLoad.InstallAsync(script, Scripts);
        string[] command = ["env", "OWN_NODE_FAILS=1", .. JobLoad.CommandOf(script)];
        int port = Ports.Free(1, [IPAddress.Any])[0];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = Nodes, Settings = [$"Redis:Port={port}"] }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        int jobs = LongRun.Number("DISTSTORE_JOBS", 20_000);
        StartClients(command, cluster, port, jobsPerProducer: (jobs + Nodes - 1) / Nodes);

        // Sidekiq exits if it cannot connect at its start.
        await Eventually.TrueAsync(() => Ids("started").Length >= _workers.Count, Tails);
        await Eventually.TrueAsync(() => Ids("ran").Length > JobsPerSecond, Tails);
        var clock = Stopwatch.StartNew();
        int faults = 0;
        while (_producers.Exists(static producer => !producer.HasExited) && IsProgressing())
        {
            await HarmAsync(cluster, faults);
            faults++;
        }

        output.WriteLine($"{(faults + 1) / 2} kills and {faults / 2} pauses in {clock.Elapsed.TotalSeconds:0} s");
        while (Lost().Length > 0 && IsProgressing())
        {
            await Task.Delay(TimeSpan.FromSeconds(1), TimeProvider.System); // the workers are other processes
        }

        output.WriteLine(Count());
        if (Lost().Length > 0)
        {
            // A job that has not run may still be stored. Celery would then have the key "celery" or "unacked".
            Answer keys = await cluster[1].Http.FetchAsync("/v1/kv?limit=20");
            Assert.Fail($"{Count()}\n{DescribeLost()}\nthe first keys: {keys.Text}\n{Tails()}");
        }

        Assert.All(_producers, static producer =>
            Assert.True(producer is { HasExited: true, ExitCode: 0 }, producer.Tail())
        );
        Assert.All(_workers, static worker => Assert.False(worker.HasExited, $"{worker.LogFile}:\n{worker.Tail()}"));
        Assert.InRange(Ids("acknowledged").Length, jobs, jobs + Nodes);
    }

    // Kills and pauses alternate. Two faults hit the primary, two the secondary, and two the third node.
    private static async Task HarmAsync(ProcessCluster cluster, int fault)
    {
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess third = cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));
        SiloProcess[] victims = [cluster[view.Primary!], cluster[view.Secondary!], third];
        SiloProcess victim = victims[fault / 2 % Nodes];
        Task interval = Task.Delay(FaultInterval, TimeProvider.System); // paces the faults
        if (fault % 2 == 0)
        {
            victim.Kill();
        }
        else
        {
            victim.Process.Pause();
            await Task.Delay(Pause, TimeProvider.System); // the length of the fault
            victim.Process.Resume();
        }

        await cluster.StartAgainAsync();
        await interval;
    }

    private void StartClients(string[] command, ProcessCluster cluster, int port, int jobsPerProducer)
    {
        foreach (SiloProcess node in cluster.Nodes)
        {
            string[] arguments = [$"{node.Address}", $"{port}", $"{jobsPerProducer}", $"{JobsPerSecond}"];
            ChildProcess Start(string role, int number) =>
                ChildProcess.Start(Scripts, $"{node.Name}-{role}-{number}", [.. command, role, .. arguments]);

            _workers.AddRange(Enumerable.Range(1, WorkersPerNode).Select(number => Start("work", number)));
            _producers.Add(Start("produce", 1));
        }
    }

    // Returns false if no job has run for too long.
    private bool IsProgressing()
    {
        long bytes = new FileInfo(Path.Combine(Scripts, "ran")).Length;
        if (bytes > _recordedBytes)
        {
            _recordedBytes = bytes;
            _standstill.Restart();
        }

        return _standstill.Elapsed < MaxStandstill;
    }

    private string[] Ids(string name)
    {
        string file = Path.Combine(Scripts, name);
        return File.Exists(file) ? File.ReadAllLines(file) : [];
    }

    private string[] Lost() => [.. Ids("acknowledged").Except(Ids("ran"))];

    private string Count()
    {
        string[] ran = Ids("ran");
        int duplicates = ran.Length - ran.Distinct().Count();
        return $"{Ids("acknowledged").Length} acknowledged, {Lost().Length} lost, {duplicates} duplicates";
    }

    // Returns the first lost jobs, with the workers' log lines about them. A framework may have given up on a job.
    private string DescribeLost()
    {
        string[] logged = [.. _workers.SelectMany(static worker => worker.Output.Split('\n'))];
        List<string> lines = [$"workers have restarted {Ids("started").Length - _workers.Count} times"];
        foreach (string id in Lost().Take(MaxDescribedJobs))
        {
            lines.Add($"lost: {id}");
            lines.AddRange(logged.Where(line => line.Contains($"{id} ", StringComparison.Ordinal)));
        }

        return string.Join('\n', lines);
    }

    private string Tails() =>
        string.Join(
            '\n',
            _workers.Select(static worker => $"--- {Path.GetFileName(worker.LogFile)}\n{worker.Tail(4)}")
        );
}
