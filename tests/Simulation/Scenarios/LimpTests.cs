namespace Diststore.Simulation.Scenarios;

/// <summary>What operators learn of a slow master, with the seeds of <see cref="ProtocolTests"/>.</summary>
public sealed class LimpTests
{
    [Theory]
    [MemberData(nameof(ProtocolTests.FewSeeds), MemberType = typeof(ProtocolTests))]
    public void A_slow_disk_is_reported_and_the_advice_replaces_its_node(int from, int to) =>
        Seeds.Run(from, to, static seed => new LimpScenario(seed).RunSlowDisk());

    [Theory]
    [MemberData(nameof(ProtocolTests.FewSeeds), MemberType = typeof(ProtocolTests))]
    public void A_starved_process_is_reported_and_the_advice_replaces_it(int from, int to) =>
        Seeds.Run(from, to, static seed => new LimpScenario(seed).RunStarvedProcess(periodMilliseconds: 320));

    // Without jitter, each ping would arrive just before the end of every second pause.
    [Fact]
    public void Pauses_in_step_with_the_pings_are_reported() =>
        new LimpScenario(seed: 0).RunStarvedProcess(periodMilliseconds: 270);

    [Theory]
    [MemberData(nameof(ProtocolTests.FewSeeds), MemberType = typeof(ProtocolTests))]
    public void The_warning_ends_with_the_fault(int from, int to) =>
        Seeds.Run(from, to, static seed => new LimpScenario(seed).RunRecoveringDisk());

    [Theory]
    [MemberData(nameof(ProtocolTests.FewSeeds), MemberType = typeof(ProtocolTests))]
    public void Equally_slow_disks_are_not_reported(int from, int to) =>
        Seeds.Run(from, to, static seed => new LimpScenario(seed).RunEquallySlowDisks());

    [Theory]
    [MemberData(nameof(ProtocolTests.FewSeeds), MemberType = typeof(ProtocolTests))]
    public void Occasional_stalls_are_not_reported(int from, int to) =>
        Seeds.Run(from, to, static seed => new LimpScenario(seed).RunOccasionalStalls());
}
