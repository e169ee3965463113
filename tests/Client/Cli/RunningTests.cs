using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>The commands that <c>lock</c> and <c>watch</c> run.</summary>
public sealed class RunningTests : IAsyncLifetime
{
    private readonly TempDirectory _folder = new();
    private readonly CancellationTokenSource _interrupt = new();
    private DiststoreTestNode _node = null!;
    private DiststoreClient _client = null!;

    private string Notes => File.Exists(_folder["notes"]) ? File.ReadAllText(_folder["notes"]) : "";

    public async ValueTask InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync();
        _client = _node.CreateClient();
    }

    public async ValueTask DisposeAsync()
    {
        await _node.DisposeAsync();
        _client.Dispose();
        _interrupt.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_command_gets_its_fencing_token_and_gives_its_exit_code_and_the_lock_is_released()
    {
        Needs.Unix("sh");

        CliRun run = await RunAsync("""echo $DISTSTORE_FENCING_TOKEN >"$0"; exit 7""", "lock", "job");

        Assert.Equal(7, run.Code);
        Assert.Matches(@"^\d{38}\n$", Notes);
        Assert.Null(await _client.GetAsync("job"));
    }

    [Fact]
    public async Task A_command_has_no_child_that_it_has_not_started()
    {
        Needs.Linux("/proc");

        await RunAsync("""exec grep -ls "^PPid:.$$\$" /proc/[0-9]*/status >"$0" """, "lock", "job");

        Assert.True(File.Exists(_folder["notes"]));
        Assert.Equal("", Notes);
    }

    [Fact]
    public async Task A_held_lock_and_a_key_with_another_use_run_nothing()
    {
        await using DiststoreLease lease = await _client.AcquireLeaseAsync("job", TimeSpan.FromMinutes(10));
        await _client.PutAsync("text", "a value");

        Assert.Equal(75, (await RunAsync("""echo ran >"$0" """, "lock", "job", "--no-wait")).Code);
        Assert.Equal(2, (await RunAsync("""echo ran >"$0" """, "lock", "text")).Code);

        Assert.Equal("", Notes);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_lost_lock_ends_the_children_of_the_command_even_if_they_ignore_the_signal()
    {
        Needs.Linux("/proc");
        Task<CliRun> running = RunAsync(
            """trap '' TERM; sleep 300 & echo $! >"$0"; wait""",
            "lock",
            "job",
            "--term",
            "6s"
        );
        await Eventually.TrueAsync(() => Notes.EndsWith('\n'));

        await _client.DeleteAsync("job");

        Assert.Equal(69, (await running).Code);

        // A zombie has no link to its program.
        await Eventually.TrueAsync(() => !File.Exists($"/proc/{Notes.Trim()}/fd/0"));
    }

    [Fact]
    public async Task A_watch_runs_its_command_one_at_a_time_and_last_with_the_last_state()
    {
        Needs.Unix("sh");
        await _client.PutAsync("c/a", "0");
        const string Script =
            """mkdir "$0.running" || echo overlap >>"$0"; cat >>"$0"; sleep 0.1; rmdir "$0.running"; exit 3""";
        Task<CliRun> watching = RunAsync(Script, "watch", "--prefix", "c/");
        await Eventually.TrueAsync(() => Notes == "{\"c/a\":\"0\"}\n");

        await _client.PutAsync("c/b", new byte[] { 255 });
        for (int i = 1; i <= 20; i++)
        {
            await _client.PutAsync("c/a", $"{i}");
        }

        await Eventually.TrueAsync(() =>
            Notes.EndsWith("{\"c/a\":\"20\",\"c/b\":{\"base64\":\"/w==\"}}\n", StringComparison.Ordinal)
        );
        await _interrupt.CancelAsync();
        Assert.Equal(0, (await watching).Code);
        Assert.DoesNotContain("overlap", Notes, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_word_without_the_dashes_is_no_command() =>
        Assert.Equal(
            2,
            (await CliRun.OfAsync([], canAsk: false, "watch", "reboot/", "--url", $"{_node.Address}")).Code
        );

    // The script gets the path of its notes as $0.
    private Task<CliRun> RunAsync(string script, params string[] args) =>
        new Surroundings { Interrupt = _interrupt.Token, Environment = { ["PATH"] = "/usr/bin:/bin" } }.RunAsync([
            .. args,
            "--url",
            $"{_node.Address}",
            "--",
            "sh",
            "-c",
            script,
            _folder["notes"],
        ]);
}
