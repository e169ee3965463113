using System.Text.Json.Serialization;

namespace Diststore.Core.Model.Configuration;

/// <summary>Orders the copies of a <see cref="ClusterConfiguration"/>. The default is older than all of them.</summary>
/// <param name="Generation">Rises each time that the voters get a first configuration.</param>
/// <param name="Number">
/// Rises with each change, at least to the Unix time in milliseconds. Otherwise voters that were restored from old
/// disks would use a number twice. It is 0 for a configuration that comes from the settings files alone.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.configurationversion")]
public readonly record struct ConfigurationVersion(
    [property: Id(0), JsonPropertyName("generation")] long Generation,
    [property: Id(1), JsonPropertyName("number")] long Number
)
{
    /// <summary>Compares by generation, and then by number.</summary>
    public bool IsNewerThan(ConfigurationVersion other) =>
        Generation == other.Generation ? Number > other.Number : Generation > other.Generation;

    /// <summary>Returns whether this version certainly has all changes of another one.</summary>
    public bool Includes(ConfigurationVersion other) => Generation == other.Generation && Number >= other.Number;
}

/// <summary>The access tokens and the settings that hold for the whole cluster. The voters store it.</summary>
/// <param name="Version">The version.</param>
/// <param name="Tokens">The access tokens. Without any, the cluster is open.</param>
/// <param name="Revoked">The ids of revoked tokens, the oldest first. An old file cannot bring these back.</param>
/// <param name="Settings">The settings that differ from their defaults, by name. Never changed in place.</param>
/// <param name="Recovered">
/// The ids of tokens that root has added past the nodes, or null. A node records an event if it finds a new one.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.clusterconfiguration")]
public sealed record ClusterConfiguration(
    [property: Id(0), JsonPropertyName("version")] ConfigurationVersion Version,
    [property: Id(1), JsonPropertyName("tokens")] AccessToken[] Tokens,
    [property: Id(2), JsonPropertyName("revoked")] string[] Revoked,
    [property: Id(3), JsonPropertyName("settings")] Dictionary<string, string> Settings,
    [property: Id(4), JsonPropertyName("recovered")] string[]? Recovered = null
)
{
    /// <summary>The maximum size as JSON, in bytes. Each call between voters carries the configuration.</summary>
    public const int MaxBytes = 64 * 1024;

    /// <summary>
    /// The maximum number of <see cref="Revoked"/>. Older ids are dropped, or they would leave no room for new tokens.
    /// </summary>
    public const int MaxRevoked = 2000;

    /// <summary>An open cluster with the default settings.</summary>
    public static ClusterConfiguration Empty { get; } = new(Version: default, Tokens: [], Revoked: [], Settings: []);
}
