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

/// <summary>A right of an access token for the keys with a prefix. A rule only allows, and never forbids.</summary>
/// <param name="Role"><see cref="TokenRole.Read"/> or <see cref="TokenRole.Write"/>.</param>
/// <param name="Prefix">The prefix. It is not empty.</param>
[GenerateSerializer, Immutable, Alias("diststore.tokenrule")]
public sealed record TokenRule(
    [property: Id(0), JsonPropertyName("role")] TokenRole Role,
    [property: Id(1), JsonPropertyName("prefix")] string Prefix
);

/// <summary>An access token, without its secret.</summary>
/// <param name="Name">The owner. Several tokens can have the same owner, for example during a rotation.</param>
/// <param name="Role">The role. With rules, it is the highest of theirs.</param>
/// <param name="Hash">The token's SHA-256, in lower-case hex digits.</param>
/// <param name="Rules">The rules, those for writing first. A token without rules can use all keys.</param>
/// <param name="IsFromFile">True if a file has added the token, so that a later file can remove it.</param>
[GenerateSerializer, Immutable, Alias("diststore.accesstoken"), JsonConverter(typeof(AccessTokenConverter))]
public sealed record AccessToken(
    [property: Id(0)] string Name,
    [property: Id(1)] TokenRole Role,
    [property: Id(2)] string Hash,
    [property: Id(6)] TokenRule[] Rules,
    [property: Id(4)] bool IsFromFile = false
)
{
    /// <summary>The length of an <see cref="Id"/>.</summary>
    public const int IdLength = 8;

    /// <summary>The beginning of the hash. No two tokens of a cluster have the same id.</summary>
    public string Id => Hash[..IdLength];

    /// <summary>Returns this token with these rules, at least one, and with the highest of their roles.</summary>
    public AccessToken With(IEnumerable<TokenRule> rules)
    {
        TokenRule[] all = [.. rules.Distinct().OrderByDescending(static rule => rule.Role)];
        return this with { Role = all[0].Role, Rules = all };
    }

    /// <summary>Returns another of the rules that allows all that a rule allows, or null.</summary>
    public TokenRule? FindWiderRule(TokenRule rule) =>
        Array.Find(Rules, other =>
            other != rule && other.Role >= rule.Role && rule.Prefix.StartsWith(other.Prefix, StringComparison.Ordinal)
        );

    /// <summary>Returns a token with the same rights, but without the rules that have a wider one.</summary>
    public AccessToken WithoutNeedlessRules() =>
        this with
        {
            Rules = Array.FindAll(Rules, rule => FindWiderRule(rule) is null),
        };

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
