using System.Diagnostics.Metrics;
using System.Text.Json;
using System.Text.RegularExpressions;
using Diststore.Cli.Operating;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Client.Tests.Cli;

/// <summary>The health check, the status, the metrics and both commands agree on the state of a cluster.</summary>
public sealed class AvailabilityTests
{
    private static readonly MasterId A = new("a", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterId B = new("b", Guid.NewGuid(), Guid.NewGuid());

    private static readonly ClusterObservation Healthy = new()
    {
        View = new MasterView(4, Guid.Empty, A, B, OtherInSync: true),
        InSync = [A, B],
        HasLiveMasterStore = true,
        Primary = PrimaryProblems.None,
    };

    // The observation, the reason for refused writes, the masters in sync.
    private static readonly (ClusterObservation Seen, WriteRefusal Refusal, string[] InSync)[] Refused =
    [
        (new ClusterObservation { Registry = RegistryState.Silent }, WriteRefusal.NoMasters, []),
        (new ClusterObservation { HasFailedToElect = true }, WriteRefusal.NoMasters, []),
        (
            new ClusterObservation { Conflict = "a (1 key) and b (2 keys) hold data of different clusters" },
            WriteRefusal.ClustersDiffer,
            []
        ),
        (
            Healthy with
            {
                View = Healthy.View! with { IsSplitBrain = true },
            },
            WriteRefusal.SplitBrainDetected,
            ["a", "b"]
        ),
        (Healthy with { InSync = [], HasLiveMasterStore = false, Primary = null }, WriteRefusal.MastersMissing, []),
        (Healthy with { InSync = [], Primary = null, AwaitedMaster = "b" }, WriteRefusal.ViewLost, []),
        (
            Healthy with
            {
                InSync = [],
                Primary = null,
                OlderStore = new OlderStore("b", new(3, 17), new(3, 20), "a"),
            },
            WriteRefusal.StoreIsOlder,
            []
        ),
        (Healthy with { InSync = [B], Primary = null }, WriteRefusal.PrimarySilent, ["b"]),
        (
            Healthy with
            {
                InSync = [B],
                Primary = null,
                Registry = RegistryState.Silent,
            },
            WriteRefusal.PrimarySilent,
            ["b"]
        ),
        (Healthy with { InSync = [A], Primary = PrimaryProblems.DiskFailed }, WriteRefusal.DiskFailed, ["a"]),
        // This node may reach the secondary, the primary does not.
        (With(PrimaryProblems.SecondaryLost), WriteRefusal.SecondaryLost, ["a"]),
        (
            With(PrimaryProblems.SecondaryLost) with
            {
                Registry = RegistryState.ReadOnly,
            },
            WriteRefusal.SecondaryLost,
            ["a"]
        ),
        (Healthy with { InSync = [A], Primary = PrimaryProblems.TooFewInSync }, WriteRefusal.TooFewInSync, ["a"]),
        (With(PrimaryProblems.Stalled), WriteRefusal.Stalled, ["a", "b"]),
        (Healthy with { InSync = [A], Primary = PrimaryProblems.NoSecondDisk }, WriteRefusal.NoSecondDisk, ["a"]),
        (With(PrimaryProblems.QuotaReached), WriteRefusal.QuotaReached, ["a", "b"]),
        (With(PrimaryProblems.DiskLow), WriteRefusal.DiskLow, ["a", "b"]),
        (With(PrimaryProblems.IdempotencyFull), WriteRefusal.IdempotencyFull, ["a", "b"]),
        (With(PrimaryProblems.Changing), WriteRefusal.PrimaryChanging, ["a", "b"]),
    ];

    [Fact]
    public async Task Every_reason_for_refused_writes_is_reported_consistently()
    {
        foreach ((ClusterObservation seen, WriteRefusal refusal, string[] inSync) in Refused)
        {
            Availability now = Availability.Of(seen);
            Assert.Equal((refusal, string.Join(' ', inSync)), (now.Refusal, string.Join(' ', now.InSync)));
            await SaysAsync(seen, now, HealthLevel.Critical);
        }

        // A gateway without a node is not ready. Nothing else matters.
        WriteRefusal[] compared =
        [
            WriteRefusal.None,
            WriteRefusal.NoNode,
            .. Refused.Select(static one => one.Refusal),
        ];
        Assert.Empty(Enum.GetValues<WriteRefusal>().Except(compared));
    }

    [Theory]
    [InlineData(RegistryState.Working, true, (int)HealthLevel.Ok)]
    [InlineData(RegistryState.ReadOnly, true, (int)HealthLevel.Warning)]
    [InlineData(RegistryState.Silent, true, (int)HealthLevel.Warning)]
    [InlineData(RegistryState.Working, false, (int)HealthLevel.Warning)]
    public async Task Without_failover_writes_continue_with_a_warning(RegistryState registry, bool isPair, int level)
    {
        ClusterObservation seen = Healthy with { Registry = registry, InSync = isPair ? [A, B] : [A] };
        Availability now = Availability.Of(seen);
        Assert.True(now.IsWritable, now.Reason);
        if (level == 0)
        {
            Assert.Null(now.NoFailoverReason);
        }
        else
        {
            Assert.NotNull(now.NoFailoverReason);
        }

        await SaysAsync(seen, now, (HealthLevel)level);
    }

    [Theory]
    [InlineData("+++", true, null)]
    [InlineData("+-+", false, null)] // the primary is on another machine, so its loss leaves two of three
    [InlineData("+-+", true, "the voter v1 does not answer, so the loss of a would leave no majority of the voters")]
    [InlineData(
        "+--",
        false,
        "the voters v1, v2 do not answer, so the loss of a would leave no majority of the voters"
    )]
    [InlineData("-++", true, null)] // the primary's own voter cannot write, and counts once
    [InlineData("++-++", true, null)]
    [InlineData(
        "+-+-+",
        true,
        "the voters v1, v3 do not answer, so the loss of a would leave no majority of the voters"
    )]
    [InlineData("+", false, null)]
    [InlineData("+", true, "the primary a is the only voter; run 'diststore step-down a'")]
    public async Task Without_enough_voters_for_a_failover_writes_continue_with_a_warning(
        string voters,
        bool isPrimaryVoter,
        string? reason
    )
    {
        ClusterObservation seen = Healthy with
        {
            Voters = [.. voters.Select(static (answers, number) => new VoterStatus($"v{number}", answers == '+'))],
            PrimaryVoter = isPrimaryVoter ? "v0" : null,
        };
        Availability now = Availability.Of(seen);
        Assert.Equal((true, reason), (now.IsWritable, now.NoFailoverReason));
        await SaysAsync(seen, now, reason is null ? HealthLevel.Ok : HealthLevel.Warning);
    }

    [Theory]
    [InlineData(false, PrimaryProblems.None, 1)]
    [InlineData(true, PrimaryProblems.None, 2)]
    [InlineData(false, PrimaryProblems.TooFewInSync, 0)]
    public async Task A_witness_is_the_second_disk_of_one_master(bool hasWitness, PrimaryProblems problems, int disks)
    {
        Witness? witness = hasWitness ? new(new MasterId("c", Guid.NewGuid(), Guid.NewGuid()), B, LogId: 4) : null;
        var view = new MasterView(4, Guid.Empty, A, Other: null, OtherInSync: false, Witness: witness);
        ClusterObservation seen = Healthy with { View = view, InSync = [A], Primary = problems };
        Availability now = Availability.Of(seen);
        Assert.Equal(disks, now.WriteDisks);
        await SaysAsync(seen, now, now.IsWritable ? HealthLevel.Warning : HealthLevel.Critical);
    }

    [Fact]
    public void The_voters_that_are_needed_are_named_when_no_majority_answers()
    {
        ClusterObservation seen = Healthy with
        {
            InSync = [B],
            Primary = null,
            Registry = RegistryState.Silent,
            Voters =
            [
                new VoterStatus("v0", Answers: false, "a"),
                new VoterStatus("v1", Answers: true, "b"),
                new VoterStatus("v2", Answers: false),
            ],
        };
        Assert.Equal(
            "the primary a does not answer, and no master can take over: the voters a, v2 do not answer, and a majority has to; start a or v2",
            Availability.Of(seen).Reason
        );
        Assert.Equal(
            "the voters a, v2 do not answer, although a runs; check the voters' disks and ports",
            Availability.Of(seen with { InSync = Healthy.InSync }).NoFailoverReason
        );
    }

    [Theory]
    [InlineData(PrimaryProblems.SecondaryLost, false, "start or repair the witness c, or start the master b")]
    [InlineData(PrimaryProblems.SecondaryLost, true, "start or repair the witness c, or wait until b has copied")]
    [InlineData(PrimaryProblems.WitnessFull, false, "the disk or the log of the witness c is full; free disk space")]
    public void The_advice_for_a_second_disk_first_names_the_nodes(PrimaryProblems trouble, bool syncs, string advice)
    {
        var witness = new Witness(new MasterId("c", Guid.NewGuid(), Guid.NewGuid()), B, LogId: 4);
        var view = new MasterView(4, Guid.Empty, A, Other: syncs ? B : null, OtherInSync: false, Witness: witness);

        string text = RefusalText.OfSecondDisk(view, trouble);

        Assert.StartsWith($"writes wait for a second disk: {advice}", text);
        Assert.Contains("if a majority of the voters runs, 'diststore config set Masters:AllowOneDisk true'", text);
    }

    private static ClusterObservation With(PrimaryProblems problems) => Healthy with { Primary = problems };

    private static async Task SaysAsync(ClusterObservation seen, Availability now, HealthLevel level)
    {
        // A new server for each case, because metrics are cached for a moment.
        await using TestServer server = await TestServer.StartAsync();
        Meter meter = server.Services.GetRequiredService<IMeterFactory>().CreateFor("a", "Diststore.Test");
        meter.ObserveAvailability(NodeMeters.TagOf("a"), () => now);
        MastersStatus? masters = seen.View is { } view ? new MastersStatus(view, []) : null;
        server.Store.Availability = now;
        server.Store.Status = () => new ClusterStatus(masters, [FakeCluster.New("a")], "a", now);

        Answer ready = await server.SendAsync("GET", "/health/ready");
        Assert.Equal(
            (200, now.IsWritable ? "ok\n" : $"ok, but not writable: {now.Reason}\n"),
            (ready.Status, ready.Body)
        );

        using JsonDocument cluster = JsonDocument.Parse((await server.SendAsync("GET", "/v1/cluster")).Body);
        JsonElement root = cluster.RootElement;
        Assert.Equal(now.IsWritable ? null : CodeOf(now.Refusal), root.GetProperty("writesRefused").GetString());
        Assert.Equal(now.Reason, root.GetProperty("writesRefusedBecause").GetString());
        Assert.Equal(now.IsRegistryReachable, root.GetProperty("registryReachable").GetBoolean());
        Assert.Equal(now.NoFailoverReason is null, root.GetProperty("failoverPossible").GetBoolean());
        JsonElement elected = root.GetProperty("masters");
        Assert.Equal(masters is null, elected.ValueKind == JsonValueKind.Null);
        if (masters is not null)
        {
            Assert.Equal(now.IsWritable, elected.GetProperty("writable").GetBoolean());
            Assert.Equal(
                now.InSync,
                elected.GetProperty("inSync").EnumerateArray().Select(static name => name.GetString()!)
            );
        }

        string metrics = (await server.SendAsync("GET", "/metrics")).Body;
        Assert.Equal(
            (now.IsWritable ? 1 : 0, now.IsRegistryReachable ? 1 : 0, now.InSync.Length),
            (
                Gauge(metrics, "diststore_writable"),
                Gauge(metrics, "diststore_registry_reachable"),
                Gauge(metrics, "diststore_masters_in_sync")
            )
        );

        Assert.Equal(now.WriteDisks, Gauge(metrics, "diststore_write_disks"));

        CliRun shown = await CliRun.OfAsync(server, "cluster", "-o", "table");
        Assert.Matches(
            now.IsWritable ? "^Writes are accepted" : $"^Writes are refused.*: {Regex.Escape(now.Reason!)}\\.",
            shown.Output
        );
        CliRun check = await CliRun.OfAsync(server, "check");
        Assert.Equal((int)level, check.Code);
        Assert.All([shown, check], run =>
            Assert.Equal(now.WriteDisks == 1, run.Output.Contains("on one disk", StringComparison.Ordinal))
        );
        Assert.Contains(
            now.Reason is { } because ? $"writes are refused: {because}" : "",
            check.Output,
            StringComparison.Ordinal
        );
        if (now.NoFailoverReason is { } reason && reason != now.Reason && seen.View is not null)
        {
            Assert.Contains($"No failover is possible: {reason}.", shown.Output, StringComparison.Ordinal);
            Assert.Single(Regex.Matches(check.Output, Regex.Escape(reason)));
        }
    }

    private static string CodeOf(WriteRefusal refusal) =>
        string.Concat(
            $"{refusal}".Select(
                static (letter, index) =>
                    char.IsUpper(letter) ? (index == 0 ? "" : "-") + char.ToLowerInvariant(letter) : $"{letter}"
            )
        );

    private static int Gauge(string metrics, string name) =>
        int.Parse(Regex.Match(metrics, $"(?m)^{name}\\{{.*\\}} (\\d+)").Groups[1].Value, provider: null);
}
