using System.Net.Http.Headers;
using System.Text.Json;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Reads;
using Diststore.Server.Calls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

/// <summary>
/// What the server counts, as its routes show it. The clock stands still, so rates are numbers of requests.
/// </summary>
public sealed class StatsTests : IAsyncLifetime
{
    private readonly TestTime _time = new();
    private static readonly string[] Tokens =
    [
        TestConfiguration.Line("shop", "read", "shop"),
        TestConfiguration.Line("import", "write", "import"),
    ];
    private TestServer _server = null!;

    public async ValueTask InitializeAsync() =>
        _server = await TestServer.StartAsync(options => options.UseTokens(Tokens), _time);

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Reads_hits_writes_errors_and_latencies_are_counted()
    {
        JsonElement quiet = await ProcessAsync();
        Assert.Equal(
            (0, JsonValueKind.Null),
            (quiet.GetProperty("readsPerSecond").GetDouble(), quiet.GetProperty("readP99Ms").ValueKind)
        );

        await SendAsync("import", HttpMethod.Put, "/v1/kv/a", "value");
        await SendAsync("import", HttpMethod.Get, "/v1/kv/a");
        await SendAsync("import", HttpMethod.Get, "/get/missing");
        await SendAsync("import", HttpMethod.Post, "/v1/read", """{"keys":["a","b","c"]}""");
        _server.Store.Shown = static result => result with { ForwardReason = ForwardReason.Miss };
        await SendAsync("import", HttpMethod.Get, "/v1/kv/a");
        _server.Store.Shown = static result => result with { Node = "another" };
        await SendAsync("import", HttpMethod.Get, "/v1/kv/a");
        _server.Store.Shown = static result => result;
        _server.Store.Read = new ReadResult(
            ReadOutcome.Unavailable,
            null,
            FakeStore.Name,
            ForwardReason: ForwardReason.Miss
        );
        var failing = _time.FireUntilAsync(WaitTimes.RetryPause, SendAsync("import", HttpMethod.Get, "/v1/kv/a"));
        await _time.FireUntilAsync(WaitTimes.CheckPeriod, failing); // if the pause has ended before the first probe
        await SendAsync("import", HttpMethod.Get, "/health/ready");
        await SendAsync("import", HttpMethod.Get, "/v1/cluster");

        JsonElement process = await ProcessAsync();
        Assert.Equal("node", process.GetProperty("kind").GetString());
        Assert.Equal(
            [8, 5, 1, 1],
            Numbers(process, "readsPerSecond", "hitsPerSecond", "writesPerSecond", "errorsPerSecond")
        );
        // Headers of ten responses.
        Assert.True(process.GetProperty("memoryBytes").GetInt64() > 10_000_000, process.ToString());
        Assert.Equal(JsonValueKind.Number, process.GetProperty("processorCores").ValueKind);
        Assert.True(process.GetProperty("bytesPerSecond").GetDouble() > 1000, process.ToString());
        Assert.NotEqual(JsonValueKind.Null, process.GetProperty("readP99Ms").ValueKind);
        Assert.NotEqual(JsonValueKind.Null, process.GetProperty("writeP99Ms").ValueKind);
        Assert.Equal(1, process.GetProperty("connections").GetInt32());

        _time.AdvanceSeconds(60);
        process = await ProcessAsync();
        Assert.Equal(
            [0, 0, 0, 0],
            Numbers(process, "readsPerSecond", "hitsPerSecond", "writesPerSecond", "errorsPerSecond")
        );
        Assert.Equal(JsonValueKind.Null, process.GetProperty("readP99Ms").ValueKind);
    }

