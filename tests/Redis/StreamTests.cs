using System.Text;
using System.Text.RegularExpressions;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Streams;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>The behavior of streams that <see cref="ComparisonTests"/> cannot show: time, limits and pages.</summary>
public sealed class StreamTests
{
    private const int SmallPageBytes = 64;

    private readonly Dictionary<string, KeyState> _stored = [];
    private string[] _written = [];

    [Fact]
    public void A_small_stream_is_one_value_in_the_documented_format()
    {
        At(1, "XADD s 1-2 f v");

        byte[] value = _stored["s"].Value!;
        string zeroId = "10" + new string('0', 32);
        Assert.Equal(new ValueFormat(Type: 5, ContentType: null, Length: 1), _stored["s"].Header!.Format);
        Assert.Equal(
            "00000001"
                + "1000000000000000010000000000000002"
                + "0701010001660176"
                + "00000001"
                + "0100"
                + $"25010100{zeroId}{zeroId}",
            Convert.ToHexString(value)
        );
    }

    [Theory]
    [InlineData("XTRIM s MAXLEN 0")]
    [InlineData("XDEL s 5000-1 5000-0")]
    public void Ids_never_go_back_although_the_clock_does_and_the_stream_is_empty(string removal)
    {
        Assert.Equal("$6 5000-0", At(5000, "XADD s * f v"));
        Assert.Equal("$6 5000-1", At(4000, "XADD s * f v"));

        Assert.Equal(":2", At(3000, removal));

        Assert.Equal("+stream", At(3000, "TYPE s"));
        Assert.Equal("$6 5000-2", At(3000, "XADD s * f v"));
        Assert.Equal("$6 6000-0", At(6000, "XADD s * f v"));
    }

    [Fact]
    public void Idle_times_follow_the_clock_and_are_never_negative()
    {
        At(1000, "XADD s 1 f v");
        At(1000, "XGROUP CREATE s g 0");
        At(1000, "XREADGROUP GROUP g a STREAMS s >");

        Assert.EndsWith("a :0 :1", At(900, "XPENDING s g - + 9"), StringComparison.Ordinal);
        Assert.EndsWith("a :500 :1", At(1500, "XPENDING s g IDLE 500 - + 9"), StringComparison.Ordinal);
        Assert.Equal("*0", At(1500, "XPENDING s g IDLE 501 - + 9"));
        Assert.Equal("*0", At(1500, "XCLAIM s g b 501 1"));
        Assert.Equal("*1 $3 1-0", At(1500, "XCLAIM s g b 500 1 IDLE 200 JUSTID"));
        Assert.Equal("*3 $3 0-0 *0 *0", At(1600, "XAUTOCLAIM s g c 301 -"));
        Assert.EndsWith("b :300 :1", At(1600, "XPENDING s g - + 9"), StringComparison.Ordinal);
        At(1600, "XCLAIM s g b 0 1 TIME 99999");
        Assert.EndsWith("b :100 :2", At(1700, "XPENDING s g - + 9"), StringComparison.Ordinal);
    }

    [Fact]
    public void An_attempt_that_finds_nothing_is_written_only_once_in_five_seconds()
    {
        const string Read = "XREADGROUP GROUP g c STREAMS s >";
        At(1000, "XADD s 1 f v");
        At(1000, "XGROUP CREATE s g 0");
        At(1000, Read);

        string[] idle = [Read, "XAUTOCLAIM s g c 9999 -", "XACK s g 2", "XDEL s 2", "XTRIM s MAXLEN 1", "XDEL none 1"];
        foreach (string command in idle)
        {
            Assert.NotEqual('-', At(5999, command)[0]);
            Assert.Empty(_written);
        }

        At(6000, Read);
        Assert.EndsWith("idle :1 $8 inactive :5001", At(6001, "XINFO CONSUMERS s g"), StringComparison.Ordinal);
    }

