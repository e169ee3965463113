using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common.Redis;

namespace Diststore.Simulation.Scenarios;

/// <summary>One of three machines has a wrong wall clock. Keys still expire when their time has come.</summary>
public sealed class ClockTests
{
    private static readonly TimeSpan SettlingTime = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan SessionTime = TimeSpan.FromSeconds(60);

    private readonly List<string> _logged = [];
    private readonly SimCluster _cluster;
    private readonly TimeSpan _storedAt;

    public ClockTests()
    {
        _cluster = new SimCluster(
            seed: 3,
            new SimOptions
            {
                Nodes = 3,
                AreClocksRight = true,
                OnLogged = _logged.Add,
            }
        );
        _storedAt = Put("session");
        _cluster.RunFor(SettlingTime);
    }

    private SimNode Primary => _cluster.Masters[0];

    private SimNode Third => _cluster.Nodes.Except(_cluster.Masters).Single();

    [Theory]
    [InlineData(2)]
    [InlineData(-2)]
    public void A_node_with_a_wrong_clock_takes_over_with_the_time_of_its_predecessor(int hours)
    {
        SimNode wrong = _cluster.Masters[1];
        wrong.JumpWallClock(TimeSpan.FromHours(hours));

        // The two clocks that remain disagree, so no vote can help.
        _cluster.Kill(Primary, TimeSpan.FromHours(1));
        _cluster.RunFor(SettlingTime);

        Assert.Same(wrong, Primary);
        AssertExpiresInTime("session", _storedAt);
    }

    [Theory]
    [InlineData(2)]
    [InlineData(-2)]
    public void A_jump_of_the_clock_of_the_primary_changes_no_expiry(int hours)
    {
        Primary.JumpWallClock(TimeSpan.FromHours(hours));
        _cluster.RunFor(SettlingTime);

        AssertExpiresInTime("session", _storedAt);
    }

