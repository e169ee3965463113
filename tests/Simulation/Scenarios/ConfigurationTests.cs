using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>Bounded listings and histories, with the seeds of <see cref="ProtocolTests"/>.</summary>
public sealed class ConfigurationTests
{
    [Theory, Trait("Category", "long")]
    [MemberData(nameof(ProtocolTests.SeedRanges), MemberType = typeof(ProtocolTests))]
    public void Listings_are_as_fresh_as_reads_and_histories_replay_under_random_faults(int from, int to) =>
        Seeds.Run(from, to, Run);

    internal static void Run(int seed) =>
        new SimCluster(seed, new SimOptions { HasHistory = true }).RunListingsAndHistories(TimeSpan.FromSeconds(12));
}
