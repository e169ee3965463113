using System.Collections.Concurrent;
using System.Diagnostics;
using Diststore.Simulation.Harness;
using Diststore.Simulation.Scenarios;

namespace Diststore.Simulation;

/// <summary>Searches for a seed that detects a mutation.</summary>
internal static class MutationSearch
{
    // The scenario of SickMasters that detects a mutation.
    private static readonly Dictionary<string, string> SickScenarios = new()
    {
        ["BacklogOverflowsAfterTakeover"] = "FloodAfterTakeover",
        ["CutLinkNeverDrops"] = "CutBetweenMasters",
        ["DiskHasFixedDeadline"] = "EquallySlowDisks",
        ["DisksNotCompared"] = "HungDisk",
        ["DropWithoutWrite"] = "HungPrimaryDropsSecondary",
        ["FailoverAwaitsAllPings"] = "FrozenPrimary",
        ["FirstTimeoutDrops"] = "AllDisksHang",
        ["GracePeriodIgnored"] = "HungDiskInLargeBatch",
        ["HangingReadsIgnored"] = "HungReads",
        ["LateCallNotReported"] = "FrozenSecondary",
        ["LostPrimaryCallsGoOn"] = "FrozenPrimary",
        ["LostSecondaryCallsGoOn"] = "FrozenSecondary",
        ["MissedPingsRemoveMaster"] = "SharedPause",
        ["NewPrimaryNotSpared"] = "StallOfNewPrimary",
        ["PingsAddFsyncs"] = "PingsAtSlowDisk",
        ["PublishAwaitsAllSessions"] = "FrozenPrimary",
        ["RegistryPauseCounts"] = "PausedRegistry",
        ["RegistryTrustsOwnLinks"] = "BriefCutAtRegistry",
        ["SharedSilenceCounts"] = "SharedPause",
        ["StallsForgotten"] = "RepeatedStalls",
    };

    // The same for WitnessScenarios.
    private static readonly Dictionary<string, string> ScenariosOfWitness = new()
    {
        ["WitnessDroppedEarly"] = "WitnessRestarts",
        ["WitnessIgnoredByLearner"] = "DiskLostDuringReturn",
        ["WitnessKeepsOldLog"] = "DiskLostDuringRestart",
        ["WitnessLeaseNotAwaited"] = "PrimaryIsCutOff",
        ["WitnessMissingLogIsEmpty"] = "LogIsMissing",
        ["WitnessNotChosen"] = "DiskLostDuringRestart",
        ["WitnessNotSealed"] = "PrimaryIsCutOff",
        ["WitnessOfAnyStore"] = "WitnessLosesDisk",
        ["WitnessReplayAppliesTail"] = "PrimaryReturns",
        ["WitnessReplayDropsOwnTail"] = "DiskLostRightAfterMaster",
    };

    /// <summary>
    /// Runs seeds with one mutation until a seed detects it. Returns that seed and its failure, or null. <paramref
    /// name="knownSeed"/> runs first, alone. Throws if the seed also fails without the bug, because it then proves
    /// nothing. <see cref="PatchedCopy"/> calls this method by reflection.
    /// </summary>
    public static (int Seed, string Message)? Search(string name, int knownSeed, int seeds, TimeSpan timeLimit)
    {
        long began = Stopwatch.GetTimestamp();
        Mutation.Activate(name);
        (int Seed, string Message)? found = FindFailure(name, knownSeed);
        if (found is null)
        {
            Parallel.ForEach(
                Partitioner.Create(Enumerable.Range(0, seeds), EnumerablePartitionerOptions.NoBuffering),
                new ParallelOptions { MaxDegreeOfParallelism = Environment.ProcessorCount },
                (seed, loop) =>
                {
                    if (FindFailure(name, seed) is { } failure)
                    {
                        found = failure;
                        loop.Stop();
                    }

                    if (Stopwatch.GetElapsedTime(began) > timeLimit)
                    {
                        loop.Stop();
                    }
                }
            );
        }

        Mutation.Activate(null);
        return found is { } one && FindFailure(name, one.Seed) is { } other
            ? throw new SimulationException($"seed {one.Seed} also fails without {name}: {other.Message}")
            : found;
    }

    private static (int Seed, string Message)? FindFailure(string name, int seed)
    {
        try
        {
            Run(name, seed);
            return null;
        }
        catch (SimulationException e) when (e.InnerException is not NullReferenceException)
        {
            // A NullReferenceException is a bug of the simulation itself.
            return (seed, e.ToString());
        }
    }

