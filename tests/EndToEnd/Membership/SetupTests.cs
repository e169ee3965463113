using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>
/// The commands init and join with the real servers, and without the package. The tests of the runbooks and of the
/// package run them on machines with services.
/// </summary>
public sealed class SetupTests : IDisposable
{
    // The ports between nodes are fixed, so these tests have addresses of their own.
    private const string Three = "127.3.2.1 127.3.2.2 127.3.2.3";

    private readonly TempDirectory _folder = new();
    private readonly List<ChildProcess> _servers = [];

    public void Dispose()
    {
        _servers.ForEach(static server => server.Dispose());
        _folder.Dispose();
    }

    [Fact, Trait("Category", "long")]
    public async Task A_node_accepts_the_files_of_its_own_cluster_only()
    {
        await SetUpAsync("a", "diststore init 127.3.2.1 --name a");
        Assert.Equal("hello", await RunAsync("a", "diststore put greeting hello >/dev/null; diststore get greeting"));
        Assert.Contains("valid access token", await RunAsync("a", "diststore get k --url 127.3.2.1:8181", exitCode: 5));

        string printed = await RunAsync(
            "b",
            $"diststore init --print {Three} | diststore join - --address 127.3.2.2",
            5
        );
        Assert.Contains("the cluster at 127.3.2.1 has another key, so this machine was not set up", printed);

        printed = await RunAsync(
            "b",
            "diststore join-file --directory a | diststore join - --address 127.3.2.2 --name a --full-node",
            2
        );
        Assert.Contains("has a node named a already", printed);
    }

    [Fact, Trait("Category", "nightly")]
    public async Task One_node_with_data_grows_to_three_voters_and_a_gateway()
    {
        await SetUpAsync("a", "diststore init 127.3.2.1 --name a");
        await RunAsync("a", "diststore put greeting hello");
        string printed = await RunAsync("a", $"diststore init {Three}");
        Assert.Contains("waits for 127.3.2.2 and 127.3.2.3", printed);
        Assert.DoesNotContain("refused", printed);
        const string Join = "diststore join-file --directory a | diststore join -";
        await Task.WhenAll(
            SetUpAsync("b", $"{Join} --address 127.3.2.2 --name b"),
            SetUpAsync("c", $"{Join} --address 127.3.2.3 --name c")
        );
        await SetUpAsync("web", "diststore join-file --gateway --directory a | diststore join - --address 127.3.2.4");
        await RunAsync("b", "diststore check --nodes a,b,c --gateways 1 --wait 50s");
        Assert.Equal(3, (await RunAsync("b", "diststore voters")).Split("  voter  answers").Length - 1);

        _servers[0].Pause();
        Assert.Contains("127.3.2.1  silent", await RunAsync("b", "diststore init"));
        _servers[0].Kill();
        Assert.EndsWith(
            "hello",
            await RunAsync("web", "diststore get greeting --strong --token-file a/secrets/admin-token")
        );
    }

    // Runs a command, then the command that it prints, and then the first one again.
    private async Task SetUpAsync(string machine, string command)
    {
        string start = (await RunAsync(machine, command)).TrimEnd().Split('\n')[^1];
        var server = ChildProcess.Start(_folder.Path, machine, ["bash", "-c", $"{Variables(machine)} exec {start}"]);
        lock (_servers)
        {
            _servers.Add(server);
        }

        // Until the server answers, the repeat prints the same command.
        await Eventually.TrueAsync(
            async () => !(await RunAsync(machine, command)).Contains(start, StringComparison.Ordinal),
            () => server.Tail()
        );
    }

    private async Task<string> RunAsync(string machine, string script, int exitCode = 0)
    {
        string diststore = $"diststore() {{ '{Programs.Launcher(Programs.Cli)}' \"$@\"; }};";
        (int code, string output) = await ChildProcess.RunAsync(
            _folder.Path,
            ["bash", "-ec", $"{Variables(machine)} {diststore} {script}"]
        );
        Assert.True(code == exitCode, $"{script}: {code}\n{output}");
        return output;
    }

    private static string Variables(string machine) =>
        $"export DISTSTORE_DIRECTORY={machine} DOTNET_ROOT='{Path.GetDirectoryName(Environment.ProcessPath)}' "
        + $"DISTSTORED='{Programs.Launcher(Programs.Silo)}' DISTSTORE_GATEWAY='{Programs.Launcher(Programs.Gateway)}';";
}
