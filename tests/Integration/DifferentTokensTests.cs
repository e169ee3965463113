using System.Text.Json.Nodes;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;
using Xunit.Abstractions;

namespace Diststore.Integration.Tests;

/// <summary>The cluster's status while a change of the access tokens spreads.</summary>
[Trait("Category", "long")]
public sealed class DifferentTokensTests(ITestOutputHelper output)
{
    private const string Differ = ": the access tokens differ from those of ";

    private static readonly string Kept = TokenFileFolder.Line("ops", "admin", "one");
    private static readonly string Revoked = TokenFileFolder.Line("shop", "write", "two");

    [Fact]
    public async Task The_status_warns_until_a_token_is_removed_everywhere()
    {
        using var fileOfFirst = new TokenFileFolder(Kept, Revoked);
        using var fileOfSecond = new TokenFileFolder(Revoked, Kept);
        using var fileOfAsked = new TokenFileFolder(Kept, Revoked);
        using var fileOfLast = new TokenFileFolder(Kept, Revoked);
        SiloSettings first = SettingsWith(fileOfFirst);
        SiloSettings second = SettingsWith(fileOfSecond);
        var digests = new Dictionary<string, Func<ulong?>>
        {
            ["node-0"] = first.ToNodeServices().TokensDigest,
            ["node-1"] = second.ToNodeServices().TokensDigest,
        };
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2, tokensDigestOf: name => digests[name]());
        await using TestGateway asked = await StartGatewayAsync(nodes, "asked", fileOfAsked);
        await using TestGateway last = await StartGatewayAsync(nodes, "last", fileOfLast);
        asked.UseToken("one");
        await WaitForAsync(expected: null);

        fileOfFirst.Replace(Kept);
        await WaitForAsync($"node-0{Differ}node-1, gateway asked, gateway last");

        // The gateway that is asked knows the other one only from its reports to the nodes.
        fileOfSecond.Replace(Kept);
        fileOfAsked.Replace(Kept);
        await WaitForAsync($"gateway last{Differ}node-0, node-1, gateway asked");

        fileOfLast.Replace(Kept);
        await WaitForAsync(expected: null);

        Task WaitForAsync(string? expected) =>
            Eventually.TrueAsync(() => FindProblemAsync(expected), Eventually.Timeout);

        async Task<string?> FindProblemAsync(string? expected)
        {
            // The test's nodes have no HTTP host, which would watch the files.
            first.TokensFile!.Reload(TimeProvider.System);
            second.TokensFile!.Reload(TimeProvider.System);
            Response response = await asked.GetAsync("/v1/cluster");
            if (response.Status != 200)
            {
                return response.Body;
            }

            Assert.DoesNotContain("digest", response.Body, StringComparison.OrdinalIgnoreCase);
            Assert.DoesNotContain($"{first.TokensDigest}", response.Body, StringComparison.Ordinal);
            JsonNode status = JsonNode.Parse(response.Body)!;
            bool showsAll =
                status["gateways"]!.AsArray().Count == 2
                && status["nodes"]!.AsArray().Count(static node => (bool)node!["reachable"]!) == 2;
            IEnumerable<string> warnings = status["warnings"]!.AsArray().GetValues<string>();
            string? warning = warnings.SingleOrDefault(static text => text.Contains(Differ, StringComparison.Ordinal));
            return showsAll && warning?.Split(", so")[0] == expected ? null : response.Body;
        }
    }

    private static SiloSettings SettingsWith(TokenFileFolder tokens)
    {
        var settings = new Dictionary<string, string?> { ["Diststore:Security:TokensFile"] = tokens.File };
        return SiloSettings.Read(new ConfigurationBuilder().AddInMemoryCollection(settings).Build(), 1)[0];
    }

    private static Task<TestGateway> StartGatewayAsync(TestNodes nodes, string name, TokenFileFolder tokens) =>
        TestGateway.StartAsync(nodes, ("Node:Name", name), ("Security:TokensFile", tokens.File));
}
