using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Access;
using Diststore.Server.Formats;

namespace Diststore.Server.Settings.Cluster;

/// <summary>Changes, validates and serializes a <see cref="ClusterConfiguration"/>.</summary>
public static partial class ConfigurationRules
{
    private const int MaxNameLength = 64;
    private const int MaxRules = 16;

    // A script that hashes an unset variable by mistake writes this hash.
    private static readonly string EmptyTokenHash = Convert.ToHexStringLower(SHA256.HashData([]));

    /// <summary>Returns the next version, or the same object if the change has no effect.</summary>
    /// <exception cref="ConfigurationException">The change, or the configuration after it, is invalid.</exception>
    public static ClusterConfiguration Apply(this ClusterConfiguration former, ConfigurationChange change)
    {
        Array.ForEach(change.Tokens, Check);
        Array.ForEach(change.Revoked, CheckId);
        string[] revoked = RevokedAfter(former, change);
        ConfigurationException.ThrowIf(
            change.Tokens.Any(token => !token.IsFromFile && revoked.Contains(token.Id)),
            "This token was revoked. Choose another token."
        );
        ClusterConfiguration next = former with
        {
            Tokens = [.. TokensAfter(former, change).Where(token => !revoked.Contains(token.Id))],
            Revoked = [.. revoked.TakeLast(ClusterConfiguration.MaxRevoked)],
            Settings = SettingsAfter(former, change),
        };
        if (next.ToJson().SequenceEqual(former.ToJson()))
        {
            return former;
        }

        foreach (AccessToken token in next.Tokens.Where(token => HasNewRules(token, former)))
        {
            CheckEachRuleHasEffect(token);
        }

        bool losesAdmin = former.Tokens.Any(IsAdmin) && !next.Tokens.Any(IsAdmin);
        bool becomesOpen = former.Tokens.Length > 0 && next.Tokens.Length == 0;
        ConfigurationException.ThrowIf(
            losesAdmin || becomesOpen,
            "No admin token would remain. Add a new one first; a token that was revoked or replaced does not count."
        );
        next = next with { Version = former.Version with { Number = NumberAfter(former.Version.Number) } };
        Check(next);
        return next;
    }

    /// <summary>Adds an admin token for root, and lists it in <see cref="ClusterConfiguration.Recovered"/>.</summary>
    /// <exception cref="ConfigurationException">The hash, or the configuration with it, is invalid.</exception>
    public static ClusterConfiguration Recover(this ClusterConfiguration former, string hash)
    {
        var token = new AccessToken("admin", TokenRole.Admin, hash, Rules: []);
        ClusterConfiguration next = former.Apply(new ConfigurationChange { Tokens = [token] });
        if (next == former)
        {
            return former;
        }

        IEnumerable<string> valid = former.Tokens.Select(static other => other.Id).Intersect(former.Recovered ?? []);
        next = next with { Recovered = [.. valid, token.Id] };
        Check(next);
        return next;
    }

    /// <summary>Returns a higher number, and at least the Unix time in milliseconds.</summary>
    public static long NumberAfter(long number) =>
        Math.Max(number + 1, TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds());

    /// <summary>Returns a line for each effect of a change, and for each token that it has skipped or kept.</summary>
    public static string[] Describe(ConfigurationChange change, ClusterConfiguration former, ClusterConfiguration next)
    {
        var settings = ClusterSettings.Of(next).Values.Except(ClusterSettings.Of(former).Values);
        var skipped = change.Tokens.Where(token => next.Revoked.Contains(token.Id));
        var kept = next.Tokens.Where(token => IsRemovedBy(change, token));
        int unknown = next
            .Revoked.Except(former.Revoked)
            .Except(former.Tokens.Select(static token => token.Id))
            .Count();
        string[] noted = unknown > 0 ? [$"noted the ids of {unknown} revoked tokens"] : [];
        return
        [
            .. settings.Select(static setting => $"set {setting.Key}={setting.Value}"),
            .. former.Tokens.Except(next.Tokens).Select(static token => $"removed the token {token}"),
            .. next.Tokens.Except(former.Tokens).Select(static token => $"added the token {token}"),
            .. noted,
            .. skipped.Select(static token => $"skipped the token {token}, because it was revoked"),
            .. kept.Select(static token => $"kept the token {token}, because this command or machine uses it"),
        ];
    }

    /// <summary>Compares the tokens, the revocations and the settings, in any order.</summary>
    public static bool HasSameContent(this ClusterConfiguration one, ClusterConfiguration other) =>
        ConfigurationText.Format(one).Split('\n').ToHashSet().SetEquals(ConfigurationText.Format(other).Split('\n'));

    /// <summary>Returns the form in which the voters and the nodes store a configuration.</summary>
    public static byte[] ToJson(this ClusterConfiguration configuration) =>
        JsonSerializer.SerializeToUtf8Bytes(configuration, Json.Default.ClusterConfiguration);

    /// <summary>Reads the result of <see cref="ToJson"/>.</summary>
    /// <exception cref="JsonException">The bytes are damaged.</exception>
    public static ClusterConfiguration FromJson(ReadOnlySpan<byte> json) =>
        JsonSerializer.Deserialize(json, Json.Default.ClusterConfiguration) ?? throw new JsonException();

