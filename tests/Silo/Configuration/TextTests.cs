using CsCheck;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Tests.Common;
using static Diststore.Silo.Tests.Configuration.Tokens;

namespace Diststore.Silo.Tests.Configuration;

/// <summary>The file of <c>config export</c>, <c>config apply</c> and <c>Security:TokensFile</c>.</summary>
public sealed class TextTests
{
    private static readonly Gen<string> Word = Gen.OneOf("-", "revoked", "a read b", "%20", "Data:MaxBytes=1", "a*");

    private static readonly Gen<string> Name = Gen.OneOf(
        Word,
        Gen.String[Gen.Char[' ', '~'], 1, 8].Where(static name => name[0] != '#')
    );

    private static readonly Gen<string> Prefix = Gen.OneOf(
        Word,
        Gen.String[Gen.OneOf(Gen.Char["-#*\"'% /+=\n\r\uFEFF\u2028漢"], Gen.Char['\u0001', '\u07FF']), 1, 6]
    );

    private static readonly Gen<TokenRule> Rule = Gen.Select(
        Gen.OneOf(TokenRole.Read, TokenRole.Write),
        Prefix,
        static (role, prefix) => new TokenRule(role, prefix)
    );

    [Fact]
    public void Any_export_is_read_back_unchanged() =>
        Gen.Select(Name, Rule.Array[0, 3], Word.Where(static word => word is not "a*"))
            .Sample(
                static (name, rules, history) =>
                {
                    AccessToken token = Named("secret") with { Name = name, IsFromFile = true };
                    ClusterConfiguration stored = ClusterConfiguration.Empty.Apply(
                        new ConfigurationChange
                        {
                            Tokens = [rules is [] ? token : token.With(rules).WithoutNeedlessRules()],
                            Settings = new() { ["History:Prefixes"] = history },
                        }
                    );

                    ConfigurationChange file = ConfigurationText.Parse(ConfigurationText.Format(stored));

                    Assert.Equal(stored.Tokens, file.Tokens);
                    Assert.Equal(stored.Settings, ClusterConfiguration.Empty.Apply(file).Settings);
                },
                iter: LongRun.Inputs(500)
            );

    [Fact]
    public void A_carriage_return_ends_a_comment() =>
        Assert.Single(ConfigurationText.Parse("# ours\rRedis:Scripts=false\r").Settings);

    [Theory]
    [InlineData("-")]
    [InlineData("*-")]
    [InlineData("#ticket")]
    [InlineData("\"shop/\"")]
    [InlineData("'shop/'")]
    [InlineData("shop/*")]
    [InlineData("shop/ write orders/*")]
    public void A_word_after_a_hash_that_is_hardly_meant_as_a_prefix_is_refused(string word)
    {
        string line = $"shop read {Named("shop").Hash} {word}";
        Assert.Contains(
            "percent-encode",
            Assert.Throws<ConfigurationException>(() => ConfigurationText.Parse(line)).Message
        );
    }
}
