using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using Diststore.Cluster.Context;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Diststore.Tests.Common.Redis;
using Microsoft.AspNetCore.Builder;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

/// <summary>The history of a real node, written through both protocols.</summary>
public sealed class HistoryTests : IAsyncLifetime
{
    private static readonly string[] Tokens =
    [
        TestConfiguration.Line("root", "admin", "a"),
        TestConfiguration.Line("reader", "read", "r"),
        TestConfiguration.Line("shop", "write", "s") + " config/shop/ read config/all/",
    ];

    private readonly TestTime _time = new() { Runs = true };
    private readonly FakeNodeConfiguration _configuration = new(
        new NodeSettings { Name = "", HistoryKeys = new("config/") }
    );
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private RedisTestServer _server = null!;
    private WebApplication _app = null!;
    private Wire _redis = null!;

    private NodeSettings Settings
    {
        get => (NodeSettings)_configuration.Settings;
        set => _configuration.Settings = value;
    }

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync(
            static options => options.UseTokens(Tokens),
            nodeTime: _time,
            services: usual => usual with { Configuration = _configuration }
        );
        _app = DiststoreTestNode.BuildPorts(_server.Node, AwakeTime.Clock, static options => options.UseTokens(Tokens));
        await _app.StartAsync();
        _http.BaseAddress = new Uri(_app.Urls.First());
        _http.DefaultRequestHeaders.Authorization = new("Bearer", "a");
        _redis = await _server.ConnectAsync();
        await _redis.AskAsync("AUTH s");
    }

    public async ValueTask DisposeAsync()
    {
        await _app.DisposeAsync();
        await _server.DisposeAsync();
        _http.Dispose();
        _redis.Dispose();
    }

    [Fact]
    public async Task Each_way_of_writing_leaves_the_writer_and_the_former_value()
    {
        await PutAsync("config/shop/a", "1");
        await _redis.AskAsync("INCR config/shop/a");
        await _redis.SendAsync("MULTI", "SET config/shop/a 3", "APPEND config/shop/a 0", "EXEC");
        await _redis.AskAsync("EVAL return(redis.call('set','config/shop/a','4')) 0");
        await _http.DeleteAsync("/v1/kv?prefix=config/shop/");

        Assert.Equal(["root 4", "shop 30", "shop 2", "shop 1", "root absent"], await RecordsAsync("config/shop/a"));
    }

    [Fact]
    public async Task A_listing_is_not_sent_again_until_one_of_its_keys_changes()
    {
        await PutAsync("config/a", "1");
        using HttpResponseMessage first = await _http.GetAsync("/v1/kv?prefix=config/");
        Assert.True(first.Headers.ETag!.IsWeak);
        _http.DefaultRequestHeaders.IfNoneMatch.Add(first.Headers.ETag);

        await _redis.AskAsync("AUTH a");
        await _redis.AskAsync("SET other 1");
        using HttpResponseMessage same = await _http.GetAsync("/v1/kv?prefix=config/");
        await _redis.AskAsync("SET config/a 2");
        using HttpResponseMessage changed = await _http.GetAsync("/v1/kv?prefix=config/");

        Assert.Equal((HttpStatusCode.NotModified, HttpStatusCode.OK), (same.StatusCode, changed.StatusCode));
    }

    [Fact]
    public async Task An_equal_value_a_renewal_and_other_keys_leave_no_record_but_a_first_expiry_and_its_end_do()
    {
        await _redis.AskAsync("SET config/shop/a 1");
        await _redis.AskAsync("SET config/shop/a 1");
        await _redis.AskAsync("EXPIRE config/shop/a 500");
        await _redis.AskAsync("EXPIRE config/shop/a 5");
        await PutAsync("other", "1");
        Assert.Equal(["shop 1", "shop absent"], await RecordsAsync("config/shop/a"));
        Assert.Null((await ReadAsync("/other"))["completeSince"]);

        _time.Advance(TimeSpan.FromSeconds(5));
        await _redis.AskAsync("DEL config/shop/a");

        Assert.Equal(["#expiry not kept", "shop not kept", "shop absent"], await RecordsAsync("config/shop/a"));
    }

    [Fact]
    public async Task A_key_that_changes_all_the_time_keeps_twenty_records_and_leaves_no_tombstones()
    {
        for (int i = 0; i < 200; i++)
        {
            await _redis.AskAsync("INCR config/shop/a");
        }

        Assert.Equal(
            Enumerable.Range(180, 20).Reverse().Select(static i => $"shop {i}"),
            await RecordsAsync("config/shop/a")
        );
        KeyPage all = await _server.Stored.ScanAsync(new KeyScan(After: null, 10_000, int.MaxValue, Tombstones: true));
        Assert.Equal(2 * 20, all.Entries.Count(static entry => SystemKeys.IsHistory(entry.Key)));
        JsonNode history = await ReadAsync("/config/shop/a");
        Assert.True((DateTimeOffset)history["keys"]![0]!["completeSince"]! > (DateTimeOffset)history["completeSince"]!);
    }

    [Fact]
    public async Task Records_go_after_thirty_days_and_then_nothing_is_left()
    {
        await PutAsync("config/a", "1");
        _time.Advance(TimeSpan.FromDays(20));
        await PutAsync("config/a", "2");

        _time.Advance(TimeSpan.FromDays(11));
        await Eventually.TrueAsync("the first record is gone", async () =>
            await RecordsAsync("config/a") is ["root 1"]
        );
        _time.Advance(TimeSpan.FromDays(20));
        await Eventually.TrueAsync("the index is gone", async () =>
            (await ReadAsync("/config/a"))["keys"]!.AsArray().Count == 0
        );

        Assert.Equal("config/a".Length + 1, _server.Stored.State.LiveBytes);
    }

    [Fact]
    public async Task A_long_value_is_not_kept_and_a_long_key_has_no_history()
    {
        string longKey = "config/shop/" + new string('k', HistoryIndex.MaxKeyBytes);
        await _redis.SendAsync($"SET {longKey} 1", $"SET {longKey[..HistoryIndex.MaxKeyBytes]} 1");
        await PutAsync("config/a", new string('v', (64 << 10) + 1));
        await PutAsync("config/a", "short");

        Assert.Equal(["root not kept", "root absent"], await RecordsAsync("config/a"));
        Assert.Single((await ReadAsync("?prefix=config/shop/"))["keys"]!.AsArray());
    }

    [Theory]
    [InlineData(1)]
    [InlineData(5000)]
    public async Task In_a_full_store_a_delete_makes_room(int bytes)
    {
        await PutAsync("config/a", new string('v', bytes));
        Settings = Settings with { DataMaxBytes = _server.Stored.State.KeyBytes };
        Assert.Equal(HttpStatusCode.InsufficientStorage, (await PutAsync("other", "1")).StatusCode);

        await _http.DeleteAsync("/v1/kv/config/a");

        Assert.Equal(HttpStatusCode.Created, (await PutAsync("other", "1")).StatusCode);
    }

    [Fact]
    public async Task The_records_of_a_delete_do_not_fill_the_store()
    {
        await PutAsync("config/a", new string('v', 60_000));
        Settings = Settings with { DataMaxBytes = _server.Stored.State.LiveBytes + 10_000 };

        await _http.DeleteAsync("/v1/kv/config/a");

        Assert.Equal(HttpStatusCode.Created, (await PutAsync("other", "1")).StatusCode);
    }

    [Fact]
    public async Task Former_values_need_the_right_to_write_the_key()
    {
        await PutAsync("config/all/password", "secret");
        await _http.DeleteAsync("/v1/kv/config/all/password");

        foreach (string token in (string[])["r", "s"])
        {
            _http.DefaultRequestHeaders.Authorization = new("Bearer", token);
            Assert.Equal(["root not kept", "root absent"], await RecordsAsync("config/all/password"));
            Assert.DoesNotContain("c2VjcmV0", await _http.GetStringAsync("/v1/history?prefix=config/all/"));
        }
    }

    [Fact]
    public async Task A_replaced_value_leaves_the_store_when_it_would_have_expired()
    {
        await _redis.AskAsync("SET config/shop/a secret EX 100");
        await _redis.AskAsync("SET config/shop/a other");
        Assert.Equal(["shop secret", "shop absent"], await RecordsAsync("config/shop/a"));

        _time.Advance(TimeSpan.FromSeconds(100));

        Assert.Equal(["shop not kept", "shop absent"], await RecordsAsync("config/shop/a"));
        await Eventually.TrueAsync("the value is gone", async () =>
        {
            KeyPage all = await _server.Stored.ScanAsync(new KeyScan(null, 10_000, int.MaxValue, Tombstones: false));
            return !all.Entries.Any(static entry =>
                entry.Value.IndexOf("secret"u8) >= 0 || entry.Value.IndexOf("c2VjcmV0"u8) >= 0
            );
        });
    }

    [Fact]
    public async Task A_value_of_one_mebibyte_is_kept_and_needs_a_request_of_its_own()
    {
        string value = new('x', 1 << 20);
        using HttpResponseMessage first = await PutAsync("config/a", value);
        await PutAsync("config/a", "short");

        JsonNode listed = (await ReadAsync("/config/a"))["keys"]![0]!["records"]![0]!["former"]!;

        Assert.Equal((true, null), ((bool?)listed["kept"], listed["value"]));
        Assert.Equal([$"root {value}"], await RecordsAsync($"config/a?version={first.Headers.ETag!.Tag.Trim('"')}"));
    }

    [Fact]
    public async Task A_history_gives_up_its_oldest_values_before_a_write_is_refused()
    {
        const int Quota = 8 << 20;
        Settings = Settings with { DataMaxBytes = Quota };
        for (int round = 0; round < 21; round++)
        {
            for (int key = 0; key < 10; key++)
            {
                await PutAsync($"config/{key}", new string((char)('a' + round), 50_000));
            }
        }

        Assert.InRange(_server.Stored.State.LiveBytes, 1_200_000, 500_000 + (Quota / 8) + 60_000);
        Assert.StartsWith("root ttt", (await RecordsAsync("config/9"))[0]);

        await _redis.AskAsync("AUTH a");
        string session = new('s', 100_000);
        for (int i = 0; i < 78; i++)
        {
            Assert.Equal("+OK", await _redis.AskAsync($"SET session:{i} {session}"));
        }

        await Eventually.TrueAsync(() => _server.Stored.State.LiveBytes < Quota);
    }

    [Fact]
    public async Task A_history_causes_no_eviction()
    {
        Settings = Settings with { DataMaxBytes = 1 << 20, EvictableDatabases = [1] };
        await _redis.SendAsync("AUTH a", "SELECT 1", $"SET cached {new string('c', 850_000)}");

        for (int round = 0; round < 20; round++)
        {
            await PutAsync("config/a", new string((char)('a' + round), 20_000));
        }

        Assert.Equal(":1", await _redis.AskAsync("EXISTS cached"));
    }

    [Fact]
    public async Task A_large_delete_adds_only_as_many_former_values_as_the_disk_has_room_for()
    {
        string[] keys = [.. Enumerable.Range(0, 100).Select(static i => $"config/shop/{i}")];
        foreach (string key in keys)
        {
            await PutAsync(key, new string('x', 60_000));
        }

        _server.Stored.RecentFreeBytes = 4 << 20;

        Assert.Equal(":100", await _redis.AskAsync($"DEL {string.Join(' ', keys)}"));

        Assert.InRange(_server.Stored.State.LiveBytes, 500_000, 1 << 20);
    }

    [Fact]
    public async Task Too_many_changes_in_one_command_leave_a_gap_and_no_records()
    {
        await PutAsync("config/a", "1");
        const string Script = "for\ti=1,10001\tdo\tredis.call('set','config/shop/'..i,1)end";

        await _redis.AskAsync($"EVAL {Script} 0");

        Assert.Equal(10_002, _server.Stored.State.Entries);
        JsonNode history = await ReadAsync("?prefix=config/");
        Assert.Single(history["keys"]!.AsArray());
        Assert.True((DateTimeOffset)history["completeSince"]! > _time.Start);
    }

    [Theory]
    [InlineData(-10)]
    [InlineData(10)]
    public async Task After_a_correction_of_the_clock_no_record_seems_later_and_earlier_times_are_incomplete(
        int minutes
    )
    {
        await PutAsync("config/a", "1");
        await PutAsync("config/a", "2");

        _time.JumpWall(TimeSpan.FromMinutes(minutes));
        DateTimeOffset corrected = _time.GetUtcNow().AddMilliseconds(-1);
        await Eventually.TrueAsync("the jump is recorded", async () =>
            (DateTimeOffset)(await ReadAsync("?prefix=config/"))["completeSince"]! >= corrected
        );
        _time.Advance(TimeSpan.FromMinutes(1));
        await PutAsync("config/a", "3");

        JsonNode history = await ReadAsync("/config/a");
        DateTimeOffset[] times =
        [
            .. history["keys"]![0]!["records"]!.AsArray().Select(static one => (DateTimeOffset)one!["time"]!),
        ];
        Assert.InRange(times[0], corrected.AddMinutes(1), (DateTimeOffset)history["now"]!);
        Assert.True(times[1] < (DateTimeOffset)history["timeJumpedAt"]!);
    }

    [Fact]
    public async Task Forgetting_reports_an_error_of_its_command()
    {
        await PutAsync("config/a", "1");
        await _server.Node.WriteAsync(
            Transaction.Of(new Write(HistoryIndex.KeyOf("config/a"), [1], TimeToLive: TimeSpan.FromDays(1)))
        );

        using HttpResponseMessage response = await _http.DeleteAsync("/v1/history/config/a");

        Assert.Equal(HttpStatusCode.ServiceUnavailable, response.StatusCode);
        Assert.Contains("internal error", _server.Log.TakeErrors(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Forgetting_and_a_collection_leave_a_marker()
    {
        await PutAsync("config/secret", "1");
        await _http.DeleteAsync("/v1/kv/config/secret");
        await _redis.AskAsync("HSET config/shop/h a 1");
        await _redis.AskAsync("HSET config/shop/h a 2");

        Assert.Equal(HttpStatusCode.NoContent, (await _http.DeleteAsync("/v1/history/config/secret")).StatusCode);

        Assert.Empty(await RecordsAsync("config/secret"));
        Assert.Equal(["shop absent"], await RecordsAsync("config/shop/h"));
        JsonNode history = await ReadAsync("?prefix=config/");
        Assert.All(history["keys"]!.AsArray(), key =>
            Assert.InRange((DateTimeOffset)key!["completeSince"]!, _time.Start, DateTimeOffset.MaxValue)
        );
    }

    [Fact]
    public async Task A_new_prefix_has_a_history_from_its_first_batch_and_the_others_keep_theirs()
    {
        await PutAsync("late/a", "old");
        Settings = Settings with { HistoryKeys = new("config/", "late/") };
        _time.Advance(TimeSpan.FromHours(1));

        await PutAsync("late/a", "new");

        Assert.Equal(["root old"], await RecordsAsync("late/a"));
        Assert.True((DateTimeOffset)(await ReadAsync("?prefix=late/"))["completeSince"]! >= _time.Start.AddHours(1));
        Assert.True((DateTimeOffset)(await ReadAsync("?prefix=config/"))["completeSince"]! < _time.Start.AddDays(-29));
    }

    [Fact]
    public async Task A_prefix_is_paged_and_the_pages_match_the_description()
    {
        await _redis.AskAsync("MSET config/shop/a 1 config/shop/b 2 config/shop/c 3");
        await _redis.AskAsync("SET config/shop/a 2 EX 100");
        await _redis.AskAsync("DEL config/shop/a");

        JsonNode first = await ReadAsync("?prefix=config/&limit=2");
        JsonNode second = await ReadAsync($"?prefix=config/&limit=2&after={first["next"]}");

        Assert.Equal("config/shop/c", (string?)second["keys"]!.AsArray().Single()!["key"]);
        var description = new Description(await _http.GetStringAsync("/openapi/v1.json"));
        Assert.Null(
            description.ProblemWith(
                "GET",
                "/v1/history",
                new Answer(200, "Content-Type: application/json", first.ToJsonString())
            )
        );
    }

    private Task<HttpResponseMessage> PutAsync(string key, string value) =>
        _http.PutAsync($"/v1/kv/{key}", new StringContent(value));

    private async Task<JsonNode> ReadAsync(string rest) =>
        JsonNode.Parse(await _http.GetStringAsync($"/v1/history{rest}"))!;

    // Returns the token and the former value of each record.
    private async Task<string[]> RecordsAsync(string key)
    {
        JsonArray records = (await ReadAsync($"/{key}"))["keys"]![0]!["records"]!.AsArray();
        return [.. records.Select(static record => $"{record!["token"]} {Show(record["former"])}")];

        static string Show(JsonNode? former) =>
            (former, (string?)former?["value"]) switch
            {
                (null, _) => "absent",
                (_, null) => "not kept",
                (_, var value) => Encoding.UTF8.GetString(Convert.FromBase64String(value)),
            };
    }
}
