using System.Collections.Concurrent;
using Diststore.Simulation.Workloads;

namespace Diststore.Simulation.Scenarios;

/// <summary>What programs see of failovers, with the seeds of <see cref="ProtocolTests"/>.</summary>
public sealed class FailoverTests
{
    public static IEnumerable<object[]> SickScenarios =>
        from scenario in SickMasters.All.Keys
        from seeds in ProtocolTests.FewSeeds
        select new[] { scenario, seeds[0], seeds[1] };

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(ProtocolTests.SeedRanges), MemberType = typeof(ProtocolTests))]
    public void A_single_fault_is_only_a_pause(int from, int to) =>
        Seeds.Run(from, to, static seed => Assert.True(FailoverScenarios.RunSingleFault(seed).ReceivedMessages > 1000));

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(SickScenarios))]
    public void Only_a_master_that_is_sicker_than_the_other_is_replaced(string scenario, int from, int to) =>
        Seeds.Run(from, to, seed => SickMasters.Run(scenario, seed));

    [Fact, Trait("Category", "long")]
    public void A_subscriber_whose_messages_no_master_has_is_disconnected() =>
        Assert.NotEqual(0, FailoverScenarios.RunTwoFailoversDuringPause(seed: 0).Disconnects);

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(ProtocolTests.SeedRanges), MemberType = typeof(ProtocolTests))]
    public void Under_random_faults_no_message_is_missed_silently_and_no_old_write_overtakes(int from, int to)
    {
        var runs = new ConcurrentBag<SimPrograms>();
        Seeds.Run(from, to, seed => runs.Add(FailoverScenarios.RunRandomFaults(seed)));

        // An idle simulation must not pass. Only a range has to have the rare events.
        Assert.True(runs.Average(static run => run.ReceivedMessages) > 1000);
        Assert.True(runs.Sum(static run => run.AbandonedWrites) > 0);
        Assert.True(runs.Count < 10 || runs.Sum(static run => run.Disconnects) > 0);
    }
}