    [Fact]
    public void The_lag_counts_no_trimmed_entries_and_is_unknown_before_a_gap()
    {
        At(0, "XGROUP CREATE s g 0 MKSTREAM");
        for (int i = 1; i <= 9; i++)
        {
            At(i, "XADD s * f v");
        }

        AssertAfter("XREADGROUP GROUP g c COUNT 2 STREAMS s >", read: ":2", lag: ":7");
        AssertAfter("XTRIM s MAXLEN 5", read: ":2", lag: ":5");
        AssertAfter("XREADGROUP GROUP g c COUNT 2 STREAMS s >", read: ":6", lag: ":3");
        AssertAfter("XDEL s 8", read: ":6", lag: "$-1");
        AssertAfter("XREADGROUP GROUP g c STREAMS s >", read: ":9", lag: ":0");

        void AssertAfter(string command, string read, string lag)
        {
            At(10, command);
            Assert.EndsWith($"entries-read {read} $3 lag {lag}", At(10, "XINFO GROUPS s"), StringComparison.Ordinal);
        }
    }

    [Fact]
    public void A_blocked_read_resolves_the_dollar_once_and_outlasts_another_type()
    {
        At(1, "XADD s 5 f v");
        ClientCommand first = TestCommands.Parse("XREAD BLOCK 0 STREAMS s none $ $") with { AttemptId = "attempt" };

        byte[][] next = WouldBlockReply.Read(Evaluate(2, first))!;

        Assert.Equal("XREAD BLOCK 0 STREAMS s none 5-0 0-0", string.Join(' ', next.Select(Encoding.ASCII.GetString)));
        At(3, "SET s text");
        Assert.NotNull(WouldBlockReply.Read(Evaluate(4, first with { Arguments = next, HasWaited = true })));
    }

    [Fact]
    public void An_approximate_trim_removes_whole_hundreds_so_most_additions_write_only_the_last_leaf()
    {
        List<int> writtenEntries = [];
        for (int i = 1; i <= 2000; i++)
        {
            At(i, "XADD s MAXLEN ~ 555 * event completed jobId 12345");
            writtenEntries.Add(_written.Length);
        }

        // The tree reference, the root page and the leaf. A split or a trim writes more.
        Assert.InRange(writtenEntries[1000..].Count(static count => count == 3), 950, 1000);
        Assert.Equal(":600", At(2000, "XLEN s"));
        Assert.Equal(":30", At(2000, "XTRIM s MAXLEN ~ 444 LIMIT 30"));
        Assert.Equal(":70", At(2000, "XTRIM s MAXLEN ~ 444"));
        Assert.Equal(":100", At(2000, "XTRIM s MINID ~ 1700"));
        At(2001, $"XADD s MAXLEN ~ 350 * long {new string('x', 5000)}");
        Assert.Equal(":350", At(2001, "XLEN s"));
    }

    [Fact, Trait("Category", "long")]
    public async Task Workers_get_a_part_of_a_backlog_that_exceeds_the_limit_of_a_reply()
    {
        const int Entries = 17; // of 1 MiB each, which is more than a normal reply may have
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string large = new('x', 1 << 20);
        await client.AskAsync("XGROUP CREATE s g 0 MKSTREAM");
        for (int i = 1; i <= Entries; i++)
        {
            await client.AskAsync($"XADD s {i} f {large}");
        }

        Assert.Equal("1-0 2-0 3-0 4-0", await IdsAsync("XREADGROUP GROUP g a COUNT 100 STREAMS s >"));
        Assert.Equal("5-0 6-0 7-0 8-0 9-0", await IdsAsync("XREADGROUP GROUP g a STREAMS s s > >"));
        Assert.Equal("4-0 5-0 6-0 7-0 8-0 9-0", await IdsAsync("XREADGROUP GROUP g a STREAMS s 3"));
        Assert.Equal("5-0 1-0 2-0 3-0 4-0", await IdsAsync("XAUTOCLAIM s g b 0 -"));
        Assert.StartsWith(
            "-ERR the command was stopped",
            await client.AskAsync("XRANGE s - +"),
            StringComparison.Ordinal
        );

        async Task<string> IdsAsync(string command) =>
            string.Join(' ', Regex.Matches(await client.AskAsync(command), @"\d+-\d+").Select(static id => id.Value));
    }

