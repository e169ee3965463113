using System.Text.Json;
using System.Text.Json.Serialization;
using CsCheck;
using Diststore.Core.Model.Health;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests;

/// <summary>The client with the real HTTP API, on a store in memory.</summary>
public sealed partial class ServerTests : IAsyncLifetime
{
    private static readonly Gen<string> Key = Gen.Frequency(
        (
            3,
            Gen.String[
                Gen.OneOf(Gen.Char["./%+ ?#&=\\\"'\n\r~:@"], Gen.Char['\u0001', '\u07ff'], Gen.Char["aé漢"]),
                1,
                12
            ]
        ),
        (
            1,
            Gen.OneOf(
                ".",
                "..",
                "...",
                "/",
                "//",
                "a/../b",
                "../..",
                "%2e%2E",
                "a%2Fb",
                "+",
                " ",
                "\ud83d\ude00",
                "?a=b",
                "#",
                new string('ä', 512)
            )
        )
    );

    private TestServer _server = null!;
    private DiststoreClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync(static options => options.UseAdminTokens("secret"));
        _client = Client();
    }

    public async ValueTask DisposeAsync()
    {
        _client.Dispose();
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task A_value_can_be_read_until_it_is_deleted()
    {
        WriteResult created = await _client.PutAsync("k", "vä");
        DiststoreEntry entry = (await _client.GetAsync("k"))!;

        Assert.Equal(
            (WriteStatus.Created, true, 1L, "n1"),
            (created.Status, created.IsApplied, created.Sequence, created.Node)
        );
        Assert.Equal(("k", "vä", "text/plain; charset=utf-8"), (entry.Key, entry.GetText(), entry.ContentType));
        Assert.Equal((created.Version, "n1"), (entry.Version, entry.Info.Node));
        Assert.Equal(3, entry.Info.Size);
        Assert.Equal(WriteStatus.Replaced, (await _client.PutAsync("k", new byte[] { 0, 255 })).Status);
        Assert.Equal([0, 255], (await _client.GetAsync("k"))!.Value.ToArray());
        Assert.Equal("application/octet-stream", (await _client.GetInfoAsync("k"))!.ContentType);
        Assert.Equal(2, (await _client.GetInfoAsync("k"))!.Size);
        Assert.Equal(WriteStatus.Deleted, (await _client.DeleteAsync("k")).Status);
        Assert.Equal(WriteStatus.NotFound, (await _client.DeleteAsync("k")).Status);
        Assert.Null(await _client.GetAsync("k"));
        Assert.Null(await _client.GetInfoAsync("k"));
        Assert.Null(await _client.OpenReadAsync("k"));
    }

    [Fact, Trait("Category", "long")]
    public async Task Any_key_arrives_unchanged() =>
        await Key.SampleAsync(
            async key =>
            {
                _server.Store.ForgetAbove(0);
                await _client.PutAsync(key, "v");
                Assert.Equal([key], _server.Store.Replicated.Keys);
                Assert.Equal("v", (await _client.GetAsync(key))!.GetText());
                Assert.Equal("v", (await _client.GetAnywhereAsync(key))!.GetText());
                Assert.Equal([key], await _client.ListAsync(key).Select(static entry => entry.Key).ToListAsync());
                Assert.Equal([key], await _client.Node().ListKeysAsync().ToListAsync());
                Assert.Equal("v", (await _client.GetManyAsync([key]).SingleAsync()).Value!.GetText());
                Change seen = await _client.WatchAsync(new WatchOptions { Key = key }).FirstAsync();
                Assert.Equal((key, "v"), (seen.Key, seen.Entry!.GetText()));
                TransactionResult moved = await _client.TransactAsync(
                    new DiststoreTransaction().IfExists(key).Put(key, "x")
                );
                Assert.Equal(TransactionStatus.Committed, moved.Status);
                Assert.Equal([key], _server.Store.Replicated.Keys);
                await _client.Node("n1").PutAsync(key, "w");
                Assert.Equal([key], _server.Store.LocalOnly.Keys);
                Assert.True((await _client.DeleteAsync(key)).IsApplied);
                return true;
            },
            iter: LongRun.Inputs(300),
            threads: 1
        );

    [Fact]
    public async Task Invalid_keys_are_not_sent()
    {
        foreach (string key in (string[])["", "a\0b", "\ud83d", new('a', 8_193), new('ä', 4_097)])
        {
            await Assert.ThrowsAnyAsync<ArgumentException>(() => _client.GetAsync(key));
            await Assert.ThrowsAnyAsync<ArgumentException>(() => _client.PutAsync(key, "v"));
        }

        Assert.Null(_server.Store.AskedRead);
        Assert.Null(_server.Store.Asked);
    }

    [Fact]
    public async Task Conditions_hold_or_not()
    {
        WriteResult first = await _client.PutAsync("k", "1", new PutOptions { Condition = WriteCondition.IfAbsent });

        Assert.Equal(
            WriteStatus.ConditionFailed,
            (await _client.PutAsync("k", "2", new PutOptions { Condition = WriteCondition.IfAbsent })).Status
        );
        var ifFirst = new PutOptions { Condition = WriteCondition.IfVersion(first.Version!.Value) };
        Assert.Equal(WriteStatus.Replaced, (await _client.PutAsync("k", "2", ifFirst)).Status);
        WriteResult failed = await _client.PutAsync("k", "3", ifFirst);
        Assert.Equal((WriteStatus.ConditionFailed, false), (failed.Status, failed.IsApplied));
        var other = new WriteOptions
        {
            Condition = WriteCondition.IfNotVersion((await _client.GetAsync("k"))!.Version!.Value),
        };
        Assert.Equal(WriteStatus.ConditionFailed, (await _client.DeleteAsync("k", other)).Status);
        Assert.Equal(
            WriteStatus.Deleted,
            (await _client.DeleteAsync("k", new WriteOptions { Condition = WriteCondition.IfExists })).Status
        );
    }

    [Fact]
    public async Task A_value_is_read_only_if_it_has_changed()
    {
        EntryVersion first = (await _client.PutAsync("k", "1")).Version!.Value;

        Assert.Equal(
            new ConditionalReadResult(ConditionalReadStatus.Unchanged, null),
            await _client.GetIfChangedAsync("k", EntryVersion.Parse(first.ToString()))
        );
        await _client.PutAsync("k", "2");
        ConditionalReadResult changed = await _client.GetIfChangedAsync("k", first);
        Assert.Equal((ConditionalReadStatus.Changed, "2"), (changed.Status, changed.Entry!.GetText()));
        await _client.DeleteAsync("k");
        Assert.Equal(ConditionalReadStatus.NotFound, (await _client.GetIfChangedAsync("k", first)).Status);
    }

    [Fact]
    public async Task A_value_is_read_as_a_stream_or_in_part()
    {
        byte[] value = [.. Enumerable.Range(0, 1_000_000).Select(static i => (byte)(i * 31))];
        using var from = new MemoryStream(value);
        EntryVersion version = (await _client.PutAsync("k", from)).Version!.Value;

        Assert.Equal((value.Length, 0L, (long?)value.Length), await ReadAsync(null, value));
        Assert.Equal((4, 2L, value.Length), await ReadAsync(new ValueRange(2, 5), value[2..6]));
        Assert.Equal(
            (4, value.Length - 4L, value.Length),
            await ReadAsync(new ValueRange(value.Length - 4) { IfVersion = version }, value[^4..])
        );
        await _client.PutAsync("k", "other");
        Assert.Equal((5, 0L, 5), await ReadAsync(new ValueRange(2, 3) { IfVersion = version }, "other"u8.ToArray()));
        var refused = await Assert.ThrowsAsync<DiststoreRequestException>(() =>
            _client.OpenReadAsync("k", new ValueRange(5))
        );
        Assert.Equal(DiststoreProblem.Range, refused.Problem);

        async Task<(int, long, long?)> ReadAsync(ValueRange? range, byte[] expected)
        {
            await using OpenedEntry entry = (await _client.OpenReadAsync("k", range))!;
            var all = new MemoryStream();
            await entry.Content.CopyToAsync(all);
            Assert.Equal(expected, all.ToArray());
            return ((int)all.Length, entry.Offset, entry.TotalSize);
        }
    }

    [Fact]
    public async Task Responses_over_the_limit_are_not_buffered()
    {
        using DiststoreClient client = Client(static options => options.MaxResponseBytes = 64 * 1024);
        await client.PutAsync("least", new byte[64 * 1024]);
        await client.PutAsync("k", new byte[(64 * 1024) + 1]);

        Assert.Equal(64 * 1024, (await client.GetAsync("least"))!.Value.Length);
        Assert.Contains(
            "MaxResponseBytes",
            (await Assert.ThrowsAsync<DiststoreResponseException>(() => client.GetAsync("k"))).Message,
            StringComparison.Ordinal
        );
        await using OpenedEntry opened = (await client.OpenReadAsync("k"))!;
        Assert.Equal((64 * 1024) + 1, opened.TotalSize);
    }

    [Fact]
    public async Task Expiry_is_returned()
    {
        await _client.PutAsync("k", "v", new PutOptions { Expiry = TimeSpan.FromSeconds(1.5) });
        Assert.Equal(TimeSpan.FromSeconds(1.5), _server.Store.Asked!.TimeToLive);

        EntryInfo listed = await _client.ListAsync("k").SingleAsync();
        Assert.Equal(DateTimeOffset.UnixEpoch.AddSeconds(1.5), listed.ExpiresAt);
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() =>
            _client.PutAsync("k", "v", new PutOptions { Expiry = Expiry.After(TimeSpan.Zero) })
        );
    }

    [Fact]
    public async Task Json_without_metadata_uses_the_web_defaults_or_the_given_options()
    {
        var value = new Offer(UnitPrice: 3);
        var snakeCase = new JsonSerializerOptions { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };
        await _client.PutJsonAsync("web", value);
        await _client.PutJsonAsync("snake", value, snakeCase);

        DiststoreEntry web = (await _client.GetAsync("web"))!;
        DiststoreEntry snake = (await _client.GetAsync("snake"))!;
        Assert.Equal(("application/json", """{"unitPrice":3}"""), (web.ContentType, web.GetText()));
        Assert.Equal("""{"unit_price":3}""", snake.GetText());
        Assert.Equal(value, web.GetJson<Offer>());
        Assert.Equal(value, snake.GetJson<Offer>(snakeCase));
        Assert.Equal(value, (await _client.GetJsonAsync<Offer>("web"))?.Value);
        Assert.Equal(value, (await _client.GetJsonAsync<Offer>("snake", snakeCase))?.Value);

        var stale = new PutOptions { Condition = WriteCondition.IfVersion(snake.Version!.Value) };
        Assert.False((await _client.PutJsonAsync("web", value, stale)).IsApplied);
        Assert.False((await _client.PutJsonAsync("web", value, snakeCase, stale)).IsApplied);
    }

    [Fact]
    public async Task Json_is_serialized_and_deserialized()
    {
        await _client.PutJsonAsync("k", new Point(1, 2), PointContext.Default.Point);

        DiststoreEntry entry = (await _client.GetAsync("k"))!;
        Assert.Equal(
            ("application/json", new Point(1, 2)),
            (entry.ContentType, entry.GetJson(PointContext.Default.Point))
        );
        DiststoreEntry<Point> point = (await _client.GetJsonAsync("k", PointContext.Default.Point))!;
        Assert.Equal(
            ("k", new Point(1, 2), entry.Version, "n1"),
            (point.Key, point.Value, point.Version, point.Info.Node)
        );
        Assert.Null(await _client.GetJsonAsync("none", PointContext.Default.Point));
        foreach (string invalid in (string[])["null", "[", "7"])
        {
            await _client.PutAsync("k", invalid);
            await Assert.ThrowsAsync<JsonException>(() => _client.GetJsonAsync("k", PointContext.Default.Point));
        }
    }

    [Fact]
    public async Task A_lease_that_was_renewed_still_guards_a_transaction()
    {
        await _client.PutAsync("lease", "node-1", new PutOptions { Expiry = TimeSpan.FromSeconds(5) });
        await _client.TouchAsync("lease", TimeSpan.FromSeconds(5));

        Assert.Equal(
            TransactionStatus.Committed,
            (await _client.TransactAsync(new DiststoreTransaction().IfValue("lease", "node-1").Put("k", "1"))).Status
        );
        await _client.PutAsync("lease", "node-2");
        TransactionResult late = await _client.TransactAsync(
            new DiststoreTransaction().IfValue("lease", "node-1"u8.ToArray()).Put("k", "2")
        );
        Assert.Equal((TransactionStatus.ConditionFailed, 0), (late.Status, Assert.Single(late.FailedConditions)));
        Assert.Equal("1", (await _client.GetAsync("k"))!.GetText());
    }

    [Fact]
    public async Task A_listing_goes_on_over_its_pages()
    {
        foreach (int i in Enumerable.Range(0, 25))
        {
            await _client.PutAsync($"a/{i:D2}", $"{i}");
        }

        await _client.PutAsync("b", "v");
        var threes = new ListOptions { PageSize = 3 };
        List<EntryInfo> all = await _client.ListAsync("a/", threes).ToListAsync();

        Assert.Equal(Enumerable.Range(0, 25).Select(static i => $"a/{i:D2}"), all.Select(static entry => entry.Key));
        Assert.All(all, static entry =>
            Assert.True(
                entry is { Version: not null, Size: 1 or 2, ContentType: "text/plain; charset=utf-8", Node: "n1" }
            )
        );
        Assert.Equal(
            ["a/23", "a/24", "b"],
            await _client.ListAsync("", threes with { After = "a/22" }).Select(static entry => entry.Key).ToListAsync()
        );
        List<DiststoreEntry> entries = await _client.ListEntriesAsync("a/", threes).ToListAsync();
        Assert.Equal(
            Enumerable.Range(0, 25).Select(static i => $"{i}"),
            entries.Select(static entry => entry.GetText())
        );
        Assert.Equal(new KeyCount(25, 10 + 30), await _client.CountAsync("a/"));
        Assert.False(_server.Store.AskedList!.IsStrong);
        await _client.ListAsync("", new ListOptions { Consistency = Consistency.Strong }).ToListAsync();
        Assert.True(_server.Store.AskedList.IsStrong);
    }

    [Fact]
    public async Task Many_keys_are_read_in_one_request()
    {
        await _client.PutAsync("a", "1");
        await _client.PutAsync("漢+/%", new byte[] { 0, 255 });
        string[] keys = ["漢+/%", "none", "a", "a"];

        List<KeyValuePair<string, DiststoreEntry?>> many = await _client.GetManyAsync(keys).ToListAsync();
        IReadOnlyList<DiststoreEntry?> snapshot = await _client.GetSnapshotAsync(keys);

        Assert.Equal(keys, many.Select(static pair => pair.Key));
        Assert.Equal(
            ["00FF", "", "31", "31"],
            many.Select(static pair => Convert.ToHexString((pair.Value?.Value ?? default).Span))
        );
        Assert.Equal(["漢+/%", null, "a", "a"], snapshot.Select(static entry => entry?.Key));
        Assert.Equal("n1", snapshot[0]!.Info.Node);
        Assert.Equal("text/plain; charset=utf-8", snapshot[2]!.ContentType);
    }

    [Fact]
    public async Task Long_keys_that_exceed_one_request_are_read_in_several()
    {
        string[] keys = [.. Enumerable.Range(0, 400).Select(static i => $"{i}".PadLeft(4000, 'ä'))];
        await _client.PutAsync(keys[^1], "last");

        List<KeyValuePair<string, DiststoreEntry?>> many = await _client.GetManyAsync(keys).ToListAsync();

        Assert.Equal(keys, many.Select(static pair => pair.Key));
        Assert.Equal("last", many[^1].Value!.GetText());
    }

    [Fact]
    public async Task A_read_says_how_fresh_it_has_to_be()
    {
        await _client.GetAsync("k", ReadOptions.Strong);
        Assert.True(_server.Store.AskedRead!.Value.IsStrong);
        await _client.GetAsync(
            "k",
            new ReadOptions
            {
                MaxAge = TimeSpan.FromSeconds(2.9),
                MaxStale = TimeSpan.MaxValue,
                NoStore = true,
                MinSequence = 9,
            }
        );
        Assert.Equal(
            (TimeSpan.FromSeconds(2), 9L),
            (_server.Store.AskedRead.Value.MaxAge, _server.Store.AskedRead.Value.MinSequence)
        );
        var nothing = await Assert.ThrowsAsync<DiststoreRequestException>(() =>
            _client.GetAsync("k", new ReadOptions { OnlyIfCached = true })
        );
        Assert.Equal(DiststoreProblem.NotCached, nothing.Problem);
    }

    [Theory]
    [InlineData(Consistency.Strong)]
    [InlineData(Consistency.Bounded)]
    public async Task A_read_keeps_its_consistency_through_a_proxy_that_removes_cache_control(Consistency consistency)
    {
        var proxy = new Network
        {
            BeforeSending = static request =>
            {
                request.Headers.Remove("Cache-Control");
                return null;
            },
        };
        using DiststoreClient client = Client(options => options.CreateHandler = proxy.Connect);
        EntryVersion version = (await client.PutAsync("k?", "v")).Version!.Value;
        var read = new ReadOptions { Consistency = consistency };
        var list = new ListOptions { Consistency = consistency };
        Func<Task>[] reads =
        [
            () => client.GetAsync("k?", read),
            () => client.GetAnywhereAsync("k?", read),
            () => client.GetInfoAsync("k?", read),
            () => client.GetIfChangedAsync("k?", version, read),
            () => client.OpenReadAsync("missing", options: read),
        ];
        Func<Task>[] listings =
        [
            () => client.CountAsync("k", read),
            async () => await client.ListAsync("k", list).ToListAsync(),
            async () => await client.ListEntriesAsync("k", list).ToListAsync(),
        ];

        foreach (Func<Task> call in reads)
        {
            await call();
            Assert.Equal(consistency == Consistency.Strong, _server.Store.AskedRead!.Value.IsStrong);
        }

        foreach (Func<Task> call in listings)
        {
            await call();
            Assert.Equal(consistency == Consistency.Strong, _server.Store.AskedList!.IsStrong);
        }

        await client.GetManyAsync(["k?"], read).ToListAsync();
        Assert.Equal(consistency == Consistency.Strong, _server.Store.AskedMany!.Options.IsStrong);
    }

    [Fact]
    public async Task A_session_shows_its_own_writes_to_its_own_reads()
    {
        DiststoreClient session = _client.StartSession(),
            another = _client.StartSession(7);
        await session.GetAsync("k");
        Assert.Equal(0, _server.Store.AskedRead!.Value.MinSequence);

        WriteResult written = await session.PutAsync("k", "v");
        await session.GetAsync("k");
        Assert.Equal(written.Sequence, _server.Store.AskedRead.Value.MinSequence);
        Assert.Equal(written.Sequence, session.SessionSequence);
        await session.GetAsync("k", new ReadOptions { MinSequence = 100 });
        Assert.Equal(100, _server.Store.AskedRead.Value.MinSequence);
        await session.GetAnywhereAsync("k");
        Assert.Equal(written.Sequence, _server.Store.AskedRead.Value.MinSequence);
        await _client.GetAsync("k");
        Assert.Equal(0, _server.Store.AskedRead.Value.MinSequence);
        await another.PutAsync("k", "v");
        Assert.Equal(7, another.SessionSequence);
        session.Dispose();
        Assert.NotNull(await _client.GetAsync("k"));
    }

    [Fact]
    public async Task Nodes_have_local_only_entries()
    {
        NodeOperations node = _client.Node("n1");
        await node.PutAsync("k", "v");

        Assert.Equal("v", (await node.GetAsync("k"))!.GetText());
        Assert.Null((await node.GetAsync("k"))!.Version);
        Assert.Equal("v", (await _client.GetAnywhereAsync("k"))!.GetText());
        Assert.Null(await _client.GetAsync("k"));
        Assert.Equal(["k"], await node.ListKeysAsync().ToListAsync());
        Assert.True(await node.DeleteAsync("k"));
        Assert.False(await node.DeleteAsync("k"));
        Assert.Null(await node.GetAsync("k"));
        Assert.Equal(
            DiststoreProblem.NoSuchNode,
            (await Assert.ThrowsAsync<DiststoreRequestException>(() => _client.Node("x").PutAsync("k", "v"))).Problem
        );
        Assert.Equal(
            DiststoreProblem.NoSuchNode,
            (await Assert.ThrowsAsync<DiststoreRequestException>(() => _client.Node("x").GetAsync("k"))).Problem
        );
    }

    [Fact]
    public async Task Operators_can_read_and_change_the_cluster()
    {
        Assert.Equal(
            (null, true),
            ((await _client.Cluster.GetAsync()).WritesRefused, (await _client.Cluster.GetAsync()).IsRegistryReachable)
        );
        _server.Store.Availability = Availability.Unreachable("no node answers");
        ClusterState state = await _client.Cluster.GetAsync();

        Assert.Equal(
            ("no-node", "no node answers", false, "no node answers"),
            (state.WritesRefused, state.WritesRefusedBecause, state.IsRegistryReachable, state.NoFailoverBecause)
        );
        MastersState masters = state.Masters!;
        Assert.Equal((3L, "n1", null, false), (masters.Epoch, masters.Primary, masters.Secondary, masters.IsWritable));
        Assert.Equal(new MissingNode("n2", DateTimeOffset.UnixEpoch), Assert.Single(masters.Missing));
        Assert.Equal(
            ("n1", "primary", true),
            (Assert.Single(state.Nodes).Name, state.Nodes[0].Role, state.Nodes[0].IsReachable)
        );
        Assert.True(await _client.Cluster.IsReadyAsync());
        await _client.Cluster.StepDownAsync("n1");
        await _client.Cluster.SetMaintenanceAsync("n1", TimeSpan.FromMinutes(1));
        await _client.Cluster.ForceElectionAsync("n1", acceptDataLoss: true);
        Assert.Equal(["step-down n1", "maintain n1 60", "force n1 True"], _server.Store.RoleWishes);
        _server.Store.NotReadyReason = "no reason";
        Assert.False(await _client.Cluster.IsReadyAsync());
    }

    [Fact]
    public async Task A_backup_comes_as_a_stream()
    {
        _server.Store.BackupParts = new Queue<byte[]>([
            [1, 2],
            [3],
        ]);
        await using Stream backup = await _client.Cluster.OpenBackupAsync();
        var all = new MemoryStream();
        await backup.CopyToAsync(all);

        Assert.Equal([1, 2, 3], all.ToArray());
    }

    [Fact]
    public async Task An_access_token_is_required_and_can_change()
    {
        var tokens = new Queue<string>(["wrong", "secret"]);
        using DiststoreClient client = Client(options =>
        {
            options.Token = null;
            options.TokenProvider = _ => ValueTask.FromResult<string?>(tokens.Dequeue());
        });

        var refused = await Assert.ThrowsAsync<DiststoreRequestException>(() => client.GetAsync("k"));
        Assert.Equal((DiststoreProblem.Unauthorized, 401), (refused.Problem, refused.StatusCode));
        Assert.Null(await client.GetAsync("k"));
    }

    [Theory]
    [InlineData("secret", DiststoreProblem.TooLarge)]
    [InlineData("another", DiststoreProblem.Unauthorized)]
    public async Task A_long_value_that_is_refused_is_not_sent_again_and_again(string token, string problem)
    {
        using DiststoreClient client = Client(options =>
        {
            options.Token = token;

            // By default, the upload begins after a second without an answer, and the refusal can then be lost.
            options.ConfigureHandler = static handler => handler.Expect100ContinueTimeout = Eventually.Timeout;
        });
        var refused = await Assert.ThrowsAsync<DiststoreRequestException>(() =>
            client.PutAsync("k", new byte[32 << 20])
        );
        Assert.Equal((problem, 1), (refused.Problem, refused.Attempts));
    }

    [Fact]
    public async Task An_unreachable_address_is_skipped()
    {
        using DiststoreClient client = Client(options =>
        {
            options.Addresses.Insert(0, new Uri("http://127.0.0.1:1"));
            options.RandomSource = static () => 0;
        });

        Assert.True((await client.PutAsync("k", "v", new PutOptions { IsRetryable = false })).IsApplied);
        await client.Node("n1").PutAsync("k", "v");
    }

    private DiststoreClient Client(Action<DiststoreClientOptions>? configure = null)
    {
        var options = new DiststoreClientOptions
        {
            Addresses = [new Uri($"http://127.0.0.1:{_server.Port}")],
            Token = "secret",
        };
        configure?.Invoke(options);
        return new DiststoreClient(options);
    }

    internal sealed record Point(int X, int Y);

    private sealed record Offer(int UnitPrice);

    [JsonSerializable(typeof(Point))]
    internal sealed partial class PointContext : JsonSerializerContext;
}
