using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using Diststore.Cluster.Context;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Diststore.Tests.Common.Redis;
using Microsoft.AspNetCore.Builder;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

/// <summary>The history of a real node, written through both protocols.</summary>
public sealed class HistoryTests : IAsyncLifetime, IDisposable
{
    private static readonly string[] Tokens =
    [
        TestConfiguration.Line("root", "admin", "a"),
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

    public async Task InitializeAsync()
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

    public async Task DisposeAsync()
    {
        await _app.DisposeAsync();
        await _server.DisposeAsync();
    }

    public void Dispose()
    {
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

        Assert.Equal(["#expiry 1", "shop 1", "shop absent"], await RecordsAsync("config/shop/a"));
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
        Assert.Equal(20, all.Entries.Count(static entry => SystemKeys.IsHistory(entry.Key)));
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
        Settings = Settings with { DataMaxBytes = _server.Stored.State.LiveBytes };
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