    private static void Run(string name, int seed)
    {
        TimeSpan faults = TimeSpan.FromSeconds(20);
        Action scenario = name switch
        {
            _ when SickScenarios.TryGetValue(name, out string? sick) => () => SickMasters.Run(sick, seed),
            _ when ScenariosOfWitness.TryGetValue(name, out string? story) => () => WitnessScenarios.Run(story, seed),
            "WitnessRecoveryInOneView" or "WitnessSkippedAtTakeover" or "WritesOnOneDisk" => () =>
                WitnessTests.RunLosingDisks(seed),
            "OpenTimeIsGuessed" => () => ClockTests.RunPowerCuts(seed),
            "KeepLatePage" or "HistorySkipsExpiry" => () => ConfigurationTests.Run(seed),
            "LeaseNotAwaited" => () => new SimCluster(seed).RunReplacingPrimaryWithReadLease(),
            "WaitersSurviveRole" => () => new SimCluster(seed).RunRejoiningWithWaitingWrite(),
            "IgnoreEpochOnReplicate" => () => new SimCluster(seed).RunReturningFormerPrimary(),
            "LossNotCompared" => () => new SimCluster(seed).RunRollingBackDisks(rounds: 3),
            "ScrubTrustsUnverified" => () => new SimCluster(seed).RunCorruptingDisks(both: true),
            "ScrubKeepsWrongStore" => () => new SimCluster(seed).RunCorruptingDisks(both: false),
            "MinInSyncNotUpdated" or "QuotaNotUpdated" => () =>
                new SimCluster(seed, new SimOptions { ChangesSettings = true }).RunSettingChanges(faults),
            "LateAttemptDoneAgain" => () => new SimCluster(seed).RunLongPauses(faults),
            "PagePurgedAsRecord" or "RoleNotCheckedAfterThread" or "FailedPartNotUndone" => () =>
                new SimCluster(seed).RunCollections(faults),
            "NoUnackedPops" or "UnknownPopIsNil" => () => new SimCluster(seed).RunQueues(faults),
            "CommandsRepeatTwice" or "QuerySkipsLease" => () => new SimCluster(seed).RunCommands(faults),
            "WriteRepeatsWithoutToken" or "FenceIsSkipped" => () => FailoverScenarios.RunSingleFault(seed),
            "PlainWriteOvertakes" => () => FailoverScenarios.RunRandomFaults(seed),
            "CommandsDoNotWait" or "MessagesNotReplicated" or "LostScriptFails" => () =>
                FailoverScenarios.RunSingleFault(seed),
            "LimpIgnoresFsync" or "SteppedDownReturns" => () => new LimpScenario(seed).RunSlowDisk(),
            "PingsNotJittered" => () => new LimpScenario(seed).RunStarvedProcess(periodMilliseconds: 270),
            "LimpNotCompared" => () => new LimpScenario(seed).RunEquallySlowDisks(),
            "GapIgnored" => () => FailoverScenarios.RunTwoFailoversDuringPause(seed),
            "PollRepeatsMessages" or "LateWriteOvertakes" => () => FailoverScenarios.RunRandomFaults(seed),
            "VotersSaveForReads" or "VotersHedgeChanges" => () => new SickVoters(seed).RunOneSlowChange(),
            "VotersNotRemembered" => () => new SickVoters(seed).RunFormerVotersLosingDisks(),
            "VotersFixedTimeout" => () => new SickVoters(seed).RunSlowDisksWithRival(),
            "VotersWaitAfterRefusal"
            or "VotersSearchAfterRefusal"
            or "VotersOwnNotFirst"
            or "VotersLastAnswerIgnored" => () => new SickVoters(seed).RunSilentVoter(hasHungDisk: false),
            _ when name.StartsWith("Voters", StringComparison.Ordinal) => () => new SimMetadata(seed).Run(faults),
            _ => () => RunLoad(name, seed, faults),
        };
        scenario();
    }

    // Most bugs need only the basic load. Other clients would slow down the search.
    private static void RunLoad(string name, int seed, TimeSpan faults)
    {
        bool rollsBackDisk = name == "CommittedIgnored";
        var cluster = new SimCluster(
            seed,
            new SimOptions { Restores = name == "RestoreKeepsEpochs", RollsBackDisk = rollsBackDisk }
        );
        if (name == "KeepLateAbsence")
        {
            cluster.Clients.StartCreatingKeys();
        }

        cluster.Run(
            rollsBackDisk ? SimFaults.RollbackDuration : faults,
            bankClients: name is "SplitTransaction" or "SnapshotKeyByKey" ? SimCluster.BankClientCount : 0,
            localClients: 0,
            gatewayClients: 0
        );
    }
}
