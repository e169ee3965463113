using Diststore.Core.Model.Configuration;

namespace Diststore.Tests.Common;

/// <summary>Cluster-wide settings that a test replaces while a node runs.</summary>
internal sealed class FakeNodeConfiguration(IClusterSettings settings) : INodeConfiguration
{
    public ClusterConfiguration Current { get; init; } = ClusterConfiguration.Empty;

    public IClusterSettings Settings { get; set; } = settings;

    public void CatchUp(ConfigurationVersion seen) { }
}
