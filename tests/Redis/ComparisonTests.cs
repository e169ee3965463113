using System.Text.RegularExpressions;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Redis.Commands;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Drawn = Diststore.Redis.Tests.RandomCommands.Drawn;

namespace Diststore.Redis.Tests;

/// <summary>
/// Sends the same commands to a node and to a real Redis, 7.0 or 7.2. The replies and the keyspace events must be the
/// same. The variable REDIS_SERVER can name the program.
/// </summary>
[Trait("Category", "long")]
public sealed class ComparisonTests
{
    private const int MaxCommandsPerCrossing = 15_000;
    private const int MaxReportedDifferences = 5;

    private static readonly string[] CrossingKeys = ["l0", "h0", "s0", "z0"];

    [Theory]
    [InlineData(2, 64, 85_000)]
    [InlineData(3, 64, 85_000)]
    [InlineData(2, 4096, 15_000)]
    [InlineData(3, 4096, 15_000)]
    public async Task Random_commands_get_the_replies_of_Redis(int protocol, int pageBytes, int count)
    {
        Needs.NothingMissing(RealRedis.Missing);
        using RealRedis redis = await RealRedis.StartAsync();
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: pageBytes);
        using Wire ours = await server.ConnectAsync(usesLocalCache: protocol == 3);
        using Wire theirs = await Wire.ConnectAsync(redis.Port);
        await Task.WhenAll(ours.AskAsync($"HELLO {protocol}"), theirs.AskAsync($"HELLO {protocol}"));
        var random = new Random(protocol + pageBytes);
        RandomCommands source =
            pageBytes == 64 ? new(random, members: 60, longShare: 0.2) : new(random, members: 500, longShare: 0.9);
        using Events events = await Events.SubscribeAsync(theirs, redis.Port, ours, server);
        var crossings = new Crossings();
        var differences = new List<string>();
        int sent = 0;
        while (sent < count && differences.Count < MaxReportedDifferences)
        {
            Drawn[] commands = [.. Enumerable.Range(0, random.Next(1, 60)).SelectMany(_ => source.Draw(sent))];
            string[] texts = Array.ConvertAll(commands, static command => command.Text);
            string[][] replies = await Task.WhenAll(theirs.SendAsync(texts), ours.SendAsync(texts));
            foreach ((Drawn command, string expected, string actual) in commands.Zip(replies[0], replies[1]))
            {
                sent++;
                if (Sort(expected, command.GroupSize) != Sort(actual, command.GroupSize))
                {
                    differences.Add($"{sent}: {Shorten(command.Text)} -> {Shorten(expected)}, but {Shorten(actual)}");
                }
            }

            differences.AddRange(await events.CompareAsync(random));
            await crossings.ObserveAsync(server);
        }

