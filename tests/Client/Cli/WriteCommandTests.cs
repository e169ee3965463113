using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary><c>incr</c> and <c>touch</c>.</summary>
public sealed class WriteCommandTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async ValueTask InitializeAsync() => _server = await TestServer.StartAsync();

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Fact]
    public async Task Numbers_are_incremented()
    {
        await SaysAsync(0, "1\n", "incr", "n");
        await SaysAsync(0, "-4\n", "incr", "n", "-5");
        await SaysAsync(0, """{"key":"n","number":6,"version":"1-5"}""" + "\n", "incr", "n", "10", "-o", "json");
        await SaysAsync(0, "1\n", "incr", "short", "--ttl", "60");
        Assert.NotNull(_server.Store.Replicated["short"].ExpiresAt);
        await CliRun.OfAsync(_server, "put", "word", "hello");
        Assert.Contains(
            "word is not an integer",
            (await SaysAsync(5, "", "incr", "word")).Error,
            StringComparison.Ordinal
        );
        await CliRun.WithInputAsync(_server, "5\n"u8.ToArray(), "put", "echoed");
        Assert.Contains(
            "echoed is not an integer: it ends with a line feed",
            (await SaysAsync(5, "", "incr", "echoed")).Error,
            StringComparison.Ordinal
        );
        await SaysAsync(2, "", "incr", "n", "many");
        await SaysAsync(2, "", "incr", "n", "1", "--ttl", "never");
    }

    [Fact]
    public async Task A_touch_changes_when_a_key_expires()
    {
        await CliRun.OfAsync(_server, "put", "k", "v");
        await SaysAsync(0, "1-3\n", "touch", "k", "--ttl", "1m");
        Assert.NotNull(_server.Store.Replicated["k"].ExpiresAt);
        await SaysAsync(0, "1-5\n", "touch", "k", "--ttl", "none");
        Assert.Null(_server.Store.Replicated["k"].ExpiresAt);
        await SaysAsync(1, "", "touch", "k", "--ttl", "none", "--if-version", "1-1");
        await SaysAsync(1, "", "touch", "nothing", "--ttl", "none");
        await SaysAsync(2, "", "touch", "k");
        await SaysAsync(2, "", "touch", "k", "--ttl", "0");
    }

    private async Task<CliRun> SaysAsync(int code, string output, params string[] args)
    {
        CliRun run = await CliRun.OfAsync(_server, args);
        Assert.Equal((code, output), (run.Code, run.Output));
        return run;
    }
}
