using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The settings of the section <c>Cluster</c> that both nodes and gateways have.</summary>
public abstract record ClusterOptions
{
    /// <summary>The name of the cluster. All its nodes and gateways need the same one.</summary>
    /// <value>1 to 64 letters, digits, dots, dashes or underscores, not dots alone</value>
    [Name]
    public string Id { get; set; } = "diststore";
}
