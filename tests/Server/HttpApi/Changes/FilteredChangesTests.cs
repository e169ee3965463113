using System.Collections.Concurrent;
using System.Text.Json;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Changes;
using Diststore.Server.Connections;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Server.Tests.HttpApi.Changes;

/// <summary><c>GET /v1/changes</c> with a filter or without values.</summary>
public sealed class FilteredChangesTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);

    private TestServer _server = null!;

    public async ValueTask InitializeAsync() =>
        _server = await TestServer.StartAsync(http: new() { ChangeHeartbeat = TimeSpan.FromMilliseconds(200) });

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Theory]
    [InlineData("prefix=a/", "a/1 a/2")]
    [InlineData("prefix=a", "a/1 ab a a/2")]
    [InlineData("prefix=a%2F2", "a/2")]
    [InlineData("prefix=%C3%A4", "\u00e4")]
    [InlineData("prefix=z", "")]
    [InlineData("prefix=", "a/1 ab b a \u00e4 a/2")]
    [InlineData("key=a", "a")]
    [InlineData("key=a%2F1", "a/1")]
    [InlineData("key=%C3%A4", "\u00e4")]
    [InlineData("key=c", "")]
    public async Task Only_matching_changes_are_sent(string query, string keys)
    {
        PutSome();
        foreach (string values in new[] { "", "&values=false", "&values=true" })
        {
            JsonElement[] lines = await LinesAsync($"/v1/changes?live=false&{query}{values}");
            Assert.Equal(keys, string.Join(' ', lines.Select(static line => line.GetProperty("key").GetString())));
        }
    }

    [Fact]
    public async Task Values_can_be_omitted()
    {
        byte[] value = new byte[300];
        Put("a", value, 1, DateTimeOffset.UnixEpoch);
        Put("empty", [], 2);
        _server.Store.Change(new Entry("gone", null, null, new LogPosition(1, 3)));

        JsonElement[] lines = await LinesAsync("/v1/changes?live=false&values=false");

        Assert.All(lines, static line => Assert.False(line.TryGetProperty("value", out _)));
        Assert.Equal(["a", "empty", "gone"], lines.Select(static line => line.GetProperty("key").GetString()));
        Assert.Equal([false, false, true], lines.Select(static line => line.GetProperty("deleted").GetBoolean()));
        Assert.Equal("text/x", lines[0].GetProperty("contentType").GetString());
        Assert.Equal(300, lines[0].GetProperty("size").GetInt32());
        Assert.Equal("1970-01-01T00:00:00.000Z", lines[0].GetProperty("expiresAt").GetString());
        Assert.Equal(0, lines[1].GetProperty("size").GetInt32());
        Assert.False(lines[2].TryGetProperty("size", out _));
        Assert.Equal("1-1", lines[0].GetProperty("version").GetString());

        using HttpResponseMessage answer = await OpenAsync(
            "/v1/changes?values=false&since=1-1",
            ("Accept", "text/event-stream")
        );
        using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync());
        Assert.Equal(("put", "empty"), await TypeAndKeyAsync(reader));
        Assert.Equal(("delete", "gone"), await TypeAndKeyAsync(reader));
    }

    [Theory]
    [InlineData("prefix=a/")]
    [InlineData("key=a/3")]
    public async Task Heartbeats_contain_the_scanned_position_for_resuming(string query)
    {
        Put("b", [1], 1);
        Put("b", [1], 2);
        var asked = new ConcurrentQueue<LogPosition>();
        _server.Store.Changes = request =>
        {
            asked.Enqueue(request.Since.Position);
            return null;
        };

        using HttpResponseMessage lines = await OpenAsync($"/v1/changes?since=1-1&{query}");
        using var reader = new StreamReader(await lines.Content.ReadAsStreamAsync());
        string? line = await Feed.LineAsync(reader, static line => line.Contains("1-2", StringComparison.Ordinal));
        JsonElement heartbeat = JsonDocument.Parse(line!).RootElement;
        Assert.Equal("id", Assert.Single(heartbeat.EnumerateObject()).Name);
        lines.Dispose();

        using HttpResponseMessage events = await OpenAsync(
            $"/v1/changes?since=1-1&{query}",
            ("Accept", "text/event-stream")
        );
        using var eventReader = new StreamReader(await events.Content.ReadAsStreamAsync());
        Assert.Equal(
            "id: 1-2",
            await Feed.LineAsync(eventReader, static line => line.Contains("1-2", StringComparison.Ordinal))
        );
        Assert.Equal("", await Feed.LineAsync(eventReader, static _ => true));
        events.Dispose();

        asked.Clear();
        string id = heartbeat.GetProperty("id").GetString()!;
        using HttpResponseMessage resumed = await OpenAsync(
            $"/v1/changes?{query}",
            ("Accept", "text/event-stream"),
            ("Last-Event-ID", id)
        );
        using var resumedReader = new StreamReader(await resumed.Content.ReadAsStreamAsync());
        Put("c", [1], 3);
        Put("a/3", [1], 4);
        Assert.Equal(("put", "a/3"), await TypeAndKeyAsync(resumedReader));
        Assert.All(asked, static from => Assert.True(from.Sequence >= 2, $"scanned again from {from}"));
    }

    [Fact]
    public async Task A_stream_that_is_not_live_ends_at_the_scanned_position()
    {
        const int Pages = 5;
        int asked = 0;
        _server.Store.ListedUpTo = new LogPosition(1, Pages);

        // Empty pages that advance the position.
        _server.Store.Changes = query =>
        {
            var through = new LogPosition(1, Math.Min(query.Since.Position.Sequence + 1, Pages));
            Interlocked.Increment(ref asked);
            return new Reply<ChangesResult>(
                new([], Through: through, ReadAt: new LogPosition(1, Pages)),
                Node: FakeStore.Name
            );
        };

        Assert.Empty(await LinesAsync("/v1/changes?live=false&prefix=a"));
        Assert.InRange(asked, Pages, Pages + 1);
    }

    [Fact]
    public async Task A_long_scan_has_no_pauses_and_sends_heartbeats()
    {
        const int Pages = 3000;
        _server.Store.Changes = query =>
            query.Since.Position.Sequence >= Pages
                ? null
                : new Reply<ChangesResult>(
                    new(
                        [],
                        Through: new LogPosition(1, query.Since.Position.Sequence + 1),
                        ReadAt: new LogPosition(1, Pages)
                    ),
                    Node: FakeStore.Name
                );
        using HttpResponseMessage answer = await OpenAsync("/v1/changes?prefix=a");
        using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync());

        // With a pause of 100 ms after each page this would take five minutes.
        string? line = await Feed.LineAsync(reader, static line =>
            line.Contains($"\"1-{Pages}\"", StringComparison.Ordinal)
        );

        Assert.Equal($"{{\"id\":\"1-{Pages}\"}}", line);
    }

    [Fact]
    public async Task During_the_first_scan_heartbeats_contain_the_end_of_the_snapshot()
    {
        _server.Store.Changes = query =>
            query.Since.Position.Sequence >= 2
                ? new Reply<ChangesResult>(new([]), Node: FakeStore.Name)
                : new Reply<ChangesResult>(
                    new(
                        [],
                        Through: new LogPosition(1, 2),
                        SnapshotThrough: new LogPosition(2, 9),
                        ReadAt: new LogPosition(2, 9)
                    ),
                    Node: FakeStore.Name
                );
        using HttpResponseMessage answer = await OpenAsync("/v1/changes?prefix=a");
        using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync());
        Assert.Equal("{\"id\":\"1-2.2-9\"}", await Feed.LineAsync(reader, static line => line.Length > 0));
    }

    [Fact]
    public async Task Only_watchers_with_the_same_filter_and_format_share_a_read()
    {
        var store = new FakeStore();
        var feed = new ChangeFeed(store, new ClientScheduler(2), NullLogger.Instance, CancellationToken.None);
        var query = new ChangesQuery(ResumeToken.Start, Deadline, ChangeFilter.OfPrefix("a"));
        Task<FeedPage>[] reads =
        [
            feed.ReadAsync(query, ChangeFormat.Lines),
            feed.ReadAsync(query, ChangeFormat.Lines),
            feed.ReadAsync(query, ChangeFormat.Events),
            feed.ReadAsync(query with { Filter = ChangeFilter.OfKey("a") }, ChangeFormat.Lines),
            feed.ReadAsync(query with { Filter = default }, ChangeFormat.Lines),
        ];
        store.Change(new Entry("a", [1], null, new LogPosition(1, 1)));
        FeedPage[] pages = await Task.WhenAll(reads);
        Assert.Same(pages[0], pages[1]);
        Assert.Equal(4, pages.Distinct().Count());
    }

    private void PutSome()
    {
        Put("a/1", [1], 1);
        Put("ab", [2], 2);
        Put("b", [3], 3);
        Put("a", [4], 4);
        Put("\u00e4", [5], 5);
        Put("a/2", [6], 6);
        _server.Store.ListedUpTo = new LogPosition(1, 6);
    }

    private void Put(string key, byte[] value, long sequence, DateTimeOffset? expiresAt = null) =>
        _server.Store.Change(new Entry(key, value, "text/x", new LogPosition(1, sequence), expiresAt));

    private static async Task<(string? Type, string? Key)> TypeAndKeyAsync(StreamReader reader)
    {
        string? type = await Feed.LineAsync(reader, static line => line.StartsWith("event: ", StringComparison.Ordinal))
            .WaitAsync(Deadline);
        string? data = await Feed.LineAsync(reader, static _ => true);
        return (
            type?["event: ".Length..],
            JsonDocument.Parse(data!["data: ".Length..]).RootElement.GetProperty("key").GetString()
        );
    }

    private Task<HttpResponseMessage> OpenAsync(string target, params (string Name, string Value)[] headers) =>
        Feed.OpenAsync(_server, target, headers);

    private Task<JsonElement[]> LinesAsync(string target) => Feed.LinesAsync(_server, target);
}