        Assert.True(differences.Count == 0, string.Join('\n', differences));
        Assert.InRange(events.Count, count / 10, int.MaxValue);
        Assert.All(CrossingKeys, key =>
            Assert.InRange(crossings.CountOf(key), count / MaxCommandsPerCrossing, int.MaxValue)
        );
    }

    [Theory]
    [InlineData(2, 64)]
    [InlineData(3, 4096)]
    public async Task Random_commands_for_streams_get_the_replies_of_Redis(int protocol, int pageBytes)
    {
        const int Count = 4000;
        Needs.NothingMissing(RealRedis.Missing);
        using RealRedis redis = await RealRedis.StartAsync();
        await using RedisTestServer server = await RedisTestServer.StartAsync(pageBytes: pageBytes);
        using Wire ours = await server.ConnectAsync(usesLocalCache: protocol == 3);
        using Wire theirs = await Wire.ConnectAsync(redis.Port);
        await Task.WhenAll(ours.AskAsync($"HELLO {protocol}"), theirs.AskAsync($"HELLO {protocol}"));
        bool isRedis72 = (await theirs.AskAsync("INFO server")).Contains("version:7.2", StringComparison.Ordinal);
        var random = new Random(protocol);
        var source = new RandomCommands(random, members: 60, longShare: 0.1);
        using Events events = await Events.SubscribeAsync(theirs, redis.Port, ours, server);

        // Times and the figures of the radix tree differ, and our errors quote only a short text of a name.
        // Redis 7.0 creates a consumer only when it gets an entry, and its lag also counts trimmed entries.
        var differing = new Regex(
            @"(?<=(radix-tree-\w+|idle|inactive) ):\d+|(?<=\[\d+-\d+ [^ \[]* ):\d+(?= :\d+\])|:\d{13}\b"
                + "|(?<=group )'[^']*'"
                + (isRedis72 ? "" : @"|(?<=(consumers|entries-read|lag) )[^ \]]+")
        );
        var differences = new List<string>();
        for (int sent = 0; sent < Count && differences.Count < MaxReportedDifferences; sent += 50)
        {
            IEnumerable<Drawn> commands = Enumerable.Range(0, 50).SelectMany(_ => source.DrawForStreams(isRedis72));
            string[] texts = [.. commands.Select(static command => command.Text)];
            string[][] replies = await Task.WhenAll(theirs.SendAsync(texts), ours.SendAsync(texts));
            foreach ((string text, string expected, string actual) in texts.Zip(replies[0], replies[1]))
            {
                if (expected != actual && differing.Replace(expected, "?") != differing.Replace(actual, "?"))
                {
                    differences.Add($"{Shorten(text)}\nRedis: {expected}\nhere:  {actual}");
                }
            }

            differences.AddRange(await events.CompareAsync(random, ignoredEnd: isRedis72 ? null : "consumer]"));
        }

        Assert.True(differences.Count == 0, string.Join('\n', differences));
        Assert.InRange(events.Count, Count / 10, int.MaxValue);
    }

    [Theory]
    [InlineData("BLPOP a 0", "RPUSH a x")]
    [InlineData("BLMOVE a b RIGHT LEFT 0", "LPUSH a x")]
    [InlineData("BZMPOP 0 1 a MAX COUNT 2", "ZADD a 1 x 2 y 3 z")]
    public async Task A_pop_that_has_waited_emits_the_events_of_Redis(string pop, string push)
    {
        Needs.NothingMissing(RealRedis.Missing);
        using RealRedis redis = await RealRedis.StartAsync();
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire ours = await server.ConnectAsync();
        using Wire theirs = await Wire.ConnectAsync(redis.Port);
        using Wire ourWorker = await server.ConnectAsync();
        using Wire theirWorker = await Wire.ConnectAsync(redis.Port);
        using Events events = await Events.SubscribeAsync(theirs, redis.Port, ours, server);

        foreach ((Wire client, Wire worker) in new[] { (theirs, theirWorker), (ours, ourWorker) })
        {
            Task<string> popped = worker.AskAsync(pop);
            await Eventually.TrueAsync(async () =>
                (await client.AskAsync("INFO clients")).Contains("blocked_clients:1", StringComparison.Ordinal)
            );
            await client.AskAsync(push);
            await popped;
        }

        Assert.Empty(await events.CompareAsync(new Random(0)));
        Assert.InRange(events.Count, 2, 4);
    }

    [Theory]
    [InlineData("RPUSH a x", "LTRIM a 0 -1", "ltrim")]
    [InlineData("XADD a 1 x y", "XSETID a 1", "xsetid")]
    [InlineData("SET a x", "BITFIELD a INCRBY u8 0 1 INCRBY u8 0 -1", "setbit")]
    [InlineData("PING", "SET a x EXAT 1", "set expire expired")]
    public async Task As_in_Redis_some_commands_emit_events_without_a_change(string setup, string command, string names)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        using Wire subscriber = await server.ConnectAsync();
        await client.SendAsync(setup, "CONFIG SET notify-keyspace-events KA");
        await subscriber.AskAsync("SUBSCRIBE __keyspace@0__:a");

        await client.AskAsync(command);

        string[] expected = Array.ConvertAll(names.Split(' '), static name => $"[message __keyspace@0__:a {name}]");
        Assert.Equal(expected, await subscriber.ReadAsync(expected.Length));
    }

    [Fact]
    public void The_random_commands_include_every_command_for_data()
    {
        IEnumerable<string> drawn = RandomCommands.Forms.SelectMany(static form => form.Split(' ')[0].Split(':', '|'));
        IEnumerable<string> all = DataCommands
            .Table.All.SelectMany(static spec => spec.Subcommands?.All ?? [spec])
            .OfType<DataCommandSpec>()
            .Where(static spec =>
                spec.Evaluate is not null && !spec.Has(CommandFlags.Script) && spec.Keys != KeySpec.None
            )
            .Select(static spec => spec.Name.Split('|')[0]);

        // These two describe how a value is stored, which differs from Redis.
        Assert.Equal(["memory", "object"], all.Except(drawn, StringComparer.OrdinalIgnoreCase).Order());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(700)] // sparse
    [InlineData(60_000)] // dense
    public async Task A_HyperLogLog_can_move_from_Redis_and_back(int elements)
    {
        Needs.NothingMissing(RealRedis.Missing);
        using RealRedis redis = await RealRedis.StartAsync();
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire ours = await server.ConnectAsync();
        using Wire theirs = await Wire.ConnectAsync(redis.Port);
        IEnumerable<string> texts = Enumerable.Range(0, elements).Select(static i => new string('e', i % 20) + i);
        string[] commands =
        [
            "PFADD own",
            .. texts.Chunk(5000).Select(static chunk => $"PFADD own {string.Join(' ', chunk)}"),
        ];
        Assert.Equal(await theirs.SendAsync(commands), await ours.SendAsync(commands));
        string ourValue = await ours.AskAsync("GET own");
        string theirValue = await theirs.AskAsync("GET own");

        await theirs.AskAsync($"SET moved {Wire.Quote(ourValue)}");
        await ours.AskAsync($"SET moved {Wire.Quote(theirValue)}");

        string count = await theirs.AskAsync("PFCOUNT own");
        string[] counts = ["PFCOUNT own", "PFCOUNT moved", "PFCOUNT own moved"];
        Assert.Equal([count, count, count], await ours.SendAsync(counts));
        Assert.Equal([count, count, count], await theirs.SendAsync(counts));
        Assert.InRange(ourValue.Length, 0, theirValue.Length);
    }

    // These commands work on whole words, and on single bytes or bits around them.
    [Fact]
    public async Task Bit_operations_on_strings_of_many_words_get_the_replies_of_Redis()
    {
        Needs.NothingMissing(RealRedis.Missing);
        using RealRedis redis = await RealRedis.StartAsync();
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire ours = await server.ConnectAsync();
        using Wire theirs = await Wire.ConnectAsync(redis.Port);
        var random = new Random(1);
        string Text() => random.GetString("aZ0_mq7", length: random.Next(1, 60));
        string[] operations = ["AND r a b", "OR r a b", "XOR r a b", "NOT r a"];
        for (int i = 0; i < 100; i++)
        {
            string[] commands =
            [
                $"MSET a {Text()} b {Text()}",
                $"BITOP {operations[i % operations.Length]}",
                "GET r",
                $"BITCOUNT r {random.Next(30)} {random.Next(60)}",
                $"BITCOUNT r {random.Next(200)} {random.Next(400)} BIT",
            ];
            Assert.Equal(await theirs.SendAsync(commands), await ours.SendAsync(commands));
        }
    }

    // Sorts the innermost array of a reply.
    private static string Sort(string reply, int groupSize)
    {
        int start = reply.LastIndexOf('[') + 1;
        if (groupSize == 0 || start == 0)
        {
            return reply;
        }

        int end = reply.IndexOf(']', start);
        IEnumerable<string> groups = reply[start..end]
            .Split(' ')
            .Chunk(groupSize)
            .Select(static group => string.Join(' ', group));
        return reply[..start] + string.Join(' ', groups.Order(StringComparer.Ordinal)) + reply[end..];
    }

    private static string Shorten(string text)
    {
        string line = text.Replace(new string('p', 260), "p*", StringComparison.Ordinal).ReplaceLineEndings("\\n");
        return line[..Math.Min(line.Length, 200)];
    }

    // The keyspace events of both servers. Redis emits "expired" at a time of its own, so that class stays off.
    private sealed class Events(Wire theirs, Wire theirSubscriber, Wire ours, Wire ourSubscriber) : IDisposable
    {
        private const string AllClasses = "g$lshzt";

        public int Count { get; private set; }

        public static async Task<Events> SubscribeAsync(Wire theirs, int theirPort, Wire ours, RedisTestServer server)
        {
            Wire[] subscribers = [await Wire.ConnectAsync(theirPort), await server.ConnectAsync()];
            await Task.WhenAll(subscribers.Select(static subscriber => subscriber.AskAsync("PSUBSCRIBE *")));
            var events = new Events(theirs, subscribers[0], ours, subscribers[1]);
            await events.SelectAsync(AllClasses);
            return events;
        }

        // Returns the first difference since the last call, if there is one. Then selects the next classes. Sometimes
        // that is a single one, because only this shows the class of an event.
        public async Task<IEnumerable<string>> CompareAsync(Random random, string? ignoredEnd = null)
        {
            List<string>[] both = await Task.WhenAll(
                ReadAsync(theirs, theirSubscriber, ignoredEnd),
                ReadAsync(ours, ourSubscriber, ignoredEnd)
            );
            Count += both[0].Count - 1;
            await SelectAsync(random.Next(4) == 0 ? random.GetString(AllClasses, length: 1) : AllClasses);
            return both[0]
                .Zip(both[1])
                .Where(static pair => pair.First != pair.Second)
                .Take(1)
                .Select(static pair => $"event {pair.First}, but {pair.Second}");
        }

        public void Dispose()
        {
            theirSubscriber.Dispose();
            ourSubscriber.Dispose();
        }

        // A message keeps its order with the events, so it marks their end. It is the last element of the result.
        private static async Task<List<string>> ReadAsync(Wire client, Wire subscriber, string? ignoredEnd)
        {
            await client.AskAsync("PUBLISH marker end");
            List<string> events = [];
            while (events is not [.., "[pmessage * marker end]"])
            {
                events.AddRange(await subscriber.ReadAsync(count: 1));
            }

            return events.FindAll(text => ignoredEnd is null || !text.EndsWith(ignoredEnd, StringComparison.Ordinal));
        }

        private async Task SelectAsync(string classes)
        {
            string command = $"CONFIG SET notify-keyspace-events K{classes}";
            Assert.Equal(["+OK", "+OK"], await Task.WhenAll(theirs.AskAsync(command), ours.AskAsync(command)));
        }
    }

    // Counts for each key how often it was paged, and a single entry after the next pipeline.
    private sealed class Crossings
    {
        private readonly List<string> _inlineAgain = [];
        private HashSet<string> _paged = [];

        public int CountOf(string key) => _inlineAgain.Count(other => other == key);

        public async Task ObserveAsync(RedisTestServer server)
        {
            Reply<ListResult> list = await server.Node.ListAsync(
                new ListQuery("", After: null, ListQuery.MaxLimit, IsStrong: true)
            );
            ILookup<bool, string> byPaged = list.Value!.Keys.ToLookup(
                static key => key.Format.Tree is not null,
                static key => key.Key
            );
            _inlineAgain.AddRange(byPaged[false].Where(_paged.Contains));
            _paged = [.. byPaged[true]];
        }
    }
}
