using System.Text.Json.Serialization;

namespace Diststore.Core.Model.Configuration;

/// <summary>The rights of an access token. Each role includes those before it.</summary>
public enum TokenRole
{
    /// <summary>Reads metrics, and nothing else.</summary>
    Metrics = 0,

    /// <summary>Reads values, lists keys, watches changes, and reads the cluster's state.</summary>
    Read = 1,

    /// <summary>Writes and deletes keys, local-only ones too.</summary>
    Write = 2,

    /// <summary>Changes the roles of the masters and the configuration, and creates backups.</summary>
    Admin = 3,
}

/// <summary>A right of an access token for the keys with a prefix.</summary>
/// <param name="Role"><see cref="TokenRole.Read"/> or <see cref="TokenRole.Write"/>.</param>
/// <param name="Prefix">The prefix. It is not empty.</param>
[GenerateSerializer, Immutable, Alias("diststore.tokenrule")]
public sealed record TokenRule(
    [property: Id(0), JsonPropertyName("role")] TokenRole Role,
    [property: Id(1), JsonPropertyName("prefix")] string Prefix
);

/// <summary>An access token, without its secret.</summary>
/// <param name="Name">The owner. Several tokens can have the same owner, for example during a rotation.</param>
/// <param name="Role">The role. With rules, it is that of the first one, and no other has a higher one.</param>
/// <param name="Hash">The token's SHA-256, in lower-case hex digits.</param>
/// <param name="Prefix">The prefix of the first rule; null for a token without rules, which can use all keys.</param>
/// <param name="IsFromFile">True if a file has added the token, so that a later file can remove it.</param>
/// <param name="MoreRules">The further rules, or null.</param>
[GenerateSerializer, Immutable, Alias("diststore.accesstoken")]
public sealed record AccessToken(
    [property: Id(0), JsonPropertyName("name")] string Name,
    [property: Id(1), JsonPropertyName("role")] TokenRole Role,
    [property: Id(2), JsonPropertyName("hash")] string Hash,
    [property: Id(3), JsonPropertyName("prefix")] string? Prefix = null,
    [property: Id(4), JsonPropertyName("fromFile")] bool IsFromFile = false,
    [property: Id(5), JsonPropertyName("moreRules")] TokenRule[]? MoreRules = null
)
{
    /// <summary>The length of an <see cref="Id"/>.</summary>
    public const int IdLength = 8;

    /// <summary>The beginning of the hash. No two tokens of a cluster have the same id.</summary>
    [JsonIgnore]
    public string Id => Hash[..IdLength];

    /// <summary>All rules.</summary>
    [JsonIgnore]
    public TokenRule[] Rules => Prefix is null ? [] : [new(Role, Prefix), .. MoreRules ?? []];

    /// <summary>Returns this token with these rules, at least one, in place of its role and its prefix.</summary>
    public AccessToken With(IEnumerable<TokenRule> rules)
    {
        TokenRule[] all = [.. rules.Distinct().OrderByDescending(static rule => rule.Role)];
        return this with { Role = all[0].Role, Prefix = all[0].Prefix, MoreRules = all.Length > 1 ? all[1..] : null };
    }

    /// <summary>Compares all members, including the rules.</summary>
    public bool Equals(AccessToken? other) =>
        other is not null
        && (Name, Role, Hash, IsFromFile) == (other.Name, other.Role, other.Hash, other.IsFromFile)
        && Rules.SequenceEqual(other.Rules);

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(Hash);

    /// <summary>Leaves out the hash, because a reader of the log could test guesses of a weak token with it.</summary>
    public override string ToString() => $"{Name} ({Role.ToString().ToLowerInvariant()})";
}
