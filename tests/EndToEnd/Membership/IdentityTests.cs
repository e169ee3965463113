using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>Nodes that ran as separate clusters before they join.</summary>
public sealed class IdentityTests : IAsyncLifetime
{
    private const string ClusterId = "identity";

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(45);

    private readonly TempDirectory _directory = new();
    private readonly List<SiloProcess> _processes = [];
    private readonly int[] _ports = Ports.Free(
        5,
        [IPAddress.Parse("127.1.3.1"), IPAddress.Parse("127.1.3.2"), IPAddress.Parse("127.1.3.3")]
    );
    private SeparateVoter? _voter;

    public async ValueTask InitializeAsync() =>
        _voter = await SeparateVoter.StartAsync(network: null, ClusterId, key: null);

    public ValueTask DisposeAsync()
    {
        _processes.ForEach(static process => process.Dispose());
        _voter?.Dispose();
        _directory.Dispose();
        return ValueTask.CompletedTask;
    }

    /// <summary>Follows the first steps of the README on two machines and then joins them.</summary>
    [Theory, Trait("Category", "nightly")]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Of_two_nodes_with_data_that_are_joined_either_one_can_be_emptied(int emptied)
    {
        for (int number = 1; number <= 2; number++)
        {
            await RunAloneAsync(number, starts: 1, key: $"of {number}");
        }

        SiloProcess[] joined = [Node(1, joined: true), Node(2, joined: true)];
        Array.ForEach(joined, static node => node.Start());

        // The second node reports the conflict. If neither was first, both do.
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    joined.Any(static node => !node.IsRunning && node.HasLogged("belongs to another cluster"))
                    || joined.All(static node => node.HasLogged("hold data of different clusters"))
                        ? null
                        : "neither node reports data of another cluster"
                ),
            Timeout,
            Tails
        );

        // The emptied node may have been elected already.
        SiloProcess other = joined[2 - emptied];
        Array.ForEach(joined, static node => node.Kill());
        (int code, string output) = await other.RunAsync(Timeout, "--source", other.Name);
        Assert.True(code == 0, output);
        Directory.Delete(Path.Combine(_directory.Path, "data", joined[emptied - 1].Name), recursive: true);
        foreach (SiloProcess node in new[] { other, joined[emptied - 1] })
        {
            node.Start();
            await node.WaitUntilReadyAsync();
        }

        await HoldsAsync(joined[emptied - 1], $"of {3 - emptied}");
        await joined[emptied - 1].Http.PostUntilDoneAsync("after", "1", Tails);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_lone_node_grows_into_a_cluster_with_its_data_and_an_empty_one_that_was_often_restarted_joins_it()
    {
        await RunAloneAsync(1, starts: 1, key: "kept");
        await RunAloneAsync(2, starts: 4, key: null);
        SiloProcess first = Node(1, joined: true),
            second = Node(2, joined: true);
        first.Start();
        await first.WaitUntilReadyAsync();
        await first.Http.PostUntilDoneAsync("more", "1", Tails);
        second.Start();
        await second.WaitUntilReadyAsync();

        // The node that had the higher epoch must accept every write.
        for (int write = 0; write < 50; write++)
        {
            Answer answer = await second.Http.PostAsync($"write {write}", "1");
            Assert.True(answer.Status == 200, $"{answer}\n{Tails()}");
        }

        await HoldsAsync(second, "kept");
        await Eventually.GetAsync<ClusterView>(
            async () =>
                await second.Http.ClusterAsync() is { HasTwoMasters: true } view
                    ? (view, null)
                    : (null, "two masters are not in sync yet"),
            Timeout,
            Tails
        );
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_node_with_data_of_another_cluster_exits_with_a_sentence_and_its_data_can_be_made_the_clusters()
    {
        SiloProcess first = Node(1, joined: true);
        first.Start();
        await first.WaitUntilReadyAsync();
        await first.Http.PostUntilDoneAsync("old", "1", Tails);
        await RunAloneAsync(2, starts: 4, key: "source");

        SiloProcess second = Node(2, joined: true);
        second.Start();
        Assert.Equal(1, await second.Process.WaitForExitAsync(Timeout));
        Assert.Contains(
            "its data (1 key, last written under the primary n2) belongs to another cluster",
            second.Output,
            StringComparison.Ordinal
        );
        Assert.Equal(200, (await first.Http.PostAsync("old", "2")).Status);
        first.Process.Terminate();
        Assert.Equal(0, await first.Process.WaitForExitAsync(Timeout));

        // On another node it must change nothing.
        (int refused, string why) = await first.RunAsync(Timeout, "--source", "n2");
        Assert.True(refused == 1 && why.Contains("Nothing was changed", StringComparison.Ordinal), why);
        (int done, string output) = await second.RunAsync(Timeout, "--source", "n2");
        Assert.True(
            done == 0 && output.Contains("The new cluster starts with 1 key.", StringComparison.Ordinal),
            output
        );
        (done, output) = await first.RunAsync(Timeout, "--empty");
        Assert.True(done == 0 && output.Contains("n1 syncs from the others", StringComparison.Ordinal), output);

        // The emptied node starts first and receives requests. It must not start a cluster of its own.
        first.Start();
        await first.WaitUntilReadyAsync();
        Assert.Equal(503, (await first.Http.GetAsync("source")).Status);
        Assert.Equal(503, (await first.Http.PostAsync("too early", "1")).Status);
        second.Start();
        await second.WaitUntilReadyAsync();
        await first.Http.PostUntilDoneAsync("after", "1", Tails);
        await HoldsAsync(first, "source");
    }

    // A read fails if the election of the masters takes longer than it waits.
    private Task HoldsAsync(SiloProcess node, string key) =>
        ReadsAsync(node, key, static answer => answer is { Status: 200, Text: "1" });

    private Task ReadsAsync(SiloProcess node, string key, Func<Answer, bool> isExpected) =>
        Eventually.TrueAsync(
            async () =>
            {
                Answer answer = await node.Http.GetAsync(key);
                Assert.True(answer.Status == 503 || isExpected(answer), $"{key} at {node.Name}: {answer}\n{Tails()}");
                return answer.Status == 503 ? $"{key} at {node.Name}: {answer}" : null;
            },
            Timeout,
            Tails
        );

    private async Task RunAloneAsync(int number, int starts, string? key)
    {
        SiloProcess node = Node(number, joined: false);
        for (int start = 0; start < starts; start++)
        {
            node.Start();
            await node.WaitUntilReadyAsync();
            if (key is not null)
            {
                await node.Http.PostUntilDoneAsync(key, "1", () => node.Tail);
            }
            else
            {
                await ReadsAsync(node, "nothing", static answer => answer.Status == 404); // triggers an election
            }

            node.Process.Terminate();
            Assert.Equal(0, await node.Process.WaitForExitAsync(Timeout));
        }
    }

    private SiloProcess Node(int number, bool joined)
    {
        string[] settings =
        [
            $"Silo:Port={_ports[1]}",
            $"Silo:GatewayPort={_ports[2]}",
            $"Multicast:Port={_ports[3]}",
            $"Cluster:Id={ClusterId}",
            HttpCalls.ShortWait,
            .. joined ? [$"Cluster:Join={_voter!.Address}", $"Cluster:Port={_ports[4]}"] : Array.Empty<string>(),
        ];
        var node = new SiloProcess(
            $"n{number}",
            IPAddress.Parse($"127.1.3.{number}"),
            _ports[0],
            _directory.Path,
            settings,
            network: null,
            []
        );
        _processes.Add(node);
        return node;
    }

    private string Tails() => string.Join('\n', _processes.Select(static node => $"--- {node.Name}\n{node.Tail}"));
}
