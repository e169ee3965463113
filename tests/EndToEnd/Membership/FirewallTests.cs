using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>Three voters, and two cache-only nodes on web servers with wrong firewalls.</summary>
[Trait("Category", "nightly")]
[Collection(nameof(Alone))]
public sealed class FirewallTests : IAsyncLifetime
{
    private const string Removal = "kept this node from joining";

    // Longer than the 15 s after which a node without reports counts as silent.
    private static readonly TimeSpan LongFault = TimeSpan.FromSeconds(18);

    private Lan? _lan;
    private ProcessCluster _cluster = null!;
    private ClusterView _before = null!;

    private SiloProcess[] Voters => [.. _cluster.Nodes.Take(3)];

    private SiloProcess[] WebServers => [.. _cluster.Nodes.Skip(3)];

    private SiloProcess[] Masters => [.. _before.Masters.Select(name => _cluster[name])];

    private SiloProcess ThirdVoter => Voters.Except(Masters).Single();

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        if (_cluster is not null)
        {
            await _cluster.DisposeAsync();
        }

        _lan?.Dispose();
    }

    [Fact]
    public async Task Web_servers_that_reach_only_the_voters_port_remove_no_voter()
    {
        await StartAsync();

        Reject(WebServers, Voters, _cluster.SiloPort);
        await WriteForAsync(LongFault);

        await WaitForMembersAsync(Voters);
        await HealAndAssertUnharmedAsync(Voters);
    }

    [Fact]
    public async Task Web_servers_that_lose_both_ports_for_a_second_remove_no_voter()
    {
        await StartAsync();

        for (int round = 0; round < 3; round++)
        {
            Reject(WebServers, Voters, _cluster.SiloPort, _cluster.VoterPort);
            await WriteForAsync(TimeSpan.FromSeconds(1));
            _lan!.Heal();
            await WriteForAsync(TimeSpan.FromSeconds(4));
            await HealAndAssertUnharmedAsync(Voters);
        }
    }

    [Fact]
    public async Task A_voter_that_is_cut_off_together_with_the_web_servers_removes_no_master()
    {
        await StartAsync();

        Reject([ThirdVoter, .. WebServers], Masters, _cluster.SiloPort);
        await WriteForAsync(LongFault);

        await WaitForMembersAsync(Masters);
        await HealAndAssertUnharmedAsync(Masters);
    }

    [Fact]
    public async Task Two_voters_return_while_the_web_servers_are_cut_off()
    {
        await StartAsync();
        Array.ForEach(Voters, static voter => voter.Kill());
        Reject(WebServers, Voters, _cluster.SiloPort);

        Array.ForEach(Masters, static master => master.Start());

        await WaitForMembersAsync(Masters);
        await Masters[0].Http.PutUntilDoneAsync("key", "2", _cluster.Tails);
        Assert.Equal("1", (await Masters[0].Http.ReadStrongAsync("first")).Text);
        AssertNeverDead(Masters);
    }

    [Fact]
    public async Task A_restarting_voter_removes_the_web_server_that_it_cannot_reach()
    {
        await StartAsync();
        await KillAsync(ThirdVoter);
        Reject([WebServers[0]], [ThirdVoter], _cluster.SiloPort);

        ThirdVoter.Start();

        await WaitForMembersAsync([.. Voters, WebServers[1]]);
        await ThirdVoter.WaitForLogAsync($"{WebServers[0].Name} was declared dead, because it {Removal}");
        await HealAndAssertUnharmedAsync([.. Voters, WebServers[1]]);
    }

    [Fact]
    public async Task A_voter_that_restarts_behind_its_own_firewall_removes_no_node()
    {
        await StartAsync();
        await KillAsync(ThirdVoter);
        Reject([ThirdVoter], [.. Masters, .. WebServers], _cluster.SiloPort);

        ThirdVoter.Start();
        await WriteForAsync(LongFault);

        await ThirdVoter.WaitForLogAsync("cannot go on"); // it was declared dead while it joined, and tries again
        await HealAndAssertUnharmedAsync([.. Masters, .. WebServers]);
    }

    [Theory]
    [InlineData("web server")]
    [InlineData("voter")]
    public async Task A_join_removes_no_node_because_one_of_the_two_is_starved(string starved)
    {
        await StartAsync();
        await KillAsync(ThirdVoter);

        ThirdVoter.Start();
        Task joined = ThirdVoter.WaitUntilReadyAsync();
        ChildProcess process = starved == "voter" ? ThirdVoter.Process : WebServers[0].Process;
        while (!joined.IsCompleted)
        {
            // Each pause is longer than the timeout of a probe.
            process.Pause();
            await Task.Delay(TimeSpan.FromMilliseconds(600), TimeProvider.System);
            process.Resume();
            await Task.Delay(TimeSpan.FromMilliseconds(400), TimeProvider.System);
        }

        await joined;
        await HealAndAssertUnharmedAsync(Masters);
        Assert.False(ThirdVoter.HasLogged(Removal), ThirdVoter.Output);
    }

    [Fact]
    public async Task Check_names_a_web_server_that_cannot_join_because_of_the_other_one()
    {
        await StartAsync();
        SiloProcess blocked = WebServers[0];
        await KillAsync(blocked);
        Reject([blocked], [WebServers[1]], _cluster.SiloPort);

        blocked.Start();

        IReadOnlyList<string> check = Masters[0]
            .Network!.Wrap([.. Programs.Cli, "check", "--url", Masters[0].Http.Url]);
        await Eventually.TrueAsync(
            async () =>
            {
                string output = (await ChildProcess.RunAsync(Path.GetTempPath(), check)).Output;
                return output.Contains($"{blocked.Name}: this node cannot join", StringComparison.Ordinal)
                    ? null
                    : output;
            },
            Eventually.Timeout,
            _cluster.Tails
        );
        await blocked.WaitForLogAsync($"Cannot join, because {WebServers[1].Name} does not answer");
        await HealAndAssertUnharmedAsync([.. Voters, WebServers[1]]);
    }

    private static void Reject(SiloProcess[] at, SiloProcess[] others, params int[] ports) =>
        Parallel.ForEach(at, node => Array.ForEach(others, other => node.Network!.Reject(other.Network!, ports)));

    private async Task StartAsync()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        _lan = Lan.Create(5);
        _cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 5,
                Lan = _lan,
                SettingsOf = static name => name is "node-04" or "node-05" ? ["Masters:Eligible=false"] : [],
            }
        );
        await _cluster[1].Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
        _before = await _cluster.WaitForTwoMastersAsync(_cluster[1], Eventually.Timeout);
    }

    private async Task KillAsync(SiloProcess node)
    {
        node.Kill();
        await _cluster.WaitUntilCompleteAsync();
    }

    private async Task WriteForAsync(TimeSpan time)
    {
        using var stop = new CancellationTokenSource(time);
        await NumberedKey.EachAsync(
            perSecond: 5,
            async () =>
            {
                Answer answer = await Masters[0].Http.PutAsync("key", "1");
                Assert.True(answer.Status is 200 or 201 or 204, $"{answer}\n{_cluster.Tails()}");
            },
            stop.Token
        );
    }

    private Task WaitForMembersAsync(SiloProcess[] nodes) =>
        Eventually.TrueAsync(
            async () =>
            {
                await nodes[0].WaitUntilReadyAsync();
                ClusterView view = await nodes[0].Http.ClusterAsync();
                return view.Nodes.Keys.ToHashSet().SetEquals(nodes.Select(static node => node.Name)) ? null : $"{view}";
            },
            Eventually.Timeout,
            _cluster.Tails
        );

    private async Task HealAndAssertUnharmedAsync(SiloProcess[] healthy)
    {
        _lan!.Heal();
        await Task.WhenAll(_cluster.Nodes.Select(static node => node.WaitUntilReadyAsync()));
        await _cluster.WaitUntilCompleteAsync();

        AssertNeverDead(healthy);

        // A silo that was aborted while it joined must not go on listening.
        Assert.All(_cluster.Nodes, static node => Assert.False(node.HasLogged("Exception in AcceptAsync"), node.Name));
        ClusterView after = await Masters[0].Http.ClusterAsync();
        Assert.True(after.Epoch == _before.Epoch, $"{_before} -> {after}\n{_cluster.Tails()}");
    }

    // A node that finds itself dead logs that, and starts again.
    private void AssertNeverDead(SiloProcess[] nodes) =>
        Assert.All(nodes, node => Assert.False(node.HasLogged("cannot go on"), $"{node.Name}\n{_cluster.Tails()}"));
}
