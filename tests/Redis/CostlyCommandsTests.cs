using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Costs;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Redis.Tests;

public sealed class CostlyCommandsTests
{
    private readonly TestTime _time = new();
    private readonly CostlyCommands _commands;

    public CostlyCommandsTests() =>
        _commands = new CostlyCommands(BareContext.Create(_time, NullLogger.Instance, new HostServices()));

    [Fact]
    public void The_warning_names_neither_key_nor_token_nor_client_because_each_token_sees_it()
    {
        _commands.OnEvaluated(Request("secret"), Results(2000), TimeSpan.FromSeconds(2));

        Assert.Equal("DEL has held up all writes for 2.0 s; see 'diststore slow'", _commands.Warning);
    }

    [Fact]
    public void A_full_list_drops_its_cheapest_command_for_the_newest()
    {
        for (int i = 100; i < 160; i++)
        {
            _commands.Add(Request($"k{i}"), Results(i));
        }

        _commands.Add(Request("newest"), Results(10));

        Assert.Equal(
            [.. Enumerable.Range(111, 49).Reverse().Select(static i => $"k{i}"), "newest"],
            _commands.Read().Select(static command => command.Key)
        );
    }

    [Fact]
    public void A_command_is_forgotten_an_hour_after_its_last_run()
    {
        _commands.Add(Request("once"), Results(50));
        _commands.Add(Request("twice"), Results(20));
        _time.AdvanceSeconds(3599);
        _commands.Add(Request("twice"), Results(20));
        Assert.Equal(2, _commands.Read().Length);

        _time.AdvanceSeconds(1);

        Assert.Equal([("twice", 2L)], _commands.Read().Select(static command => (command.Key, command.Runs)));
    }

    [Fact]
    public void An_attempt_that_has_exceeded_a_limit_is_listed_and_its_large_attempt_is_the_same_run()
    {
        _commands.Add(Request("k"), Results(1000, isOverLimit: true));
        Assert.Equal([(1L, 1000L)], _commands.Read().Select(static command => (command.Runs, command.Milliseconds)));

        _commands.Add(Request("k") with { IsLarge = true }, Results(3000));
        Assert.Equal([(1L, 4000L)], _commands.Read().Select(static command => (command.Runs, command.Milliseconds)));

        _commands.Add(Request("k") with { IsLarge = true }, Results(3000));
        Assert.Equal([(2L, 7000L)], _commands.Read().Select(static command => (command.Runs, command.Milliseconds)));
    }

    [Fact]
    public void The_waiting_writes_of_at_most_a_thousand_processes_count()
    {
        for (int i = 0; i < 1100; i++)
        {
            _commands.OnRefused(Request("k") with { Waiting = new WaitingWrites(Guid.NewGuid(), 2) });
        }

        Assert.Equal(2000, _commands.TakeWaiting());
    }

    private static CommandRequest Request(string key) =>
        CommandRequest.Of(
            new ClientCommand(["DEL"u8.ToArray()], [key])
            {
                Writer = "billing",
                Origin = new CommandOrigin("192.0.2.7:4000", "gateway-1"),
            }
        );

    private static PipelineResult[] Results(int milliseconds, bool isOverLimit = false)
    {
        TimeSpan time = TimeSpan.FromMilliseconds(milliseconds);
        return [new([new CommandResult(default, Reply: null, Time: time, IsOverLimit: isOverLimit)], [])];
    }
}
