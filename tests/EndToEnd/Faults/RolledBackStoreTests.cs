using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>
/// A master whose data folder is an older copy, as after the restore of a virtual machine's snapshot. The other master,
/// which has the newer writes, starts last. <c>DISTSTORE_ROLLBACK_ROUNDS</c> sets the number of rounds for each size of
/// the cluster.
/// </summary>
[Trait("Part", "faults")]
public sealed class RolledBackStoreTests(ITestOutputHelper output)
{
    private const int Keys = 40;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    // By then the committed position must be in the registry's storage.
    private static readonly TimeSpan Stored = TimeSpan.FromSeconds(10);

    // Time in which a cluster without the newer store must not elect a primary. Elections take some seconds.
    private static readonly TimeSpan NoElection = TimeSpan.FromSeconds(10);

    /// <summary>What happened while only the older store was there.</summary>
    private enum Outcome
    {
        /// <summary>Writes were refused, because the store is older than what was acknowledged.</summary>
        Refused,

        /// <summary>There was no majority of the voters.</summary>
        NoMajority,

        /// <summary>The older store became the primary's.</summary>
        Elected,
    }

    [Fact, Trait("Category", "long")]
    public Task With_three_nodes_a_rolled_back_store_is_refused_or_its_losses_are_reported() =>
        RunRoundsAsync(nodes: 3);

    [Fact, Trait("Category", "nightly")]
    public Task With_five_nodes_a_rolled_back_store_is_refused_or_its_losses_are_reported() => RunRoundsAsync(nodes: 5);

