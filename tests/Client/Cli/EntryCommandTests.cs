using System.Net;
using System.Net.Sockets;
using Diststore.Cli;
using Diststore.Cli.Invocation;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

public sealed class EntryCommandTests : IAsyncLifetime
{
    private TestServer _server = null!;

    private string Url => $"http://127.0.0.1:{_server.Port}";

    public async ValueTask InitializeAsync() => _server = await TestServer.StartAsync();

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Fact]
    public async Task A_value_comes_back_as_it_went_in()
    {
        byte[] bytes = [0, 255, 10, 13, 10];
        Assert.Equal((0, "1-1\n"), Said(await CliRun.OfAsync(bytes, canAsk: false, "put", "a/ü b", "--url", Url)));
        CliRun got = await CliRun.OfAsync(_server, "get", "a/ü b");
        Assert.Equal((0, ""), (got.Code, got.Error));
        Assert.Equal(bytes, got.Bytes);

        string version = (await CliRun.OfAsync(_server, "put", "t", "hellö")).Output.TrimEnd();
        Assert.Equal(
            $$"""{"key":"t","version":"{{version}}","contentType":"text/plain; charset=utf-8","text":"hellö"}""" + "\n",
            (await CliRun.OfAsync(_server, "get", "t", "-o", "json")).Output
        );
    }

    [Theory]
    [InlineData("get k\e\u009b", "a\\x1B[2J\\xC2\\x9B\n\tü\\\n")]
    [InlineData("get k\e\u009b -o json", "a\\u001B")]
    [InlineData("backup -", "could control the terminal")]
    [InlineData("keys -0", "k\\x1B")]
    [InlineData("import /no/such\e", "such\\x1B")]
    public async Task A_terminal_gets_no_escape_sequence(string command, string expected)
    {
        await CliRun.OfAsync(_server, "put", "k\e\u009b", "a\e[2J\u009b\n\tü\\");

        CliRun run = await new Surroundings { IsOutputTerminal = true }.RunAsync(_server, command.Split(' '));

        Assert.Contains(expected, run.Output, StringComparison.Ordinal);
        Assert.DoesNotContain(run.Output, static character => character is '\e' or '\u009b');
    }

    [Fact]
    public async Task A_missing_key_is_exit_code_1()
    {
        CliRun got = await CliRun.OfAsync(_server, "get", "nothing");
        Assert.Equal((1, "", "diststore: the key nothing does not exist\n"), (got.Code, got.Output, got.Error));
        Assert.Equal(
            (1, "diststore: the key a\\nb does not exist\n"),
            Failed(await CliRun.OfAsync(_server, "get", "a\nb"))
        );
        Assert.Equal(
            (1, "diststore: the key a\\x1Bb does not exist\n"),
            Failed(await CliRun.OfAsync(_server, "delete", "a\u001bb"))
        );
    }

    [Fact]
    public async Task Conditions_hold_or_exit_with_1()
    {
        Assert.Equal(0, (await CliRun.OfAsync(_server, "put", "k", "1", "--if-absent")).Code);
        Assert.Equal(1, (await CliRun.OfAsync(_server, "put", "k", "2", "--if-absent")).Code);
        Assert.Equal(0, (await CliRun.OfAsync(_server, "put", "k", "2", "--if-version", "1-1")).Code);
        Assert.Equal(1, (await CliRun.OfAsync(_server, "delete", "k", "--if-version", "1-1")).Code);
        Assert.Equal("2", (await CliRun.OfAsync(_server, "get", "k")).Output);
    }

    [Fact]
    public async Task Deleting_many_keys_requires_confirmation()
    {
        foreach (string key in (string[])["s/1", "s/2", "t"])
        {
            await CliRun.OfAsync(_server, "put", key, "v");
        }

        Assert.Equal(2, (await CliRun.OfAsync(_server, "delete", "--prefix", "s/")).Code);
        CliRun refused = await CliRun.OfAsync(
            "n\n"u8.ToArray(),
            canAsk: true,
            "delete",
            "--prefix",
            "s/",
            "--url",
            Url
        );
        Assert.Equal((1, "Delete all 2 keys with the prefix 's/'? [y/N] "), (refused.Code, refused.Error));
        Assert.Equal(3, _server.Store.Replicated.Count);
        Assert.Equal(
            (0, "2\n"),
            Said(await CliRun.OfAsync("y\n"u8.ToArray(), canAsk: true, "delete", "--prefix", "s/", "--url", Url))
        );
        Assert.Equal(["t"], _server.Store.Replicated.Keys);
    }

    [Theory]
    [InlineData("", "Required command was not provided")]
    [InlineData("get", "Required argument 'KEY' missing")]
    [InlineData("get k --nonsense", "nonsense")]
    [InlineData("put k v --ttl soon", "'soon' is not a valid time")]
    [InlineData("put k v --file x", "cannot be combined")]
    [InlineData("put k v --if-version =7", "'=7' is not a valid version")]
    [InlineData("delete", "give exactly one of")]
    [InlineData("get k --url http://", "URI")]
    [InlineData("put k v --ttll 5", "'--ttll'")]
    [InlineData("put k --ttll 5", "'--ttll' is not an option")]
    [InlineData("put k --contenttype x", "'--contenttype' is not an option")]
    [InlineData("keys --prefx", "'--prefx' is not an option")]
    [InlineData("put k -hello", "'-hello' is not an option")]
    [InlineData("put k v /h", "'/h'")]
    [InlineData("put k --ttl= 5", "--ttl needs a value")]
    [InlineData("delete --prefix --yes", "--prefix needs a value")]
    [InlineData("get k --token-file= --nonsense", "--token-file needs a value")]
    [InlineData("delete -k", "'-k' is not an option")]
    public async Task Errors_in_the_command_line_are_one_line(string line, string says)
    {
        ArgumentNullException.ThrowIfNull(line);
        CliRun run = await CliRun.OfAsync([], canAsk: false, line.Split(' ', StringSplitOptions.RemoveEmptyEntries));
        Assert.Equal((2, ""), Said(run));
        Assert.Contains(says, run.Error, StringComparison.Ordinal);
        Assert.Single(run.Error.TrimEnd('\n').Split('\n'));
    }

    [Fact]
    public async Task A_wrong_access_token_is_5_a_missing_file_6_and_no_node_3()
    {
        await using TestServer guarded = await TestServer.StartAsync(static options =>
            options.UseAdminTokens("secret")
        );
        using var folder = new TempDirectory();
        string file = folder["file"];
        await File.WriteAllTextAsync(file, "secret\n");
        Assert.Equal(5, (await CliRun.OfAsync(guarded, "put", "k", "v")).Code);
        Assert.Equal(0, (await CliRun.OfAsync(guarded, "put", "k", "v", "--token-file", file)).Code);
        File.Delete(file);
        Assert.Equal(6, (await CliRun.OfAsync(guarded, "put", "k", "v", "--token-file", file)).Code);
        Assert.Equal(6, (await CliRun.OfAsync(guarded, "put", "k", "--file", file)).Code);

        await guarded.StopAsync();
        Assert.Equal(3, (await CliRun.OfAsync(guarded, "get", "k", "--timeout", "0.3")).Code);
    }

    [Fact]
    public async Task A_put_says_why_the_cluster_is_unavailable()
    {
        _server.Store.Read = new ReadResult(ReadOutcome.Unavailable, Entry: null, "a", "no master is alive");

        CliRun run = await CliRun.UntilItSaysAsync("no master is alive", () =>
            CliRun.OfAsync(_server, "put", "k", "v", "--timeout", "3")
        );

        Assert.Equal(3, run.Code);
        Assert.Empty(run.Output);
    }

    [Fact]
    public async Task A_put_replaces_a_collection_in_pages()
    {
        var format = new ValueFormat(Type: 1, ContentType: null, Tree: "1.2.1", Length: 9000);
        _server.Store.Change(new Entry("k", Value: [], format, new LogPosition(1, 1)));

        Assert.Equal(0, (await CliRun.OfAsync(_server, "put", "k", "v")).Code);

        Assert.Equal((0, "v"), Said(await CliRun.OfAsync(_server, "get", "k")));
    }

    [Fact]
    public async Task An_at_sign_has_no_special_meaning()
    {
        using var folder = new TempDirectory();
        string file = folder["file"];
        await File.WriteAllTextAsync(file, "other");
        foreach (string word in (string[])["@ann", $"@{file}"])
        {
            Assert.Equal(0, (await CliRun.OfAsync(_server, "put", word, word)).Code);
            Assert.Equal((0, word), Said(await CliRun.OfAsync(_server, "get", word)));
        }
    }

    [Fact]
    public async Task A_value_that_breaks_off_is_no_files_failure()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        Task<CliRun> running = CliRun.OfAsync(
            [],
            canAsk: false,
            "get",
            "k",
            "--url",
            $"http://{listener.LocalEndpoint}"
        );
        using (TcpClient connection = await listener.AcceptTcpClientAsync().WaitAsync(TimeSpan.FromSeconds(30)))
        {
            NetworkStream stream = connection.GetStream();
            Assert.True(await stream.ReadAsync(new byte[4096]) > 0);
            await stream.WriteAsync(
                "HTTP/1.1 200 OK\r\nDiststore-Node: n1\r\nETag: \"1-1\"\r\nContent-Length: 10\r\n\r\nhalf"u8.ToArray()
            );
        }

        CliRun run = await running;
        Assert.Equal((3, "half"), Said(run));
        Assert.StartsWith("diststore: the value is incomplete: ", run.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Every_command_has_an_example_in_its_help()
    {
        string help = (await CliRun.OfAsync([], canAsk: false, "--help")).Output;
        string[] commands =
        [
            .. help[help.IndexOf("Commands:", StringComparison.Ordinal)..]
                .Split('\n')
                .Skip(1)
                .Where(static line => line.Length > 2 && line[2] != ' ')
                .Select(static line => line.Trim().Split(' ')[0]),
        ];
        Assert.Contains("get", commands);
        foreach (string command in commands)
        {
            CliRun run = await CliRun.OfAsync([], canAsk: false, command, "--help");
            Assert.Equal(0, run.Code);
            Assert.Contains($"Examples:\n  ", run.Output, StringComparison.Ordinal);
            Assert.Contains(
                $"diststore {command}",
                run.Output[run.Output.IndexOf("Examples:", StringComparison.Ordinal)..],
                StringComparison.Ordinal
            );
        }
    }

    [Fact]
    public async Task Values_can_begin_with_a_dash_after_two_dashes_or_as_a_number()
    {
        Assert.Equal(0, (await CliRun.OfAsync([], canAsk: false, "put", "--url", Url, "--", "-k", "--ttll")).Code);
        Assert.Equal((0, "--ttll"), Said(await CliRun.OfAsync([], canAsk: false, "get", "--url", Url, "--", "-k")));
        Assert.Equal(0, (await CliRun.OfAsync(_server, "put", "t", "-5")).Code);
        Assert.Equal((0, "-5"), Said(await CliRun.OfAsync(_server, "get", "t")));
    }

    [Fact]
    public async Task A_key_is_not_empty() =>
        Assert.Equal(
            (
                2,
                "diststore: the key must be 1 to 8192 bytes of UTF-8, including any prefix redis/N/ of a Redis "
                    + "database, but has 0\n"
            ),
            Failed(await CliRun.OfAsync(_server, "put", "", "v"))
        );

    [Fact]
    public async Task An_address_without_a_scheme_uses_HTTP() =>
        Assert.Equal(
            1,
            (await CliRun.OfAsync([], canAsk: false, "get", "k", "--url", $"127.0.0.1:{_server.Port}")).Code
        );

    [Fact, Trait("Category", "long")]
    public async Task Retries_are_reported_once()
    {
        using var interrupt = new CancellationTokenSource();
        using var error = new Heard("still trying", interrupt);
        using var terminal = new Terminal(Stream.Null, Stream.Null, TextWriter.Null, error);
        string[] line = ["get", "k", "--url", "127.0.0.1:1,127.0.0.1:2", "--timeout", "5m"];
        Assert.Equal(130, await CommandLine.RunAsync(line, terminal, interrupt.Token));
        Assert.Matches(
            "^diststore: still trying http://127.0.0.1:1, http://127.0.0.1:2: .*\ndiststore: interrupted\n$",
            error.ToString()
        );
    }

    [Fact]
    public void Retries_are_reported_once_after_a_delay()
    {
        using var error = new StringWriter();
        using var terminal = new Terminal(Stream.Null, Stream.Null, TextWriter.Null, error);
        var notice = new RetryNotice(terminal, ["a", "b"]);
        foreach (long passed in (long[])[0, 1_999, 2_000, 3_000])
        {
            TimeSpan elapsed = TimeSpan.FromMilliseconds(passed);
            notice.OnRetry(new Client.RetryInfo { Elapsed = elapsed, Reason = $"refused after {passed}" });
        }

        Assert.Equal("diststore: still trying a, b: refused after 2000\n", error.ToString());
    }

    [Fact]
    public void A_slow_call_is_reported_without_an_error_until_it_has_one()
    {
        using var error = new StringWriter();
        using var terminal = new Terminal(Stream.Null, Stream.Null, TextWriter.Null, error);
        var notice = new RetryNotice(terminal, ["a"]);
        TimeSpan elapsed = TimeSpan.FromSeconds(2);
        var timeout = new Client.RetryInfo
        {
            Elapsed = elapsed,
            Reason = "timed out",
            IsTimeout = true,
        };

        notice.OnRetry(timeout);
        notice.OnRetry(timeout);
        notice.OnRetry(new Client.RetryInfo { Elapsed = elapsed, Reason = "refused" });

        Assert.Equal("diststore: still waiting for a\ndiststore: still trying a: refused\n", error.ToString());
    }

    [Fact]
    public async Task A_terminal_shows_that_input_is_expected()
    {
        CliRun typed = await CliRun.OfAsync("typed\n"u8.ToArray(), canAsk: true, "put", "k", "--url", Url);
        string keys = OperatingSystem.IsWindows() ? "Ctrl-Z and Enter" : "Ctrl-D";
        Assert.Equal((0, $"Reading the value from standard input. End it with {keys}.\n"), Failed(typed));
        Assert.Equal("typed\n", (await CliRun.OfAsync(_server, "get", "k")).Output);
        Assert.Equal((0, ""), Failed(await CliRun.WithInputAsync(_server, "piped"u8.ToArray(), "put", "k")));
    }

    [Fact]
    public async Task Piped_input_is_retried_after_an_unknown_outcome()
    {
        _server.Store.Write = new Core.Model.Writes.WriteResult(WriteOutcome.Unknown, default, FakeStore.Name);
        Task<CliRun> put = CliRun.WithInputAsync(_server, "piped"u8.ToArray(), "put", "k");
        while (_server.Store.Asked is null)
        {
            Assert.False(put.IsCompleted);
            await Task.Yield();
        }

        _server.Store.Write = null;
        Assert.Equal((0, ""), Failed(await put));
        Assert.Equal("piped", (await CliRun.OfAsync(_server, "get", "k")).Output);
    }

    [Fact]
    public async Task Arguments_with_invalid_UTF8_are_rejected()
    {
        CliRun run = await Shell.RunAsync(
            _server,
            @"diststore put $'caf\xe9' one; echo $?; diststore put caf$'\xef\xbf\xbd' two && diststore keys"
        );
        Assert.Equal(("2", "caf\ufffd"), (run.Output.Split('\n')[0], run.Output.TrimEnd('\n').Split('\n')[^1]));
        Assert.Contains("an argument is not valid UTF-8", run.Error, StringComparison.Ordinal);
    }

    private static (int Code, string Error) Failed(CliRun run) => (run.Code, run.Error);

    private static (int Code, string Output) Said(CliRun run) => (run.Code, run.Output);

    /// <summary>Cancels when a text is written.</summary>
    private sealed class Heard(string text, CancellationTokenSource cancel) : StringWriter
    {
        public override void WriteLine(string? value)
        {
            base.WriteLine(value);
            if (value?.Contains(text, StringComparison.Ordinal) is true)
            {
                cancel.Cancel();
            }
        }
    }
}
