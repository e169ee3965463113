namespace Diststore.Client.Tests.Cli;

/// <summary><c>diststore restore</c> asks, and then lets the daemon do it.</summary>
public sealed class RestoreCommandTests : IDisposable
{
    private readonly FakeDaemon _daemon = new();

    public void Dispose() => _daemon.Dispose();

    [Theory]
    [InlineData("--restore /monday.backup", "/monday.backup")]
    [InlineData("--restore /monday.backup --from-cluster live", "/monday.backup", "--from-cluster", "live")]
    [InlineData("--empty", "--empty")]
    [InlineData("--source a", "--source", "a")]
    public async Task The_daemon_says_what_changes_and_does_it_after_a_yes(string operation, params string[] arguments)
    {
        string config = Path.Combine(_daemon.Folder, "settings.json");
        CliRun run = await _daemon.Around("yes").RunAsync(["restore", .. arguments, "--config", config]);
        Assert.Equal((0, "Done.\n"), (run.Code, run.Output));
        Assert.Contains("This changes everything.\nType yes to continue:", run.Error, StringComparison.Ordinal);
        Assert.Equal([$"{operation} --config {config} --dry-run", $"{operation} --config {config}"], _daemon.Asked);
    }

    [Theory]
    [InlineData("y", 1)]
    [InlineData(null, 2)]
    public async Task Without_a_yes_nothing_is_changed(string? typed, int code)
    {
        Assert.Equal(code, (await _daemon.Around(typed).RunAsync("restore", "--empty")).Code);
        Assert.EndsWith("--dry-run", Assert.Single(_daemon.Asked), StringComparison.Ordinal);
        Assert.Equal(
            """{"done":"Done."}""" + "\n",
            (await _daemon.Around(typed).RunAsync("restore", "--empty", "--yes", "-o", "json")).Output
        );
    }

    [Fact]
    public async Task The_daemon_is_found_on_the_PATH_or_by_its_variable()
    {
        string[] line = ["restore", "--empty", "--yes"];
        CliRun run = await new Surroundings().RunAsync(line);
        Assert.Equal(
            (6, "diststore: diststored is neither next to this program nor on the PATH; set DISTSTORED to its path\n"),
            (run.Code, run.Error)
        );

        var onPath = new Surroundings { Environment = { ["PATH"] = $"/none:{_daemon.Folder}" } };
        Assert.Equal(0, (await onPath.RunAsync(line)).Code);
        var misnamed = new Surroundings { Environment = { ["DISTSTORED"] = Path.Combine(_daemon.Folder, "asked") } };
        Assert.Equal(6, (await misnamed.RunAsync(line)).Code);
    }

    [Fact]
    public async Task A_refusal_of_the_daemon_is_the_error()
    {
        _daemon.Refuse();
        CliRun run = await _daemon.Around("yes").RunAsync("restore", "monday.backup");
        Assert.Equal((5, ""), (run.Code, run.Output));
        Assert.Equal(
            "diststore: without --match, this replaces all data of the cluster\n"
                + "diststore: Nothing was changed: a node is running\n",
            run.Error
        );
        Assert.Single(_daemon.Asked);
    }

    [Fact]
    public async Task Keys_need_a_Redis_port()
    {
        await File.WriteAllTextAsync(Path.Combine(_daemon.Folder, "diststore.json"), "{}");
        CliRun run = await _daemon
            .Around()
            .RunAsync("restore", "a.backup", "--match", "*", "--directory", _daemon.Folder);
        Assert.Equal(2, run.Code);
        Assert.Contains("--match needs a Redis port", run.Error, StringComparison.Ordinal);
        Assert.Empty(_daemon.Asked);
    }

    [Theory]
    [InlineData]
    [InlineData("monday.backup", "--empty")]
    [InlineData("--source", "a", "--empty")]
    [InlineData("--empty", "--match", "*")]
    [InlineData("monday.backup", "--replace")]
    [InlineData("/")]
    [InlineData("monday.backup", "--match", "*", "--to", "redis://a", "--config", "staging.json")]
    [InlineData("monday.backup", "--to", "redis://a")]
    public async Task One_operation_is_required(params string[] arguments)
    {
        Assert.Equal(2, (await _daemon.Around().RunAsync(["restore", .. arguments, "--yes"])).Code);
        Assert.Empty(_daemon.Asked);
    }
}
