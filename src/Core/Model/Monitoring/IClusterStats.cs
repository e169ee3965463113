namespace Diststore.Core.Model.Monitoring;

/// <summary>
/// Provides the current request statistics of the cluster. Implemented by nodes and gateways. Thread-safe.
/// </summary>
public interface IClusterStats
{
    /// <summary>Returns the statistics of all nodes and gateways, in no order.</summary>
    Task<ClusterStats> GetStatsAsync();

    /// <summary>Returns the keys that clients use most, and which nodes hold them.</summary>
    Task<HotKeys> GetHotKeysAsync();
}

/// <summary>Counts the requests that this process receives from clients. Thread-safe.</summary>
public interface IRequestStats
{
    /// <summary>Returns the statistics of this process.</summary>
    /// <param name="withKeys">True to include the keys with the most requests.</param>
    ProcessStats Read(bool withKeys);
}
