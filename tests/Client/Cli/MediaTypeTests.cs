using System.Text;
using System.Text.Json.Nodes;
using Diststore.Cli.Transfer;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Values;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>The client and the commands carry each media type that the server accepts, and do not change it.</summary>
public sealed class MediaTypeTests : IAsyncLifetime
{
    private static readonly string[] Types =
    [
        "application/pdf;",
        "text/csv;x=y",
        "no media type",
        "a/b, c/d",
        "TEXT/Plain",
        "a/b;  q=\"x",
        "multipart/form-data",
        "application/problem+json",
        "application/vnd.diststore.other; length=x",
    ];

    private DiststoreTestNode _node = null!;
    private DiststoreClient _client = null!;

    internal static void AllowLargeValues(ServerOptions options) => options.Limits.MaxValueBytes = ByteSize.FromMiB(8);

    public async ValueTask InitializeAsync()
    {
        _node = await DiststoreTestNode.StartWithRedisAsync(AllowLargeValues, hasHistory: true);
        _client = _node.CreateClient();
    }

    public async ValueTask DisposeAsync()
    {
        _client.Dispose();
        await _node.DisposeAsync();
    }

    [Fact]
    public async Task Each_way_to_write_stores_the_text_and_each_way_to_read_returns_it()
    {
        foreach (string type in Types)
        {
            var options = new PutOptions { ContentType = type };
            await _client.PutAsync("bytes", "1", options);
            await _client.PutAsync("stream", new MemoryStream([1]), options);
            await _client.TransactAsync(new DiststoreTransaction().Put("transaction", "1", type));
            await RunAsync("put", "command", "1", "--content-type", type);
            await _client.Node().PutAsync("local", "1", type);

            DiststoreEntry[] entries = await _client.ListEntriesAsync().ToArrayAsync();
            Assert.Equal([type, type, type, type], entries.Select(static entry => entry.ContentType));
            Assert.Equal(type, (await _client.GetAsync("bytes"))!.ContentType);
            Assert.Equal(type, (await _client.GetInfoAsync("bytes"))!.ContentType);
            Assert.Equal(type, (await _client.Node().GetAsync("local"))!.ContentType);
            Assert.Equal(type, (string?)JsonNode.Parse(await RunAsync("get", "bytes", "-o", "json"))!["contentType"]);
        }
    }

    // The spaces around the value of a header are no part of it.
    [Theory]
    [InlineData(" a/b ", "a/b")]
    [InlineData(" ", "application/octet-stream")]
    public async Task A_media_type_with_spaces_around_it_can_be_copied(string stored, string copied)
    {
        await _client.TransactAsync(new DiststoreTransaction().Put("a", "1", stored));
        DiststoreEntry entry = (await _client.GetAsync("a"))!;

        await _client.PutAsync("b", entry.Value, new PutOptions { ContentType = entry.ContentType });

        Assert.Equal(copied, (await _client.GetAsync("b"))!.ContentType);
    }

    [Fact, Trait("Category", "long")]
    public async Task An_export_is_imported_unchanged_also_with_a_large_value()
    {
        byte[] large = new byte[ImportPipeline.PutThresholdBytes + 1];
        await _client.TransactAsync(
            new DiststoreTransaction().Put("large", large, Types[0]).Put("small", "1", Types[1])
        );
        string export = await RunAsync("export");
        await _client.TransactAsync(new DiststoreTransaction().Delete("large").Delete("small"));

        CliRun run = await CliRun.OfAsync(
            Encoding.UTF8.GetBytes(export),
            canAsk: false,
            "import",
            "-",
            "--url",
            $"{_node.Address}"
        );

        Assert.True(run.Code == 0, run.Error);
        Assert.Equal(Types[..2], await _client.ListAsync().Select(static info => info.ContentType).ToArrayAsync());
    }

    [Fact]
    public async Task A_put_keeps_the_type_of_JSON_and_a_rollback_brings_it_back()
    {
        const string Key = "config/a";
        await _client.TransactAsync(new DiststoreTransaction().Put(Key, "{}", "application/json;"));

        await RunAsync("put", Key, "[]");
        Assert.Equal("application/json;", (await _client.GetAsync(Key))!.ContentType);

        await _client.PutAsync(Key, "text");
        await RunAsync("rollback", Key);
        Assert.Equal("application/json;", (await _client.GetAsync(Key))!.ContentType);
    }

    private async Task<string> RunAsync(params string[] args)
    {
        CliRun run = await CliRun.OfAsync([], canAsk: false, [.. args, "--url", $"{_node.Address}"]);
        Assert.True(run.Code == 0, run.Error);
        return run.Output;
    }
}
