using System.Text.Json.Serialization;

namespace Diststore.Core.Model.Configuration;

/// <summary>Changes the <see cref="ClusterConfiguration"/> for an operator. Thread-safe.</summary>
public interface IConfigurationChanger
{
    /// <summary>Stores a change, and waits a few seconds until all nodes and gateways have it.</summary>
    Task<ConfigurationResult> ChangeAsync(ConfigurationChange change);
}

/// <summary>A change of the <see cref="ClusterConfiguration"/>. Repeating it has no further effect.</summary>
[GenerateSerializer, Immutable, Alias("diststore.configurationchange")]
public sealed record ConfigurationChange
{
    /// <summary>The new values of settings, by name. Other settings keep their values.</summary>
    [Id(0)]
    public Dictionary<string, string> Settings { get; init; } = [];

    /// <summary>The tokens to add. If they come from a file, they replace those of earlier files.</summary>
    [Id(1)]
    public AccessToken[] Tokens { get; init; } = [];

    /// <summary>The ids of the tokens to revoke.</summary>
    [Id(2)]
    public string[] Revoked { get; init; } = [];

    /// <summary>The ids of tokens that stay as they are, so that the operator is not locked out.</summary>
    [Id(3)]
    public string[] Kept { get; init; } = [];

    /// <summary>True if the operator has confirmed that the change may evict keys, or stop writes by a quota.</summary>
    [Id(4)]
    public bool AllowsEvictionOrWriteStop { get; init; }

    /// <summary>The name of the operator's token, for the event; null in an open cluster.</summary>
    [Id(5)]
    public string? RequestedBy { get; init; }

    /// <summary>True if the operator has confirmed that a file revokes the tokens that it lacks.</summary>
    [Id(6)]
    public bool AllowsRevocation { get; init; }

    /// <summary>True if the <see cref="Tokens"/> come from a file.</summary>
    [JsonIgnore]
    public bool ReplacesTokens => Tokens.Any(static token => token.IsFromFile);
}

/// <summary>The outcome of a <see cref="ConfigurationChange"/>.</summary>
[GenerateSerializer, Immutable, Alias("diststore.configurationresult")]
public sealed record ConfigurationResult
{
    /// <summary>The reason why nothing was changed, or null.</summary>
    [Id(0)]
    public string? Refusal { get; init; }

    /// <summary>The reason why the outcome is unknown, or null.</summary>
    [Id(1)]
    public string? Doubt { get; init; }

    /// <summary>A line for each effect, and for each token that was skipped or kept.</summary>
    [Id(2)]
    public string[] Changes { get; init; } = [];

    /// <summary>The nodes and gateways that may still use an older configuration.</summary>
    [Id(3)]
    public string[] Unconfirmed { get; init; } = [];
}
