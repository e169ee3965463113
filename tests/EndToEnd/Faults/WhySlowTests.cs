using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>The output of <c>slow</c>, <c>check</c> and <c>events</c> alone names the cause of slow writes.</summary>
[Collection(nameof(Alone))]
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class WhySlowTests(ITestOutputHelper output)
{
    private const int BusyLoopsPerProcessor = 20;

    [Fact]
    public async Task A_script_behind_a_gateway_is_named_and_killed_and_the_next_one_need_not_wait()
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);
        using Wire script = await cluster.ConnectAsync();
        using Wire admin = await cluster.ConnectAsync();

        Task<string> running = script.AskAsync($"EVAL {Wire.Quote("while true do end")} 1 secret-name");
        await SeeAsync(cluster, "check", @"WARNING: .*EVAL holds up all writes.*SCRIPT KILL");
        await SeeAsync(cluster, "slow", @"running\t\d+\t1\t4\tEVAL\t-\t127\.0\.0\.1:\d+\t\S+\tsecret-name");
        Assert.Equal("+OK", await admin.AskAsync("SCRIPT KILL"));

        Assert.EndsWith("an admin has sent SCRIPT KILL", await running);
        await cluster.CheckClientsAsync();
        await SeeAsync(cluster, "slow", @"Z\t\d{4,}\t1\t4\tEVAL\t.*secret-name");
        string said =
            await SeeAsync(cluster, "events", @"EVAL from 127\.0\.0\.1:\d+ at \S+ has held up all writes for")
            + await SeeAsync(cluster, "check", "EVAL has held up all writes for")
            + cluster[NodeRole.Primary].Output;
        Assert.Contains("Large writes pause for 00:00:00\n", said.ReplaceLineEndings("\n"));
        Assert.DoesNotContain("secret-name", said);
    }

    [Theory]
    [InlineData(NodeRole.Primary, "the disk of the primary")]
    [InlineData(NodeRole.Secondary, "the other master")]
    public async Task A_slow_disk_is_named(NodeRole role, string part)
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);

        cluster.Disks.DelaySyncs(TimeSpan.FromMilliseconds(20), cluster[role]);

        await SeeAsync(cluster, "slow", $"The largest part is .*{part} {cluster[role].Name}");
    }

    [Fact]
    public async Task Starved_processors_are_named()
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);
        using var directory = new TempDirectory();
        List<ChildProcess> loops = [];
        try
        {
            for (int i = 0; i < BusyLoopsPerProcessor * Environment.ProcessorCount; i++)
            {
                loops.Add(ChildProcess.Start(directory.Path, "loop", ["sh", "-c", "while :; do :; done"]));
            }

            await SeeAsync(
                cluster,
                "slow",
                @"lacks processor time: it waits for a processor \d+ times",
                TimeSpan.FromMinutes(3)
            );
        }
        finally
        {
            loops.ForEach(static loop => loop.Dispose());
        }
    }

    private async Task<string> SeeAsync(SickCluster cluster, string command, string pattern, TimeSpan? deadline = null)
    {
        string seen = await Eventually.GetAsync<string>(
            async () =>
            {
                (_, string printed) = await cluster.RunAsync(command);
                return Regex.IsMatch(printed, pattern) ? (printed, null) : (null, printed);
            },
            deadline ?? Eventually.Timeout
        );
        output.WriteLine(seen);
        return seen;
    }
}
