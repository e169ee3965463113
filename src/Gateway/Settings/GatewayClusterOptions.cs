using Diststore.Server.Settings.Sections;
using Diststore.Server.Settings.Values;

namespace Diststore.Gateway.Settings;

/// <summary>The section <c>Cluster</c> of a gateway.</summary>
internal sealed record GatewayClusterOptions : ClusterOptions
{
    /// <summary>The nodes to connect to, each as host or host:port. The port is the node's Silo:GatewayPort.</summary>
    /// <default>127.0.0.1</default>
    public CommaList? Join { get; set; }
}
