using Diststore.Core.Model.Configuration;
using Diststore.Server.Access;
using Diststore.Server.Settings.Cluster;

namespace Diststore.Silo.Tests.Configuration;

/// <summary>Builds changes of admin tokens. The secret of each token is its name.</summary>
internal static class Tokens
{
    public static AccessToken Named(string name) =>
        new(name, TokenRole.Admin, Convert.ToHexStringLower(TokenAuthenticator.HashOf(name)), Rules: []);

    public static ConfigurationChange Create(params string[] names) => new() { Tokens = [.. names.Select(Named)] };

    public static ConfigurationChange Revoke(string name) => new() { Revoked = [Named(name).Id] };

    public static ConfigurationChange FileWith(params string[] names) =>
        ConfigurationText.Parse(string.Join('\n', names.Select(static name => $"{name} admin {Named(name).Hash}")));

    public static string[] Names(this ClusterConfiguration configuration) =>
        [.. configuration.Tokens.Select(static token => token.Name)];

    public static bool Accepts(this ConfigurationCopy copy, string secret) => copy.Tokens.IsAdmin($"Bearer {secret}");
}