    [Theory]
    [InlineData("XREAD STREAMS s 0", 600, 10_000, 600)]
    [InlineData("XREAD COUNT 500 STREAMS s 0", 600, 10_000, 500)]
    [InlineData("XREAD BLOCK 0 STREAMS s 0", 17, 1 << 20, 17)] // a large command
    [InlineData("XREADGROUP GROUP g a STREAMS s 0", 12_000, 1, 12_000)]
    public async Task Only_a_read_of_new_entries_for_a_group_stops_early(string read, int entries, int bytes, int count)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(settings: static usual =>
            usual with
            {
                LargeLimits = CommandLimits.Large(TimeSpan.FromMinutes(1), 128 << 20),
            }
        );
        using Wire client = await server.ConnectAsync();
        string value = new('x', bytes);
        await client.SendAsync(Enumerable.Range(1, entries).Select(id => $"XADD s {id} f {value}"));
        await client.AskAsync("XGROUP CREATE s g 0");
        await client.SendAsync(Enumerable.Repeat("XREADGROUP GROUP g a STREAMS s >", 2));

        Assert.Equal(count, Regex.Count(await client.AskAsync(read), @"\d+-0"));
    }

    [Fact, Trait("Category", "long")]
    public async Task A_read_of_one_long_entry_does_not_read_its_neighbors()
    {
        const int ValueBytes = 16 << 20; // two of them exceed the limit for reads
        await using RedisTestServer server = await RedisTestServer.StartAsync(static options =>
            options.Limits.MaxValueBytes = new(ValueBytes)
        );
        using Wire client = await server.ConnectAsync();
        string value = new('x', ValueBytes);
        await client.SendAsync("XGROUP CREATE s g 0 MKSTREAM", $"XADD s 1 f {value}", $"XADD s 2 f {value}");

        foreach (int id in (int[])[1, 2])
        {
            string reply = await client.AskAsync("XREADGROUP GROUP g a BLOCK 0 STREAMS s >");
            Assert.Equal($"[[s [[{id}-0 [f {value}]]]]]", reply);
        }
    }

    [Fact]
    public void The_limit_for_deliveries_counts_all_streams_and_the_length_of_the_names()
    {
        foreach (string key in new[] { "a", "b" })
        {
            At(1, $"XGROUP CREATE {key} g 0 MKSTREAM");
            for (int i = 1; i <= 40; i++)
            {
                At(1, $"XADD {key} {i} f v");
            }
        }

        string name = new('c', 500_000);
        string ids = string.Join(' ', Enumerable.Range(1, 40));

        Assert.Equal("1-0 2-0 3-0 4-0 5-0 1-0", IdsOf($"XREADGROUP GROUP g {name} STREAMS a b > >"));
        Assert.EndsWith("40-0", IdsOf("XREADGROUP GROUP g short STREAMS a >"), StringComparison.Ordinal);
        Assert.Equal("6-0 1-0 2-0 3-0 4-0 5-0", IdsOf($"XAUTOCLAIM a g {name} 0 -"));
        Assert.StartsWith("-ERR too many IDs", At(1, $"XCLAIM a g {name} 0 {ids}"), StringComparison.Ordinal);

        string IdsOf(string command) =>
            string.Join(' ', Regex.Matches(At(1, command), @"\d+-\d+").Select(static id => id.Value));
    }

    [Fact]
    public async Task A_paged_stream_is_copied_renamed_and_scanned_with_its_groups_even_without_entries()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: SmallPageBytes);
        using Wire client = await server.ConnectAsync();
        await client.SendAsync(Enumerable.Range(1, 50).Select(static i => $"XADD s {i} f v"));
        await client.SendAsync("SET other x", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >");
        Assert.True((await server.Node.GetAsync("s")).Entry!.Format is { Length: 50, Tree: not null });

        await client.SendAsync("XTRIM s MAXLEN 0", "COPY s copy", "XACK s g 1", "RENAME s renamed");

        Assert.Equal(
            ["[:50 1-0 50-0 [[c 50]]]", "[:49 2-0 50-0 [[c 49]]]", "[0 [copy renamed]]", "50-1", ":2"],
            await client.SendAsync(
                "XPENDING copy g",
                "XPENDING renamed g",
                "SCAN 0 TYPE stream",
                "XADD copy 50-* f v",
                "DEL s copy renamed"
            )
        );
    }

    [Fact]
    public async Task Scripts_and_transactions_use_streams_and_never_block()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            "EVAL redis.call('xadd','s',1,'f','v');return(redis.call('xread','streams','s',0)) 0",
            "EVAL return(redis.pcall('xread','block',0,'streams','s','$')) 0",
            "MULTI",
            "XREAD BLOCK 0 STREAMS s $",
            "EXEC"
        );

        Assert.Equal("[[s [[1-0 [f v]]]]]", replies[0]);
        Assert.Contains("not allowed with BLOCK option", replies[1], StringComparison.Ordinal);
        Assert.Equal("[*-1]", replies[^1]);
    }

    [Theory]
    [InlineData("XREAD COUNT 1 BLOCK 0 STREAMS a b 0 0", "a b")]
    [InlineData("XREADGROUP GROUP streams streams NOACK STREAMS streams >", "streams")]
    [InlineData("XREAD COUNT 1 COUNT", "")]
    [InlineData("XINFO STREAM a FULL", "a")]
    [InlineData("XGROUP HELP", "")]
    public void The_keys_are_found_for_the_check_of_a_token(string command, string expected) =>
        Assert.Equal(expected, string.Join(' ', TestCommands.Parse(command).Keys));

    [Fact]
    public async Task Workers_can_start_and_drain_a_stream_in_a_full_store()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(settings: static usual =>
            usual with
            {
                DataMaxBytes = 100_000,
            }
        );
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("XADD s 1 f v", "XADD s 2 f v");
        await client.AskAsync($"SET cache {new string('x', 100_000)}");
        const string Draining =
            "XGROUP CREATE s g 0|XREADGROUP GROUP g a STREAMS s >|XCLAIM s g b 0 1|XAUTOCLAIM s g b 0 -|XACK s g 1|"
            + "XDEL s 1|XTRIM s MAXLEN 0|XGROUP DESTROY s g";

        Assert.StartsWith("-OOM ", await client.AskAsync("XADD s 3 f v"), StringComparison.Ordinal);
        Assert.DoesNotContain(await client.SendAsync(Draining.Split('|')), static reply => reply[0] == '-');
    }

    [Fact]
    [Trait("Category", "nightly")]
    public async Task A_million_entries_can_be_pending_and_are_trimmed_and_dropped_by_single_commands()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string add = Wire.Quote("for i = 1, 1000 do redis.call('xadd', 's', '1-*', 'job', ARGV[1]) end");
        await client.AskAsync("XGROUP CREATE s g 0 MKSTREAM");
        for (int i = 0; i < 1000; i++)
        {
            Assert.Equal("$-1", await client.AskAsync($"EVAL {add} 0 {new string('x', 40)}"));
        }

        for (int i = 0; i < 1_000_000 / StreamReads.MaxDeliveries; i++)
        {
            Assert.Equal('[', (await client.AskAsync($"XREADGROUP GROUP g worker{i % 2} STREAMS s >"))[0]);
        }

        Assert.Equal(
            [
                "[:1000000 1-0 1-999999 [[worker0 500000] [worker1 500000]]]",
                ":1",
                "[1-700002 [1-700000 1-700001] []]",
                ":10000",
                ":890000",
                ":99999",
                "[1-2 [] [1-0 1-1]]",
                ":1",
                "[]",
                ":1",
            ],
            await client.SendAsync(
                "XPENDING s g",
                "XACK s g 1-500000",
                "XAUTOCLAIM s g other 0 1-700000 COUNT 2 JUSTID",
                "XTRIM s MAXLEN ~ 0",
                "XTRIM s MINID 1-900000",
                "XTRIM s MAXLEN 1",
                "XAUTOCLAIM s g other 0 - COUNT 2",
                "XGROUP DESTROY s g",
                "XINFO GROUPS s",
                "XLEN s"
            )
        );
    }

    // Evaluates a command in a batch of its own, at a time of the primary's clock. Returns the lines of its reply.
    private string At(long unixMilliseconds, string command) =>
        Encoding
            .ASCII.GetString(Evaluate(unixMilliseconds, TestCommands.Parse(command)))
            .ReplaceLineEndings(" ")
            .TrimEnd();

    private byte[] Evaluate(long unixMilliseconds, Command command)
    {
        var time = new TestTime();
        var keys = new KeySpace(_stored, DateTimeOffset.FromUnixTimeMilliseconds(unixMilliseconds), time, seed: 1)
        {
            Store = new MemoryStore(Guid.Empty, time).OpenSnapshot(),
        };
        byte[] reply = new CommandEngine().Run(command, keys).Reply!;
        _written = [.. keys.Commit().Select(static entry => entry.Key)];

        return reply;
    }
}
