using System.Diagnostics;
using System.Net;
using System.Security.Cryptography;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Security;

/// <summary>Changes the tokens and settings of real processes with the command line.</summary>
[Collection(nameof(Alone))]
public sealed class ConfigurationTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const string Admin = "the-first-admin-token";
    private const string Founding = $"Security:Tokens={Admin}";
    private const string Requires = "Security:RequireTokens=true";

    private readonly TempDirectory _folder = new();
    private ProcessCluster _cluster = null!;
    private Lan? _lan;

    public async ValueTask InitializeAsync() => await File.WriteAllTextAsync(_folder["token"], Admin);

    public async ValueTask DisposeAsync()
    {
        await (_cluster?.DisposeAsync() ?? default);
        _lan?.Dispose();
        _folder.Dispose();
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task One_command_at_any_process_holds_everywhere_and_also_on_a_replaced_machine()
    {
        _cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3, Settings = [Founding] });
        using GatewayProcess gateway = await _cluster.StartGatewayAsync(Requires);
        HttpCalls[] all = [.. _cluster.Nodes.Select(static node => node.Http), gateway.Http];
        await RunAsync(all[0], "config set Masters:MinInSync 2"); // before the first election

        string[] created = (await RunAsync(all[1], "token create shop --role write")).Split('\n');
        Assert.Equal(2, created.Length);
        string shop = created.Single(static line => !line.Contains(' '));
        await AssertStatusAsync(200, shop, all);
        await File.WriteAllTextAsync(_folder["old"], await RunAsync(all[2], "config export"));

        await RunAsync(gateway.Http, "token revoke shop");
        await AssertStatusAsync(401, shop, all);
        Assert.Contains("skipped the token shop", await RunAsync(all[2], "config apply old"));

        await File.WriteAllTextAsync(_folder["one"], $"one read {new string('1', 64)}");
        await File.WriteAllTextAsync(_folder["two"], $"two read {new string('2', 64)}");
        await RunAsync(all[0], "config apply one");
        Assert.Contains("--yes", await RunAsync(gateway.Http, "config apply two", exitCode: 5));
        Assert.Contains("removed the token one", await RunAsync(gateway.Http, "config apply two --yes"));

        Assert.Equal(0, (await _cluster[2].RunAsync(Eventually.Timeout, "--add-admin", new string('a', 64))).ExitCode);
        await Eventually.TrueAsync(async () => (await RunAsync(all[0], "events")).Contains("admin token aaaaaaaa"));

        await all[0].PutUntilDoneAsync("first", "more than the quota", _cluster.Tails);
        Assert.Contains("--yes", await RunAsync(all[2], "config set Data:MaxBytes 10", exitCode: 5));
        await RunAsync(all[2], "config set Data:MaxBytes 10 --yes");
        Assert.Equal(507, (await HttpCalls.SteadyAsync(() => all[0].PutAsync("second", "1"))).Status);
        Assert.Contains("--yes", await RunAsync(all[0], "config set Redis:EvictableDatabases 1", exitCode: 5));

        _cluster[3].Kill();
        Directory.Delete(_cluster.DataOf(_cluster[3]), recursive: true);
        await _cluster.StartAgainAsync();
        await AssertStatusAsync(401, shop, all);
        Assert.Matches("(?s)Masters:MinInSync\t2\tset.*Data:MaxBytes\t10\tset", await RunAsync(all[2], "config"));
    }

    [Fact]
    [Trait("Category", "nightly")]
    public async Task A_new_node_without_the_settings_obeys_them_as_the_primary()
    {
        _cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 1,
                SettingsOf = static _ => ["Masters:MinInSync=2", "Data:MaxBytes=10", "Masters:Eligible=false"],
            }
        );
        SiloProcess primary = _cluster.Another("node-02", "127.1.2.2", settings: HttpCalls.ShortWait);
        primary.Start();
        await primary.WaitUntilReadyAsync();
        await Eventually.TrueAsync(async () =>
        {
            Answer alone = await primary.Http.PutAsync("first", "1");
            Assert.Equal(503, alone.Status);
            return alone.Text.Contains("Masters:MinInSync");
        });

        await RunAsync(primary.Http, "config set Masters:MinInSync 1");
        await primary.Http.PutUntilDoneAsync("first", "more than the quota");
        Assert.Equal(507, (await primary.Http.PutAsync("second", "1")).Status);
        Assert.Contains(
            "node-01: its own settings have Masters:MinInSync=2",
            await RunAsync(primary.Http, "check", exitCode: 2)
        );
    }

    [Fact]
    [Trait("Category", "nightly")]
    public async Task Revoke_refuses_mistakes_and_holds_after_the_only_voter_has_lost_its_disk()
    {
        _cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 1, SettingsOf = static _ => [Founding] });
        SiloProcess voter = _cluster[1];
        SiloProcess other = _cluster.Another("node-02", "127.1.2.2", settings: Requires);
        other.Start();
        await other.WaitUntilReadyAsync();
        string shop = await CreateShopAsync(voter.Http);
        Assert.Contains("exists already", await RunAsync(voter.Http, "token create shop --role admin"));
        Assert.Contains("by its id", await RunAsync(voter.Http, "token revoke shop", exitCode: 2));
        Assert.DoesNotContain(shop, await RunAsync(voter.Http, $"token revoke {shop}", exitCode: 1));
        Directory.CreateDirectory(_folder["secrets"]);
        File.Copy(_folder["token"], _folder["secrets/admin-token"]);
        Assert.Contains(
            "token recover",
            await RunAsync(voter.Http, "token revoke Security:Tokens --directory .", exitCode: 2)
        );
        await RunAsync(voter.Http, "token revoke Security:Tokens");

        voter.Kill();
        Directory.Delete(_cluster.DataOf(voter), recursive: true);
        voter.Start();
        await Eventually.TrueAsync("the voter has the changes again", async () =>
        {
            await AssertStatusAsync(200, shop, voter.Http, other.Http);
            return true;
        });
        await AssertStatusAsync(401, Admin, voter.Http, other.Http);
    }

    [Fact]
    [Trait("Category", "nightly")]
    public async Task A_node_without_tokens_serves_no_stranger_and_check_names_it()
    {
        _cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3, SettingsOf = static _ => [Founding] });
        await _cluster[1].Http.PutUntilDoneAsync("secret", "1");
        SiloProcess third = (await _cluster.WaitForRegistryOnThirdNodeAsync()).Registry;
        third.Process.Terminate();
        await third.Process.WaitForExitAsync(Eventually.Timeout);
        SiloProcess open = _cluster.Another(third.Name, $"{third.Address}");
        open.Start();

        await AssertRefusesAsync(open.Http);
        string warnings = await RunAsync(_cluster[1].Http, "check", exitCode: 1);
        Assert.Contains($"{third.Name}: it votes, but its node has not joined", warnings);
    }

    [Fact]
    [Trait("Category", "nightly")]
    public async Task Root_protects_an_open_cluster_whose_processes_then_stop_serving()
    {
        _cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await _cluster.StartGatewayAsync(HttpCalls.ShortWait);
        await gateway.Http.PutUntilDoneAsync("secret", "1");
        Assert.Contains("token recover", await RunAsync(gateway.Http, "token create x --role admin", exitCode: 5));

        Assert.Equal(0, (await _cluster[2].RunAsync(Eventually.Timeout, "--add-admin", new string('a', 64))).ExitCode);
        foreach (SiloProcess node in _cluster.Nodes)
        {
            await node.WaitForLogAsync("Waiting for the cluster's configuration");
            await AssertRefusesAsync(node.Http);
        }

        Assert.Equal(503, (await gateway.Http.ReadStrongAsync("secret")).Status);
    }

    [Fact]
    [Trait("Category", "nightly")]
    public async Task A_revocation_names_a_node_that_is_cut_off_and_holds_there_after_the_partition_and_a_restart()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        _lan = Lan.Create(3);
        _cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                Lan = _lan,
                Settings = [Founding],
            }
        );
        HttpCalls[] all = [.. _cluster.Nodes.Select(static node => node.Http)];
        await all[0].PutUntilDoneAsync("first", "1");
        await _cluster.WaitForRegistryOnThirdNodeAsync();
        string shop = await CreateShopAsync(all[0]);

        _lan.CutOff(_lan.Machines[2]);
        string failure = await RunAsync(all[0], "token revoke shop", exitCode: 4);
        Assert.Contains("have not confirmed it: node-03.", failure);
        string again = failure.Split("run: diststore ")[1].Split('\n')[0].TrimEnd('.');
        Assert.Contains("have not confirmed it: node-03.", await RunAsync(all[1], again, exitCode: 4));
        await File.WriteAllTextAsync(_folder["export"], await RunAsync(all[0], "config export"));
        await RunAsync(all[0], "config apply export", exitCode: 4);
        await AssertStatusAsync(401, shop, all[..2]);

        _lan.Heal();
        await _cluster.WaitUntilCompleteAsync();
        await RunAsync(all[2], again);
        await AssertStatusAsync(401, shop, all);

        _cluster.Nodes.ToList().ForEach(static node => node.Kill());
        await _cluster.StartAgainAsync();
        await AssertStatusAsync(401, shop, all);
    }

    [Fact]
    [Trait("Category", "nightly")]
    public async Task A_single_node_with_the_frozen_store_keeps_its_tokens_over_kills_and_a_restore()
    {
        Needs.NothingMissing(SyscallFault.Missing);
        using TempDirectory data = FrozenFiles.Copy("primary", FrozenFiles.FirstCandidate);
        int[] ports = Ports.Free(3, [IPAddress.Loopback]);
        string[] settings =
        [
            Founding,
            "Cluster:Id=frozen",
            "Multicast:Enabled=false",
            $"Data:Path={data.Path}",
            $"Silo:Port={ports[1]}",
            $"Silo:GatewayPort={ports[2]}",
        ];
        using var node = new SiloProcess("single", IPAddress.Loopback, ports[0], _folder.Path, settings, null, []);
        await RestartAsync();
        string shop = await CreateShopAsync(node.Http);

        await File.WriteAllTextAsync(_folder["export"], await RunAsync(node.Http, "config export"));
        Assert.Contains("Edit Security:TokensFile", await RunAsync(node.Http, "config apply export", exitCode: 5));

        // Each step names its path, because the store fsyncs other files at any time. The folder follows the rename.
        string newFile = Path.Combine(data.Path, "configuration.json.new");
        (string, string, int)[] steps =
        [
            ("fsync", newFile, 200),
            ("/^rename", newFile, 200),
            ("fsync", data.Path, 401),
        ];
        foreach ((string call, string path, int status) in steps)
        {
            using SyscallFault kill = await SyscallFault.KillAtAsync(node.Process, call, path);
            await RunAsync(node.Http, "token revoke shop", exitCode: 4);
            await RestartAsync();
            await AssertStatusAsync(status, shop, node.Http);
        }

        string[] recover = ["--add-admin", Convert.ToHexStringLower(SHA256.HashData("new"u8))];
        Assert.Contains("stop the node first", (await node.RunAsync(Eventually.Timeout, recover)).Output);
        node.Kill();
        Assert.Equal(0, (await node.RunAsync(Eventually.Timeout, recover)).ExitCode);
        Assert.Equal(
            0,
            (
                await node.RunAsync(
                    Eventually.Timeout,
                    "--restore",
                    FrozenFiles.PathOf("primary.backup", FrozenFiles.FirstCandidate)
                )
            ).ExitCode
        );
        await RestartAsync();
        await AssertStatusAsync(401, shop, node.Http);
        await AssertStatusAsync(200, "new", node.Http);

        Task RestartAsync()
        {
            node.Start();
            return node.WaitUntilReadyAsync();
        }
    }

    private static async Task AssertRefusesAsync(HttpCalls node)
    {
        await Eventually.TrueAsync(async () =>
        {
            Answer read = await node.ReadAsync("secret");
            Assert.Equal(503, read.Status);
            return read.Text.Contains("RequireTokens=true");
        });
        Assert.Equal(503, (await node.PutAsync("secret", "2")).Status);
        Assert.Equal(503, (await node.SendAsync(HttpMethod.Post, "/v1/cluster/backup")).Status);
    }

    // Does not wait, because a command ends only when all processes have its change.
    private async Task AssertStatusAsync(int status, string token, params HttpCalls[] servers)
    {
        foreach (Uri url in servers.Select(static server => new Uri(server.Url)))
        {
            using var client = new HttpCalls(IPAddress.Parse(url.Host), url.Port, _lan?.Server, token);
            Assert.Equal((url, status), (url, (await client.FetchAsync("/v1/access")).Status));
        }
    }

    private async Task<string> CreateShopAsync(HttpCalls server) =>
        (await RunAsync(server, "token create shop --role write"))
            .Split('\n')
            .Single(static line => !line.Contains(' '));

    private async Task<string> RunAsync(HttpCalls server, string arguments, int exitCode = 0)
    {
        string[] command = [.. Programs.Cli, .. arguments.Split(' '), "--url", server.Url, "--token-file", "token"];
        var watch = Stopwatch.StartNew();
        (int code, string text) = await ChildProcess.RunAsync(_folder.Path, _lan?.Server.Wrap(command) ?? command);
        output.WriteLine($"{arguments}: took {watch.Elapsed.TotalSeconds:F1} s");
        Assert.True(code == exitCode, $"{arguments} exited with {code}: {text}\n{_cluster?.Tails()}");
        return text.Trim();
    }
}