    /// <summary>Validates a whole configuration.</summary>
    /// <exception cref="ConfigurationException">It is invalid.</exception>
    public static void Check(ClusterConfiguration configuration)
    {
        Array.ForEach(configuration.Tokens, Check);
        ConfigurationException.ThrowIf(
            configuration.Tokens.CountBy(static token => token.Id).Any(static id => id.Value > 1),
            "Two tokens would have the same id. Choose another token."
        );
        ConfigurationException.ThrowIf(
            ClusterSettings.Of(configuration) is { EvictableDatabases.Count: > 0, DataMaxBytes: 0 },
            "Redis:EvictableDatabases needs a quota in Data:MaxBytes."
        );
        ConfigurationException.ThrowIf(
            configuration.ToJson().Length > ClusterConfiguration.MaxBytes,
            $"The configuration would exceed {ClusterConfiguration.MaxBytes} bytes. Use fewer tokens."
        );
    }

    /// <summary>Throws <see cref="ConfigurationException"/> if an access token is invalid.</summary>
    public static void Check(AccessToken token)
    {
        ConfigurationException.ThrowIf(
            token.Name.Length is 0 or > MaxNameLength || !HeaderText.IsVisibleAscii(token.Name) || token.Name[0] == '#',
            $"A token's name has 1 to {MaxNameLength} visible ASCII characters, and no # in front."
        );
        ConfigurationException.ThrowIf(
            !IsHex(token.Hash, 2 * SHA256.HashSizeInBytes),
            "A token's SHA-256 has 64 hex digits."
        );
        ConfigurationException.ThrowIf(token.Hash == EmptyTokenHash, "This is the SHA-256 of an empty token.");
        ConfigurationException.ThrowIf(
            token.Rules.Any(static rule => rule.Prefix is "" || rule.Role is not (TokenRole.Read or TokenRole.Write)),
            "A prefix must not be empty, and is only for the roles read and write."
        );
        ConfigurationException.ThrowIf(token.Rules.Length > MaxRules, $"A token has at most {MaxRules} rules.");
    }

    internal static void CheckId(string id) =>
        ConfigurationException.ThrowIf(
            !IsHex(id, AccessToken.IdLength),
            $"A token's id has {AccessToken.IdLength} lower-case hex digits."
        );

    private static bool IsHex(string text, int length) => text.Length == length && text.All(char.IsAsciiHexDigitLower);

    private static bool IsAdmin(AccessToken token) => token.Role == TokenRole.Admin;

    // A stored token must keep working whatever its rules are, and so must the file that has added it.
    private static bool HasNewRules(AccessToken token, ClusterConfiguration former) =>
        !former.Tokens.Any(other => other.Hash == token.Hash && other.Rules.ToHashSet().SetEquals(token.Rules));

    // In Consul, the longest prefix decides. So its users would take a needless rule for a restriction.
    private static void CheckEachRuleHasEffect(AccessToken token)
    {
        foreach (TokenRule rule in token.Rules)
        {
            string refusal = $"In the token {token.Name}, the rule {Quote(rule)} has no effect, because";
            if (token.FindWiderRule(rule) is { } wider)
            {
                throw new ConfigurationException(
                    $"{refusal} {Quote(wider)} allows that already, and no rule takes a right away. "
                        + "Remove the rule, or replace the wider one with narrower prefixes."
                );
            }

            ConfigurationException.ThrowIf(rule.Prefix.Contains('\0'), $"{refusal} no key has the character NUL.");
        }

        static string Quote(TokenRule rule) => $"'{RoleNames.Of(rule.Role)} {AuditLog.Encode(rule.Prefix)}'";
    }

    private static bool IsRemovedBy(ConfigurationChange change, AccessToken token)
    {
        bool isReplaced = token.IsFromFile && change.ReplacesTokens;
        bool isListed = change.Tokens.Any(other => other.Hash == token.Hash);
        return change.Revoked.Contains(token.Id) || (isReplaced && !isListed);
    }

    // Ids that this cluster has never seen come first. Otherwise an old file could push recent ids out of a full list.
    private static string[] RevokedAfter(ClusterConfiguration former, ConfigurationChange change)
    {
        var removed = former.Tokens.Where(token => IsRemovedBy(change, token)).Select(static token => token.Id);
        var unknown = change.Revoked.Except(former.Revoked).Except(former.Tokens.Select(static token => token.Id));
        return [.. unknown, .. former.Revoked, .. removed.Except(change.Kept)];
    }

    // A file can change the name, the role and the rules of a token that a file has added.
    private static IEnumerable<AccessToken> TokensAfter(ClusterConfiguration former, ConfigurationChange change)
    {
        return former.Tokens.Select(Update).UnionBy(change.Tokens, static token => token.Hash);

        AccessToken Update(AccessToken token)
        {
            AccessToken? listed = Array.Find(change.Tokens, other => other.IsFromFile && other.Hash == token.Hash);
            bool mayChange = token.IsFromFile && !change.Kept.Contains(token.Id);
            return mayChange && listed is not null ? listed : token;
        }
    }

    private static Dictionary<string, string> SettingsAfter(ClusterConfiguration former, ConfigurationChange change)
    {
        var changed = change.Settings.Select(static setting => ClusterSettings.Normalize(setting.Key, setting.Value));
        return changed
            .UnionBy(former.Settings, static setting => setting.Key)
            .Except(ClusterSettings.Default.Values)
            .OrderBy(static setting => setting.Key, StringComparer.Ordinal)
            .ToDictionary();
    }

    [JsonSourceGenerationOptions(
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        RespectNullableAnnotations = true,
        RespectRequiredConstructorParameters = true
    )]
    [JsonSerializable(typeof(ClusterConfiguration))]
    private sealed partial class Json : JsonSerializerContext;
}
