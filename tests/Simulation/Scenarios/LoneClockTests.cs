using Diststore.Cluster.Context;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>A lone node has no other clock, so it compares its own with the stored time when it starts.</summary>
public sealed class LoneClockTests
{
    private static readonly TimeSpan SettlingTime = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan TwoHours = TimeSpan.FromHours(2);

    private readonly List<string> _logged = [];
    private readonly SimCluster _cluster;

    public LoneClockTests()
    {
        var options = new SimOptions
        {
            Nodes = 1,
            AreClocksRight = true,
            ChangesSettings = true,
            OnLogged = _logged.Add,
        };
        _cluster = new SimCluster(seed: 3, options);
        _cluster.Time.MustBeRight = false;
        Assert.True(Put("first", timeToLive: null).IsAcknowledged);
    }

    private SimNode Lone => _cluster.Nodes[0];

    private DateTimeOffset TrueTime => SimClock.TrueTimeAt(_cluster.Elapsed.Ticks);

    [Fact]
    public void A_clock_that_is_behind_gives_no_lock_until_it_is_corrected()
    {
        Restart(clockError: -TwoHours);

        WriteResult refused = TakeLock();
        Assert.Equal(WriteOutcome.Unavailable, refused.Outcome);
        Assert.Contains("'diststore config set Masters:ConfirmedTime 2025-12-31T22:00:", refused.Detail);
        Assert.True(Put("lasting", timeToLive: null).IsAcknowledged);

        // The write above must not have stored the wrong time.
        Restart(clockError: -TwoHours);
        Assert.Equal(WriteOutcome.Unavailable, TakeLock().Outcome);

        Lone.JumpWallClock(TwoHours);
        _cluster.RunFor(TimeSpan.FromSeconds(1));
        Assert.Equal(WriteOutcome.Created, TakeLock().Outcome);
        _cluster.RunFor(SettlingTime);
        Assert.Equal(ReadOutcome.Found, _cluster.Call(Lone, static node => node.GetAsync("lock")).Outcome);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(-30)] // a step of NTP
    [InlineData(7200)] // looks like a long stop
    public void A_usual_restart_holds_up_no_write(int errorSeconds)
    {
        Restart(TimeSpan.FromSeconds(errorSeconds));

        Assert.Equal(WriteOutcome.Created, TakeLock().Outcome);
        Assert.DoesNotContain(_logged, static line => line.Contains("an expiry wait", StringComparison.Ordinal));
    }

    [Fact]
    public void A_clock_that_is_set_back_while_the_node_runs_holds_up_no_write()
    {
        WriteWithClockAhead();
        Lone.JumpWallClock(-TwoHours);
        _cluster.RunFor(SettlingTime);

        Restart(clockError: TimeSpan.Zero);

        Assert.Equal(WriteOutcome.Created, TakeLock().Outcome);
        Assert.DoesNotContain(_logged, static line => line.Contains("an expiry wait", StringComparison.Ordinal));
    }

    [Fact]
    public void An_operator_confirms_a_clock_that_was_set_back_while_the_node_was_stopped()
    {
        WriteWithClockAhead();
        Restart(clockError: TimeSpan.Zero);

        Confirm(TrueTime - TimeSpan.FromDays(1)); // the remains of an earlier confirmation
        Assert.Equal(WriteOutcome.Unavailable, TakeLock().Outcome);

        Confirm(TrueTime);
        Assert.Equal(WriteOutcome.Created, TakeLock().Outcome);

        Confirm(time: null);
        Restart(clockError: TimeSpan.Zero);
        Assert.Equal(WriteOutcome.Replaced, TakeLock().Outcome);
    }

    [Fact]
    public void A_confirmation_does_not_count_for_a_later_start()
    {
        Restart(clockError: -TwoHours);
        Confirm(TrueTime - TwoHours);
        Lone.JumpWallClock(TwoHours);
        Assert.True(Put("corrected", timeToLive: null).IsAcknowledged);

        Restart(clockError: -TwoHours);

        Assert.NotNull(Lone.Configuration!.Settings.ConfirmedTime);
        Assert.Equal(WriteOutcome.Unavailable, TakeLock().Outcome);
    }

    private void WriteWithClockAhead()
    {
        Lone.JumpWallClock(TwoHours);
        Assert.True(Put("ahead", timeToLive: null).IsAcknowledged);
    }

    private void Confirm(DateTimeOffset? time)
    {
        Lone.Configuration!.Settings = (NodeSettings)Lone.Configuration.Settings with { ConfirmedTime = time };
        _cluster.RunFor(TimeSpan.FromSeconds(1));
    }

    private void Restart(TimeSpan clockError)
    {
        _cluster.Time.MustBeRight = true; // so that the machine starts with a right clock
        _cluster.Restart(Lone);
        _cluster.Time.MustBeRight = false;
        Lone.JumpWallClock(clockError);
        _cluster.RunFor(SettlingTime);
    }

    private WriteResult TakeLock() => Put("lock", TimeSpan.FromMinutes(30));

    private WriteResult Put(string key, TimeSpan? timeToLive) =>
        _cluster.Call(Lone, node => node.WriteAsync(new Write(key, [1], TimeToLive: timeToLive)));
}
