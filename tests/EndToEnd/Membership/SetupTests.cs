using Diststore.EndToEnd.Tests.Harness;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>
/// The commands init and join with the real servers, and without the package. The tests of the runbooks and of the
/// package run them on machines with services.
/// </summary>
public sealed class SetupTests : IDisposable
{
    // The ports between nodes are fixed, so these tests have addresses of their own.
    private const string Three = "127.3.2.1 127.3.2.2 127.3.2.3";

    private readonly InitMachines _machines = new();

    public void Dispose() => _machines.Dispose();

    [Fact, Trait("Category", "long")]
    public async Task A_node_accepts_the_files_of_its_own_cluster_only()
    {
        await _machines.SetUpAsync("a", "diststore init 127.3.2.1 --name a");
        Assert.Equal(
            "hello",
            await _machines.RunAsync("a", "diststore put greeting hello >/dev/null; diststore get greeting")
        );
        Assert.Contains(
            "valid access token",
            await _machines.RunAsync("a", "diststore get k --url 127.3.2.1:8181", exitCode: 5)
        );

        string printed = await _machines.RunAsync(
            "b",
            $"diststore init --print {Three} | diststore join - --address 127.3.2.2",
            5
        );
        Assert.Contains("the cluster at 127.3.2.1 has another key, so this machine was not set up", printed);

        printed = await _machines.RunAsync(
            "b",
            "diststore join-file --directory a | diststore join - --address 127.3.2.2 --name a --full-node",
            2
        );
        Assert.Contains("has a node named a already", printed);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task One_node_with_data_grows_to_three_voters_and_a_gateway()
    {
        await _machines.SetUpAsync("a", "diststore init 127.3.2.1 --name a");
        await _machines.RunAsync("a", "diststore put greeting hello");
        string printed = await _machines.RunAsync("a", $"diststore init {Three}");
        Assert.Contains("waits for 127.3.2.2 and 127.3.2.3", printed);
        Assert.DoesNotContain("refused", printed);
        const string Join = "diststore join-file --directory a | diststore join -";
        await Task.WhenAll(
            _machines.SetUpAsync("b", $"{Join} --address 127.3.2.2 --name b"),
            _machines.SetUpAsync("c", $"{Join} --address 127.3.2.3 --name c")
        );
        await _machines.SetUpAsync(
            "web",
            "diststore join-file --gateway --directory a | diststore join - --address 127.3.2.4"
        );
        await _machines.RunAsync("b", "diststore check --nodes a,b,c --gateways 1 --wait 50s");
        Assert.Equal(3, (await _machines.RunAsync("b", "diststore voters")).Split("  voter  answers").Length - 1);

        _machines["a"].Pause();
        Assert.Contains("127.3.2.1  silent", await _machines.RunAsync("b", "diststore init"));
        _machines["a"].Kill();
        Assert.EndsWith(
            "hello",
            await _machines.RunAsync("web", "diststore get greeting --strong --token-file a/secrets/admin-token")
        );
    }
}