    [Fact]
    public async Task Writes_are_counted_by_token_also_on_a_shared_connection()
    {
        for (int i = 0; i < 5; i++)
        {
            await SendAsync("shop", HttpMethod.Get, "/v1/kv/a");
            await SendAsync("import", HttpMethod.Put, "/v1/kv/a", "value");
            await SendAsync("import", HttpMethod.Put, "/v1/kv/b", "value");
        }

        string metrics = (await _server.SendAsync("GET", "/metrics", "Authorization: Bearer shop\r\n")).Body;
        Assert.Matches("(?m)^diststore_token_writes_total.*token=\"import\".*} 10\\b", metrics);
        Assert.DoesNotContain("token=\"shop\"", metrics, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_hottest_keys_are_first()
    {
        await SendAsync("shop", HttpMethod.Get, "/v1/kv/once");
        for (int i = 0; i < 3; i++)
        {
            await SendAsync("shop", HttpMethod.Get, "/v1/kv/flags%2Fcheckout");
        }

        await SendAsync("shop", HttpMethod.Post, "/v1/read", """{"keys":["twice","flags/checkout"]}""");
        await SendAsync("import", HttpMethod.Put, "/v1/kv/twice", "value");
        await SendAsync("shop", HttpMethod.Get, $"/v1/kv/{new string('x', 9000)}"); // refused

        JsonElement hot = await JsonAsync("/v1/hot");
        Assert.Equal(
            [("flags/checkout", 4), ("twice", 2), ("once", 1)],
            hot.GetProperty("keys")
                .EnumerateArray()
                .Select(static key =>
                    (key.GetProperty("key").GetString(), key.GetProperty("requestsPerSecond").GetDouble())
                )
        );
        Assert.Equal([60, 7], Numbers(hot, "seconds", "requestsPerSecond"));
    }

    [Fact]
    public async Task A_hot_key_has_the_rate_of_the_last_minute_also_after_a_quiet_hour()
    {
        _time.AdvanceSeconds(3600);
        await SendAsync("shop", HttpMethod.Get, "/v1/kv/once");
        Assert.Equal([("once", 0.02)], await RatesAsync());

        for (int second = 0; second < 60; second++)
        {
            await SendAsync("shop", HttpMethod.Post, "/v1/read", """{"keys":["steady"]}""");
            await SendAsync("shop", HttpMethod.Get, "/v1/kv/steady");
            await RatesAsync(); // a request is counted after its response, but before the next request
            _time.AdvanceSeconds(1);
        }

        Assert.Equal([("steady", 2.0)], await RatesAsync());
        _time.AdvanceSeconds(60);
        Assert.Empty(await RatesAsync());

        async Task<IEnumerable<(string, double)>> RatesAsync() =>
            (await JsonAsync("/v1/hot"))
                .GetProperty("keys")
                .EnumerateArray()
                .Select(static key => (key.GetProperty("key").GetString()!, Numbers(key, "requestsPerSecond")[0]));
    }

    [Theory]
    [InlineData("/v1/activity?limit=1")]
    [InlineData("/v1/hot?limit=0")]
    [InlineData("/v1/hot?limit=101")]
    [InlineData("/v1/hot?limit=-1")]
    [InlineData("/v1/hot?prefix=a")]
    public async Task An_invalid_parameter_is_refused(string target) =>
        Assert.Equal(400, (await _server.SendAsync("GET", target, "Authorization: Bearer shop\r\n")).Status);

    [Fact]
    public async Task A_learner_and_a_silent_node_are_shown()
    {
        _server.Stats.Cluster = new ClusterStats(
            "b",
            [
                new MemberStats(ProcessStats.None("a"), IsGateway: true, IsReachable: true),
                new MemberStats(ProcessStats.None("c"), IsGateway: false, IsReachable: false),
                new MemberStats(
                    ProcessStats.None("b"),
                    IsGateway: false,
                    IsReachable: true,
                    new SyncEstimate(0.384, 19.2),
                    new DiskStats(0.0123, 50, 100)
                ),
            ]
        );
        JsonElement activity = await JsonAsync("/v1/activity");
        Assert.Equal("b", activity.GetProperty("node").GetString());
        JsonElement[] processes = [.. activity.GetProperty("processes").EnumerateArray()];
        Assert.Equal(["b", "c", "a"], processes.Select(static process => process.GetProperty("name").GetString()));
        Assert.Equal([0.384, 20], Numbers(processes[0].GetProperty("sync"), "done", "secondsLeft"));
        Assert.Equal(
            [12.3, 50, 100],
            Numbers(processes[0].GetProperty("disk"), "fsyncP99Ms", "freeBytes", "sizeBytes")
        );
        Assert.Equal(JsonValueKind.Null, processes[1].GetProperty("disk").ValueKind);
        Assert.Equal(JsonValueKind.Null, processes[1].GetProperty("memoryBytes").ValueKind);
        Assert.False(processes[1].GetProperty("reachable").GetBoolean());

        _server.Stats.Cluster = new ClusterStats("", []);
        Assert.Equal(503, (await _server.SendAsync("GET", "/v1/activity", "Authorization: Bearer shop\r\n")).Status);
    }

    private static double[] Numbers(JsonElement json, params string[] names) =>
        [.. names.Select(name => json.GetProperty(name).GetDouble())];

    private async Task<JsonElement> ProcessAsync() => (await JsonAsync("/v1/activity")).GetProperty("processes")[0];

    // All requests use one connection. The server has then counted each one before it reads the next.
    private async Task<JsonElement> JsonAsync(string target) =>
        JsonDocument.Parse(await SendAsync("shop", HttpMethod.Get, target)).RootElement;

    private async Task<string> SendAsync(string token, HttpMethod method, string target, string? body = null)
    {
        using var request = new HttpRequestMessage(method, target)
        {
            Content = body is null ? null : new StringContent(body),
        };
        if (target == "/v1/read")
        {
            request.Content!.Headers.ContentType = new MediaTypeHeaderValue("application/json");
        }

        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", token);
        using HttpResponseMessage response = await _server.Client.SendAsync(request);
        return await response.Content.ReadAsStringAsync();
    }
}
