using Diststore.Cluster.Paxos;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;

namespace Diststore.Silo.Configuration;

/// <summary>Stores the cluster's configuration, and keeps the copy of this process current. Thread-safe.</summary>
internal abstract class ConfigurationStore(ConfigurationCopy copy) : INodeConfiguration
{
    public ClusterConfiguration Current => copy.Current;

    public IClusterSettings Settings => copy.Settings;

    /// <summary>The problems that an operator should act on.</summary>
    public virtual IEnumerable<string> Warnings => [];

    protected ConfigurationCopy Copy => copy;

    public virtual void CatchUp(ConfigurationVersion seen) { }

    /// <summary>Waits until this process has the current configuration, and may serve clients with it.</summary>
    /// <param name="onWaiting">Called with each reason for waiting.</param>
    /// <param name="stop">Ends the wait.</param>
    /// <exception cref="ConfigurationException">No wait could help.</exception>
    public abstract Task LoadAsync(Action<string> onWaiting, CancellationToken stop);

    /// <summary>Replaces the current configuration with a function of it, and returns the result.</summary>
    /// <param name="change">Runs again if another change came first.</param>
    /// <exception cref="ConfigurationException">Nothing was changed.</exception>
    /// <exception cref="MetadataUnavailableException">The outcome is unknown.</exception>
    public abstract Task<ClusterConfiguration> ChangeAsync(Func<ClusterConfiguration, ClusterConfiguration> change);
}
