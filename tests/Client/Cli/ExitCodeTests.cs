using System.Text;
using Diststore.Cli;
using Diststore.Cli.Invocation;
using Diststore.Core.Model.Entries;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>The exit codes of docs/reference/cli.md, with a real process, pipes, disks and signals.</summary>
public sealed class ExitCodeTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    private readonly TempDirectory _folder = new();
    private TestServer _server = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync(static options => options.UseAdminTokens("secret"));
        await File.WriteAllTextAsync(_folder["token"], "secret\n");
        await File.WriteAllTextAsync(_folder["wrong"], "other\n");

        // More than fits into a pipe and all buffers.
        for (int i = 0; i < 1_000; i++)
        {
            _server.Store.Change(
                new Entry($"{i:D3}{new string('k', 900)}", Encoding.UTF8.GetBytes("v"), null, new LogPosition(1, i + 1))
            );
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _folder.Dispose();
    }

    [Theory, Trait("Category", "long")]
    [InlineData("diststore put k v", 0, "")]
    [InlineData("diststore get nothing", 1, "the key nothing does not exist")]
    [InlineData("diststore get", 2, "Required argument 'KEY' missing")]
    [InlineData("diststore status", 2, "There is no command or option 'status'")]
    [InlineData("echo '{}' | diststore import", 2, "line 1: key is missing")]
    [InlineData("diststore get k --url http://127.0.0.1:1 --timeout 0.3", 3, "")]
    [InlineData("diststore keys redis/ --db 0 --count --url http://127.0.0.1:1 --timeout 0.3", 3, "")]
    [InlineData(
        "DISTSTORE_TOKEN_FILE=wrong diststore get k",
        5,
        "diststore: the cluster requires a valid access token"
    )]
    [InlineData("diststore put k --file nowhere", 6, "nowhere")]
    [InlineData("diststore keys >/dev/full", 6, "No space left on device")]
    [InlineData("diststore get 001$(printf 'k%.0s' {1..900}) >/dev/full", 6, "No space left on device")]
    [InlineData("diststore export >/dev/full", 6, "No space left on device")]
    [InlineData("http_proxy=http://127.0.0.1:1 all_proxy=http://127.0.0.1:1 diststore put k v", 0, "")]
    [InlineData("diststore put k --file /", 2, "/ is a folder; name a file in it")]
    [InlineData("diststore keys | head -n 1 >first; exit ${PIPESTATUS[0]}", 141, null)]
    [InlineData("diststore export | head -n 1 >first; exit ${PIPESTATUS[0]}", 141, null)]
    [InlineData("diststore watch --since 0 | head -n 1 >first; exit ${PIPESTATUS[0]}", 141, null)]
    public async Task Every_outcome_has_an_exit_code_and_one_sentence(string line, int code, string? says)
    {
        CliRun run = await Shell.RunAsync(_server, $"export DISTSTORE_TOKEN_FILE=token\n{line}", _folder.Path);
        Assert.True(run.Code == code, $"{run.Code}: {run.Error}");
        if (says is null || code == 0)
        {
            Assert.Equal("", run.Error);
            return;
        }

        Assert.StartsWith("diststore: ", run.Error, StringComparison.Ordinal);
        Assert.Contains(says, run.Error, StringComparison.Ordinal);
        Assert.Single(run.Error.TrimEnd('\n').Split('\n'));
    }

    [Fact]
    public async Task A_full_disk_is_6_and_an_export_leaves_nothing_there()
    {
        // Not the small disk, because a test of the store can fill that one at the same time.
        string disk = Needs.MediumDisk();
        _server.Store.BackupParts = new([new byte[1_000_000]]);
        CliRun run = await Shell.RunAsync(
            _server,
            $"""
            export DISTSTORE_TOKEN_FILE=$PWD/token
            mkdir {disk}/cli && cd {disk}/cli || exit
            trap 'rm -r {disk}/cli' EXIT
            head -c 200000 /dev/zero >room
            cat /dev/zero >rest 2>/dev/null
            rm room
            diststore backup - >a.backup; echo $?
            diststore export all.jsonl; echo $?
            ls
            """,
            _folder.Path
        );
        Assert.Equal("6\n6\na.backup\nrest\n", run.Output);
        Assert.All(run.Error.TrimEnd('\n').Split('\n'), static line =>
            Assert.Matches("^diststore: .*No space left on device", line)
        );
    }

    [Fact]
    public async Task A_backup_to_memory_is_refused_also_through_a_link()
    {
        Needs.Linux("/dev/shm");
        using var memory = new TempDirectory(inMemory: true);
        File.CreateSymbolicLink(_folder["link"], memory["a.backup"]);

        foreach (string target in (string[])[memory.Path, memory["a.backup"], _folder["link"]])
        {
            CliRun run = await CliRun.OfAsync(_server, "backup", target, "--token-file", _folder["token"]);

            Assert.Equal((2, ""), (run.Code, run.Output));
            Assert.Contains("is in memory", run.Error, StringComparison.Ordinal);
            Assert.Empty(Directory.GetFiles(memory.Path));
        }
    }

    [Fact]
    public async Task An_interrupt_is_130_and_leaves_no_files()
    {
        // The server stops responding once the export has begun its file.
        using var ended = new ManualResetEventSlim();
        _server.Store.Listing = _ =>
            ended.Wait(Directory.GetFiles(_folder.Path, "*.partial") is [] ? TimeSpan.Zero : Deadline);

        // With job control, as in a terminal. Otherwise background jobs ignore the signal.
        CliRun run = await Shell.RunAsync(
            _server,
            """
            export DISTSTORE_TOKEN_FILE=token
            set -m
            diststore export all.jsonl & job=$!
            until compgen -G '*.partial' >/dev/null; do kill -0 $job || exit; done
            kill -INT $job
            wait $job
            echo $?
            ls
            """,
            _folder.Path
        );
        ended.Set();
        Assert.Equal("130\ntoken\nwrong\n", run.Output);
        Assert.Contains("diststore: interrupted\n", run.Error, StringComparison.Ordinal);
    }

    [Theory, Trait("Category", "long")]
    [InlineData("put", "k", "--file")]
    [InlineData("export")]
    public async Task An_interrupt_ends_the_wait_for_a_pipes_other_end(params string[] line)
    {
        ArgumentNullException.ThrowIfNull(line);
        string pipe = _folder["pipe"];
        Assert.Equal(0, (await Shell.RunAsync("mkfifo", [pipe], null)).Code);
        using var interrupt = new CancellationTokenSource(TimeSpan.FromSeconds(1));
        Task<CliRun> run = new Surroundings { Interrupt = interrupt.Token }.RunAsync(
            _server,
            [.. line, pipe, "--token-file", _folder["token"]]
        );
        Assert.Equal(130, (await run.WaitAsync(Deadline)).Code);
    }

    [Theory]
    [InlineData("put", "k")]
    [InlineData("import")]
    [InlineData("delete", "--all")]
    public async Task An_interrupt_ends_the_wait_for_input_too(params string[] line)
    {
        ArgumentNullException.ThrowIfNull(line);
        using var input = new Silence();
        using var interrupt = new CancellationTokenSource();
        using var error = new StringWriter();
        using var terminal = new Terminal(new CancelableInputStream(input), Stream.Null, TextWriter.Null, error)
        {
            CanPrompt = true,
        };
        string[] options = ["--url", $"http://127.0.0.1:{_server.Port}", "--token-file", _folder["token"]];
        Task<int> run = CommandLine.RunAsync([.. line, .. options], terminal, interrupt.Token);
        await Task.WhenAny(run, input.IsRead).WaitAsync(Deadline);
        await interrupt.CancelAsync();
        Assert.Equal(130, await run.WaitAsync(Deadline));
        Assert.Contains("interrupted", error.ToString(), StringComparison.Ordinal);
    }

    /// <summary>A terminal without input. A read only ends when it is disposed.</summary>
    private sealed class Silence : MemoryStream
    {
        private readonly TaskCompletionSource _read = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private readonly ManualResetEventSlim _disposed = new();

        public Task IsRead => _read.Task;

        public override int Read(byte[] buffer, int offset, int count)
        {
            _read.TrySetResult();
            _disposed.Wait();
            return 0;
        }

        protected override void Dispose(bool disposing)
        {
            _disposed.Set();
            base.Dispose(disposing);
        }
    }
}
