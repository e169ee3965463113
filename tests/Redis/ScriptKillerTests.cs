using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Costs;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Monitoring;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Redis.Tests;

public sealed class ScriptKillerTests
{
    private readonly TestTime _time = new();
    private readonly TaskCompletionSource _evaluation = new();
    private readonly CostlyCommands _commands;
    private readonly ScriptKiller _killer;

    public ScriptKillerTests()
    {
        _commands = new CostlyCommands(BareContext.Create(_time, NullLogger.Instance, new HostServices()));
        _killer = new ScriptKiller(_commands, new Random(1));
    }

    [Theory]
    [InlineData(true, true, KillOutcome.Killed)]
    [InlineData(true, false, KillOutcome.Unknown)]
    [InlineData(false, true, KillOutcome.NotRunning)]
    public async Task The_outcome_follows_from_the_batch(bool stops, bool isCommitted, KillOutcome expected)
    {
        RunningCommand script = Begin("EVAL");
        Guid id = _killer.Find()!.Value;

        Task<KillOutcome> kill = _killer.KillAsync(id);
        Assert.Equal(stops, stops && script.AcceptStop());
        _evaluation.SetResult();
        Assert.False(kill.IsCompleted);
        _killer.OnBatchEnded(isCommitted);

        Assert.Equal(expected, await kill);
        Assert.Equal(expected, await _killer.KillAsync(id));
    }

    [Fact]
    public async Task A_script_that_only_reads_needs_no_batch()
    {
        RunningCommand script = Begin("EVAL_RO");

        Task<KillOutcome> kill = _killer.KillAsync(_killer.Find()!.Value);
        Assert.True(script.AcceptStop());
        _evaluation.SetResult();

        Assert.Equal(KillOutcome.Killed, await kill);
    }

    private RunningCommand Begin(string name)
    {
        var script = new RunningCommand(TestCommands.Parse($"{name} return 0"), _time.GetTimestamp());
        _ = _commands.WatchAsync(new CommandClock(_time) { Running = script }, _evaluation.Task);
        _time.Advance(CostlyCommands.MinRunningTime);
        return script;
    }
}
