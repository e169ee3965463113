using System.Collections.Concurrent;
using Diststore.Cluster.Paxos;

namespace Diststore.Simulation.Scenarios;

/// <summary>Runs the scenarios of <see cref="SickVoters"/>.</summary>
public sealed class SickVoterTests(ITestOutputHelper output)
{
    private const int SeedCount = 10;

    [Theory, Trait("Category", "long")]
    [InlineData(50)]
    [InlineData(1000)]
    [InlineData(4000)]
    public void Two_voters_on_slow_disks_read_and_change(int replyTimeoutMilliseconds)
    {
        var timeouts = new VoterTimeouts(TimeSpan.FromMilliseconds(replyTimeoutMilliseconds));
        var times = new ConcurrentBag<TimeSpan>();
        Seeds.Run(0, SeedCount, seed => new SickVoters(seed, timeouts).RunSlowDisksWithRival().ForEach(times.Add));
        TimeSpan[] sorted = [.. times.Order()];
        output.WriteLine(
            $"median {sorted[sorted.Length / 2]}, 99 % {sorted[sorted.Length * 99 / 100]}, longest {sorted[^1]}"
        );
    }

    [Fact]
    public void A_slow_change_gets_no_rival_and_reads_add_no_writes() =>
        Seeds.Run(0, SeedCount, static seed => new SickVoters(seed).RunOneSlowChange());

    [Fact]
    public void A_read_behind_slow_fsyncs_is_no_rival() =>
        Seeds.Run(0, SeedCount, static seed => new SickVoters(seed).RunReadBehindSlowFsyncs());

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_silent_voter_costs_no_timeout(bool hasHungDisk) =>
        Seeds.Run(0, SeedCount, seed => new SickVoters(seed).RunSilentVoter(hasHungDisk));

    [Fact]
    public void A_change_outlasts_its_frozen_proposer() =>
        Seeds.Run(0, SeedCount, static seed => new SickVoters(seed).RunFrozenProposer());

    [Fact]
    public void Former_voters_with_new_disks_find_the_present_ones() =>
        Seeds.Run(0, SeedCount, static seed => new SickVoters(seed).RunFormerVotersLosingDisks());

    [Fact]
    public void Calls_do_not_pile_up_at_a_hung_disk() =>
        Seeds.Run(0, SeedCount, static seed => new SickVoters(seed).RunCallToHungDisk());
}
