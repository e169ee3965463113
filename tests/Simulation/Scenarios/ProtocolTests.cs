using System.Collections.Concurrent;
using System.Globalization;
using System.Text.Json;
using Diststore.Simulation.Harness;
using Diststore.Simulation.Workloads;

namespace Diststore.Simulation.Scenarios;

/// <summary>
/// Runs Core's protocol under random faults. <c>DISTSTORE_SEEDS=FROM-TO</c> selects the seeds; the end is excluded. A
/// failure names its seed, which replays exactly. <c>DISTSTORE_TRACE=FOLDER</c> writes the nodes' logs.
/// </summary>
public sealed class ProtocolTests
{
    private const int SeedsPerTest = 20;
    private const int SeedsForMeans = 10;
    private static readonly TimeSpan FaultDuration = TimeSpan.FromSeconds(20);

    /// <summary>The selected seeds, split into several tests so that long runs show their progress.</summary>
    public static TheoryData<int, int> SeedRanges
    {
        get
        {
            string[] range = (Environment.GetEnvironmentVariable("DISTSTORE_SEEDS") ?? "0-1").Split('-');
            int from = int.Parse(range[0], CultureInfo.InvariantCulture),
                to = int.Parse(range[1], CultureInfo.InvariantCulture);
            var ranges = new TheoryData<int, int>();
            for (int start = from; start < to; start += SeedsPerTest)
            {
                ranges.Add(start, Math.Min(start + SeedsPerTest, to));
            }

            return ranges;
        }
    }

    /// <summary>The first two seeds of each range, for scenarios in which little is random.</summary>
    public static IEnumerable<object[]> FewSeeds =>
        SeedRanges.Select(static range =>
            new object[] { range.Data.Item1, Math.Min(range.Data.Item1 + 2, range.Data.Item2) }
        );

    [Fact]
    public void A_healthy_cluster_acknowledges_every_write()
    {
        var cluster = new SimCluster(seed: 1);
        cluster.Run(TimeSpan.Zero);
        Assert.Equal(0, cluster.Clients.UnknownWrites);
        Assert.True(
            cluster.Clients.AcknowledgedWrites > 500,
            $"only {cluster.Clients.AcknowledgedWrites} writes were acknowledged"
        );
        Assert.All(cluster.IdempotencyRecords, static range =>
        {
            Assert.True(range.Held > 0, "the masters hold no idempotency records");
            Assert.True(range.PurgedThrough > 0, "no idempotency records were purged");
        });
        Assert.True(cluster.Views <= 3, $"{cluster.Views} views were created without a fault");
    }

    [Fact]
    public void A_secondary_refuses_the_batches_of_a_former_primary() =>
        new SimCluster(seed: 1).RunReturningFormerPrimary();

    [Fact]
    public void A_write_that_waits_at_a_former_primary_ends_with_its_role() =>
        new SimCluster(seed: 1).RunRejoiningWithWaitingWrite();

    [Fact]
    public void A_restarted_registry_tolerates_one_lost_ping() =>
        new SimCluster(seed: 1).RunRestartingRegistries(times: 10);

    [Theory]
    [MemberData(nameof(SeedRanges))]
    public void A_read_lease_ends_before_the_next_primary_writes(int from, int to)
    {
        // The rates of two clocks then differ by almost a fifth, the most that the read lease allows.
        var options = new SimOptions { MaxDrift = 0.09 };
        Seeds.Run(from, to, seed => new SimCluster(seed, options).RunReplacingPrimaryWithReadLease());
    }

