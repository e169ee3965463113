using System.Text;
using System.Threading.Channels;
using Diststore.Cli;
using Diststore.Cli.Invocation;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

public sealed class WatchCommandTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    private TestServer _server = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync();
        await CliRun.OfAsync(_server, "put", "a/1", "one");
        await CliRun.OfAsync(_server, "put", "b", "two");
        await CliRun.OfAsync(_server, "delete", "b");
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Fact]
    public async Task Changes_are_printed_one_per_line()
    {
        Assert.Equal(
            "put\t1-1\ta/1\ndelete\t1-5\tb\n",
            WithoutIds((await CliRun.OfAsync(_server, "watch", "--since", "0", "--once")).Output)
        );
        Assert.Equal(
            "delete\t1-5\tb\n",
            WithoutIds((await CliRun.OfAsync(_server, "watch", "--since", "0", "--once", "--key", "b")).Output)
        );
        string json = (
            await CliRun.OfAsync(_server, "watch", "--since", "0", "--once", "--prefix", "a", "--values", "-o", "json")
        ).Output;
        Assert.Contains(
            """
            "kind":"put","key":"a/1","version":"1-1","contentType":"text/plain; charset=utf-8","text":"one"}
            """,
            json,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task New_changes_are_printed_until_Ctrl_C()
    {
        var lines = new Lines();
        using var interrupt = new CancellationTokenSource();
        using var terminal = new Terminal(Stream.Null, Stream.Null, lines, TextWriter.Null);
        Task<int> watch = CommandLine.RunAsync(
            ["watch", "--url", $"http://127.0.0.1:{_server.Port}"],
            terminal,
            interrupt.Token
        );
        Task<string> first = lines.NextAsync();
        for (int i = 0; !first.IsCompleted; i++)
        {
            // Earlier changes are not shown.
            await CliRun.OfAsync(_server, "put", "now", $"{i}");
        }

        Assert.EndsWith("\tnow", await first, StringComparison.Ordinal);
        await interrupt.CancelAsync();
        Assert.Equal(0, await watch.WaitAsync(Deadline));
    }

    [Fact]
    public async Task A_watch_starts_over_if_changes_are_no_longer_available()
    {
        _server.Store.Changes = static query =>
            query.Since.Position.Sequence == 2
                ? new Reply<ChangesResult>(null, new Refusal(RefusalCode.Gone, "refused"), FakeStore.Name)
                : null;
        CliRun run = await CliRun.OfAsync(_server, "watch", "--since", "1-2", "--once");
        Assert.Equal((0, "put\t1-1\ta/1\ndelete\t1-5\tb\n"), (run.Code, WithoutIds(run.Output)));
        Assert.Contains("starting over", run.Error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("watch --once", "--once requires --since")]
    [InlineData("watch --since 0 --key a --prefix b", "cannot be combined")]
    [InlineData("watch --since never", "since")]
    public async Task Invalid_options_are_rejected(string line, string says)
    {
        ArgumentNullException.ThrowIfNull(line);
        CliRun run = await CliRun.OfAsync(_server, line.Split(' '));
        Assert.NotEqual(0, run.Code);
        Assert.Contains(says, run.Error, StringComparison.Ordinal);
    }

    private static string WithoutIds(string output) =>
        string.Concat(
            output
                .Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Select(static line => line[(line.IndexOf('\t') + 1)..] + "\n")
        );

    private sealed class Lines : TextWriter
    {
        private readonly Channel<string> _lines = Channel.CreateUnbounded<string>();

        public override Encoding Encoding => Encoding.UTF8;

        public override Task WriteLineAsync(string? value) => _lines.Writer.WriteAsync(value!).AsTask();

        public Task<string> NextAsync() => _lines.Reader.ReadAsync().AsTask().WaitAsync(Deadline);
    }
}
