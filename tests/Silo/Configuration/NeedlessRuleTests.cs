using System.Text;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Configuration;
using static Diststore.Silo.Tests.Configuration.Tokens;

namespace Diststore.Silo.Tests.Configuration;

/// <summary>Rules of a token that have no effect, because another rule allows the same or more.</summary>
public sealed class NeedlessRuleTests
{
    private const string Misleading = "write config/ read config/prod/";

    private static readonly ClusterConfiguration Founded = ClusterConfiguration.Empty.Apply(FileWith("admin"));

    // As release 0.4 has stored it.
    private static readonly ClusterConfiguration Stored = ConfigurationRules.FromJson(
        Encoding.UTF8.GetBytes(
            $$$"""
            {"version":{"generation":7,"number":2},"revoked":[],"settings":{},"tokens":[
            {"name":"admin","role":3,"hash":"{{{Named("admin").Hash}}}","fromFile":true},
            {"name":"shop","role":2,"hash":"{{{Named("shop").Hash}}}","prefix":"config/","fromFile":true,
            "moreRules":[{"role":1,"prefix":"config/prod/"}]}]}
            """
        )
    );

    [Theory]
    [InlineData(Misleading, "'read config/prod/' has no effect, because 'write config/'")]
    [InlineData("read a/b/ read x/ write a", "'read a/b/' has no effect, because 'write a'")]
    [InlineData("read a/ write a/", "'read a/' has no effect, because 'write a/'")]
    [InlineData("read a/b/ read a/", "'read a/b/' has no effect, because 'read a/'")]
    [InlineData("write a/ write a/%0A", "'write a/%0A' has no effect, because 'write a/'")]
    public void A_new_token_is_refused_from_a_file_and_from_a_command(string rules, string reason)
    {
        ConfigurationChange file = File(rules);
        ConfigurationChange command = new() { Tokens = [file.Tokens[1] with { IsFromFile = false }] };

        Assert.Contains(reason, RefusalOf(() => Founded.Apply(file)));
        Assert.Contains(reason, RefusalOf(() => Founded.Apply(command)));
    }

    [Fact]
    public void A_prefix_that_no_key_can_have_is_refused()
    {
        ConfigurationChange command = new() { Tokens = [Named("shop").With([new(TokenRole.Read, "a\0")])] };

        Assert.Contains("'read a%00' has no effect, because no key", RefusalOf(() => Founded.Apply(command)));
    }

    [Fact]
    public void A_tokens_file_cannot_found_a_cluster_with_such_a_token()
    {
        FoundingOffer offer = new("a", RequiresTokens: true, File(Misleading), Saved: null);

        Assert.Contains("has no effect", RefusalOf(() => ConfigurationBootstrap.Decide([offer])));
        Assert.Equal(Stored.Tokens, ConfigurationBootstrap.Decide([offer with { Saved = Stored }]).Tokens);
    }

    [Theory]
    [InlineData("read config/ write config/dev/")]
    [InlineData("write config/ read config")]
    [InlineData("write a/ write a/ read b/")]
    public void Rules_that_each_add_a_right_are_accepted(string rules) =>
        Assert.Equal(2, Founded.Apply(File(rules)).Tokens[1].Rules.Length);

    [Fact]
    public void A_stored_token_stays_through_other_changes_and_through_its_own_file()
    {
        ConfigurationRules.Check(Stored);

        Assert.Same(Stored, Stored.Apply(File(Misleading)));
        Assert.Same(Stored, Stored.Apply(File("read config/prod/ write config/")));
        Assert.Equal(Stored.Tokens, Stored.Apply(Create("other")).Tokens[..2]);
        Assert.Equal(["admin"], Stored.Apply(Revoke("shop")).Apply(File(Misleading)).Names());
    }

    [Fact]
    public void A_file_cannot_add_such_a_rule_to_a_stored_token()
    {
        ClusterConfiguration former = Founded.Apply(File("write config/"));

        Assert.Contains("has no effect", RefusalOf(() => former.Apply(File(Misleading))));
    }

    [Fact]
    public void An_export_brings_the_rights_of_a_stored_token_to_a_new_cluster_and_to_its_own()
    {
        ConfigurationChange export = ConfigurationText.Parse(ConfigurationText.Format(Stored));
        KeyRights rights = KeyRights.Of(Stored.Tokens[1].Rules);

        Assert.Equal(rights, KeyRights.Of(Founded.Apply(export).Tokens[1].Rules));
        Assert.Equal(rights, KeyRights.Of(Stored.Apply(export).Tokens[1].Rules));
    }

    private static ConfigurationChange File(string rules)
    {
        string[] parts = rules.Split(' ', 2);
        return ConfigurationText.Parse(
            $"admin admin {Named("admin").Hash}\nshop {parts[0]} {Named("shop").Hash} {parts[1]}"
        );
    }

    private static string RefusalOf(Action change) => Assert.Throws<ConfigurationException>(change).Message;
}