    [Theory]
    [InlineData(2, 0)]
    [InlineData(-2, 0)]
    [InlineData(2, 3)]
    [InlineData(-2, 3)]
    public void After_a_power_cut_the_primary_takes_the_time_of_the_others(int hours, int secondsUntilLastStart)
    {
        SimNode wrong = Primary;
        _cluster.Kill(_cluster.Masters[1], TimeSpan.FromSeconds(1 + secondsUntilLastStart));
        _cluster.Kill(Third, TimeSpan.FromSeconds(1));
        _cluster.Kill(wrong, TimeSpan.FromSeconds(1));
        _cluster.RunFor(TimeSpan.FromSeconds(1.001));
        wrong.JumpWallClock(TimeSpan.FromHours(hours));
        _cluster.RunFor(TimeSpan.FromSeconds(Math.Min(secondsUntilLastStart, 8) + 1));
        TimeSpan storedAt = Put("later");

        Assert.Same(wrong, Primary);
        AssertExpiresInTime("session", _storedAt);
        AssertExpiresInTime("later", storedAt);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void After_a_power_cut_a_clock_that_is_behind_the_last_write_has_no_say(bool isPrimaryWrong)
    {
        Put("expired", TimeSpan.FromSeconds(1));
        CutPower(isPrimaryWrong ? Primary : Third, TimeSpan.FromHours(-2));

        Assert.Equal(ReadOutcome.NotFound, Read("expired"));
        TimeSpan storedAt = Put("lock");
        _cluster.Nodes.ToList().ForEach(_cluster.StartIfDown);

        AssertExpiresInTime("session", _storedAt);
        AssertExpiresInTime("lock", storedAt);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void While_two_clocks_leave_the_time_open_only_writes_with_an_expiry_wait(bool isPrimaryWrong)
    {
        SimNode wrong = isPrimaryWrong ? Primary : Third;
        CutPower(wrong, TimeSpan.FromHours(2));

        WriteResult waiting = Write("lock", SessionTime);
        var set = new CommandRequest([
            [TestCommands.Parse("SET a 1"), TestCommands.Parse("SET lock 1 EX 60")],
        ]);
        PipelineResult pipeline = _cluster.Call(Primary, node => node.WriteAsync(set)).Pipelines![0];

        Assert.Equal(WriteOutcome.Unavailable, waiting.Outcome);
        Assert.Contains($"{wrong.Name} shows 2026-01-01T02:", waiting.Detail);
        Assert.Single(pipeline.Results);
        Assert.Contains("too few clocks agree", pipeline.WaitReason);
        Assert.Equal(WriteOutcome.Created, Write("lasting", timeToLive: null).Outcome);
        Assert.Equal(ReadOutcome.Found, Read("session"));

        _cluster.Nodes.ToList().ForEach(_cluster.StartIfDown);
        _cluster.RunFor(TimeSpan.FromSeconds(2));
        TimeSpan storedAt = Put("lock");
        AssertExpiresInTime("session", _storedAt);
        AssertExpiresInTime("lock", storedAt);
    }

    [Fact]
    public static void Of_two_nodes_the_one_that_starts_first_does_not_set_a_wrong_time()
    {
        var cluster = new SimCluster(seed: 3, new SimOptions { Nodes = 2, AreClocksRight = true });
        var put = new Write("session", [1], TimeToLive: SessionTime);
        Assert.Equal(WriteOutcome.Created, cluster.Call(cluster.Nodes[0], node => node.WriteAsync(put)).Outcome);
        cluster.RunFor(SettlingTime);
        SimNode first = cluster.Masters[0];
        cluster.Kill(cluster.Masters[1], TimeSpan.FromSeconds(7));
        cluster.Kill(first, TimeSpan.FromSeconds(3));
        cluster.RunFor(TimeSpan.FromSeconds(3.001));

        first.JumpWallClock(TimeSpan.FromHours(2));
        cluster.RunFor(2 * SettlingTime);

        ReadOptions strong = new(IsStrong: true);
        Assert.Equal(ReadOutcome.Found, cluster.Call(first, node => node.GetAsync("session", strong)).Outcome);
    }

    [Fact]
    public void A_lone_master_that_restarts_takes_the_time_that_a_node_with_a_wrong_clock_has_kept()
    {
        SimNode primary = Primary;
        Third.JumpWallClock(TimeSpan.FromHours(-2));
        _cluster.Kill(_cluster.Masters[1], TimeSpan.FromSeconds(12));
        _cluster.Kill(primary, TimeSpan.FromSeconds(1));
        _cluster.RunFor(SettlingTime);

        AssertExpiresInTime("later", Put("later"));
    }

    [Fact]
    public void The_time_follows_a_majority_of_the_clocks()
    {
        _cluster.Time.MustBeRight = false;
        _cluster.Masters[1].JumpWallClock(TimeSpan.FromHours(1));
        Third.JumpWallClock(TimeSpan.FromHours(1));
        _cluster.RunFor(SettlingTime);

        Assert.Equal(ReadOutcome.NotFound, Read("session"));
        Assert.Single(_logged, static line => line.Contains("has moved its time by", StringComparison.Ordinal));
    }

    [Fact]
    public void Right_clocks_cause_no_warning()
    {
        _cluster.Kill(Primary, SettlingTime);
        _cluster.RunFor(2 * SettlingTime);

        Assert.DoesNotContain(_logged, static line => line.Contains("has moved its time", StringComparison.Ordinal));
        AssertExpiresInTime("session", _storedAt);
    }

    [Theory]
    [MemberData(nameof(ProtocolTests.SeedRanges), MemberType = typeof(ProtocolTests))]
    public static void No_key_expires_early_if_machines_start_at_different_times(int from, int to) =>
        Seeds.Run(from, to, RunPowerCuts);

    /// <summary>Cuts the power under load. <see cref="SimTime"/> gives one machine a wrong clock, and checks the time.</summary>
    internal static void RunPowerCuts(int seed)
    {
        var random = new Random(seed);
        var cluster = new SimCluster(seed, new SimOptions { Nodes = 3 + (seed % 3) });
        cluster.Clients.Start(0);
        for (int cut = 0; cut < 3; cut++)
        {
            cluster.RunFor(TimeSpan.FromSeconds(5));
            foreach (SimNode node in cluster.Nodes)
            {
                cluster.Kill(node, TimeSpan.FromSeconds(random.Next(2) == 0 ? 5 : 20));
            }

            cluster.RunFor(TimeSpan.FromSeconds(20));
        }

        cluster.RunFor(SettlingTime);
        cluster.Require(
            cluster.Elapsed.Ticks - cluster.Clients.LastAcknowledgedAt < TimeSpan.TicksPerSecond,
            "no write succeeds"
        );
    }

    private void AssertExpiresInTime(string key, TimeSpan storedAt)
    {
        TimeSpan margin = TimeSpan.FromSeconds(2); // for the drift of the monotonic clocks
        _cluster.RunFor(storedAt + SessionTime - margin - _cluster.Elapsed);
        Assert.Equal(ReadOutcome.Found, Read(key));
        _cluster.RunFor(2 * margin);
        Assert.Equal(ReadOutcome.NotFound, Read(key));
    }

    // The primary and the third node start again, and the secondary stays off.
    private void CutPower(SimNode wrong, TimeSpan error)
    {
        _cluster.Kill(_cluster.Masters[1], TimeSpan.FromHours(1));
        _cluster.Kill(Third, TimeSpan.FromSeconds(3));
        _cluster.Kill(Primary, TimeSpan.FromSeconds(3));
        _cluster.RunFor(TimeSpan.FromSeconds(3.001));
        wrong.JumpWallClock(error);
        _cluster.RunFor(2 * SettlingTime);
    }

    // Returns the virtual time of the write.
    private TimeSpan Put(string key, TimeSpan? timeToLive = null)
    {
        Assert.Equal(WriteOutcome.Created, Write(key, timeToLive ?? SessionTime).Outcome);
        return _cluster.Elapsed;
    }

    private WriteResult Write(string key, TimeSpan? timeToLive)
    {
        SimNode node = _cluster.Nodes.First(static node => node.IsUp);
        return _cluster.Call(node, running => running.WriteAsync(new Write(key, [1], TimeToLive: timeToLive)));
    }

    private ReadOutcome Read(string key) =>
        _cluster.Call(Primary, node => node.GetAsync(key, new ReadOptions(IsStrong: true))).Outcome;
}
