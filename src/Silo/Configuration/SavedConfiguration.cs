using System.Text.Json.Serialization;
using Diststore.Core.Model.Configuration;

namespace Diststore.Silo.Configuration;

/// <summary>
/// The cluster in which a node has saved its copy of the configuration. The tokens cannot tell that, because a trial or
/// a staging cluster can have the same ones.
/// </summary>
/// <param name="Join">The node's last <c>Cluster:Join</c>, with ports; empty if it had none, or is unknown.</param>
/// <param name="IsStandalone">True if the node has run without <c>Cluster:Join</c> since then.</param>
public sealed record CopyOrigin(
    [property: JsonPropertyName("join")] string[] Join,
    [property: JsonPropertyName("standalone")] bool IsStandalone = false
)
{
    /// <summary>The origin of a copy whose file names none.</summary>
    public static CopyOrigin Unknown { get; } = new([]);
}

/// <summary>The content of a <see cref="ConfigurationFile"/>.</summary>
internal sealed record SavedConfiguration(ClusterConfiguration Configuration, CopyOrigin Origin);