    [Theory, Trait("Category", "long")]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void An_intact_secondary_is_elected_during_writes(int seed) =>
        CommittedPositionScenarios.ElectDuringWrites(seed);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void An_intact_secondary_is_elected_without_a_pending_write(int seed) =>
        CommittedPositionScenarios.ElectWithoutPendingWrite(seed);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_longer_log_of_an_earlier_epoch_is_not_elected(int seed) =>
        CommittedPositionScenarios.RollBackToLongerLog(seed);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_damaged_master_is_repaired_beside_a_rolled_back_one(int seed) =>
        CommittedPositionScenarios.RepairBesideOlderStore(seed);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_late_value_of_a_former_timeline_is_not_cached(int seed) =>
        ForcedElectionScenario.DeliverValuesLate(seed);

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void Writes_that_a_rolled_back_disk_loses_are_reported_and_kept(int from, int to)
    {
        int losses = 0;
        Seeds.Run(from, to, seed =>
        {
            var cluster = new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1 });
            cluster.RunRollingBackDisks(rounds: 3);
            Interlocked.Add(ref losses, cluster.Losses);
        });
        Assert.True(losses >= (to - from) / 2, $"only {losses} losses in {to - from} runs");
    }

    [Theory]
    [MemberData(nameof(SeedRanges))]
    public void A_store_that_lacks_keys_is_not_elected(int from, int to) =>
        Seeds.Run(from, to, static seed =>
            new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1 }).RunDamagingSameKeys()
        );

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void Masters_with_damaged_disks_repair_each_other(int from, int to) => Seeds.Run(from, to, static seed =>
        {
            var cluster = new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1 });
            if (seed % 4 == 0)
            {
                cluster.CollectionClients.Start(0);
            }

            cluster.RunDamagingDisks();
            Assert.True(cluster.Damages > 0);
        });

    [Theory]
    [MemberData(nameof(SeedRanges))]
    public void All_rules_hold_under_random_faults(int from, int to) => RunSeeds(from, to, new SimOptions());

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void All_rules_hold_after_a_restore(int from, int to) =>
        RunSeeds(from, to, new SimOptions { Restores = true });

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void Pipelines_of_commands_are_linearizable(int from, int to) => Seeds.Run(from, to, static seed =>
        {
            var cluster = new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1 });
            cluster.RunCommands(FaultDuration);
            SimRedisClients clients = cluster.RedisClients;
            Assert.True(
                clients is { Runs: > 50, Transactions: { Done: > 20, Prevented: > 0 } },
                $"seed {seed}: {clients.Runs} runs, {clients.Transactions}"
            );
            SimQueryCounter queries = cluster.Queries;
            Assert.True(
                cluster.QueryClients.Reads > 100
                    && queries
                        is {
                            InMemory: > 50,
                            OnSnapshots: > 30,
                            OnOldSnapshots: > 0,
                            InBatches: > 20,
                            TooCostlyForBatches: > 0
                        },
                $"seed {seed}: {cluster.QueryClients.Reads} reads, {JsonSerializer.Serialize(queries)}"
            );
        });

    [Theory]
    [MemberData(nameof(SeedRanges))]
    public void Collections_keep_their_elements_and_leave_no_pages(int from, int to)
    {
        var runs = new ConcurrentBag<SimCluster>();
        Seeds.Run(from, to, seed =>
        {
            var cluster = new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1 });
            cluster.RunCollections(FaultDuration);
            runs.Add(cluster);
        });

        // An idle simulation must not pass.
        AssertMean(5, "paged collections", static run => run.Trees.Paged);
        AssertMean(2, "dropped trees", static run => run.Trees.Dropped);
        AssertMean(1, "cut subtrees", static run => run.Trees.Cut);
        AssertMean(0, "cleaned indexes", static run => run.Trees.Indexes);
        AssertMean(30, "popped jobs", static run => run.CollectionClients.PoppedJobs);
        AssertMean(3, "scripts", static run => run.CollectionClients.Scripts);
        AssertMean(2, "failed transactions", static run => run.CollectionClients.FailedTransactions);

        void AssertMean(double minimum, string activity, Func<SimCluster, int> count)
        {
            double mean = runs.Average(count);
            Assert.True(mean > minimum, $"the mean number of {activity} is {mean}, expected more than {minimum}");
        }
    }

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void Large_commands_cause_no_failover_and_no_unknown_outcome(int from, int to) =>
        Seeds.Run(from, to, static seed =>
        {
            var cluster = new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1, HasLargeCommands = true });
            int views = cluster.RunLargeCommands(FaultDuration, hasFaults: false);
            SimCollectionClients clients = cluster.CollectionClients;
            Assert.True(
                views == 0
                    && cluster.Clients.UnknownWrites == 0
                    && clients is { UnknownOutcomes: 0, LargeTransactions: > 1 },
                $"seed {seed}: {views} views, {cluster.Clients.UnknownWrites} and {clients.UnknownOutcomes} unknown outcomes, {clients.LargeTransactions} large commands"
            );
        });

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void A_large_command_takes_effect_once_or_not_at_all_under_random_faults(int from, int to)
    {
        int done = 0;
        Seeds.Run(from, to, seed =>
        {
            var cluster = new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1, HasLargeCommands = true });
            cluster.RunLargeCommands(FaultDuration, hasFaults: true);
            Interlocked.Add(ref done, cluster.CollectionClients.LargeTransactions);
        });

        Assert.True(done > 0, "no large command was done");
    }

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void No_transfer_is_done_again_after_a_long_pause(int from, int to)
    {
        int lateAttempts = 0;
        Seeds.Run(from, to, seed =>
        {
            var cluster = new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1 });
            cluster.RunLongPauses(FaultDuration);
            Interlocked.Add(ref lateAttempts, cluster.Bank.LateAttempts);
        });
        Assert.True(to - from < SeedsForMeans || lateAttempts > 0, "no attempt came after its record had expired");
    }

    // A disk that is rolled back loses local-only entries too, so there are none.
    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void No_acknowledged_write_is_lost_if_a_disk_is_rolled_back(int from, int to)
    {
        var rolledBack = new ConcurrentBag<(int Disks, int Refusals)>();
        var failures = new ConcurrentBag<string>();
        Seeds.Run(from, to, seed =>
        {
            var cluster = new SimCluster(seed, new SimOptions { UsesVoters = seed % 2 == 1, RollsBackDisk = true });
            try
            {
                cluster.Run(SimFaults.RollbackDuration, localClients: 0);
            }
            catch (SimulationException e)
            {
                failures.Add(e.ToString());
            }

            rolledBack.Add(cluster.RolledBack);
        });

        Assert.True(
            failures.IsEmpty,
            $"{failures.Count} of {to - from} seeds failed\n{string.Join("\n\n", failures.Take(5))}"
        );

        // An idle simulation must not pass. Single seeds vary, so only a range has to reach a mean.
        if (rolledBack.Count >= SeedsForMeans)
        {
            Assert.True(
                rolledBack.Average(static run => run.Disks) > 0.7,
                $"disks that were rolled back: {string.Join(' ', rolledBack)}"
            );
            Assert.True(
                rolledBack.Any(static run => run.Refusals > 0),
                $"refused stores: {string.Join(' ', rolledBack)}"
            );
        }
    }

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void A_damaged_store_syncs_from_a_whole_one(int from, int to)
    {
        for (int seed = from; seed < to; seed++)
        {
            new SimCluster(seed).RunCorruptingDisks(both: seed % 4 == 3, hitsPages: seed % 4 == 1);
        }
    }

    [Theory, Trait("Category", "long")]
    [InlineData(17)]
    [InlineData(18)]
    public void A_seed_replays_exactly(int seed)
    {
        ulong trace = Trace(seed);
        Assert.Equal(trace, Trace(seed));
        Assert.NotEqual(trace, Trace(seed + 1000));

        static ulong Trace(int seed)
        {
            var cluster = new SimCluster(seed);
            cluster.Run(FaultDuration);
            return cluster.Trace;
        }
    }

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SeedRanges))]
    public void The_primary_obeys_settings_that_change_during_faults(int from, int to)
    {
        var runs = new ConcurrentBag<SimSettingChanges>();
        Seeds.Run(from, to, seed =>
        {
            var options = new SimOptions { ChangesSettings = true, UsesVoters = seed % 2 == 1 };
            runs.Add(new SimCluster(seed, options).RunSettingChanges(FaultDuration));
        });

        if (to - from >= SeedsForMeans)
        {
            Assert.Contains(runs, static run => run.OverQuota > 0);
            Assert.Contains(runs, static run => run.TooFewInSync > 0);
            Assert.Contains(runs, static run => run.StrictWrites > 0);
            Assert.Contains(runs, static run => run.ViewsDuringChanges > 0);
        }
    }

    private static void RunSeeds(int from, int to, SimOptions options)
    {
        var runs = new ConcurrentBag<Activity>();
        var failures = new ConcurrentBag<string>();
        Seeds.Run(from, to, seed =>
        {
            int minInSync = seed % 5 == 1 ? 2 : 1;

            // Each seed runs on both storages of the registry in turn, over the kinds of runs.
            var cluster = new SimCluster(seed, options with { UsesVoters = seed % 2 == 1, MinInSync = minInSync });
            cluster.Network.DropsMulticast = seed % 3 == 1;
            cluster.Clients.StartCreatingKeys();
            try
            {
                cluster.Run(FaultDuration);
            }
            catch (SimulationException e)
            {
                failures.Add(e.ToString());
            }

            runs.Add(Activity.Of(cluster));
        });

        Assert.True(
            failures.IsEmpty,
            $"{failures.Count} of {to - from} seeds failed\n{string.Join("\n\n", failures.Take(5))}"
        );

        // An idle simulation must not pass. Single seeds vary, so a full range must reach a higher mean.
        bool isFullRange = to - from == SeedsPerTest;
        double timelines = isFullRange && options.Restores ? 1.5 : 0;
        AssertMean(300, "acknowledged writes", static run => run.Writes);
        AssertMean(100, "strong reads", static run => run.StrongReads);
        AssertMean(isFullRange ? 300 : 100, "watched changes", static run => run.WatchedChanges);
        AssertMean(50, "changes watched by prefix", static run => run.WatchedByPrefix);
        AssertMean(50, "pages that advanced a watcher by prefix", static run => run.SkippedPages);
        AssertMean(20, "patches sent", static run => run.Patches);
        AssertMean(20, "absences served locally", static run => run.AbsenceHits);
        AssertMean(10, "refreshes at nodes", static run => run.NodeRefreshes);
        AssertMean(10, "refreshes at the gateway", static run => run.GatewayRefreshes);
        AssertMean(50, "local-only entries found", static run => run.LocalReads);
        AssertMean(100, "transfers", static run => run.Transfers);
        AssertMean(50, "reads of all balances", static run => run.BalanceReads);
        AssertMean(20, "expiry checks", static run => run.ExpiryChecks);
        AssertMean(timelines, "timelines", static run => run.Timelines);
        AssertMean(3, "views", static run => run.Views);
        if (isFullRange)
        {
            // There are only a few in twenty runs, so ten runs can have none.
            AssertMean(0, "replayed transfers", static run => run.ReplayedTransfers);
        }

        if (to - from >= SeedsForMeans)
        {
            AssertMean(1, "relayed writes", static run => run.RelayedWrites);
        }

        void AssertMean(double minimum, string activity, Func<Activity, int> count)
        {
            double mean = runs.Average(count);
            Assert.True(mean > minimum, $"the mean number of {activity} is {mean}, expected more than {minimum}");
        }
    }

    /// <summary>Counts the work of one run.</summary>
    private sealed record Activity
    {
        public required int Writes { get; init; }

        public required int StrongReads { get; init; }

        public required int WatchedChanges { get; init; }

        public required int WatchedByPrefix { get; init; }

        public required int SkippedPages { get; init; }

        public required int Patches { get; init; }

        public required int AbsenceHits { get; init; }

        public required int NodeRefreshes { get; init; }

        public required int GatewayRefreshes { get; init; }

        public required int LocalReads { get; init; }

        public required int Transfers { get; init; }

        public required int BalanceReads { get; init; }

        public required int ReplayedTransfers { get; init; }

        public required int RelayedWrites { get; init; }

        public required int ExpiryChecks { get; init; }

        public required int Timelines { get; init; }

        public required int Views { get; init; }

        public static Activity Of(SimCluster cluster) =>
            new()
            {
                Writes = cluster.Clients.AcknowledgedWrites,
                StrongReads = cluster.Clients.StrongReads,
                WatchedChanges = cluster.WatchedChanges,
                WatchedByPrefix = cluster.WatchedByPrefix.Seen,
                SkippedPages = cluster.WatchedByPrefix.Skipped,
                Patches = cluster.Network.SentPatches,
                AbsenceHits = cluster.Clients.AbsenceHits,
                NodeRefreshes = (int)cluster.Nodes.Sum(static node => node.Refreshes),
                GatewayRefreshes = (int)cluster.Gateway.Refreshes,
                LocalReads = cluster.LocalClients.Found,
                Transfers = cluster.Bank.Transfers,
                BalanceReads = cluster.Bank.BalanceReads,
                ReplayedTransfers = cluster.Bank.ReplayedTransfers,
                RelayedWrites = cluster.Network.RelayedWrites,
                ExpiryChecks = cluster.ExpiryChecks,
                Timelines = cluster.Timelines,
                Views = cluster.Views,
            };
    }
}
