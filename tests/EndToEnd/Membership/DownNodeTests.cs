using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>What the cluster says about nodes without a role that are gone.</summary>
[Trait("Category", "nightly")]
public sealed class DownNodeTests
{
    [Fact]
    public async Task A_voter_that_answers_late_is_not_reported_as_silent()
    {
        TimeSpan pause = TimeSpan.FromSeconds(6); // longer than one probe may take
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        cluster[3].Process.Pause();

        Task<(int ExitCode, string Output)> showing = cluster[1].RunAsync(Eventually.Timeout, "--voters", "show");
        await Task.Delay(pause, TimeProvider.System);
        cluster[3].Process.Resume();

        Assert.Equal(3, (await showing).Output.Split("\"answers\":true").Length - 1);
    }

    [Fact]
    public async Task If_no_voter_answers_their_roles_are_unknown()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        Parallel.ForEach(cluster.Nodes, static node => node.Kill());

        (_, string shown) = await cluster[1].RunAsync(Eventually.Timeout, "--voters", "show");

        Assert.Equal(3, shown.Split("\"role\":\"unknown\"").Length - 1);
    }

    [Fact]
    public async Task A_killed_node_is_reported_until_an_operator_forgets_it_and_a_stopped_one_is_not()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 4 });
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess[] others = [.. cluster.Nodes.Where(node => !view.Masters.Contains(node.Name))];
        (SiloProcess voter, SiloProcess last, SiloProcess primary) = (others[0], others[1], cluster[view.Primary!]);
        Assert.Same(cluster.Nodes[^1], last); // no voter

        last.Process.Terminate();
        await last.Process.WaitForExitAsync(Eventually.Timeout);
        await SaysAsync("; all 3 nodes answer.");

        last.Start();
        await SaysAsync("all 4 nodes answer");
        last.Kill();
        await SaysAsync($"WARNING: {last.Name}: this node is down since");
        (_, string nodes) = await ChildProcess.RunAsync(
            Path.GetTempPath(),
            [.. Programs.Cli, "cluster", "--url", primary.Http.Url]
        );
        Assert.Contains($"{last.Name}\tnone\tdown", nodes, StringComparison.Ordinal);

        (int code, string output) = await primary.RunAsync(Eventually.Timeout, "--forget", last.Name);
        Assert.True(code == 0, output);
        await SaysAsync("; all 3 nodes answer.");

        voter.Kill();
        await SaysAsync($"the voter {voter.Name} does not answer, so the loss of {primary.Name}");

        Task SaysAsync(string words) =>
            Eventually.TrueAsync(
                async () =>
                {
                    (_, string check) = await ChildProcess.RunAsync(
                        Path.GetTempPath(),
                        [.. Programs.Cli, "check", "--url", primary.Http.Url]
                    );
                    return check.Contains(words, StringComparison.Ordinal) ? null : check;
                },
                Eventually.Timeout,
                cluster.Tails
            );
    }
}
