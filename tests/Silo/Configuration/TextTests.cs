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
        Gen.OneOf(";a", "//a"),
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
    [InlineData("History:Prefixes=config/,shop/ # note")]
    [InlineData("History:Prefixes=config/,shop/\t#note")]
    [InlineData("History:Prefixes=config/ # not shop/, for now")]
    [InlineData("History:Prefixes=default # note")]
    [InlineData("Data:MaxBytes=20GiB # note")]
    [InlineData("Redis:EvictableDatabases=1,2 # note")]
    [InlineData("revoked 0123456789abcdef # note")]
    [InlineData("shop read HASH #ticket")]
    [InlineData("shop read HASH shop/ # note")]
    [InlineData(";former admin HASH")]
    [InlineData("//former admin HASH")]
    public void A_comment_in_the_wrong_place_or_form_is_named(string line)
    {
        string text = $"# ours\n{line.Replace("HASH", Named("shop").Hash)}";
        string message = Assert.Throws<ConfigurationException>(() => ConfigurationText.Parse(text)).Message;
        Assert.Matches("^Line 2 is invalid.* comment", message);
    }

    [Theory]
    [InlineData("config/,shop/ # note", "comment")]
    [InlineData("config/,shop/# note", "comment")]
    [InlineData("config/,shop/ ; note", "comment")]
    [InlineData("config/,shop // note", "comment")]
    [InlineData("config/ shop/", "commas")]
    [InlineData("config/;shop/", "commas")]
    [InlineData("user: shop:", "commas")]
    [InlineData("config/\u00A0shop/", "commas")]
    [InlineData("[config/, shop/]", "brackets")]
    [InlineData("config/,shop/\"", "quotes")]
    [InlineData("\u201Cconfig/,shop/\u201D", "quotes")]
    [InlineData("config/,b\uFFFDro/", "UTF-8")]
    [InlineData("config/,shop/\u200B", "invisible")]
    public void Prefixes_that_would_match_no_key_are_refused(string value, string cause) =>
        Assert.Contains(
            cause,
            Assert.Throws<ConfigurationException>(() => ClusterSettings.Normalize("History:Prefixes", value)).Message
        );

    [Theory]
    [InlineData(" config/ , shop/\r", "config/,shop/")]
    [InlineData("default\r", "config/,flags/")]
    [InlineData("$SYS/,C# jobs/,My App/,chat/#ops", "$SYS/,C# jobs/,My App/,chat/#ops")]
    public void Unusual_prefixes_are_understood(string value, string expected) =>
        Assert.Equal(expected, ClusterSettings.Normalize("History:Prefixes", value).Value);

    [Fact]
    public void A_stored_prefix_with_a_comment_stops_neither_a_start_nor_a_change()
    {
        ClusterConfiguration stored = ClusterConfiguration.Empty with
        {
            Settings = new Dictionary<string, string> { ["History:Prefixes"] = "config/,shop/ # note" },
        };
        ClusterConfiguration changed = stored.Apply(ConfigurationText.Parse("Redis:Scripts=false"));
        Assert.Equal(["config/", "shop/ # note"], ClusterSettings.Of(changed).HistoryKeys.Prefixes);
    }

    [Theory]
    [InlineData("-")]
    [InlineData("*-")]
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
