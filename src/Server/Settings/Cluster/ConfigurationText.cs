using System.Security.Cryptography;
using System.Text;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Access;
using Diststore.Server.Formats;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Cluster;

/// <summary>
/// The file of <c>diststore config apply</c>. Its lines are <c>SETTING=VALUE</c>, <c>revoked ID</c>, and for a token
/// <c>NAME ROLE SHA256 [PREFIX [ROLE PREFIX]...]</c>. A comment is a line that begins with #.
/// <c>Security:TokensFile</c> is the same.
/// </summary>
public static class ConfigurationText
{
    /// <summary>The maximum length of a file, with its comments.</summary>
    public const int MaxBytes = 200 * 1024;

    /// <exception cref="ConfigurationException">A line is invalid. The message does not quote it.</exception>
    public static ConfigurationChange Parse(string text)
    {
        Dictionary<string, string> settings = [];
        List<AccessToken> tokens = [];
        List<string> revoked = [];
        foreach (
            (int index, string line) in text.TrimStart('\uFEFF')
                .Split(["\r\n", "\r", "\n"], StringSplitOptions.None)
                .Index()
        )
        {
            try
            {
                AddLine(line.Trim());
            }
            catch (ConfigurationException exception)
            {
                throw new ConfigurationException($"Line {index + 1} is invalid. {exception.Message}");
            }
        }

        return new ConfigurationChange
        {
            Settings = settings,
            Tokens = [.. tokens],
            Revoked = [.. revoked],
        };

        void AddLine(string line)
        {
            // Without separators, Split splits at any white space.
            string[] fields = line.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
            if (fields.Length == 0 || line[0] == '#')
            {
                return;
            }

            ConfigurationException.ThrowIf(EnvFileRemains.HasComment(line), EnvFileRemains.CommentProblem);
            ConfigurationException.ThrowIf(
                BeginsLikeComment(line),
                "A comment begins with #. If ; or // begins a token's name, percent-encode it."
            );
            if (fields is ["revoked", var id])
            {
                ConfigurationRules.CheckId(id);
                revoked.Add(id);
            }
            else if (fields.Length >= 3 && !IsSetting(fields) && RoleNames.Parse(fields[1]) is { } role)
            {
                AccessToken token = ParseToken(fields, role);
                ConfigurationException.ThrowIf(tokens.Exists(other => other.Hash == token.Hash), "It repeats a token.");
                tokens.Add(token);
            }
            else if (line.Split('=', 2, StringSplitOptions.TrimEntries) is [var name, var value])
            {
                KeyValuePair<string, string> setting = ClusterSettings.Normalize(name, value);
                ConfigurationException.ThrowIf(settings.ContainsKey(setting.Key), "It repeats a setting.");
                settings.Add(setting.Key, setting.Value);
            }
            else
            {
                throw new ConfigurationException(
                    "It must be 'NAME metrics|read|write|admin SHA256 [PREFIX]', 'revoked ID' or 'SETTING=VALUE'."
                );
            }
        }
    }

    /// <summary>Returns the lines of a file that <see cref="Parse"/> accepts.</summary>
    public static string Format(ClusterConfiguration configuration)
    {
        var text = new StringBuilder();
        foreach ((string name, string value) in ClusterSettings.Of(configuration).Values)
        {
            text.Append($"{name}={value}\n");
        }

        // A new cluster would refuse a needless rule, for example when it is restored from a backup.
        foreach (AccessToken token in configuration.Tokens.Select(static token => token.WithoutNeedlessRules()))
        {
            string[] rules =
            [
                .. token.Rules.SelectMany(static rule =>
                    (string[])[RoleNames.Of(rule.Role), rule.Prefix is "-" ? "%2D" : AuditLog.Encode(rule.Prefix)]
                ),
            ];
            text.AppendJoin(' ', [EncodeName(token.Name), RoleNames.Of(token.Role), token.Hash, .. rules.Skip(1)])
                .Append('\n');
        }

        foreach (string id in configuration.Revoked)
        {
            text.Append($"revoked {id}\n");
        }

        return text.ToString();
    }

    // If such a line were a token, it would stay valid although the operator has commented it out.
    private static bool BeginsLikeComment(string text) => text is [';', ..] or ['/', '/', ..];

    private static string EncodeName(string name) =>
        BeginsLikeComment(name) ? Uri.EscapeDataString(name) : AuditLog.EncodeName(name);

    // The value of a setting can have spaces, and the name of a token can have an equals sign.
    private static bool IsSetting(string[] fields) =>
        fields[0].Contains('=') && fields[2].Length != 2 * SHA256.HashSizeInBytes;

    private static AccessToken ParseToken(string[] fields, TokenRole role)
    {
        var token = new AccessToken(
            Uri.UnescapeDataString(fields[0]),
            role,
            fields[2].ToLowerInvariant(),
            Rules: [],
            IsFromFile: true
        );
        if (fields.Length > 3)
        {
            token = token.With(fields[3..].Prepend(fields[1]).Chunk(2).Select(ParseRule));
        }

        ConfigurationRules.Check(token);
        return token;
    }

    private static TokenRule ParseRule(string[] fields)
    {
        if (fields is not [var name, var encoded] || RoleNames.Parse(name) is not { } role)
        {
            throw new ConfigurationException("After the prefix, only pairs of read|write and a prefix may follow.");
        }

        // These are the remains of sha256sum, quotes and a pattern.
        ConfigurationException.ThrowIf(
            encoded is "-" or ['"' or '\'' or '*', ..] or [.., '*'],
            "A prefix has no quotes and no *, and no - may follow the hash. If you mean that, percent-encode it."
        );
        string? prefix = null;
        bool isValid =
            HeaderText.IsVisibleAscii(encoded)
            && PercentDecoder.TryDecode(encoded, plusIsSpace: false, "the prefix", out prefix, out _);
        ConfigurationException.ThrowIf(!isValid, "The prefix must be percent-encoded.");
        return new TokenRule(role, prefix!);
    }
}
