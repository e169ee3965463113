using Diststore.Cluster.Context;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Changes <c>MinInSync</c> and the quota. Each node and each registry gets a change at a time of its own. A client
/// checks that the primary obeys the settings that it has.
/// </summary>
internal sealed class SimSettingChanges(Pump pump, SimCluster cluster, NodeSettings usual)
{
    private const int FullQuota = 1; // bytes; one key reaches it
    private const int MaxSpreadMilliseconds = 1500; // also the shortest time between changes, so no host goes back
    private static readonly TimeSpan WritePeriod = TimeSpan.FromMilliseconds(40);

    private bool _hasStoredKey;

    /// <summary>The writes that the quota has refused.</summary>
    public int OverQuota { get; private set; }

    /// <summary>The writes that <c>MinInSync</c> has refused.</summary>
    public int TooFewInSync { get; private set; }

    /// <summary>The acknowledged writes that were checked against <c>MinInSync=2</c>.</summary>
    public int StrictWrites { get; private set; }

    /// <summary>The views that were stored while the hosts differed in <c>MinInSync</c>.</summary>
    public int ViewsDuringChanges { get; private set; }

    private IEnumerable<FakeNodeConfiguration> Copies =>
        [
            .. cluster.Nodes.Select(static node => node.Configuration!),
            .. cluster.Registries.Select(static registry => registry.Configuration!),
        ];

    /// <summary>Changes the settings for a time, and then returns to the usual ones.</summary>
    public void Start(TimeSpan duration)
    {
        TimeSpan at = NextPause();
        while (at < duration)
        {
            Spread(at, usual with { MinInSync = pump.Pick([1, 2]), DataMaxBytes = pump.Pick([0, 1 << 30, FullQuota]) });
            at += NextPause();
        }

        Spread(at, usual);
        cluster.Storage.ViewStored += _ =>
            ViewsDuringChanges += Copies.DistinctBy(static copy => copy.Settings.MinInSync).Count() - 1;

        var scheduler = new SimScheduler(pump, "client-settings", 197);
        for (int number = 0; number * WritePeriod < at; number++)
        {
            string key = $"probe-{number}";
            pump.Schedule(number * WritePeriod, () => scheduler.Post(() => WriteAsync(key)));
        }
    }

    private TimeSpan NextPause() => TimeSpan.FromMilliseconds(MaxSpreadMilliseconds * (1 + pump.Random.NextDouble()));

    private void Spread(TimeSpan at, NodeSettings settings)
    {
        foreach (FakeNodeConfiguration copy in Copies)
        {
            TimeSpan delay = TimeSpan.FromMilliseconds(pump.Random.Next(MaxSpreadMilliseconds));
            pump.Schedule(at + delay, () => copy.Settings = settings with { });
        }
    }

    private async Task WriteAsync(string key)
    {
        if (pump.Pick(cluster.Nodes) is not { IsResponsive: true, Node: { } asked })
        {
            return;
        }

        bool hadStoredKey = _hasStoredKey;
        var before = cluster.Nodes.ToDictionary(static node => node, static node => node.Configuration!.Settings);
        WriteResult result = await asked.WriteAsync(new Write(key, [1]));
        OverQuota += result.Outcome == WriteOutcome.OverQuota ? 1 : 0;
        TooFewInSync += result.Detail == RefusalText.TooFewInSync ? 1 : 0;
        if (result.Outcome != WriteOutcome.Created)
        {
            return;
        }

        _hasStoredKey = true;
        MasterView view = cluster.Storage.All.Last(stored => stored.Epoch == result.Version.Epoch);
        SimNode primary = cluster.GetNode(view.Primary.Name);
        IClusterSettings settings = primary.Configuration!.Settings;

        // If the settings have changed meanwhile, the primary may have used the former ones.
        if (ReferenceEquals(settings, before[primary]))
        {
            bool wasFull = hadStoredKey && settings.DataMaxBytes == FullQuota;
            pump.Require(!wasFull, $"{key} was acknowledged beyond the quota; {view}");
            pump.Require(view.InSyncSet.Count() >= settings.MinInSync, $"{key} was acknowledged on one disk; {view}");
            StrictWrites += settings.MinInSync == 2 ? 1 : 0;
        }
    }
}
