using System.Text;
using Diststore.Core.Concurrency;
using Diststore.Core.Formats;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Access;
using Diststore.Server.Settings.Sections;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Settings.Cluster;

/// <summary>
/// The tokens and the cluster-wide settings in the files of this process. They found a new cluster. Afterwards they
/// count only for a process without <c>Cluster:Join</c>, except that a node revokes a token that has left them.
/// </summary>
internal static partial class LocalConfiguration
{
    private const string FileSetting = "Diststore:Security:TokensFile";

    /// <exception cref="ConfigurationException">A setting or the file of tokens is invalid.</exception>
    public static ConfigurationChange Read(IConfiguration sources, SecurityOptions security, List<string> warnings)
    {
        ConfigurationChange file = security.TokensFile is { } path ? ReadFile(path, warnings) : new();
        foreach (string name in ClusterSettings.Default.Values.Keys)
        {
            IConfigurationSection setting = sources.GetSection($"Diststore:{name}");
            if (setting.Exists())
            {
                string value = setting.Value
                    ?? string.Join(',', setting.GetChildren().Select(static item => item.Value));
                file.Settings[name] = ClusterSettings.Normalize(name, value).Value;
            }
        }

        IEnumerable<AccessToken> ofSetting = security.Tokens?.Select(ToAdminToken) ?? [];
        return file with { Tokens = [.. ofSetting.UnionBy(file.Tokens, static token => token.Hash)] };
    }

    /// <summary>Returns a warning for each local value that has no effect, because the cluster has another.</summary>
    public static IEnumerable<string> Compare(ConfigurationChange local, ConfigurationCopy cluster)
    {
        if (!cluster.FirstRead.IsCompleted)
        {
            yield break;
        }

        foreach ((string name, string value) in local.Settings.Except(cluster.Settings.Values))
        {
            string used = cluster.Settings.Values[name];
            yield return $"its own settings have {name}={value}, but the cluster uses '{used}'; "
                + $"remove the setting there, or run: diststore config set {name} '{value}'";
        }

        ClusterConfiguration current = cluster.Current;
        AccessToken[] unused =
        [
            .. local
                .Tokens.Select(AsExported)
                .Except(current.Tokens.Select(AsExported))
                .ExceptBy(current.Revoked, static token => token.Id),
        ];
        if (unused.Length > 0)
        {
            yield return $"its own settings have tokens that the cluster lacks, such as {unused[0]}; "
                + "copy those of 'diststore config export' there, or run 'diststore config apply FILE' with all tokens";
        }

        if (Array.Find(current.Tokens, token => local.Revoked.Contains(token.Id)) is { } valid)
        {
            yield return $"its own file revokes the token {valid}, but the cluster accepts it; "
                + "run 'diststore token revoke'";
        }
    }

    public static void LogChanges(ConfigurationChange local, ConfigurationCopy cluster, string process, ILogger logger)
    {
        var logFilter = new RetryLog();
        ClusterConfiguration? logged = null;
        cluster.Changed += () =>
        {
            lock (logFilter)
            {
                ClusterConfiguration current = cluster.Current;
                foreach (string change in ConfigurationRules.Describe(new(), logged ?? current, current))
                {
                    LogChanged(logger, change);
                }

                logged = current;
                foreach (string warning in Compare(local, cluster).Where(logFilter.OnFailure))
                {
                    LogWarning(logger, process, warning);
                }
            }
        };
    }

    private static AccessToken AsExported(AccessToken token) => token.WithoutNeedlessRules() with { IsFromFile = true };

    private static AccessToken ToAdminToken(string secret)
    {
        string hash = Convert.ToHexStringLower(TokenAuthenticator.HashOf(secret));
        return new AccessToken(TokenPrincipal.NameOfSettingTokens, TokenRole.Admin, hash, Rules: [], IsFromFile: true);
    }

    private static ConfigurationChange ReadFile(string path, List<string> warnings)
    {
        byte[] content = ConfigFile.ReadSecret(FileSetting, path, ConfigurationText.MaxBytes, warnings);
        try
        {
            ConfigurationChange file = ConfigurationText.Parse(TextBytes.Decode(content, Encoding.UTF8));
            ConfigurationException.ThrowIf(file.Tokens.Length == 0, "It has no token.");
            return file;
        }
        catch (ConfigurationException exception)
        {
            throw new ConfigurationException($"{FileSetting} names {path}. {exception.Message}");
        }
    }

    [LoggerMessage(1026, LogLevel.Information, "The cluster's configuration has changed: {Change}")]
    private static partial void LogChanged(ILogger logger, string change);

    [LoggerMessage(1025, LogLevel.Warning, "{Process}: {Warning}")]
    private static partial void LogWarning(ILogger logger, string process, string warning);
}
