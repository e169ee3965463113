using System.Text;
using System.Text.Json;
using Diststore.Cli.Operating;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Reads;
using Diststore.Tests.Common.Http;
using static Diststore.Client.Tests.Cli.FakeCluster;

namespace Diststore.Client.Tests.Cli;

[Trait("Category", "long")]
public sealed class OperatorCommandTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async ValueTask InitializeAsync() => _server = await TestServer.StartAsync();

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Fact]
    public async Task Cluster_shows_lag_and_missing_nodes()
    {
        _server.Store.Status = () =>
            Of(
                "a",
                "b",
                isInSync: false,
                missing: ["c"],
                Live("a", NodeRole.Primary, 200, 1_500),
                Live("b", NodeRole.Learner, 91, 1_000),
                Live("d", NodeRole.Cache, 7, 1_499),
                Silent("e")
            );

        Assert.Equal(
            """
            a	primary	up	0	200	4-1500	0.3.0	http://a	
            b	learner	syncing	500	91	4-1000	0.3.0	http://b	
            d	cache	up		7		0.3.0	http://d	
            e	cache	silent						
            c	none	missing						2026-01-02T03:04:05.000Z

            """,
            (await CliRun.OfAsync(_server, "cluster")).Output
        );

        string table = (await CliRun.OfAsync(_server, "cluster", "-o", "table")).Output;
        Assert.StartsWith("Writes are accepted, epoch 4.", table, StringComparison.Ordinal);
        Assert.Contains("syncing, has 45 % of the keys", table, StringComparison.Ordinal);
        Assert.Contains("missing since 2026-01-02T03:04:05.000Z", table, StringComparison.Ordinal);
        Assert.Contains("\nNODE  ROLE     STATE  ", table, StringComparison.Ordinal);
        Assert.DoesNotContain('\u001b', table);

        ClusterStatus maintained = _server.Store.Status().WithMaintenance();
        _server.Store.Status = () => maintained;
        table = (await CliRun.OfAsync(_server, "cluster", "-o", "table")).Output;
        Assert.Contains("in maintenance since 2026-01-02T03:04:05.000Z", table, StringComparison.Ordinal);
        Assert.Contains(
            "c\tnone\tmaintenance\t",
            (await CliRun.OfAsync(_server, "cluster")).Output,
            StringComparison.Ordinal
        );

        using JsonDocument json = JsonDocument.Parse((await CliRun.OfAsync(_server, "cluster", "-o", "json")).Output);
        Assert.Equal("b", json.RootElement.GetProperty("masters").GetProperty("learner").GetString());
        JsonElement learner = json.RootElement.GetProperty("nodes")[1];
        Assert.Equal(
            (500, 0.455),
            (learner.GetProperty("behind").GetInt64(), learner.GetProperty("synced").GetDouble())
        );
    }

    [Fact]
    public async Task Watching_a_cluster_continues_without_a_response_and_ends_with_an_interrupt()
    {
        using var interrupt = new CancellationTokenSource();
        using var output = new MemoryStream();
        _server.Store.Status = () =>
        {
            // On a busy machine the first response can be late. The two outputs then come in the other order.
            string shown = Encoding.UTF8.GetString(output.ToArray());
            if (!shown.Contains("Writes are accepted, epoch 4.", StringComparison.Ordinal))
            {
                return Healthy();
            }

            if (!shown.Contains("No node responds", StringComparison.Ordinal))
            {
                return new ClusterStatus(null, [], "a", Availability.Joined); // no node responds: 503
            }

            interrupt.Cancel();
            return Healthy();
        };
        var surroundings = new Surroundings
        {
            IsOutputTerminal = true,
            Interrupt = interrupt.Token,
            Output = output,
        };
        Assert.Equal(0, (await surroundings.RunAsync(_server, "cluster", "--watch", "--timeout", "0.1")).Code);
    }

    [Theory]
    [InlineData("json", 1)]
    [InlineData("plain", 3)]
    public async Task A_watched_cluster_can_be_piped(string output, int lines)
    {
        using var interrupt = new CancellationTokenSource();
        int asked = 0;
        _server.Store.Status = () =>
        {
            if (++asked == 2)
            {
                interrupt.Cancel();
            }

            return Healthy();
        };
        CliRun run = await new Surroundings { Interrupt = interrupt.Token }.RunAsync(
            _server,
            "cluster",
            "--watch",
            "-o",
            output
        );
        Assert.Equal((0, lines, ""), (run.Code, run.Output.Count(static c => c == '\n'), run.Error));
    }

    [Fact]
    public async Task Cluster_and_check_show_a_witness()
    {
        _server.Store.Status = () =>
            Of("a", null, false, [], Live("a", NodeRole.Primary, 1, 1), Live("c", NodeRole.Cache, 0, 0))
                .WithWitness("c", former: "b");
        const string Disks = "on two disks: c is the witness, from which b can recover if it keeps its disk.\n";

        Assert.Equal(
            (1, $"WARNING: writes go on, but no failover is possible: only a is in sync; each write is {Disks}"),
            Said(await CliRun.OfAsync(_server, "check"))
        );
        string table = (await CliRun.OfAsync(_server, "cluster", "-o", "table")).Output;
        Assert.Contains($"\nEach write is {Disks}", table, StringComparison.Ordinal);

        // planned-restart reads the plain output, and the Helm chart the JSON.
        Assert.Contains(
            "\nc\twitness\tup\t",
            (await CliRun.OfAsync(_server, "cluster")).Output,
            StringComparison.Ordinal
        );
        string json = (await CliRun.OfAsync(_server, "cluster", "-o", "json")).Output;
        Assert.Contains(
            """
            "witness":"c","formerMaster":"b","recovering":false
            """,
            json,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData(false, "recovers its writes from the witness c")]
    [InlineData(true, "cannot recover its writes from the witness c: start a, or force an election")]
    public async Task Check_shows_a_recovery(bool hasFailed, string state)
    {
        _server.Store.Status = () =>
            Of("a", "b", false, ["a"], Live("b", NodeRole.Learner, 1, 1), Live("c", NodeRole.Cache, 0, 0))
                .WithWitness("c", former: "b", isRecovering: true)
                .With(seen =>
                    seen with
                    {
                        InSync = [],
                        HasLiveMasterStore = false,
                        Primary = null,
                        HasFailedReplay = hasFailed,
                    }
                );

        CliRun run = await CliRun.OfAsync(_server, "check");

        Assert.StartsWith(
            $"CRITICAL: writes are refused: the primary a is lost, and b {state};",
            run.Output,
            StringComparison.Ordinal
        );
        Assert.DoesNotMatch("syncing|disk", run.Output);
    }

    [Fact]
    public async Task Check_is_ok_with_two_masters_in_sync()
    {
        _server.Store.Status = Healthy;
        CliRun run = await CliRun.OfAsync(_server, "check", "--nodes", "3");
        Assert.Equal(
            (0, "OK: a is the primary, b the secondary; all 3 nodes answer.\n", ""),
            (run.Code, run.Output, run.Error)
        );
        Assert.Equal(
            """{"level":"ok","findings":["a is the primary, b the secondary; all 3 nodes answer"]}""" + "\n",
            (await CliRun.OfAsync(_server, "check", "-o", "json")).Output
        );
    }

    [Fact]
    public async Task Check_does_not_say_that_writes_go_on_while_those_with_an_expiry_wait()
    {
        const string Doubt = "a: writes with an expiry wait, because too few clocks agree";
        ClusterStatus status = Of("a", "b", true, ["b"], Live("a", NodeRole.Primary, 1, 1));
        await WarnsAsync(
            () => status with { Warnings = [Doubt] },
            $"{Doubt}; no failover is possible: only a is in sync; b is missing since 2026-01-02T03:04:05.000Z"
        );
    }

    [Fact]
    public async Task A_put_that_times_out_names_itself_and_the_cause()
    {
        ClusterStatus status = Healthy().With(static seen => seen with { Primary = PrimaryProblems.SecondaryLost });
        _server.Store.Status = () => status;
        _server.Store.Shown = static read => read with { Outcome = ReadOutcome.Unavailable }; // the server waits

        CliRun run = await CliRun.UntilItSaysAsync(status.Availability.Reason!, () =>
            CliRun.OfAsync(_server, "put", "k", "2", "--timeout", "1")
        );

        Assert.Equal(3, run.Code);
        Assert.Contains("the operation 'put' failed", run.Error);
        Assert.Contains(status.Availability.Reason!, run.Error);
    }

    [Fact]
    public async Task Check_warns_of_a_degraded_cluster()
    {
        await WarnsAsync(
            () => Of("a", null, false, [], Live("a", NodeRole.Primary, 1, 1)),
            "writes go on, but no failover is possible: only a is in sync; writes are on one disk"
        );
        await WarnsAsync(
            () => Of("a", "b", false, [], Live("a", NodeRole.Primary, 1, 1), Live("b", NodeRole.Learner, 1, 1)),
            "writes go on, but no failover is possible: only a is in sync; writes are on one disk; b is still syncing"
        );
        await WarnsAsync(
            () => Of("a", "b", true, ["b"], Live("a", NodeRole.Primary, 1, 1)),
            "writes go on, but no failover is possible: only a is in sync; b is missing since 2026-01-02T03:04:05.000Z"
        );
        await WarnsAsync(
            () => Of("a", "b", true, ["b"], Live("a", NodeRole.Primary, 1, 1)).WithMaintenance(),
            "writes go on, but no failover is possible: only a is in sync; b is in maintenance since 2026-01-02T03:04:05.000Z"
        );
        await WarnsAsync(
            () => Healthy().With(static seen => seen with { Registry = RegistryState.Silent }),
            "writes go on, but no failover is possible: the registry does not answer: its storage is down, or the node that ran it has failed",
            "--masters",
            "1"
        );
        await WarnsAsync(() => Of("a", "b", true, [], [.. Healthy().Nodes, Silent("d")]), "d does not answer");
        await WarnsAsync(
            () =>
                Of(
                    "a",
                    "b",
                    true,
                    [],
                    Live("a", NodeRole.Primary, 1, 1) with
                    {
                        Version = "0.4.0",
                    },
                    Live("b", NodeRole.Secondary, 1, 1)
                ),
            "versions differ, 0.4.0 on a, 0.3.0 on b"
        );
        await WarnsAsync(Healthy, "3 of 4 nodes are live: a, b, c", "--nodes", "4");
        await WarnsAsync(Healthy, "d and e are not live", "--nodes", "a,b,c,d,e");
        _server.Store.Status = () => new ClusterStatus(null, [FakeCluster.New("a")], "a", Availability.Joined);
        Assert.Equal(
            (0, "OK: there are no masters yet, the first request elects them; 1 node answers.\n"),
            Said(await CliRun.OfAsync(_server, "check"))
        );

        _server.Store.Status = () => Of("a", null, false, [], Live("a", NodeRole.Primary, 1, 1));
        Assert.Equal(
            (0, "OK: a is the primary and the only master; 1 node answers.\n"),
            Said(await CliRun.OfAsync(_server, "check", "--masters", "1"))
        );
    }

    [Fact]
    public async Task Check_is_critical_if_writes_are_refused_or_no_node_responds()
    {
        _server.Store.Status = () =>
            Healthy().With(static seen => seen with { Primary = PrimaryProblems.QuotaReached });
        Assert.Equal(
            (
                2,
                "CRITICAL: writes are refused: the masters hold as much as Data:MaxBytes allows: "
                    + "delete keys, or raise it with 'diststore config set'.\n"
            ),
            Said(await CliRun.OfAsync(_server, "check"))
        );
        _server.Store.Status = () =>
            Of("a", null, false, [], Live("a", NodeRole.Primary, 1, 1))
                .With(static seen => seen with { Primary = PrimaryProblems.QuotaReached });
        Assert.EndsWith(
            "; the cluster cannot survive another failure: only a is in sync.\n",
            (await CliRun.OfAsync(_server, "check")).Output,
            StringComparison.Ordinal
        );
        _server.Store.Status = () => Healthy() with { Masters = null };
        CliRun none = await CliRun.OfAsync(_server, "check");
        Assert.Equal((2, "CRITICAL: there are no masters.\n"), Said(none));

        await _server.StopAsync();
        foreach (
            string[] wrong in (string[][])
                [
                    ["--timeout", "0.2"],
                    ["--masters", "3"],
                    ["--token-file", "/nowhere/token"],
                ]
        )
        {
            CliRun run = await CliRun.OfAsync(_server, ["check", .. wrong]);
            Assert.Equal((2, ""), (run.Code, run.Error));
            Assert.StartsWith("CRITICAL: ", run.Output, StringComparison.Ordinal);
            Assert.Single(run.Output.TrimEnd('\n').Split('\n'));
        }

        Assert.Equal(2, (await CliRun.OfAsync(_server, "check", "--nonsense")).Code);
        Assert.Equal(
            2,
            (
                await new Surroundings { Interrupt = new CancellationToken(canceled: true) }.RunAsync(_server, "check")
            ).Code
        );
    }

    [Fact]
    public async Task Check_prints_the_findings_that_the_dashboard_reads()
    {
        ClusterStatus status = Of("a", "b", true, ["b"], Live("a", NodeRole.Primary, 1, 1), Silent("d"));
        _server.Store.Status = () => status with { Warnings = ["a: its disk is slow"] };
        using JsonDocument cluster = JsonDocument.Parse((await _server.SendAsync("GET", "/v1/cluster")).Body);
        JsonElement findings = cluster.RootElement.GetProperty("findings");
        string texts = string.Join("; ", findings.EnumerateArray().Select(static one => one.GetProperty("text")));

        Assert.Equal(4, findings.GetArrayLength());
        Assert.Equal((1, $"WARNING: {texts}.\n"), Said(await CliRun.OfAsync(_server, "check")));
    }

    [Fact]
    public void Check_is_never_ok_if_the_server_sends_no_findings()
    {
        var state = new ClusterState(Masters: null, Nodes: []);
        var expected = new ExpectedCluster(Masters: 1, Nodes: 0, NodeNames: []);
        Assert.Equal(HealthLevel.Critical, Health.Of(state, expected).Level);
    }

    [Fact]
    public async Task Check_waits_until_the_cluster_is_healthy()
    {
        int calls = 0;
        _server.Store.Status = () =>
            Interlocked.Increment(ref calls) > 1 ? Healthy() : Healthy() with { Masters = null };
        Assert.Equal(0, (await CliRun.OfAsync(_server, "check", "--wait", "1m")).Code);

        _server.Store.Status = () => Healthy() with { Masters = null };
        Assert.Equal(
            (2, "CRITICAL: there are no masters.\n"),
            Said(await CliRun.OfAsync(_server, "check", "--wait", "1"))
        );
    }

    [Fact]
    public async Task A_role_is_given_away()
    {
        _server.Store.Status = Healthy;
        Assert.Equal(
            (0, "b has stepped down: a is the primary, b the secondary.\n"),
            Said(await CliRun.OfAsync(_server, "step-down", "b"))
        );
        Assert.Equal(0, (await CliRun.OfAsync(_server, "step-down")).Code);
        CliRun several = await CliRun.OfAsync(_server, "step-down", "--url", $"127.0.0.1:{_server.Port}");
        Assert.Equal((2, ""), Said(several));
        Assert.Contains("the name of the master is required", several.Error, StringComparison.Ordinal);
        Assert.Contains("a is the primary, b the secondary", several.Error, StringComparison.Ordinal);
        Assert.Equal(["step-down b", "step-down "], _server.Store.RoleWishes);

        _server.Store.RoleAnswer = new RoleResult(
            new Refusal(RefusalCode.NotAllowed, "nobody could take the role"),
            Node: "a"
        );
        CliRun refused = await CliRun.OfAsync(_server, "step-down", "b");
        Assert.Equal((5, ""), Said(refused));
        Assert.Contains("nobody could take the role", refused.Error, StringComparison.Ordinal);
        _server.Store.RoleAnswer = new RoleResult(new Refusal(RefusalCode.UnknownNode, "refused"), Node: "a");
        Assert.Equal(5, (await CliRun.OfAsync(_server, "step-down", "x")).Code);
        _server.Store.RoleAnswer = new RoleResult(Doubt: "no reply came", Node: "a");
        CliRun doubtful = await CliRun.UntilItSaysAsync("no reply came", () =>
            CliRun.OfAsync(_server, "step-down", "b", "--timeout", "0.5")
        );
        Assert.Equal(4, doubtful.Code);
    }

    [Fact]
    public async Task Maintenance_starts_and_ends_a_restart_grace()
    {
        _server.Store.Status = Healthy;
        Assert.Equal(
            (0, "If b stops within 600 s, its role is reserved for 600 s.\n"),
            Said(await CliRun.OfAsync(_server, "maintenance", "b", "--for", "10m"))
        );
        Assert.Equal(
            (0, "The maintenance of b has ended. Its role is no longer reserved.\n"),
            Said(await CliRun.OfAsync(_server, "maintenance", "b", "--end"))
        );
        Assert.Equal(["maintain b 600", "maintain b 0"], _server.Store.RoleWishes);

        foreach (string wrong in (string[])["", "--for 5m --end", "--for 25h", "--for 0.5", "--for soon"])
        {
            CliRun run = await CliRun.OfAsync(
                _server,
                ["maintenance", "b", .. wrong.Split(' ', StringSplitOptions.RemoveEmptyEntries)]
            );
            Assert.Equal((2, ""), Said(run));
            Assert.Single(run.Error.TrimEnd('\n').Split('\n'));
        }

        Assert.Equal(2, _server.Store.RoleWishes.Count);
        _server.Store.RoleAnswer = new RoleResult(
            new Refusal(RefusalCode.NotAllowed, "d is no master in sync whose data is on disk"),
            Node: "a"
        );
        Assert.Equal(5, (await CliRun.OfAsync(_server, "maintenance", "d", "--for", "60")).Code);
    }

    [Fact]
    public async Task A_forced_election_requires_the_name()
    {
        _server.Store.Status = () =>
            Of("a", "b", true, ["a"], Live("b", NodeRole.Secondary, 9, 90), Live("c", NodeRole.Cache, 1_000, 88));
        _server.Store.RoleAnswer = new RoleResult(
            new Refusal(RefusalCode.NotAllowed, "acknowledged writes may be lost"),
            Node: "b"
        );

        CliRun refused = await new Surroundings { Typed = "y" }.RunAsync(_server, "force-election", "b");
        Assert.Equal((1, ""), Said(refused));
        Assert.Contains("4-88", refused.Error, StringComparison.Ordinal);
        Assert.Contains(
            "b holds the log up to 4-90 (keys: 9). The cluster loses all later writes, also those that only a may have.",
            refused.Error,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "At risk are the writes that were acknowledged after b left the in-sync set",
            refused.Error,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "The cluster reports: acknowledged writes may be lost.\n",
            refused.Error,
            StringComparison.Ordinal
        );
        Assert.DoesNotContain("to lose less", refused.Error, StringComparison.Ordinal);
        CliRun other = await CliRun.OfAsync(_server, "force-election", "c");
        Assert.Contains(
            "b holds more of the log, up to 4-90. Choose it to lose less.\n",
            other.Error,
            StringComparison.Ordinal
        );
        Assert.Equal(2, (await CliRun.OfAsync(_server, "force-election", "b")).Code);
        Assert.All(_server.Store.RoleWishes, static wish => Assert.EndsWith(" False", wish, StringComparison.Ordinal));

        // The cluster can still refuse.
        Assert.Equal(5, (await new Surroundings { Typed = "b" }.RunAsync(_server, "force-election", "b")).Code);
        _server.Store.RoleAnswer = null;
        CliRun done = await CliRun.OfAsync(_server, "force-election", "b", "--accept-data-loss");
        Assert.Equal((0, "b begins a new timeline with its data: a is the primary, b the secondary.\n"), Said(done));
        Assert.Equal("force b True", _server.Store.RoleWishes[^1]);
    }

    private static (int Code, string Output) Said(CliRun run) => (run.Code, run.Output);

    private async Task WarnsAsync(Func<ClusterStatus> status, string what, params string[] options)
    {
        _server.Store.Status = status;
        Assert.Equal((1, $"WARNING: {what}.\n"), Said(await CliRun.OfAsync(_server, ["check", .. options])));
    }
}
