using System.Net;
using System.Text.Json.Nodes;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Client.Tests.Cli;

/// <summary>The data of Redis clients, as HTTP and the command line show it.</summary>
public sealed class CollectionCommandTests : IAsyncLifetime
{
    private const int Jobs = 2500;

    private readonly HttpClient _http = new();
    private DiststoreTestNode _node = null!;
    private Wire _redis = null!;

    public async ValueTask InitializeAsync()
    {
        _node = await DiststoreTestNode.StartWithRedisAsync();
        _redis = await Wire.ConnectAsync(_node.RedisPort);
        await _redis.SendAsync(
            $"RPUSH jobs {string.Join(' ', Enumerable.Range(0, Jobs))}",
            "HSET hash name \u00c3\u009c\t",
            "SADD set \u00ff",
            "ZADD zset inf b 0.5 a",
            "XADD stream 1-1 f v",
            "XADD stream 2-1 g w",
            "XGROUP CREATE stream mail 0",
            "XREADGROUP GROUP mail ann COUNT 1 STREAMS stream >",
            "SET text plain",
            "SELECT 3",
            "RPUSH other x"
        );
    }

    public async ValueTask DisposeAsync()
    {
        await _node.DisposeAsync();
        _http.Dispose();
        _redis.Dispose();
    }

