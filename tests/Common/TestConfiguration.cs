using Diststore.Core.Model.Configuration;
using Diststore.Server.Access;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;

namespace Diststore.Tests.Common;

/// <summary>Gives a server tokens and cluster-wide settings, as lines of <c>diststore config apply</c>.</summary>
internal static class TestConfiguration
{
    /// <summary>Returns the line of an access token.</summary>
    public static string Line(string name, string role, string token) =>
        $"{name} {role} {Convert.ToHexStringLower(TokenAuthenticator.HashOf(token))}";

    /// <summary>Makes a server require the tokens of these lines.</summary>
    public static void UseTokens(this ServerOptions options, params string[] lines)
    {
        options.Configuration = new ConfigurationCopy(requiresTokens: true);
        options.Configuration.Change(lines);
    }

    /// <summary>Makes a server require admin tokens like those of <c>Security:Tokens</c>.</summary>
    public static void UseAdminTokens(this ServerOptions options, params string[] tokens) =>
        options.UseTokens([.. tokens.Select(static token => Line(TokenPrincipal.NameOfSettingTokens, "admin", token))]);

    /// <summary>Changes the listed settings. If the lines have tokens, these replace all others.</summary>
    public static void Change(this ConfigurationCopy copy, params string[] lines) =>
        copy.Adopt(copy.Current.With(lines));

    /// <summary>Returns the version that follows from these lines.</summary>
    public static ClusterConfiguration With(this ClusterConfiguration former, params string[] lines) =>
        former.Apply(ConfigurationText.Parse(string.Join('\n', lines)));
}
