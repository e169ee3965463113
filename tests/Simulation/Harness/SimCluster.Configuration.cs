using Diststore.Simulation.Workloads;

namespace Diststore.Simulation.Harness;

/// <summary><content>Listings and histories.</content></summary>
internal sealed partial class SimCluster
{
    /// <summary>Like <see cref="Run"/>, with clients that list keys. Needs <see cref="SimOptions.HasHistory"/>.</summary>
    public void RunListingsAndHistories(TimeSpan faultDuration)
    {
        Clients.StartListing(Gateway);
        Run(faultDuration, clients: 1, localClients: 0, gatewayClients: 1, bankClients: 0);

        // An idle simulation must not pass.
        _pump.Require(Clients.ListingHits > 0, "no listing was answered from a local cache");
        foreach (SimNode master in Masters)
        {
            int records = new SimHistories(_pump, _applied, key =>
                master.Disk.TryRead(key, out var entry) ? entry : null
            ).Check();
            _pump.Require(records > 0, "no key has a history");
        }
    }
}
