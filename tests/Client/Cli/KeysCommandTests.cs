using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

public sealed class KeysCommandTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync();
        foreach (string key in (string[])["a/b/1", "a/b/2", "a/c", "b\nc\\", "ü"])
        {
            await CliRun.OfAsync(_server, "put", key, $"of\t{key}");
        }
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Theory]
    [InlineData("keys", "a/b/1\na/b/2\na/c\nb\\nc\\\\\nü\n")]
    [InlineData("keys a/b", "a/b/1\na/b/2\n")]
    [InlineData("keys a/b --null", "a/b/1\0a/b/2\0")]
    [InlineData("keys b --values", "b\\nc\\\\\tof\\tb\\nc\\\\\n")]
    [InlineData("keys a/ --count", "3\n")]
    [InlineData("keys a/c --count -o json", "{\"keys\":1,\"bytes\":6}\n")]
    [InlineData(
        "keys a/c -o json",
        "{\"key\":\"a/c\",\"version\":\"1-5\",\"contentType\":\"text/plain; charset=utf-8\",\"size\":6}\n"
    )]
    [InlineData("keys nothing", "")]
    public async Task Keys_are_listed_in_order(string line, string says)
    {
        ArgumentNullException.ThrowIfNull(line);
        CliRun run = await CliRun.OfAsync(_server, line.Split(' '));
        Assert.Equal((0, says, ""), (run.Code, run.Output, run.Error));
    }

    [Fact]
    public async Task The_table_has_headings_and_shortened_values()
    {
        await CliRun.OfAsync(_server, "put", "long", new string('x', 1_000), "--ttl", "1h");
        string[] lines = (await CliRun.OfAsync(_server, "keys", "long", "--values", "-o", "table")).Output.Split('\n');
        Assert.EndsWith("KEY", lines[0], StringComparison.Ordinal);
        Assert.StartsWith("        1,000  string  1-11          ", lines[1], StringComparison.Ordinal);
        Assert.EndsWith($"Z  long  {new string('x', 60)}…", lines[1], StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("keys --null --count", "cannot be combined")]
    [InlineData("keys --null -o json", "cannot be combined with JSON")]
    [InlineData("keys a b", "'b'")]
    public async Task Conflicting_options_are_rejected(string line, string says)
    {
        ArgumentNullException.ThrowIfNull(line);
        CliRun run = await CliRun.OfAsync(_server, line.Split(' '));
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.Contains(says, run.Error, StringComparison.Ordinal);
    }
}
