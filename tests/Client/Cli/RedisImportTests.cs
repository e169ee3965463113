using System.Globalization;
using System.Net;
using System.Text.RegularExpressions;
using Diststore.Cli.Invocation;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Diststore.Tests.Common.Redis;

namespace Diststore.Client.Tests.Cli;

/// <summary>Imports between a real Redis and a node. The tests read both with a client of their own.</summary>
[Trait("Category", "long")]
public sealed partial class RedisImportTests
{
    private const int MiB = 1 << 20;
    private const string BeforeComparison = "comparing both sides";
    private const string Binary = "\0\u00ff\r\n%";

    private static readonly long Tomorrow = DateTimeOffset.UtcNow.AddDays(1).ToUnixTimeMilliseconds();

    public RedisImportTests() => Needs.NothingMissing(RealRedis.Missing);

    [Fact]
    public async Task All_types_move_to_a_node_and_back()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        using RealRedis back = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(
            redis.Port,
            $"SET {Binary} {Binary} PXAT {Tomorrow}",
            "SET  ", // the empty key and the empty string
            "SET redis/1/k 007",
            $"RPUSH list a  a {Binary}",
            $"PEXPIREAT list {Tomorrow}",
            $"PFADD sparse {Numbers(50)}",
            $"PFADD dense {Numbers(20_000)}",
            "SELECT 15",
            $"HSET hash {Binary} 1 b ",
            $"SADD set 1 {Binary}",
            $"ZADD zset -inf a -0 b 0.1 {Binary} 1e300 d 5e-324 e 9007199254740993 f inf g"
        );
        string[] reads =
        [
            $"GET {Binary}",
            $"PEXPIRETIME {Binary}",
            "GET ",
            "GET redis/1/k",
            "LRANGE list 0 -1",
            "PEXPIRETIME list",
            "PFADD sparse 1 new",
            "PFCOUNT sparse",
            "PFCOUNT dense",
            "PTTL dense",
            "DBSIZE",
            "SELECT 15",
            $"HMGET hash {Binary} b",
            $"SMISMEMBER set 1 {Binary} 2",
            "ZRANGE zset 0 -1",
            "ZRANGEBYSCORE zset 0.1 0.1",
            "ZRANGEBYSCORE zset (0 5e-324",
            "DBSIZE",
        ];

        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Success, "9\t0\t0\n");
        AssertRun(await ImportAsync(node.RedisPort, back.Port), ExitCode.Success, "9\t0\t0\n");

        string[] expected = await SendAsync(redis.Port, reads);
        Assert.Equal(expected, await SendAsync(node.RedisPort, reads));
        Assert.Equal(expected, await SendAsync(back.Port, reads));
    }

    [Fact]
    public async Task Streams_keep_their_ids_groups_and_pending_entries_even_of_removed_entries()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        using RealRedis back = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(
            redis.Port,
            [
                .. Enumerable.Range(1, 2500).Select(static id => $"XADD s {id}-1 f {id} f {Binary}"),
                "XGROUP CREATE s one 0",
                $"XGROUP CREATE s {Binary} 0",
                "XGROUP CREATE s late $",
                "XGROUP CREATECONSUMER s late idle",
                "XREADGROUP GROUP one ann COUNT 1200 STREAMS s >",
                "XREADGROUP GROUP one bob STREAMS s >",
                $"XREADGROUP GROUP {Binary} cy COUNT 20 STREAMS s >",
                "XACK s one 2-1 50-1",
                "XCLAIM s one bob 0 30-1 RETRYCOUNT 7 IDLE 3600000",
                "XTRIM s MINID 4",
                "XDEL s 10-1 2500-1",
                "XADD trimmed 5-5 a b",
                "XGROUP CREATE trimmed g 0",
                "XREADGROUP GROUP g ann STREAMS trimmed >",
                "XTRIM trimmed MAXLEN 0",
                "XADD last 18446744073709551615-18446744073709551615 a b",
                "XGROUP CREATE new g $ MKSTREAM",
                "XGROUP DESTROY new g",
            ]
        );

        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Success, "4\t0\t0\n");
        AssertRun(await ImportAsync(node.RedisPort, back.Port), ExitCode.Success, "4\t0\t0\n");

        string expected = await DescribeAsync(redis.Port);
        Assert.Contains("[30-1 bob :7]", expected, StringComparison.Ordinal);
        Assert.Contains("[10-1 cy :1]", expected, StringComparison.Ordinal);
        Assert.Equal(expected, await DescribeAsync(node.RedisPort));
        Assert.Equal(expected, await DescribeAsync(back.Port));
        string[] longIdle = await SendAsync(node.RedisPort, "XPENDING s one IDLE 3600000 - + 9");
        Assert.Matches(@"^\[\[30-1 bob :\d+ :7\]\]$", longIdle[0]);

        static async Task<string> DescribeAsync(int port)
        {
            string[] streams = ["s", "trimmed", "last", "new"];
            string[] replies = await SendAsync(port, [.. streams.Select(static s => $"XINFO STREAM {s} FULL COUNT 0")]);
            return TimesAndLayout().Replace(string.Join('\n', replies), "");
        }
    }

    [Fact]
    public async Task Collections_beyond_the_limits_of_a_command_move_in_pieces()
    {
        const int Count = 12_000;
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        string large = new('x', 3 * MiB);
        await SendAsync(
            redis.Port,
            [
                $"RPUSH list {Numbers(Count)}",
                $"SADD set {Numbers(Count)}",
                $"HSET hash {Numbers(2 * Count)}",
                $"ZADD zset {Numbers(2 * Count)}",
                .. Enumerable.Range(0, 7).Select(i => $"RPUSH list {large}{i}"),
                .. Enumerable.Range(0, 7).Select(i => $"HSET hash large{i} {large}"),
                $"MSET {Numbers(5000)}",
            ]
        );

        CliRun run = await new Surroundings { IsOutputTerminal = true }.RunAsync(Arguments(redis.Port, node.RedisPort));

        Assert.True(run.Code == ExitCode.Success, run.Output);
        Assert.Matches(@"copying \[[# ]{20}\] [\d,]+ of 2,504 keys", run.Output);
        Assert.EndsWith("2,504 keys copied, 0 skipped, 0 different\n", run.Output, StringComparison.Ordinal);
        string[] reads =
        [
            $"LRANGE list 0 {Count}",
            "LLEN list",
            "SCARD set",
            "HLEN hash",
            "ZRANGE zset 0 -1",
            "DBSIZE",
        ];
        Assert.Equal(await SendAsync(redis.Port, reads), await SendAsync(node.RedisPort, reads));
    }

    [Fact]
    public async Task A_collection_moves_in_long_commands_until_it_is_large()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        string large = new('x', 3 * MiB);
        await SendAsync(
            redis.Port,
            $"SADD set {Numbers(12_000)}",
            $"RPUSH list {large} {large} {large}",
            $"RPUSH list {large} {Numbers(1000)}"
        );

        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Success, "2\t0\t0\n");

        string counts = (await SendAsync(node.RedisPort, "INFO commandstats"))[0];
        Assert.Contains("cmdstat_sadd:calls=2,", counts, StringComparison.Ordinal);
        Assert.Contains("cmdstat_rpush:calls=8,", counts, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Keys_that_a_node_cannot_take_are_reported_and_skipped_only_with_force()
    {
        using RealRedis redis = await RealRedis.StartAsync("--databases", "17");
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(
            redis.Port,
            $"SET {new string('k', 1024)} {new string('x', 4 * MiB)}",
            $"SET {new string('k', 8193)} 1",
            $"SET {new string('\u00ff', 2800)} 1",
            $"SET string {new string('x', (4 * MiB) + 1)}",
            $"RPUSH list {Numbers(1000)} {new string('x', (4 * MiB) + 1)}",
            "SET far 1 EXAT 253402300800",
            "SELECT 16",
            "SET beyond 1"
        );

        CliRun refused = await ImportAsync(redis.Port, node.RedisPort);
        AssertRun(refused, ExitCode.Refused, "", "2 keys cannot be copied, because the key is too long:");
        AssertRun(refused, ExitCode.Refused, "", "(Limits:MaxValueBytes):\n  database 0: string\n");
        AssertRun(refused, ExitCode.Refused, "", "4,194,304 bytes (Limits:MaxValueBytes):\n  database 0: list\n");
        AssertRun(refused, ExitCode.Refused, "", "the year 9999:\n  database 0: far\n");
        AssertRun(refused, ExitCode.Refused, "", "no database beyond 15:\n  database 16: beyond\n");
        AssertRun(await ImportAsync(redis.Port, node.RedisPort, "--force", "--dry-run"), ExitCode.Success, "1\t6\t0\n");
        Assert.Equal([":0"], await SendAsync(node.RedisPort, "DBSIZE"));

        AssertRun(await ImportAsync(redis.Port, node.RedisPort, "--force"), ExitCode.Success, "1\t6\t0\n");
        Assert.Equal([":1"], await SendAsync(node.RedisPort, "DBSIZE"));
    }

    [Fact]
    public async Task The_way_back_keeps_the_keys_that_force_has_skipped()
    {
        Assert.SkipWhen(RealRedis.Version8 is null, "REDIS_8_SERVER names no program");
        using RealRedis redis = await RealRedis.StartProgramAsync(RealRedis.Version8, "--databases", "17");
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(
            redis.Port,
            $"MSET stays 1 done 1 {new string('k', 8193)} 1",
            $"SETRANGE string {5 * MiB} x",
            $"RPUSH list a {new string('x', 5 * MiB)}",
            "SET far 1 EXAT 253402300800",
            "HSETEX hash EX 999 FIELDS 1 a 1",
            "VADD vector VALUES 1 1 a",
            "SELECT 16",
            "SET beyond 1"
        );
        AssertRun(await ImportAsync(redis.Port, node.RedisPort, "--force"), ExitCode.Success, "2\t7\t0\n");
        await SendAsync(node.RedisPort, "DEL done");

        CliRun back = await ImportAsync(node.RedisPort, redis.Port, "--replace");

        Assert.Equal(
            [":0", ":7", "+OK", ":1"],
            await SendAsync(redis.Port, "EXISTS done", "DBSIZE", "SELECT 16", "DBSIZE")
        );
        AssertRun(back, ExitCode.Success, "1\t7\t0\n", "stayed in the target");

        // A program has missed the list, and has begun a new one.
        await SendAsync(node.RedisPort, "RPUSH list new");
        back = await ImportAsync(node.RedisPort, redis.Port, "--replace");
        AssertRun(back, ExitCode.Negative, "1\t7\t1\n", "1 key kept the former value in the target");
        Assert.Equal([":2"], await SendAsync(redis.Port, "LLEN list"));
    }

    [Theory]
    [InlineData(5, 0, ExitCode.Negative)]
    [InlineData(3, 2 * MiB, ExitCode.Refused)]
    public async Task A_value_that_stays_incomplete_does_not_replace_the_former_one(int lastMiB, int quota, int code)
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync(quotaBytes: quota);
        await SendAsync(redis.Port, $"RPUSH list {Numbers(15_000)} {new string('x', lastMiB * MiB)} end");
        await SendAsync(node.RedisPort, "RPUSH list former");

        CliRun run = await ImportAsync(redis.Port, node.RedisPort, "--replace", "--force");

        Assert.Equal(["[former]", "[list]"], await SendAsync(node.RedisPort, "LRANGE list 0 1", "KEYS *"));
        Assert.True(run.Code == code, run.Error);
    }

    [Fact]
    public async Task The_dry_run_names_the_keys_that_would_go_and_the_settings_to_carry_over()
    {
        using RealRedis redis = await RealRedis.StartAsync(
            "--notify-keyspace-events",
            "Exm",
            "--maxmemory-policy",
            "allkeys-lru"
        );
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, "SET both new");
        await SendAsync(node.RedisPort, "MSET both old one 1 two 2");

        CliRun run = await ImportAsync(redis.Port, node.RedisPort, "--replace", "--dry-run");

        AssertRun(run, ExitCode.Success, "1\t0\t0\t2\n", "2 keys would be deleted in the target");
        Assert.Contains("a dry run, so nothing was copied", run.Error, StringComparison.Ordinal);
        Assert.Matches("CONFIG SET notify-keyspace-events 'xE' .* lacks the events 'm'", run.Error);
        Assert.Matches("maxmemory-policy allkeys-lru; .*Redis:EvictableDatabases", run.Error);
        Assert.Equal(["[old 1 2]"], await SendAsync(node.RedisPort, "MGET both one two"));
    }

    [Theory]
    [InlineData("copying and comparing takes")]
    [InlineData(BeforeComparison)]
    public async Task A_source_that_is_flushed_and_written_again_replaces_nothing(string moment)
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, "SET a 1");
        await SendAsync(node.RedisPort, "SET a 1");
        using var messages = new PausingWriter(moment, () => SendAsync(redis.Port, "FLUSHALL", "SET new 1"));

        CliRun run = await new Surroundings { Error = messages }.RunAsync([
            .. Arguments(redis.Port, node.RedisPort),
            "--replace",
        ]);

        AssertRun(run, ExitCode.Refused, "", "the target may now have the only copy");
        Assert.Equal(["1"], await SendAsync(node.RedisPort, "GET a"));
    }

    [Fact]
    public async Task The_import_waits_for_a_source_that_is_busy_at_the_start()
    {
        using RealRedis redis = await RealRedis.StartAsync("--lua-time-limit", "10");
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        using Wire script = await Wire.ConnectAsync(redis.Port);
        using Wire other = await Wire.ConnectAsync(redis.Port);
        await script.AskAsync("SET a 1");
        await script.WriteAsync(Wire.Encode($"EVAL {Wire.Quote("while true do end")} 0"));
        await Eventually.TrueAsync(async () => await other.AskAsync("PING") != "+PONG");

        Task<CliRun> patient = ImportAsync(redis.Port, node.RedisPort);
        CliRun impatient = await CliRun.UntilItSaysAsync("busy", () =>
            ImportAsync(redis.Port, node.RedisPort, "--timeout", "1s")
        );
        AssertRun(impatient, ExitCode.Unavailable, "");
        await other.AskAsync("SCRIPT KILL");

        AssertRun(await patient, ExitCode.Success, "1\t0\t0\n");
    }

    [Fact]
    public async Task A_higher_limit_of_the_node_allows_larger_strings_and_elements()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync(static options =>
            options.Limits.MaxValueBytes = new(8 * MiB)
        );
        string value = new('x', 8 * MiB);
        await SendAsync(
            redis.Port,
            $"SET string {value}",
            $"RPUSH list {value}",
            $"HSET hash field {value}",
            $"XADD stream 1 a {value} b {value}"
        );
        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Success, "4\t0\t0\n");
    }

    [Fact]
    public async Task An_oversized_string_is_reported_without_reading_it()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, $"SETRANGE string {5 * MiB} x", "ACL SETUSER default -get");
        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Refused, "", "(Limits:MaxValueBytes)");
    }

    [Fact]
    public async Task Expiring_fields_released_entries_and_the_types_of_modules_are_reported()
    {
        Assert.SkipWhen(RealRedis.Version8 is null, "REDIS_8_SERVER names no program");
        using RealRedis redis = await RealRedis.StartProgramAsync(RealRedis.Version8);
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, "HSET h a 1 b 2", "HEXPIRE h 999 FIELDS 1 b", "VADD v VALUES 1 1 a", "HSET ok a 1");
        await SendAsync(
            redis.Port,
            "XADD s 1-1 a b",
            "XGROUP CREATE s g 0",
            "XREADGROUP GROUP g ann STREAMS s >",
            "XNACK s g FAIL IDS 1 1-1"
        );

        CliRun run = await ImportAsync(redis.Port, node.RedisPort, "--force");

        AssertRun(run, ExitCode.Success, "1\t3\t0\n", "has an expiry time:\n  database 0: h\n");
        AssertRun(run, ExitCode.Success, "1\t3\t0\n", "without a consumer:\n  database 0: s\n");
        AssertRun(run, ExitCode.Success, "1\t3\t0\n", "vectorset belongs to a module:\n  database 0: v\n");
    }

    [Fact]
    public async Task The_import_waits_for_a_server_that_is_loading_until_the_timeout()
    {
        using RealRedis redis = await RealRedis.StartAsync(
            "--enable-debug-command yes --key-load-delay 20000 --loading-process-events-interval-bytes 1024".Split(' ')
        );
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, "CONFIG SET rdbcompression no", "DEBUG POPULATE 600 key 1024");
        Task reload = SendAsync(redis.Port, "DEBUG RELOAD");
        await Eventually.TrueAsync(async () =>
            (await SendAsync(redis.Port, "INFO persistence"))[0].Contains("\nloading:1", StringComparison.Ordinal)
        );

        CliRun impatient = await CliRun.UntilItSaysAsync("--timeout extends the wait", () =>
            ImportAsync(redis.Port, node.RedisPort, "--timeout", "1s")
        );
        AssertRun(impatient, ExitCode.Unavailable, "");

        await SendAsync(redis.Port, "CONFIG SET key-load-delay 5000");
        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Success, "600\t0\t0\n");
        await reload;
    }

    [Fact]
    public async Task A_key_is_repeated_if_the_target_is_loading_during_the_copy()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        using RealRedis target = await RealRedis.StartAsync(
            "--enable-debug-command yes --key-load-delay 1000 --loading-process-events-interval-bytes 1024".Split(' ')
        );
        await SendAsync(redis.Port, [.. Enumerable.Range(0, 20_000).Select(static i => $"RPUSH {i} a b")]);

        Task<CliRun> import = ImportAsync(redis.Port, target.Port);
        await Eventually.TrueAsync(async () => (await SendAsync(target.Port, "DBSIZE"))[0].Length > ":999".Length);
        await SendAsync(target.Port, "DEBUG RELOAD");

        AssertRun(await import, ExitCode.Success, "20000\t0\t0\n");
        Assert.Contains("LOADING", (await SendAsync(target.Port, "INFO errorstats"))[0], StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("ZADD k {0} member-{0}")]
    [InlineData("HSET k field-{0} {0}")]
    [InlineData("SADD k member-{0}")]
    [InlineData("RPUSH k job-{0}")]
    [InlineData("XADD k * name job-{0}")]
    [InlineData("SET key-{0} {0}")]
    [InlineData("HSET key-{0} name {0}")]
    public async Task The_dry_run_estimates_the_stored_size(string command)
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, [.. Enumerable.Range(0, 5000).Select(i => string.Format(null, command, i))]);

        CliRun run = await ImportAsync(redis.Port, node.RedisPort);

        double estimate = NumberAfter("with about ", run.Error) * 1000; // in kB
        double stored = NumberAfter("used_memory:", (await SendAsync(node.RedisPort, "INFO memory"))[0]);
        Assert.InRange(estimate / stored, 0.95, 1.6);

        static double NumberAfter(string label, string text) =>
            double.Parse(text.Split(label)[1].Split(' ', '\r')[0], CultureInfo.InvariantCulture);
    }

    [Fact]
    public async Task The_quota_and_functions_are_reported_and_a_failed_copy_says_what_to_do()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync(quotaBytes: 1_000_000);
        string library = "#!lua name=l\nredis.register_function('f', function() end)";
        string large = new('x', MiB);
        await SendAsync(redis.Port, $"RPUSH a {large} {large}", $"FUNCTION LOAD {Wire.Quote(library)}");

        CliRun run = await ImportAsync(redis.Port, node.RedisPort);

        AssertRun(run, ExitCode.Refused, "", "needs about 2.10 MB, but the target has room for 1.00 MB");
        AssertRun(run, ExitCode.Refused, "", "the source has functions");
        CliRun forced = await ImportAsync(redis.Port, node.RedisPort, "--force");
        AssertRun(forced, ExitCode.Refused, "", "refused RPUSH: OOM");
        AssertRun(forced, ExitCode.Refused, "", "Repeat the command with --replace");
    }

    [Fact]
    public async Task A_pattern_limits_the_import_on_both_sides()
    {
        await using DiststoreTestNode source = await DiststoreTestNode.StartWithRedisAsync();
        await using DiststoreTestNode target = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(source.RedisPort, $"RPUSH jobs {Numbers(3000)}", "HSET job:1 a b", "SET shared old");
        await SendAsync(target.RedisPort, "SET shared new", "SET own 1");
        Task<CliRun> MatchAsync(params string[] options) =>
            ImportAsync(source.RedisPort, target.RedisPort, ["--match", .. options]);

        AssertRun(await MatchAsync("job*"), ExitCode.Success, "2\t0\t0\n");
        await SendAsync(target.RedisPort, "LPOP jobs", "HSET job:2 a b");
        AssertRun(await MatchAsync("job*"), ExitCode.Refused, "", "is not empty");
        AssertRun(await MatchAsync("own", "--replace"), ExitCode.Refused, "", "is empty");
        AssertRun(await MatchAsync("job*", "--replace"), ExitCode.Success, "2\t0\t0\n");

        Assert.Equal(
            [":3000", "[job:1]", "[new 1]"],
            await SendAsync(target.RedisPort, "LLEN jobs", "KEYS job:*", "MGET shared own")
        );
    }

    [Theory]
    [InlineData("app:*")]
    [InlineData("*:list")]
    public async Task A_user_who_has_only_the_matching_keys_can_import_in_both_directions(string pattern)
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(
            redis.Port,
            "RPUSH app:list a",
            "SET other 1",
            $"ACL SETUSER reader on >secret ~{pattern} +@read +@connection +info +time",
            $"ACL SETUSER writer on >secret ~{pattern} +@all"
        );
        Task<CliRun> MatchAsync(string from, string to) =>
            new Surroundings().RunAsync(
                "import",
                $"redis://{from}",
                "--to",
                $"redis://{to}",
                "--match",
                pattern,
                "--replace"
            );
        string ofNode = $"127.0.0.1:{node.RedisPort}";

        AssertRun(await MatchAsync($"reader:secret@127.0.0.1:{redis.Port}", ofNode), ExitCode.Success, "1\t0\t0\n");
        await SendAsync(node.RedisPort, "RPUSH app:list b");
        AssertRun(await MatchAsync(ofNode, $"writer:secret@127.0.0.1:{redis.Port}"), ExitCode.Success, "1\t0\t0\n");

        Assert.Equal(["[a b]", ":2"], await SendAsync(redis.Port, "LRANGE app:list 0 -1", "DBSIZE"));
    }

    [Fact]
    public async Task A_target_with_keys_needs_replace_and_a_repetition_doubles_nothing()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, "RPUSH list a b", "XADD stream 1-1 a b", "SET string new");
        await SendAsync(node.RedisPort, "SET list old", "HSET string a b", "EXPIRE string 999", "SET other 1");
        string[] reads = ["LRANGE list 0 -1", "XLEN stream", "GET string", "TTL string", "EXISTS other"];

        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Refused, "", "is not empty");
        Assert.Equal(["old"], await SendAsync(node.RedisPort, "GET list"));

        for (int run = 0; run < 2; run++)
        {
            AssertRun(await ImportAsync(redis.Port, node.RedisPort, "--replace"), ExitCode.Success, "3\t0\t0\n");
            Assert.Equal(["[a b]", ":1", "new", ":-1", ":0"], await SendAsync(node.RedisPort, reads));
        }
    }

    [Fact]
    public async Task A_server_is_not_copied_onto_itself()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        foreach (int port in (int[])[redis.Port, node.RedisPort])
        {
            await SendAsync(port, "RPUSH list a");
            AssertRun(await ImportAsync(port, port, "--replace"), ExitCode.Refused, "", "have the same data");
            Assert.Equal(["[a]", ":1"], await SendAsync(port, "LRANGE list 0 -1", "DBSIZE"));
        }
    }

    [Fact]
    public async Task Swapped_addresses_do_not_empty_the_server_that_has_the_data()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, "SET a 1");

        CliRun run = await ImportAsync(node.RedisPort, redis.Port, "--replace");

        AssertRun(run, ExitCode.Refused, "", "check the order of the addresses");
        Assert.Equal(["1"], await SendAsync(redis.Port, "GET a"));
    }

    [Fact]
    public async Task A_replica_that_has_lost_its_master_is_no_source()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, "SET a old", $"REPLICAOF 127.0.0.1 {Ports.Free(1, [IPAddress.Loopback])[0]}");
        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Refused, "", "not in sync");
    }

    [Fact]
    public async Task A_target_whose_clock_would_expire_live_keys_is_refused()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync(time: new AnHourAhead());
        await SendAsync(redis.Port, "SET session 1 EX 1800");
        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Refused, "", "set both clocks");
    }

    [Fact]
    public async Task The_changes_of_a_writer_that_was_not_stopped_are_named()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(
            redis.Port,
            "MSET string 1 type 1 expiry 1 deleted 1 same 1",
            "RPUSH order a b",
            "HSET hash ab c",
            "ZADD score 1 a",
            "XADD claimed 1-1 a b",
            "XGROUP CREATE claimed g 0",
            "XREADGROUP GROUP g ann STREAMS claimed >"
        );
        string[] writes =
        [
            "INCR string",
            "LMOVE order order LEFT RIGHT",
            "HDEL hash ab",
            "HSET hash a bc",
            "ZINCRBY score 0.5 a",
            "XCLAIM claimed g ann 0 1-1",
            "DEL type deleted",
            "SADD type 1",
            "EXPIRE expiry 999",
            "SET added 1",
        ];

        CliRun run = await ImportWithPauseAsync(redis.Port, node.RedisPort, () => SendAsync(redis.Port, writes));

        AssertRun(run, ExitCode.Negative, "9\t0\t9\n", "5 keys did not match, because the value differs:");
        AssertRun(run, ExitCode.Negative, "9\t0\t9\n", "the type differs:\n  database 0: type\n");
        AssertRun(run, ExitCode.Negative, "9\t0\t9\n", "the expiry time differs:\n  database 0: expiry\n");
        AssertRun(run, ExitCode.Negative, "9\t0\t9\n", "the source lacks the key:\n  database 0: deleted\n");
        AssertRun(run, ExitCode.Negative, "9\t0\t9\n", "the target lacks the key:\n  database 0: added\n");
        AssertRun(await ImportAsync(redis.Port, node.RedisPort, "--replace"), ExitCode.Success, "9\t0\t0\n");
    }

    [Fact]
    public async Task Keys_that_expire_meanwhile_are_no_difference()
    {
        using RealRedis redis = await RealRedis.StartAsync();
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();

        // A key expires in each millisecond of the next 3 s, so some do in each step of the import.
        await SendAsync(redis.Port, [.. Enumerable.Range(1, 3000).SelectMany(Expiring)]);
        CliRun run = await ImportAsync(redis.Port, node.RedisPort);

        Assert.True(run.Code == ExitCode.Success, run.Error);

        static string[] Expiring(int i) => [i % 10 == 0 ? $"XADD {i} * a b" : $"SET {i} a", $"PEXPIRE {i} {i}"];
    }

    [Fact]
    public async Task A_source_without_CONFIG_MEMORY_and_PEXPIRETIME_works()
    {
        using RealRedis redis = await RealRedis.StartAsync([
            "--rename-command",
            "CONFIG",
            "",
            "--rename-command",
            "PEXPIRETIME",
            "",
            "--rename-command",
            "MEMORY",
            "",
        ]);
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync();
        await SendAsync(redis.Port, "SELECT 3", $"SET a 1 PXAT {Tomorrow}", "RPUSH b 1");

        AssertRun(await ImportAsync(redis.Port, node.RedisPort), ExitCode.Success, "2\t0\t0\n");

        string[] replies = await SendAsync(node.RedisPort, "SELECT 3", "PEXPIRETIME a", "TTL b");
        Assert.InRange(long.Parse(replies[1][1..], provider: null), Tomorrow - 1000, Tomorrow + 1000);
        Assert.Equal(":-1", replies[2]);
    }

    [Fact]
    public async Task Cluster_mode_an_absent_server_and_a_replica_as_target_are_refused()
    {
        int[] free = Ports.Free(2, [IPAddress.Loopback]);
        using RealRedis redis = await RealRedis.StartAsync("--cluster-enabled", "yes", "--cluster-port", $"{free[0]}");
        AssertRun(await ImportAsync(redis.Port, free[1], "--force"), ExitCode.Refused, "", "cluster mode");
        AssertRun(await ImportAsync(free[1], redis.Port), ExitCode.Unavailable, "", "does not answer");

        using RealRedis replica = await RealRedis.StartAsync("--replicaof", "127.0.0.1", $"{free[1]}");
        AssertRun(await ImportAsync(replica.Port, replica.Port), ExitCode.Refused, "", "is a replica");
    }

    [Fact]
    public async Task Passwords_and_TLS_work_and_no_password_is_shown()
    {
        using var folder = new TempDirectory();
        using TrialAuthority authority = CertificateFolder.NewAuthority();
        using var files = new CertificateFolder(authority);
        int tlsPort = Ports.Free(1, [IPAddress.Loopback])[0];
        string options =
            $"--requirepass secret/1 --tls-port {tlsPort} --tls-auth-clients no "
            + $"--tls-cert-file {files.Certificate.Path} --tls-key-file {files.Key.Path}";
        using RealRedis redis = await RealRedis.StartAsync(options.Split(' '));
        await SendAsync(redis.Port, "AUTH secret/1", "SET a 1");
        await File.WriteAllTextAsync(folder["source"], "secret/1\n");
        await File.WriteAllTextAsync(folder["target"], "secret2\n");
        await using DiststoreTestNode node = await DiststoreTestNode.StartWithRedisAsync(options =>
            options.UseTokens(TestConfiguration.Line("ops", "write", "secret2"))
        );
        string source = $"127.0.0.1:{tlsPort} --ca-file {files.Authorities.Path}";
        string target = $"127.0.0.1:{node.RedisPort} --replace";
        string passwordFiles = $"--from-password-file {folder["source"]} --to-password-file {folder["target"]}";
        (string Arguments, int Code, string Message)[] cases =
        [
            ($"rediss://:secret%2F1@{source} --to redis://default:secret2@{target}", ExitCode.Success, "copied 1"),
            ($"rediss://{source} --to redis://{target} {passwordFiles}", ExitCode.Success, "copied 1"),
            ($"rediss://:secret3@{source} --to redis://{target}", ExitCode.Refused, "requires a valid password"),
            ($"rediss://{source} --to redis://{target}", ExitCode.Refused, "requires a valid password"),
            (
                $"rediss://:secret/1@{source} --to redis://secret3@{target}",
                ExitCode.Refused,
                "requires a valid password"
            ),
            ($"rediss://:secret/1@{source} --to redis://{target}", ExitCode.Refused, "requires a valid password"),
            ($"rediss://:secret/1@127.0.0.1:{tlsPort} --to redis://{target}", ExitCode.Unavailable, "--ca-file"),
        ];

        foreach ((string arguments, int code, string message) in cases)
        {
            CliRun run = await new Surroundings().RunAsync(["import", .. arguments.Split(' ')]);
            AssertRun(run, code, code == ExitCode.Success ? "1\t0\t0\n" : "", message);
            Assert.DoesNotContain("secret", run.Error, StringComparison.Ordinal);
        }
    }

    private static string Numbers(int count) => string.Join(' ', Enumerable.Range(0, count));

    private static string[] Arguments(int from, int to) =>
        ["import", $"redis://127.0.0.1:{from}", "--to", $"redis://127.0.0.1:{to}"];

    private static Task<CliRun> ImportAsync(int from, int to, params string[] options) =>
        new Surroundings().RunAsync([.. Arguments(from, to), .. options]);

    private static Task<CliRun> ImportWithPauseAsync(int from, int to, Func<Task> beforeComparison) =>
        new Surroundings { Error = new PausingWriter(BeforeComparison, beforeComparison) }.RunAsync(
            Arguments(from, to)
        );

    private static async Task<string[]> SendAsync(int port, params string[] commands)
    {
        using Wire wire = await Wire.ConnectAsync(port);
        string[] replies = await wire.SendAsync(commands);
        Assert.DoesNotContain(replies, static reply => reply.StartsWith('-'));
        return replies;
    }

    private static void AssertRun(CliRun run, int code, string output, string message = "") =>
        Assert.True(
            run.Code == code && run.Output == output && run.Error.Contains(message, StringComparison.Ordinal),
            $"expected {code}, '{output}' and '{message}', but got {run.Code}:\n{run.Output}{run.Error}"
        );

    // Matches the times in XINFO STREAM, the figures of Redis' own layout, and those that Redis 8 adds.
    [GeneratedRegex(@" ((radix-tree|idmp|pids|iids)-\w+|nacked-count|seen-time|active-time) :-?\d+| :\d{13}")]
    private static partial Regex TimesAndLayout();

    private sealed class AnHourAhead : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => base.GetUtcNow().AddHours(1);
    }

    private sealed class PausingWriter(string message, Func<Task> pause) : StringWriter
    {
        public override void WriteLine(string? value)
        {
            base.WriteLine(value);
            if (value?.Contains(message, StringComparison.Ordinal) == true)
            {
                Task.Run(pause).GetAwaiter().GetResult();
            }
        }
    }
}
