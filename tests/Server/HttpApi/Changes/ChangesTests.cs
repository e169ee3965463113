using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Changes;

/// <summary><c>GET /v1/changes</c>: a watcher sees every key's latest change once, in ascending order.</summary>
[Trait("Category", "long")]
public sealed class ChangesTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);

    private TestServer _server = null!;

    public async ValueTask InitializeAsync() =>
        _server = await TestServer.StartAsync(
            options => options.Limits.MaxWatchers = 2,
            http: new()
            {
                ChangeHeartbeat = TimeSpan.FromMilliseconds(200),
                ChangeSourceTimeout = TimeSpan.FromSeconds(2),
            }
        );

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Existing_changes_are_sent_as_lines_of_JSON()
    {
        byte[] longest = new byte[300_000];
        new Random(1).NextBytes(longest);
        Put("a", [], new LogPosition(1, 1));
        Put("\u00e4\n", longest, new LogPosition(1, 2), DateTimeOffset.UnixEpoch);
        _server.Store.Change(new Entry("gone", null, null, new LogPosition(2, 3)));

        JsonElement[] lines = await LinesAsync("/v1/changes?live=false");
        Assert.Equal(["1-1", "1-2", "2-3"], lines.Select(static line => line.GetProperty("id").GetString()));
        Assert.Equal(["a", "\u00e4\n", "gone"], lines.Select(static line => line.GetProperty("key").GetString()));
        Assert.Equal([false, false, true], lines.Select(static line => line.GetProperty("deleted").GetBoolean()));
        Assert.Equal([], lines[0].GetProperty("value").GetBytesFromBase64());
        Assert.Equal("text/x", lines[1].GetProperty("contentType").GetString());
        Assert.Equal(longest.Length, lines[1].GetProperty("size").GetInt32());
        Assert.Equal(longest, lines[1].GetProperty("value").GetBytesFromBase64());
        Assert.Equal("1970-01-01T00:00:00.000Z", lines[1].GetProperty("expiresAt").GetString());
        Assert.False(lines[2].TryGetProperty("value", out _));

        Assert.Equal(
            ["1-2", "2-3"],
            (await LinesAsync("/v1/changes?live=false&since=1-1")).Select(static line =>
                line.GetProperty("id").GetString()
            )
        );
        Assert.Empty(await LinesAsync("/v1/changes?live=false&since=2-3"));
    }

    [Theory]
    [InlineData("")]
    [InlineData("&since=")]
    [InlineData("&since=0")]
    [InlineData("&since=0-0")]
    public async Task Several_tokens_mean_the_beginning(string since)
    {
        Put("a", [], new LogPosition(1, 1));
        Assert.Equal(
            ["1-1"],
            (await LinesAsync("/v1/changes?live=false" + since)).Select(static line =>
                line.GetProperty("id").GetString()
            )
        );
    }

    [Fact]
    public async Task Watchers_get_half_of_the_connections()
    {
        await using TestServer server = await TestServer.StartAsync(static options =>
            options.Limits.MaxConnections = 3
        );
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false, MaxResponseDrainSize = 0 });
        client.BaseAddress = new Uri($"http://127.0.0.1:{server.Port}");
        using HttpResponseMessage first = await WatchAsync(),
            second = await WatchAsync();
        Assert.Equal((HttpStatusCode.OK, HttpStatusCode.ServiceUnavailable), (first.StatusCode, second.StatusCode));

        first.Dispose();
        await Eventually.TrueAsync(async () =>
        {
            using HttpResponseMessage next = await WatchAsync();
            return next.IsSuccessStatusCode;
        });

        Task<HttpResponseMessage> WatchAsync() =>
            client.GetAsync("/v1/changes", HttpCompletionOption.ResponseHeadersRead);
    }

    [Fact]
    public async Task An_empty_Last_Event_ID_is_ignored()
    {
        Put("a", [1], new LogPosition(1, 1));
        Put("b", [2], new LogPosition(1, 2));
        Answer answer = await _server.SendAsync("GET", "/v1/changes?since=1-1&live=false", "Last-Event-ID: \r\n");
        Assert.Equal(200, answer.Status);
        Assert.Contains("1-2", answer.Body, StringComparison.Ordinal);
        Assert.DoesNotContain("1-1", answer.Body, StringComparison.Ordinal);
    }

    [Fact]
    public async Task During_the_first_scan_a_resume_token_contains_the_end_of_the_snapshot()
    {
        Put("a", [1], new LogPosition(1, 1));
        Put("b", [2], new LogPosition(1, 3));
        List<string> asked = AnswerPages(through: new LogPosition(1, 4), passUpto: new LogPosition(1, 3));

        JsonElement[] lines = await LinesAsync("/v1/changes?live=false");
        Assert.Equal(["1-1.1-3", "1-3"], lines.Select(static line => line.GetProperty("id").GetString()));
        Assert.Equal(["1-1", "1-3"], lines.Select(static line => line.GetProperty("version").GetString()));

        Assert.Equal(
            ["1-3"],
            (await LinesAsync("/v1/changes?live=false&since=1-1.1-3")).Select(static line =>
                line.GetProperty("id").GetString()
            )
        );
        Assert.Contains("1-1.1-3", asked);

        // The page was scanned further than its last change.
        Assert.Contains("1-4", asked);
    }

    [Fact]
    public async Task A_resume_token_within_a_page_contains_the_applied_position()
    {
        Put("a", [1], new LogPosition(1, 1));
        Put("b", [2], new LogPosition(1, 3));
        List<string> asked = AnswerPages(through: new LogPosition(1, 3), readAt: new LogPosition(1, 3));

        JsonElement[] lines = await LinesAsync("/v1/changes?live=false&since=1-0");
        Assert.Equal(["1-1~1-3", "1-3"], lines.Select(static line => line.GetProperty("id").GetString()));

        await LinesAsync("/v1/changes?live=false&since=1-1~1-3");
        Assert.Contains("1-1~1-3", asked);
        await LinesAsync("/v1/changes?live=false&since=1-1.1-2~1-3");
        Assert.Contains("1-1.1-2~1-3", asked);
    }

    [Theory]
    [InlineData("1-1.")]
    [InlineData("1-1.1")]
    [InlineData("1-3.1-3")]
    [InlineData("1-1.1-3.1-4")]
    [InlineData(".1-3")]
    [InlineData("01-1")]
    [InlineData("999999-1.2-100")]
    [InlineData("1-1~")]
    [InlineData("1-1~0-0")]
    [InlineData("1-3~1-3")]
    [InlineData("1-1.1-4~1-3")]
    [InlineData("1-1~1-4.1-3")]
    [InlineData("1-1~1-2~1-3")]
    [InlineData("999999-1~2-100")]
    public async Task Invalid_resume_tokens_are_rejected(string since) =>
        Assert.Equal(400, (await _server.SendAsync("GET", $"/v1/changes?live=false&since={since}")).Status);

    [Fact]
    public async Task Events_continue_live_and_can_be_resumed()
    {
        Put("a", [1], new LogPosition(1, 1));
        Put("b", [2], new LogPosition(1, 2));
        using HttpResponseMessage answer = await OpenAsync(
            "/v1/changes?since=0-0",
            ("Accept", "text/event-stream"),
            ("Last-Event-ID", "1-1")
        );
        Assert.Equal("text/event-stream", answer.Content.Headers.ContentType?.MediaType);
        Assert.Equal("no-store", answer.Headers.CacheControl?.ToString());
        using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync());
        Assert.Equal(("1-2", "put", "b"), await Feed.EventAsync(reader));
        _server.Store.Change(new Entry("b", null, null, new LogPosition(1, 3)));
        Assert.Equal(("1-3", "delete", "b"), await Feed.EventAsync(reader));
        Put("c", [3], new LogPosition(4, 4));
        Assert.Equal(("4-4", "put", "c"), await Feed.EventAsync(reader));

        // A heartbeat is an event without data and has the scanned position.
        Assert.Equal("id: 4-4", await Feed.LineAsync(reader, static _ => true));
        Assert.Equal("", await Feed.LineAsync(reader, static _ => true));
    }

    [Theory]
    [InlineData("text/event-stream", ": ")]
    [InlineData("application/x-ndjson", "")]
    public async Task Heartbeats_have_no_id_before_anything_was_scanned(string accept, string line)
    {
        using HttpResponseMessage answer = await OpenAsync("/v1/changes", ("Accept", accept));
        using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync());
        Assert.Equal(line, await Feed.LineAsync(reader, static _ => true));
    }

    [Fact]
    public async Task Heartbeat_lines_contain_only_the_id()
    {
        Put("a", [1], new LogPosition(1, 1));
        using HttpResponseMessage answer = await OpenAsync("/v1/changes?since=1-1");
        Assert.Equal("application/x-ndjson", answer.Content.Headers.ContentType?.MediaType);
        using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync());
        Assert.Equal("{\"id\":\"1-1\"}", await Feed.LineAsync(reader, static _ => true));
    }

    [Theory]
    [InlineData("text/event-stream", "text/event-stream")]
    [InlineData("Text/Event-Stream, */*;q=0.1", "text/event-stream")]
    [InlineData("text/event-stream;q=0.1, application/x-ndjson", "application/x-ndjson")]
    [InlineData("text/event-stream;q=0", "application/x-ndjson")]
    [InlineData("*/*", "application/x-ndjson")]
    [InlineData("nonsense", "application/x-ndjson")]
    public async Task Accept_chooses_the_format(string accept, string type)
    {
        Answer answer = await _server.SendAsync("HEAD", "/v1/changes", $"Accept: {accept}\r\n");
        Assert.Equal(200, answer.Status);
        Assert.Contains($"\r\nContent-Type: {type}\r\n", answer.Headers + "\r\n", StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_lost_position_returns_410_or_ends_a_running_stream()
    {
        var gone = new Reply<ChangesResult>(null, new Refusal(RefusalCode.Gone, "refused"), "n1");
        _server.Store.Changes = _ => gone;
        Answer before = await _server.SendAsync("GET", "/v1/changes?since=1-1");
        Assert.Equal(410, before.Status);
        Assert.Contains("application/problem+json", before.Headers, StringComparison.Ordinal);
        Assert.Equal(410, (await _server.SendAsync("HEAD", "/v1/changes?since=1-1")).Status);

        Put("a", [1], new LogPosition(1, 1));
        _server.Store.Changes = query => query.Since == LogPosition.Zero ? null : gone;
        using HttpResponseMessage lines = await OpenAsync("/v1/changes");
        Assert.EndsWith("\n{\"gone\":true}\n", await lines.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        using HttpResponseMessage events = await OpenAsync("/v1/changes", ("Accept", "text/event-stream"));
        Assert.EndsWith(
            "\n\nevent: gone\ndata: {\"gone\":true}\n\n",
            await events.Content.ReadAsStringAsync(),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task Without_a_primary_new_streams_return_503_and_running_ones_wait()
    {
        var unavailable = new Reply<ChangesResult>(
            null,
            new Refusal(RefusalCode.Unavailable, "no primary answers"),
            "n1"
        );
        _server.Store.Changes = _ => unavailable;
        Answer before = await _server.SendAsync("GET", "/v1/changes");
        Assert.Equal(503, before.Status);
        Assert.Contains("no primary answers", before.Body, StringComparison.Ordinal);

        Put("a", [1], new LogPosition(1, 1));
        int asked = 0;
        _server.Store.Changes = query =>
            query.Since == LogPosition.Zero || (query.Since.Position.Sequence == 1 && ++asked > 2) ? null : unavailable;
        using HttpResponseMessage answer = await OpenAsync("/v1/changes", ("Accept", "text/event-stream"));
        using var reader = new StreamReader(await answer.Content.ReadAsStreamAsync());
        Assert.Equal(("1-1", "put", "a"), await Feed.EventAsync(reader));
        Put("b", [1], new LogPosition(2, 2));
        Assert.Equal(("2-2", "put", "b"), await Feed.EventAsync(reader));

        // The primary no longer responds, so the stream ends and the client can resume.
        Assert.Null(await Feed.LineAsync(reader, static line => line.StartsWith("event:", StringComparison.Ordinal)));

        // An incomplete response must not end cleanly.
        _server.Store.ListedUpTo = new LogPosition(2, 2);
        _server.Store.Changes = query =>
            query.Since == LogPosition.Zero
                ? new Reply<ChangesResult>(new([_server.Store.Replicated["a"]]), Node: "n1")
                : unavailable;
        await Assert.ThrowsAnyAsync<Exception>(async () => await LinesAsync("/v1/changes?live=false"));
    }

    [Fact]
    public async Task Changes_out_of_order_are_skipped()
    {
        Entry At(long sequence) => new("k" + sequence, [1], null, new LogPosition(1, sequence));
        _server.Store.Changes = query =>
            query.Since.Position.Sequence switch
            {
                0 => new Reply<ChangesResult>(new([At(1), At(3), At(3), At(2)]), Node: "n1"),
                3 => new Reply<ChangesResult>(new([At(2), At(3), At(4)]), Node: "n1"),
                _ => new Reply<ChangesResult>(new([]), Node: "n1"),
            };
        _server.Store.ListedUpTo = new LogPosition(1, 4);
        Assert.Equal(
            ["1-1", "1-3", "1-4"],
            (await LinesAsync("/v1/changes?live=false")).Select(static line => line.GetProperty("id").GetString())
        );
    }

    [Fact]
    public async Task Streams_beyond_the_limit_are_rejected()
    {
        HttpResponseMessage first = await OpenAsync("/v1/changes");
        using HttpResponseMessage second = await OpenAsync("/v1/changes");
        Assert.Equal(503, (await _server.SendAsync("GET", "/v1/changes")).Status);
        first.Dispose();
        using var deadline = new CancellationTokenSource(Deadline);
        while ((await _server.SendAsync("HEAD", "/v1/changes")).Status != 200)
        {
            deadline.Token.ThrowIfCancellationRequested();
        }
    }

    [Fact]
    public async Task A_client_that_does_not_read_is_disconnected()
    {
        var time = new TestTime();
        await using TestServer server = await TestServer.StartAsync(time: time);
        byte[] value = new byte[1 << 20];
        int asked = 0;
        server.Store.Changes = query =>
        {
            Interlocked.Increment(ref asked);
            return new Reply<ChangesResult>(
                new([new Entry("k", value, null, new LogPosition(1, query.Since.Position.Sequence + 1))]),
                Node: "n1"
            );
        };
        using var client = new TcpClient { ReceiveBufferSize = 4096 };
        await client.ConnectAsync(IPAddress.Loopback, server.Port);
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes("GET /v1/changes HTTP/1.1\r\nHost: x\r\n\r\n"));
        Task<string> logged = server.Log.FirstAsync(1042);
        await Eventually.TrueAsync(() =>
        {
            time.FireAll(ClientAccount.MaxStall);
            return logged.IsCompleted;
        });
        Assert.Contains("no progress", await logged, StringComparison.Ordinal);
        Assert.InRange(asked, 1, 50);
        int sent = asked;
        await Assert.ThrowsAnyAsync<IOException>(async () =>
            await client.GetStream().CopyToAsync(Stream.Null).WaitAsync(Deadline)
        );
        Assert.Equal(sent, asked);
    }

    [Fact]
    public async Task Streams_end_when_the_server_stops()
    {
        using HttpResponseMessage answer = await OpenAsync("/v1/changes");
        Task stopping = _server.StopAsync();
        Assert.Equal("", (await answer.Content.ReadAsStringAsync().WaitAsync(Deadline)).Trim());
        await stopping.WaitAsync(Deadline);
    }

    // Returns the changes after the requested position, and records the requests.
    private List<string> AnswerPages(LogPosition through, LogPosition passUpto = default, LogPosition readAt = default)
    {
        var asked = new List<string>();
        _server.Store.ListedUpTo = new LogPosition(1, 5);
        _server.Store.Changes = query =>
        {
            asked.Add(query.Since.ToString());
            Entry[] after =
            [
                .. _server
                    .Store.Replicated.Values.Where(entry => entry.Version > query.Since.Position)
                    .OrderBy(static entry => entry.Version),
            ];
            return new Reply<ChangesResult>(
                new(after, Through: through, SnapshotThrough: passUpto, ReadAt: readAt),
                Node: FakeStore.Name
            );
        };
        return asked;
    }

    private void Put(string key, byte[] value, LogPosition version, DateTimeOffset? expiresAt = null) =>
        _server.Store.Change(new Entry(key, value, "text/x", version, expiresAt));

    private Task<HttpResponseMessage> OpenAsync(string target, params (string Name, string Value)[] headers) =>
        Feed.OpenAsync(_server, target, headers);

    private Task<JsonElement[]> LinesAsync(string target) => Feed.LinesAsync(_server, target);
}
