using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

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
    [InlineData(2, 3600)]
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

    private void AssertExpiresInTime(string key, TimeSpan storedAt)
    {
        TimeSpan margin = TimeSpan.FromSeconds(2); // for the drift of the monotonic clocks
        _cluster.RunFor(storedAt + SessionTime - margin - _cluster.Elapsed);
        Assert.Equal(ReadOutcome.Found, Read(key));
        _cluster.RunFor(2 * margin);
        Assert.Equal(ReadOutcome.NotFound, Read(key));
    }

    // Returns the virtual time of the write.
    private TimeSpan Put(string key)
    {
        var write = new Write(key, [1], TimeToLive: SessionTime);
        SimNode node = _cluster.Nodes.First(static node => node.IsUp);
        Assert.Equal(WriteOutcome.Created, _cluster.Call(node, running => running.WriteAsync(write)).Outcome);
        return _cluster.Elapsed;
    }

    private ReadOutcome Read(string key) =>
        _cluster.Call(Primary, node => node.GetAsync(key, new ReadOptions(IsStrong: true))).Outcome;
}
