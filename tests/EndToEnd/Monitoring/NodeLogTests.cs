using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>The log that an operator reads after a fault.</summary>
public sealed class NodeLogTests
{
    // A busy machine causes some warnings. A category that logs each failed call or probe causes hundreds.
    private const int MaxLibraryLines = 60;

    [Fact, Trait("Category", "nightly")]
    public async Task Killed_and_paused_nodes_are_reported_without_a_flood_from_Orleans()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PutUntilDoneAsync("key", "1", cluster.Tails);
        SiloProcess faulty = cluster[3];
        faulty.Kill();
        await cluster.WaitUntilCompleteAsync();
        await cluster.StartAgainAsync();

        faulty.Process.Pause();
        await Eventually.TrueAsync(
            async () =>
                (await cluster[1].Http.ClusterAsync()).Nodes.ContainsKey(faulty.Name)
                    ? "the paused node is not declared dead"
                    : null,
            Eventually.Timeout,
            cluster.Tails
        );
        faulty.Process.Resume();
        await faulty.WaitForLogAsync("the other nodes declared it dead");
        await faulty.WaitForLogAsync("has started again");
        await cluster.WaitUntilCompleteAsync();

        string[] foreign =
        [
            .. cluster
                .Nodes.SelectMany(static node => node.Process.Output.Split('\n'))
                .Where(static line => Regex.IsMatch(line, " (warn|fail|crit): (?!Diststore)")),
        ];
        Assert.True(foreign.Length <= MaxLibraryLines, string.Join('\n', foreign));
    }
}