    private async Task RunRoundsAsync(int nodes)
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = nodes, Settings = [HttpCalls.ShortWait] }
        );
        var keys = new KnownKeys();
        int rounds = LongRun.Number("DISTSTORE_ROLLBACK_ROUNDS", nodes == 3 ? 2 : 1);
        for (int round = 0; round < rounds; round++)
        {
            // Half of the rounds restore the voter too, and half of each kind kill at once. Few rounds have one of
            // each.
            bool withVoter = (round + nodes / 4) % 2 == 1;
            bool atOnce = (round + round / 2) % 2 == 1;
            var clock = Stopwatch.StartNew();
            string result = await RunAsync(cluster, keys, round, withVoter, atOnce);
            output.WriteLine(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"{nodes} nodes, round {round}, {(withVoter ? "data and voter" : "data")} rolled back, killed {(atOnce ? "at once" : "after 10 s")}: "
                        + $"{result} ({clock.Elapsed.TotalSeconds:0} s)"
                )
            );
        }
    }

    private static async Task<string> RunAsync(
        ProcessCluster cluster,
        KnownKeys keys,
        int round,
        bool withVoter,
        bool atOnce
    )
    {
        await keys.WriteAsync(cluster[1].Http, KnownKeys.Numbered("key", 0, Keys), $"before {round}", cluster.Tails);
        using var copies = new TempDirectory();
        string copy = Path.Combine(copies.Path, "data");
        (SiloProcess newer, SiloProcess older) = await CopySecondaryAsync(cluster, copy);
        bool restoresVoter = withVoter && Directory.Exists(Path.Combine(copy, "voter"));
        if (restoresVoter)
        {
            await Task.Delay(Stored, TimeProvider.System); // the voters store the position of the last write, so that the copy of the voter is older too
        }

        await keys.WriteAsync(newer.Http, KnownKeys.Numbered("key", 0, Keys / 2), $"after {round}", cluster.Tails);
        await keys.WriteAsync(newer.Http, KnownKeys.Numbered("key", Keys / 2, Keys / 4), null, cluster.Tails);
        await keys.WriteAsync(newer.Http, KnownKeys.Numbered("key", Keys, Keys / 4), $"new in {round}", cluster.Tails);
        if (!atOnce)
        {
            await Task.Delay(Stored, TimeProvider.System); // the cluster must store its position without a request
        }

        Parallel.ForEach(cluster.Nodes, static node => node.Kill());
        await RollBackAsync(cluster.DataOf(older), copy, withVoter);
        SiloProcess[] others = [.. cluster.Nodes.Where(node => node != newer)];
        Array.ForEach(others, static node => node.Start());
        Outcome outcome = await ObserveAsync(
            cluster,
            keys,
            newer,
            mayElect: atOnce && !(restoresVoter && others.Length == 2),
            mayLackVoters: withVoter
        );
        newer.Start();
        await Task.WhenAll(cluster.Nodes.Select(static node => node.WaitUntilReadyAsync()));
        await cluster.WaitUntilCompleteAsync();

        // Without a majority, the voter of the newer node starts the election, and its store may be too late for it.
        if (
            outcome == Outcome.Elected
            || (atOnce && outcome == Outcome.NoMajority && !await keys.AreAllAtAsync(cluster[1].Http, cluster.Tails))
        )
        {
            await CheckReportAsync(cluster, newer);
            int lost = await keys.AcceptAsync(cluster[1].Http, cluster.Tails);
            return $"elected, and the loss of {lost} writes reported";
        }

        await keys.WaitUntilCompleteAsync(cluster, Deadline);
        return outcome == Outcome.Refused ? "refused, nothing lost" : "no majority of the voters, nothing lost";
    }

    // Copies the folder of a running secondary. Afterwards both masters are in sync again.
    private static async Task<(SiloProcess Primary, SiloProcess Secondary)> CopySecondaryAsync(
        ProcessCluster cluster,
        string copy
    )
    {
        while (true)
        {
            ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
            SiloProcess secondary = cluster[before.Secondary!];
            secondary.Process.Pause();
            await Folder.CopyAsync(cluster.DataOf(secondary), copy);
            secondary.Process.Resume();
            await cluster[1].Http.PutUntilDoneAsync("in sync", "1", cluster.Tails);
            ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
            if (after.Masters.SequenceEqual(before.Masters))
            {
                return (cluster[after.Primary!], secondary);
            }

            Directory.Delete(copy, recursive: true); // another node has taken its place
        }
    }

    private static async Task RollBackAsync(string data, string copy, bool withVoter)
    {
        string voter = Path.Combine(copy, "voter");
        if (!withVoter && Directory.Exists(voter))
        {
            Directory.Delete(voter, recursive: true);
            await Folder.CopyAsync(Path.Combine(data, "voter"), voter);
        }

        Directory.Delete(data, recursive: true);
        await Folder.CopyAsync(copy, data);
    }

    // Waits until the nodes without the newer store have decided. If they must not elect, no node may return an old
    // value.
    private static async Task<Outcome> ObserveAsync(
        ProcessCluster cluster,
        KnownKeys keys,
        SiloProcess newer,
        bool mayElect,
        bool mayLackVoters
    )
    {
        SiloProcess[] others = [.. cluster.Running];
        var clock = Stopwatch.StartNew();
        Outcome? outcome = null;
        while (outcome is null || (outcome != Outcome.Elected && clock.Elapsed < NoElection))
        {
            Assert.True(
                clock.Elapsed < Deadline,
                $"writes are neither accepted nor refused for this reason\n{cluster.Tails()}"
            );
            foreach (SiloProcess node in others)
            {
                // Voters that start slowly lack a majority for a moment.
                Outcome? answer = await AskAsync(node, newer);
                outcome = answer == Outcome.NoMajority && !mayLackVoters ? outcome : answer ?? outcome;
            }

            Assert.True(mayElect || outcome != Outcome.Elected, $"the older store was elected\n{cluster.Tails()}");
            if (!mayElect)
            {
                await keys.CheckAsync(cluster);
            }
        }

        return outcome.Value;
    }

    private static async Task<Outcome?> AskAsync(SiloProcess node, SiloProcess newer)
    {
        Answer? answer = await node.Http.FetchAsync("/v1/cluster").OrNothingAsync();
        if (answer is not { Status: 200 })
        {
            return node.HasLogged("no majority of the voters answers") ? Outcome.NoMajority : null;
        }

        using JsonDocument json = JsonDocument.Parse(answer.Body);
        string? refused = json.RootElement.GetProperty("writesRefused").GetString();
        if (refused == "store-is-older")
        {
            string because = json.RootElement.GetProperty("writesRefusedBecause").GetString()!;
            Assert.Contains(newer.Name, because, StringComparison.Ordinal);
            Assert.Contains("force-election", because, StringComparison.Ordinal);
            return Outcome.Refused;
        }

        return
            refused is null
            && ClusterView.Parse(json.RootElement) is { Primary: { } primary } view
            && view.Roles.GetValueOrDefault(primary) == "primary"
            ? Outcome.Elected
            : null;
    }

    // The node with the newer writes must quarantine them, and must say so until an operator has removed them.
    private static async Task CheckReportAsync(ProcessCluster cluster, SiloProcess newer)
    {
        string quarantine = Path.Combine(cluster.DataOf(newer), "quarantine");
        await Eventually.TrueAsync(
            async () =>
            {
                Answer events = await cluster[1].Http.FetchAsync("/v1/events?limit=1000");
                if (events.Status == 503)
                {
                    return $"{events}"; // the node starts again with an empty store
                }

                bool isEvent = JsonDocument
                    .Parse(events.Body)
                    .RootElement.GetProperty("events")
                    .EnumerateArray()
                    .Any(one =>
                        one.GetProperty("level").GetString() == "bad"
                        && one.GetProperty("text").GetString()!.Contains(newer.Name, StringComparison.Ordinal)
                    );
                string? warning = await FindWarningAsync(cluster, newer);
                if (!isEvent)
                {
                    return $"no event reports the loss: {events.Text}";
                }

                if (warning is null)
                {
                    return "no warning reports the loss";
                }

                return
                    Directory.Exists(quarantine)
                    && Directory.EnumerateFiles(quarantine, "*", SearchOption.AllDirectories).Any()
                    ? null
                    : $"{quarantine} is empty";
            },
            Deadline,
            cluster.Tails
        );
        (int exitCode, string check) = await ChildProcess.RunAsync(
            Path.GetTempPath(),
            [.. Programs.Cli, "check", "--url", cluster[1].Http.Url]
        );
        Assert.True(exitCode != 0 && check.Contains(newer.Name, StringComparison.Ordinal), $"{exitCode} {check}");

        Directory.Delete(quarantine, recursive: true);
        await Eventually.TrueAsync(async () => await FindWarningAsync(cluster, newer), Deadline, cluster.Tails);
    }

    private static async Task<string?> FindWarningAsync(ProcessCluster cluster, SiloProcess node)
    {
        Answer answer = await HttpCalls.UntilKnownAsync(() => cluster[1].Http.FetchAsync("/v1/cluster"), cluster.Tails);
        return JsonDocument
            .Parse(answer.Body)
            .RootElement.GetProperty("warnings")
            .EnumerateArray()
            .Select(static warning => warning.GetString()!)
            .FirstOrDefault(warning =>
                warning.StartsWith(node.Name, StringComparison.Ordinal)
                && warning.Contains("quarantine/", StringComparison.Ordinal)
            );
    }
}
