using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>The guide to configuration, on a cluster of init and join. Its web server has a gateway.</summary>
public sealed class ConfigurationStoryTests : IDisposable
{
    // The ports between nodes are fixed, so these tests have addresses of their own.
    private const string Gateway = "127.3.3.4:8080";
    private const string Join = "diststore join-file --directory a";
    private const string Primary = "diststore cluster | awk '$2 == \"primary\" { printf $1 }'";

    private static readonly string[] Nodes = ["a", "b", "c"];

    private readonly InitMachines _machines = new();

    public void Dispose() => _machines.Dispose();

    [SkippableFact, Trait("Category", "nightly")]
    public async Task The_guide_prints_what_it_shows_although_the_primary_dies_before_the_rollback()
    {
        Skip.If(Programs.Find("curl") is null, "curl is not installed");
        await SetUpAsync();
        string page = await File.ReadAllTextAsync(Path.Combine(Programs.Root(), "docs/guides/shared-data.md"));
        string[] parts = page.Replace("127.0.0.1:8181", Gateway, StringComparison.Ordinal).Split("Roll the key back:");
        const string Auth = "AUTH=\"Authorization: Bearer $(cat shop.token)\"";

        await RunAsync("", parts[0]);
        string primary = await _machines.RunAsync("a", Primary);
        _machines[primary].Kill();
        await RunAsync(Auth, parts[1]);

        string list = $"{Auth}; curl -fsS -H \"$AUTH\" '{Gateway}/v1/kv?prefix=config/shop/&values=true'";
        string listing = await _machines.RunAsync("web", list);
        foreach (string node in Nodes.Except([primary]))
        {
            _machines[node].Pause();
        }

        string stale = await _machines.RunAsync("web", $"sleep 1.5; {list} -m 5 -H 'Cache-Control: max-stale=3600'");
        Assert.Equal(listing.Split("\"id\"")[0], stale.Split("\"id\"")[0]);

        Task RunAsync(string first, string part)
        {
            Transcript shown = Transcript.Read(part);
            Assert.NotEmpty(shown.Shown);
            string commands = $"{InitMachines.ShellOf("a")} {first}\n{shown.Commands}";
            return (shown with { Commands = commands }).RunAndCompareAsync(_machines.Path);
        }
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Two_locks_never_overlap_and_a_command_ends_with_its_lock()
    {
        await SetUpAsync();
        string turns = Path.Combine(_machines.Path, "turns");
        using ChildProcess first = StartLock("first", $"--url {Gateway} --token-file a/secrets/admin-token");
        await WaitForTurnAsync("first");
        using ChildProcess second = StartLock("second", "");

        string primary = await _machines.RunAsync("a", Primary);
        _machines["web"].Pause();
        _machines[primary].Kill();

        Assert.Equal(69, await first.WaitForExitAsync(Eventually.Timeout));
        await WaitForTurnAsync("second");
        await _machines.RunAsync("a", $"kill -KILL {second.Id}");
        await _machines.RunAsync("a", "diststore lock job -- sh -c 'echo third >>turns; sleep 1'");

        string[] lines = await File.ReadAllLinesAsync(turns);
        Assert.Equal(["first", "second", "third"], lines.Where((line, i) => i == 0 || line != lines[i - 1]));

        // A child of the command writes, so that the whole group must end.
        ChildProcess StartLock(string name, string options)
        {
            string job = $"(for i in $(seq 6000); do echo {name} >>turns; sleep 0.02; done) & wait";
            string command = $"'{Programs.Launcher(Programs.Cli)}' lock job --term 5s {options} -- sh -c '{job}'";
            return ChildProcess.Start(
                _machines.Path,
                name,
                ["bash", "-c", $"{InitMachines.ShellOf("a")} exec {command}"]
            );
        }

        Task WaitForTurnAsync(string name) =>
            Eventually.TrueAsync(
                async () => File.Exists(turns) && (await File.ReadAllLinesAsync(turns)).Contains(name),
                () => $"{name} has not begun"
            );
    }

    private async Task SetUpAsync()
    {
        await _machines.SetUpAsync("a", "diststore init 127.3.3.1 127.3.3.2 127.3.3.3 --address 127.3.3.1 --name a");
        await Task.WhenAll(
            _machines.SetUpAsync("b", $"{Join} | diststore join - --address 127.3.3.2 --name b"),
            _machines.SetUpAsync("c", $"{Join} | diststore join - --address 127.3.3.3 --name c")
        );
        await _machines.SetUpAsync("web", $"{Join} --gateway | diststore join - --address 127.3.3.4");
        await _machines.RunAsync("a", "diststore check --nodes 3 --gateways 1 --wait 50s");
    }
}
