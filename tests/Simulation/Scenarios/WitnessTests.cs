using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>Each acknowledged write is on two disks, also while a master is away.</summary>
public sealed class WitnessTests
{
    public static IEnumerable<object[]> Scenarios =>
        from name in WitnessScenarios.All.Keys
        from range in ProtocolTests.SeedRanges
        select new object[] { name, range.Data.Item1, range.Data.Item2 };

    [Theory]
    [MemberData(nameof(Scenarios))]
    public void No_acknowledged_write_is_lost(string scenario, int from, int to) =>
        Seeds.Run(from, to, seed => WitnessScenarios.Run(scenario, seed));

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(ProtocolTests.SeedRanges), MemberType = typeof(ProtocolTests))]
    public void A_cluster_of_three_to_five_survives_the_loss_of_a_disk_at_any_moment(int from, int to) =>
        Seeds.Run(from, to, RunLosingDisks);

    /// <summary>Runs load and all faults on three to five nodes, of which one may be a voter that is not eligible.</summary>
    internal static void RunLosingDisks(int seed)
    {
        var options = new SimOptions
        {
            Nodes = 3 + (seed / 2 % 3),
            SmallVoters = seed % 2 == 0 ? ["node-2"] : [],
            LosesDisksOften = true,
        };
        new SimCluster(seed, options).Run(TimeSpan.FromSeconds(20), localClients: 0, gatewayClients: 0, bankClients: 0);
    }
}
