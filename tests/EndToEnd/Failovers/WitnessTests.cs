using System.Diagnostics;
using System.Security.Cryptography;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Storage.Files;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>
/// A second fault while a master is away, in three nodes with the default settings. Writers run all the time, no
/// acknowledged write may be lost, and no operator acts. <c>DISTSTORE_WITNESS_MEGABYTES</c> sets the size of the data
/// that a learner copies, and of a long log.
/// </summary>
[Trait("Part", "failovers")]
public sealed class WitnessTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int UsualMegabytes = 100;
    private const int MinLogMegabytes = 500; // more than a node needs for itself and for its garbage
    private const int ValuesPerMegabyte = 10;
    private const string Dropped = "Writes are on one disk";

    private static readonly int Megabytes = LongRun.Number("DISTSTORE_WITNESS_MEGABYTES", UsualMegabytes);
    private static readonly byte[] Noise = RandomNumberGenerator.GetBytes(4 << 20);
    private static readonly TimeSpan Deadline = Eventually.Timeout + TimeSpan.FromSeconds(Megabytes / 5);

    private ProcessCluster _cluster = null!;
    private NewKeysLoad _load = null!;
    private SlowDisks? _slowDisks;
    private SmallDisk? _smallDisk;

    /// <summary>What happens to the disk of a primary.</summary>
    public enum DiskFault
    {
        /// <summary>The process ends, and its data is gone.</summary>
        Lost,

        /// <summary>Each fsync fails, and the process lives.</summary>
        Fails,

        /// <summary>Each fsync hangs, and the process lives.</summary>
        Hangs,
    }

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        using (_smallDisk)
        using (_slowDisks)
        await using (_cluster)
        await using (_load)
        {
            // Ends the requests that wait for a primary.
            Parallel.ForEach(_cluster?.Nodes ?? [], static node => node.Kill());
        }
    }

    [Fact, Trait("Category", "long")]
    public Task The_primary_loses_its_disk_while_the_secondary_restarts() => LoseDiskInRestartAsync(NodeRole.Secondary);

    [Fact, Trait("Category", "nightly")]
    public Task The_next_primary_loses_its_disk_while_the_first_one_restarts() =>
        LoseDiskInRestartAsync(NodeRole.Primary);

    [Theory, Trait("Category", "nightly")]
    [InlineData(DiskFault.Lost)]
    [InlineData(DiskFault.Fails)]
    [InlineData(DiskFault.Hangs)]
    public async Task A_killed_primary_takes_over_again_if_a_fault_hits_the_next_disk_during_the_copy(DiskFault fault)
    {
        string? missing = SlowDisks.Missing ?? (fault == DiskFault.Fails ? SyscallFault.Missing : null);
        Needs.NothingMissing(missing);
        _slowDisks = new SlowDisks();
        await StartAsync(new ClusterShape { Nodes = 3, Prefix = _slowDisks.Prefix });
        await FillAsync(_cluster[1], Megabytes);
        SiloProcess first = await _cluster.WaitForRoleAsync(NodeRole.Primary);
        SiloProcess next = await _cluster.WaitForRoleAsync(NodeRole.Secondary);
        SiloProcess third = await _cluster.WaitForRoleAsync(NodeRole.Cache);
        double healthyRate = await _load.MeasureRateAsync(Task.Delay(TimeSpan.FromSeconds(3), TimeProvider.System));

        // A small copy would end before the fault.
        _slowDisks.DelayReads(TimeSpan.FromMilliseconds(Megabytes <= UsualMegabytes ? 10 : 0), next);
        first.Kill();
        await WaitForWitnessAsync(third, first);
        await _load.WaitForProgressAsync();
        var copy = Stopwatch.StartNew();
        double rate = await _load.MeasureRateAsync(WaitForCopyAsync(third, Megabytes * 3 / 4));
        output.WriteLine($"{healthyRate:F0} writes a second with two masters, {rate:F0} in {copy.Elapsed} of the copy");
        output.WriteLine($"the witness and learner has {Describe(third)}");

        using SyscallFault? failing = await HarmDiskAsync(next, fault);
        Assert.False(third.HasLogged("Secondary in view"), "the copy has ended before the fault");
        await TakeOverAsync(first, third);
        await _load.CheckAsync(first);
        Assert.True(fault == DiskFault.Lost || next.IsRunning, next.Tail);

        // The witness stays through the whole of the next copy.
        ClusterView after = await _cluster.WaitForTwoMastersAsync(third, Deadline);
        Assert.Equal([first.Name, third.Name], after.Masters);
        Assert.DoesNotContain(Dropped, (await third.Http.FetchAsync("/v1/events?limit=1000")).Text);
        await CheckLastValueAsync(first, Megabytes);
        await _load.CheckAsync(third);
    }

    [Theory, Trait("Category", "nightly")]
    [InlineData(true, NodeRole.Primary, NodeRole.Secondary, NodeRole.Cache)]
    [InlineData(false, NodeRole.Primary, NodeRole.Secondary, NodeRole.Cache)]
    [InlineData(false, NodeRole.Secondary, NodeRole.Cache, NodeRole.Primary)]
    [InlineData(false, NodeRole.Cache, NodeRole.Primary, NodeRole.Secondary)]
    public async Task After_all_nodes_have_stopped_any_two_go_on(bool atOnce, params NodeRole[] order)
    {
        await StartAsync();
        for (int absent = 0; absent < order.Length; absent++)
        {
            SiloProcess[] nodes = await Task.WhenAll(order.Select(_cluster.WaitForRoleAsync));
            await _load.WaitForProgressAsync();
            var clock = Stopwatch.StartNew();
            foreach (SiloProcess[] together in nodes.Chunk(atOnce ? nodes.Length : 1))
            {
                await Task.WhenAll(together.Select(StopAsync));
            }

            TimeSpan stopped = clock.Elapsed;
            SiloProcess[] two = [.. nodes.Except([nodes[absent]])];
            Array.ForEach(two, static node => node.Start());
            await _load.WaitForProgressAsync();
            output.WriteLine(
                $"stopped in {stopped.TotalSeconds:F1} s; without the {order[absent]}, "
                    + $"writes went on {(clock.Elapsed - stopped).TotalSeconds:F1} s after the start"
            );
            await _load.CheckAsync(two[0]);
            await _cluster.StartAgainAsync();
        }
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_witness_that_stops_with_the_registry_is_not_dropped()
    {
        await StartAsync();
        (SiloProcess former, SiloProcess primary, SiloProcess witness) = await BeginRestartAsync(NodeRole.Secondary);
        await witness.WaitForLogAsync("The registry runs on this node");

        await StopAsync(witness);
        Assert.True(await primary.Http.PutAsync("alone", "1").OrNothingAsync() is null or { Status: 503 });
        await HarmDiskAsync(primary, DiskFault.Lost);
        witness.Start();

        await TakeOverAsync(former, witness);
        await _load.CheckAsync(former);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_recovery_without_the_log_says_what_to_do_and_the_primary_can_return()
    {
        await StartAsync();
        (SiloProcess former, SiloProcess primary, SiloProcess witness) = await BeginRestartAsync(NodeRole.Secondary);
        primary.Kill();
        witness.Kill();
        File.Delete(LogOf(witness));

        witness.Start();
        former.Start();
        string advice = $"cannot recover its writes from the witness {witness.Name}: start {primary.Name}";
        await Eventually.TrueAsync(
            async () => (await witness.Http.FetchAsync("/v1/cluster")).Text.Contains(advice, StringComparison.Ordinal),
            _cluster.Tails
        );

        primary.Start();
        await _load.WaitForProgressAsync();
        await _load.CheckAsync(primary);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_frozen_primary_that_the_former_master_has_replaced_acknowledges_nothing_and_shows_nothing_old()
    {
        const int Requests = 16; // of each kind
        await StartAsync();
        (SiloProcess former, SiloProcess frozen, SiloProcess witness) = await BeginRestartAsync(NodeRole.Secondary);
        await frozen.Http.PutUntilDoneAsync("key", "old", _cluster.Tails);
        Assert.Equal("old", (await frozen.Http.ReadStrongAsync("key")).Text);
        long oldEpoch = (await frozen.Http.ClusterAsync()).Epoch;

        frozen.Process.Pause();
        await TakeOverAsync(former, witness);
        await former.Http.PutUntilDoneAsync("key", "new", _cluster.Tails);

        // These requests wait in the sockets of the frozen node. It may pass them on to the new primary.
        IEnumerable<int> numbers = Enumerable.Range(0, Requests);
        Task<Answer?[]> reads = Task.WhenAll(numbers.Select(_ => frozen.Http.ReadStrongAsync("key").OrNothingAsync()));
        Task<Answer?[]> writes = Task.WhenAll(
            numbers.Select(number => frozen.Http.PutAsync($"late {number}", "1").OrNothingAsync())
        );
        await _load.WaitForProgressAsync();
        frozen.Process.Resume();

        Assert.All(await reads, static read =>
            Assert.True(read is null or { Status: 503 } or { Status: 200, Text: "new" }, $"{read}")
        );
        foreach ((int number, Answer? write) in (await writes).Index())
        {
            if (write is not (null or { Status: 503 }))
            {
                Assert.True(ChangeFollower.Parse(write.ETag!.Trim('"')).Item1 > oldEpoch, write.ETag);
                Assert.Equal(write.ETag, (await former.Http.ReadStrongAsync($"late {number}")).ETag);
            }
        }

        await _cluster.WaitUntilCompleteAsync();
        Assert.Equal(former.Name, (await _cluster.WaitForTwoMastersAsync(witness, Deadline)).Primary);
        Assert.Equal("new", (await HttpCalls.UntilKnownAsync(() => frozen.Http.ReadStrongAsync("key"))).Text);
        await _load.CheckAsync(frozen);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_long_log_takes_no_memory_and_is_replayed()
    {
        await StartAsync();
        (SiloProcess former, SiloProcess primary, SiloProcess witness) = await BeginRestartAsync(NodeRole.Secondary);

        output.WriteLine($"the witness has {Describe(witness)}");
        await FillAsync(primary, Math.Max(Megabytes, MinLogMegabytes));
        output.WriteLine($"the witness has {Describe(witness)}");
        Assert.InRange(witness.Process.MemoryMiB("VmHWM"), 0, MinLogMegabytes);

        await HarmDiskAsync(primary, DiskFault.Lost);
        await TakeOverAsync(former, witness);
        await CheckLastValueAsync(former, Megabytes);
        await _load.CheckAsync(former);
    }

    [Theory, Trait("Category", "nightly")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task With_a_full_disk_of_the_witness_writes_wait_for_the_former_master(bool isFilledByOtherFile)
    {
        _smallDisk = SmallDisk.Mount("64m");
        string[] small = [$"Data:Path={_smallDisk.Path}/data"]; // as the learner, it then has no room for the data
        await StartAsync(new ClusterShape { Nodes = 3, SettingsOf = name => name == "node-03" ? small : [] });
        (SiloProcess former, SiloProcess primary, SiloProcess witness) = await BeginRestartAsync(NodeRole.Secondary);
        Assert.Equal("node-03", witness.Name);

        if (isFilledByOtherFile)
        {
            _smallDisk.Fill();
        }

        Task filling = FillAsync(primary, UsualMegabytes);

        await primary.Http.WaitForEventAsync($"the disk or the log of the witness {witness.Name} is full");
        Assert.False(filling.IsCompleted);
        former.Start();
        await filling;
        await _load.WaitForProgressAsync();
        Assert.DoesNotContain(Dropped, (await primary.Http.FetchAsync("/v1/events?limit=1000")).Text);
        ClusterView after = await _cluster.WaitForTwoMastersAsync(primary, Deadline);
        Assert.Equal([primary.Name, former.Name], after.Masters);
        await CheckLastValueAsync(former, UsualMegabytes);
        await _load.CheckAsync(witness);
        Assert.False(witness.HasLogged("starts again"), witness.Output);
    }

    private static async Task StopAsync(SiloProcess node)
    {
        node.Process.Terminate();
        Assert.True(await node.Process.WaitForExitAsync(Eventually.Timeout) == 0, node.Tail);
    }

    // Returns a value that cannot be compressed.
    private static byte[] ValueOf(int number)
    {
        const int Bytes = 1_000_000 / ValuesPerMegabyte;
        return Noise.AsSpan(new Random(number).Next(Noise.Length - Bytes), Bytes).ToArray();
    }

    // The keys descend, so that a copy ends with the oldest ones. These are in tables, and not in memory.
    private static string PathOf(int number) => $"/v1/kv/large-{int.MaxValue - number}";

    private static async Task CheckLastValueAsync(SiloProcess node, int megabytes)
    {
        int last = (megabytes * ValuesPerMegabyte) - 1;
        Answer answer = await HttpCalls.UntilKnownAsync(() => node.Http.FetchAsync(PathOf(last)));
        Assert.Equal(ValueOf(last), answer.Body);
    }

    private async Task StartAsync(ClusterShape? shape = null)
    {
        _cluster = await ProcessCluster.StartAsync(shape ?? new ClusterShape { Nodes = 3 });
        await _cluster[1].Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
        await _cluster.WaitForTwoMastersAsync(_cluster[1], Deadline);
        _load = new NewKeysLoad(_cluster);
        await _load.WaitForProgressAsync();
    }

    private async Task LoseDiskInRestartAsync(NodeRole restarting)
    {
        await StartAsync();
        (SiloProcess former, SiloProcess primary, SiloProcess witness) = await BeginRestartAsync(restarting);

        await HarmDiskAsync(primary, DiskFault.Lost);
        await TakeOverAsync(former, witness);

        await _load.CheckAsync(former);
        await former.Http.WaitForEventAsync("it has replayed the log of the witness");
        Assert.DoesNotContain($"{former.Name} took over", (await former.Http.FetchAsync("/v1/events")).Text);
        await _cluster.WaitForTwoMastersAsync(witness, Deadline);
        await Eventually.TrueAsync(() => LogBytesOf(witness) < 100, _cluster.Tails, "the witness keeps its log");
    }

    // Stops a master as the runbook says, and waits for writes that it lacks.
    private async Task<(SiloProcess Former, SiloProcess Primary, SiloProcess Witness)> BeginRestartAsync(NodeRole role)
    {
        SiloProcess former = await _cluster.WaitForRoleAsync(role);
        SiloProcess witness = await _cluster.WaitForRoleAsync(NodeRole.Cache);
        string maintenance = $"/v1/cluster/maintenance?node={former.Name}&for=600";
        Answer answer = await HttpCalls.SteadyAsync(() => former.Http.SendAsync(HttpMethod.Post, maintenance));
        Assert.True(answer.Status == 200, $"{answer}\n{_cluster.Tails()}");
        await StopAsync(former);
        await WaitForWitnessAsync(witness, former);
        await _load.WaitForProgressAsync();
        return (former, _cluster.Running.Single(node => node != witness), witness);
    }

    private Task WaitForWitnessAsync(SiloProcess witness, SiloProcess former) =>
        Eventually.TrueAsync(
            async () =>
            {
                ClusterView view = await witness.Http.ClusterAsync();
                return view.Witness == witness.Name && view.FormerMaster == former.Name ? null : $"{view}";
            },
            Eventually.Timeout,
            _cluster.Tails
        );

    private Task WaitForCopyAsync(SiloProcess learner, int megabytes) =>
        Eventually.TrueAsync(
            async () =>
            {
                long copied = await Metrics.SumAsync(learner.Http, "diststore_store_size_bytes") / 1_000_000;
                return copied >= megabytes ? null : $"{copied} of {megabytes} MB are copied";
            },
            Deadline,
            _cluster.Tails
        );

    // Returns the fault if it lasts only until it is disposed.
    private async Task<SyscallFault?> HarmDiskAsync(SiloProcess node, DiskFault fault)
    {
        switch (fault)
        {
            case DiskFault.Fails:
                return await SyscallFault.InjectAsync(node.Process, "fsync,fdatasync", "EIO");
            case DiskFault.Hangs:
                _slowDisks!.DelaySyncs(SlowDisks.Hang, node);
                return null;
            default:
                node.Kill();
                Directory.Delete(_cluster.DataOf(node), recursive: true);
                return null;
        }
    }

    // Starts the former master, and waits until it is the primary by a replay.
    private async Task TakeOverAsync(SiloProcess former, SiloProcess witness)
    {
        double megabytes = LogBytesOf(witness) / 1e6;
        var clock = Stopwatch.StartNew();
        former.Start();
        await former.WaitForLogAsync($"replays the log of the witness {witness.Name}");
        TimeSpan began = clock.Elapsed;
        await Eventually.TrueAsync(
            () => Task.FromResult(former.HasLogged("Primary in view") ? null : $"{former.Name} is not the primary"),
            Deadline,
            _cluster.Tails
        );
        TimeSpan ended = clock.Elapsed;
        await _load.WaitForProgressAsync();
        output.WriteLine(
            $"the replay of {megabytes:F1} MB began {began.TotalSeconds:F1} s after the start; "
                + $"{former.Name} was the primary after {ended.TotalSeconds:F1} s"
        );
    }

    private Task FillAsync(SiloProcess node, int megabytes) =>
        Parallel.ForAsync(
            0,
            megabytes * ValuesPerMegabyte,
            new ParallelOptions { MaxDegreeOfParallelism = 8 },
            async (number, _) =>
            {
                Answer answer = await HttpCalls.SteadyAsync(() =>
                    node.Http.SendAsync(HttpMethod.Put, PathOf(number), new ByteArrayContent(ValueOf(number)))
                );
                if (answer.Status is not (201 or 204))
                {
                    Assert.Fail($"{answer}\n{_cluster.Tails()}");
                }
            }
        );

    private string LogOf(SiloProcess witness) => Path.Combine(_cluster.DataOf(witness), DataDirectory.WitnessName);

    private long LogBytesOf(SiloProcess witness) => new FileInfo(LogOf(witness)).Length;

    private string Describe(SiloProcess witness) =>
        $"a log of {LogBytesOf(witness) / 1e6:F1} MB, and {witness.Process.MemoryMiB("VmRSS")} MiB of resident memory, "
        + $"at most {witness.Process.MemoryMiB("VmHWM")}";
}