    [Theory]
    [InlineData("elements/jobs?offset=1200&limit=2", 200, """2500,"offset":1200,"elements":[["1200"],["1201"]]}""")]
    [InlineData("elements/jobs?offset=-1", 200, """2499,"elements":[["2499"]]}""")]
    [InlineData("elements/jobs?offset=-9223372036854775808&limit=1", 200, """0,"elements":[["0"]]}""")]
    [InlineData("elements/jobs?offset=9223372036854775807", 200, """2500,"elements":[]}""")]
    [InlineData("elements/hash", 200, """[["name","Ü\t"]]""")]
    [InlineData("elements/set", 200, """[[{"base64":"/w=="}]]""")]
    [InlineData("elements/zset", 200, """[["a","0.5"],["b","inf"]]""")]
    [InlineData("elements/stream", 200, """:[["mail","1","1","1-1","1"]],"elements":[["1-1","f","v"],["2-1",""")]
    [InlineData("elements/redis/3/other", 200, """[["x"]]""")]
    [InlineData("elements/text", 409, "is no collection")]
    [InlineData("elements/missing", 404, "no such key")]
    [InlineData("elements/jobs?limit=1001", 400, "limit")]
    [InlineData("elements/jobs?offset=first", 400, "offset")]
    [InlineData("databases", 200, "[6,0,0,1,0,")]
    [InlineData("queues", 200, """{"queues":[{"key":"jobs","type":"list","length":2500,"groups":[]}]}""")]
    [InlineData("queues?prefix=k", 200, """{"queues":[]}""")]
    [InlineData("kv?match=*e?t", 200, """{"keys":[{"key":"text",""")]
    [InlineData("kv?match=*&count=true", 400, "does not go with count")]
    public async Task A_request_gets_a_page_or_a_reason(string target, int status, string part)
    {
        using HttpResponseMessage response = await _http.GetAsync(new Uri(_node.Address, $"/v1/{target}"));

        Assert.Contains(part, await response.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        Assert.Equal((HttpStatusCode)status, response.StatusCode);
    }

    [Fact]
    public async Task The_largest_elements_come_one_by_one()
    {
        const int Bytes = 4 << 20;
        string[] elements = [new('a', Bytes), new('\u0001', Bytes), new('\u00ff', Bytes)];
        await _redis.SendAsync(elements.Select(static element => $"RPUSH large {element}"));

        string page = await _http.GetStringAsync(new Uri(_node.Address, "/v1/elements/redis/3/large"));
        CliRun run = await RunAsync("get large --db 3 -o json");

        Assert.InRange(page.Length, Bytes, Bytes + 200);
        Assert.Equal(("", 3), (run.Error, run.Output.Count('\n')));
    }

    [Fact]
    public async Task Get_prints_all_pages() =>
        Assert.Equal(string.Join('\n', Enumerable.Range(0, Jobs)) + "\n", (await RunAsync("get jobs")).Output);

    [Theory]
    [InlineData("get hash", "^name\tÜ\\\\t\n$")]
    [InlineData("get zset -o json", """^\["a","0.5"]\n\["b","inf"]\n$""")]
    [InlineData("get other --db 3", "^x\n$")]
    [InlineData("keys jobs -o table", " 2,500  list .* jobs\n$")]
    [InlineData("keys --db 3", "^other\n$")]
    [InlineData("keys --db 0", "^hash\njobs\nset\nstream\ntext\nzset\n$")]
    [InlineData("keys --db 0 --count", "^6\n$")]
    [InlineData("keys --db 0 --count redis/3", "^0\n$")]
    [InlineData("keys *s*t", "^set\nzset\n$")]
    [InlineData("keys s* --count", "^2\n$")]
    [InlineData("keys o*r --db 3", "^other\n$")]
    [InlineData("keys r", "^$")]
    [InlineData("keys redis/", "^redis/3/other\n$")]
    public async Task A_command_shows_collections_and_databases(string line, string pattern) =>
        Assert.Matches(pattern, (await RunAsync(line)).Output);

    [Fact]
    public async Task Writes_reach_the_chosen_database()
    {
        foreach (string line in (string[])["put n 1", "incr n", "touch n --ttl 1h", "delete other"])
        {
            Assert.Equal(0, (await RunAsync($"{line} --db 3")).Code);
        }

        Assert.Equal(["2", ":1", ":0"], await _redis.SendAsync("GET n", "PERSIST n", "EXISTS other"));
    }

    [Fact]
    public async Task The_metrics_of_queues_have_the_lag_of_groups_and_escaped_names_but_no_sorted_sets()
    {
        await _redis.SendAsync(Enumerable.Range(1, 40).Select(static n => $"ZADD ratelimit:secret {n} {n}"));
        await _redis.AskAsync("XGROUP CREATE a\\b mail 0 MKSTREAM");
        await _redis.SendAsync(Enumerable.Range(1, 51).Select(static id => $"XADD a\\b {id} f v"));
        await _redis.AskAsync("XDEL a\\b 20");
        await _redis.AskAsync("XREADGROUP GROUP mail ann COUNT 2 STREAMS a\\b >");

        string text = await _http.GetStringAsync(new Uri(_node.Address, "/v1/queues/metrics?prefix=redis/3/"));

        string[] expected =
        [
            """diststore_queue_length{key="redis/3/a\\b",type="stream"} 50""",
            """diststore_stream_group_lag{key="redis/3/a\\b",group="mail"} 48""",
            """diststore_stream_group_pending{key="redis/3/a\\b",group="mail"} 2""",
        ];
        Assert.Equal(expected, text.TrimEnd().Split('\n').Where(static line => line[0] != '#'));
    }

    [Fact]
    public async Task Only_the_longest_queues_of_each_type_and_the_groups_that_lag_most_are_listed()
    {
        // More lists than the query reads from the index. The group with the number n has read n entries.
        await _redis.SendAsync(Enumerable.Range(1, 150).Select(static n => $"RPUSH q{n} {Numbers(32 + (4 * n))}"));
        await _redis.SendAsync(Enumerable.Range(1, 40).Select(static id => $"XADD events {id} f v"));
        await _redis.SendAsync(Enumerable.Range(1, 15).Select(static n => $"XGROUP CREATE events g{n} {n}"));

        string json = await _http.GetStringAsync(new Uri(_node.Address, "/v1/queues?prefix=redis/3/"));

        JsonNode[] queues = [.. JsonNode.Parse(json)!["queues"]!.AsArray()!];
        IEnumerable<string> longest = Enumerable.Range(131, 20).Reverse().Select(static n => $"redis/3/q{n}");
        Assert.Equal([.. longest, "redis/3/events"], queues.Select(static queue => (string)queue["key"]!));
        Assert.Equal(
            Enumerable.Range(1, 10).Select(static n => $"g{n}"),
            queues[^1]["groups"]!.AsArray().Select(static group => (string)group!["name"]!)
        );

        static string Numbers(int count) => string.Join(' ', Enumerable.Range(0, count));
    }

    [Fact, Trait("Category", "long")]
    public async Task An_element_above_the_limit_of_a_normal_command_is_shown()
    {
        const int Fields = 5;
        const int FieldBytes = 3_500_000;
        IEnumerable<string> fields = Enumerable
            .Range(1, Fields)
            .Select(static i => $"f{i} {new string('a', FieldBytes)}");
        Assert.Equal("1-0", await _redis.AskAsync($"XADD large 1 {string.Join(' ', fields)}"));

        string page = await _http.GetStringAsync(new Uri(_node.Address, "/v1/elements/redis/3/large"));

        Assert.InRange(page.Length, Fields * FieldBytes, (Fields * FieldBytes) + 300);
    }

    [Fact]
    public async Task An_escaped_star_is_a_part_of_a_prefix()
    {
        await _redis.SendAsync("MSET a*b 1 axb 1");

        Assert.Equal("a*b\n", (await RunAsync(@"keys a\* --db 3")).Output);
        Assert.Contains("is a prefix", (await RunAsync("keys a?b --db 3")).Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_prefix_reaches_another_database_only_if_it_is_named()
    {
        await _redis.SendAsync(Enumerable.Range(0, 600).Select(static i => $"SET r{i} 1"));
        await _redis.SendAsync("SELECT 0", "MSET rabbit 1 rose 1");

        Assert.Equal("2\n", (await RunAsync("keys r --count")).Output);
        Assert.Equal(2, (await RunAsync("export --prefix r")).Output.Count('\n'));
        Assert.Equal("2\n", (await RunAsync("delete --prefix r --yes")).Output);
        Assert.Equal(2, (await RunAsync("delete --prefix redis/3/ --db 0 --yes")).Code);
        Assert.Equal("600\n", (await RunAsync("delete --prefix r --db 3 --yes")).Output);
        Assert.Equal("1\n", (await RunAsync("delete --prefix redis/ --yes")).Output);
    }

    private Task<CliRun> RunAsync(string line) =>
        new Surroundings().RunAsync([.. line.Split(' '), "--url", $"{_node.Address}"]);
}
