using System.Text.Json.Nodes;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Configuration;
using Diststore.Tests.Common;

namespace Diststore.Silo.Tests.Frozen;

/// <summary>Reads the cluster's configuration, as a node of the frozen release has saved it.</summary>
public sealed class ConfigurationTests
{
    /// <summary>Has a token of each role, and gives each setting another value than its default.</summary>
    internal static ClusterConfiguration Sample { get; } =
        new(
            new ConfigurationVersion(Generation: 3, Number: 7),
            [
                new("prometheus", TokenRole.Metrics, new string('1', 64), Rules: []),
                new("reports", TokenRole.Read, new string('2', 64), Rules: []),
                new(
                    "shop",
                    TokenRole.Write,
                    new string('3', 64),
                    [new(TokenRole.Write, "shop/"), new(TokenRole.Read, "flags/")]
                ),
                new("admin", TokenRole.Admin, new string('4', 64), Rules: [], IsFromFile: true),
            ],
            Revoked: ["55555555"],
            new Dictionary<string, string>
            {
                ["Masters:MinInSync"] = "2",
                ["Masters:RestartGrace"] = "00:00:07",
                ["Masters:TombstoneRetention"] = "02:00:00",
                ["Masters:IdempotencyRetention"] = "00:03:00",
                ["Data:MaxBytes"] = "20 GiB",
                ["Redis:EvictableDatabases"] = "1,2",
                ["Redis:AllowFlush"] = "true",
                ["Redis:Scripts"] = "false",
                ["History:Prefixes"] = "a/,b/",
            }
        );

    public ConfigurationTests()
    {
        if (FrozenFiles.IsRecording)
        {
            new ConfigurationFile(Directory.CreateDirectory(FrozenFiles.PathOf("configuration")).FullName).Save(
                new(Sample, new CopyOrigin(["a:12111"]))
            );
        }
    }

    [Theory]
    [MemberData(nameof(FrozenFiles.Releases), MemberType = typeof(FrozenFiles))]
    public void The_file_is_read_whole_and_written_on(string release)
    {
        using TempDirectory copy = FrozenFiles.Copy("configuration", release);
        var file = new ConfigurationFile(copy.Path);
        (ClusterConfiguration read, CopyOrigin origin) = file.Read()!;
        AssertIsSample(read, release);

        file.Save(new(read with { Revoked = [.. read.Revoked, "66666666"] }, origin));
        Assert.Equal(["55555555", "66666666"], file.Read()!.Configuration.Revoked);
    }

    [Fact]
    public void The_tokens_are_written_as_they_were_frozen()
    {
        using TempDirectory copy = FrozenFiles.Copy("configuration");
        var file = new ConfigurationFile(copy.Path);

        Assert.Equal(TokensIn(File.ReadAllBytes(file.FilePath)), TokensIn(Sample.ToJson()));

        static string TokensIn(byte[] json) => JsonNode.Parse(json)!["tokens"]!.ToJsonString();
    }

    [Theory]
    [MemberData(nameof(FrozenFiles.Complete), MemberType = typeof(FrozenFiles))]
    public void The_listed_tokens_are_read_and_written_alike(string release)
    {
        string[] ids = ["33333333", "44444444"];
        if (FrozenFiles.IsRecording && release == FrozenFiles.Release)
        {
            string folder = Directory.CreateDirectory(FrozenFiles.PathOf("listed-tokens")).FullName;
            new ConfigurationFile(folder).SaveListedTokens(ids);
        }

        using TempDirectory copy = FrozenFiles.Copy("listed-tokens", release);
        string frozen = File.ReadAllText(copy["listed-tokens"]);
        var file = new ConfigurationFile(copy.Path);
        Assert.Equal(ids, file.ReadListedTokens());

        file.SaveListedTokens(ids);
        Assert.Equal(frozen, File.ReadAllText(copy["listed-tokens"]));
    }

    internal static void AssertIsSample(ClusterConfiguration read, string release)
    {
        // The first release had neither further rules nor histories.
        bool isFirst = release == FrozenFiles.FirstRelease;
        Assert.Equal(Sample.Version, read.Version);
        Assert.Equal(
            Sample.Tokens.Select(token => isFirst ? token with { Rules = [.. token.Rules.Take(1)] } : token),
            read.Tokens
        );
        Assert.Equal(Sample.Revoked, read.Revoked);
        Assert.Equal(Enum.GetValues<TokenRole>(), read.Tokens.Select(static token => token.Role));

        // A node ignores a setting that it does not know. So a renamed one would silently get its default.
        Assert.Equal(
            Sample.Settings.Where(setting => !isFirst || setting.Key != "History:Prefixes").ToDictionary(),
            ClusterSettings.Of(read).Values.Except(ClusterSettings.Default.Values).ToDictionary()
        );
    }
}
