using static Diststore.Load.Wide.Template;

namespace Diststore.Load.Wide;

/// <summary>The cases of the Redis protocol. Unless places are selected, they call the primary.</summary>
internal sealed class RedisCases(Inputs inputs)
{
    private const int ElementBytes = 20;
    private const int Counters = 10_000;
    private const int Writers = 50;
    private const int Depth = 16; // of a pipeline
    private const int MaxFillBytes = 200_000; // of one command

    private const string RateLimit = """
        local count = redis.call('INCR', KEYS[1])
        if count == 1 then redis.call('PEXPIRE', KEYS[1], 60000) end
        return count
        """;

    private const string Patterns = """
        local words = 0
        for i = 1, 10 do
          local queue, id = string.match(ARGV[1], '^bull:([^:]+):(%d+)$')
          local text = string.gsub(ARGV[2], '%s+', ' ')
          for word in string.gmatch(text, '%a+') do words = words + 1 end
          words = words + string.find(text, 'l%a+y')
        end
        return redis.call('INCRBY', KEYS[1], words)
        """;

    private const string Texts = """
        local job = cjson.decode(ARGV[1])
        local length = 0
        for i = 1, 20 do
          length = length + #(KEYS[1] .. ':' .. job.name .. ':' .. (i * 4096 % 1000) .. ':lock')
        end
        redis.call('SET', KEYS[1], cjson.encode(job))
        return length + #redis.call('GETRANGE', KEYS[1], 0, -1)
        """;

    private readonly Server[] _servers = inputs.Servers("redis", usualPlace: "primary");

    public IEnumerable<Case> All() =>
        [
            .. inputs.ValueSizes.SelectMany(Strings),
            .. inputs.Lengths.SelectMany(Collections),
            .. Others(),
            .. FewKeys(),
            .. ManyKeys(),
        ];

    private IEnumerable<Case> Strings(int bytes)
    {
        int keys = Inputs.KeysFor(bytes);
        (string prefix, Lazy<bool> data) = FillStrings(keys, bytes);
        string key = prefix + Below(keys);
        yield return Read($"GET of {bytes:N0} bytes", data, ["GET", key]);
        yield return Write($"SET of {bytes:N0} bytes", data, ["SET", key, Letters(bytes)]);
        yield return Write($"EXPIRE of {bytes:N0} bytes", data, ["EXPIRE", key, "86400"]);
    }

    private IEnumerable<Case> FewKeys()
    {
        Keys keys = KeysOf(inputs.FewKeys);
        yield return Read($"MGET of 100, {keys}", keys.Data, ["MGET", .. Enumerable.Repeat(keys.Any, 100)]);
        yield return Pipelined(Kind.Reads, keys, ["GET", keys.Any]);
        yield return Of(
            Kind.Listings,
            "SCAN of 1,000", // Diststore returns this many, whatever COUNT says
            keys.Data,
            [
                ["SCAN", "0", "COUNT", "1000"],
            ]
        );
        yield return Of(Kind.Writes, $"SET, one connection, {keys}", keys.Data, [keys.Set], connections: 1) with
        {
            Targets = [(Server.Kvrocks, 0)],
        };
        yield return Set(keys) with
        {
            TurnFactor = 3,
            Targets = [(Server.Valkey, 1)],
        };
        yield return Pipelined(Kind.Writes, keys, keys.Set) with
        {
            TurnFactor = 3,
            Targets = [(Server.Valkey, 0.7)],
        };
        yield return MultiSet(keys);
        yield return InUse(keys) with
        {
            TurnFactor = 5,
        };
    }

    // Writes get long turns here. In a short one, a store could put off all its work on the disk until after the turn.
    private IEnumerable<Case> ManyKeys()
    {
        Keys keys = KeysOf(inputs.ManyKeys);
        yield return Read($"GET, {keys}", keys.Data, ["GET", keys.Any]);
        Case[] writes =
        [
            Set(keys) with
            {
                Targets = [(Server.Valkey, 0.9)],
            },
            Pipelined(Kind.Writes, keys, keys.Set) with
            {
                Targets = [(Server.Valkey, 0.55)],
            },
            MultiSet(keys) with
            {
                Targets = [(Server.Kvrocks, 0.6)],
            },
            InUse(keys),
        ];
        foreach (Case write in writes)
        {
            yield return write with
            {
                TurnFactor = 10,
            };
        }
    }

    private Case Set(Keys keys) =>
        Of(Kind.Writes, $"SET, {Writers} connections, {keys}", keys.Data, [keys.Set], Writers);

    private Case MultiSet(Keys keys) =>
        Write(
            $"MSET of 10, {keys}",
            keys.Data,
            ["MSET", .. Enumerable.Repeat(keys.Set[1..], 10).SelectMany(static x => x)]
        );

    private Case Pipelined(Kind kind, Keys keys, string[] command) =>
        Of(
            kind,
            $"{command[0]} in pipelines, {keys}",
            keys.Data,
            [.. Enumerable.Repeat(command, Depth)],
            Writers,
            Depth
        );

    private Case InUse(Keys keys)
    {
        const string Quiet = "the quiet cluster";
        var use = new ClusterInUse(inputs, keys.Prefix, keys.Count);
        IEnumerable<Contender> contenders = Set(keys)
            .Contenders.Where(static one => one.IsOurs)
            .SelectMany(one =>
                (Contender[])[one with { Load = turn => use.Run(one.Load, turn) }, one with { Name = Quiet }]
            );
        return new Case($"Redis: SET in a cluster in use, {keys}", Kind.Others, [.. contenders], keys.Data)
        {
            Targets = [(Quiet, 0.8)],
        };
    }

    private IEnumerable<Case> Collections(int length)
    {
        string value = Letters(ElementBytes);
        string which = $"{length}:{SameBelow(Inputs.Spread)}";
        string member = $"m{SameBelow(length)}";
        string of = $"in {length:N0}";

        string hash = $"hash:{which}";
        Lazy<bool> data = FillEach("HSET", "hash", length, i => [$"m{Digits(i)}", value]);
        yield return Read($"HGET {of}", data, ["HGET", hash, member]);
        yield return Write($"HSET {of}", data, ["HSET", hash, member, value]);
        yield return Read($"HGETALL of {length:N0}", data, ["HGETALL", hash]);

        string set = $"set:{which}";
        data = FillEach("SADD", "set", length, static i => [$"m{Digits(i)}"]);
        yield return Read($"SISMEMBER {of}", data, ["SISMEMBER", set, member]);
        yield return Write($"SREM and SADD {of}", data, ["SREM", set, member], ["SADD", set, member]);

        string sorted = $"sorted:{which}";
        data = FillEach("ZADD", "sorted", length, static i => [$"{i}", $"m{Digits(i)}"]);
        yield return Read($"ZSCORE {of}", data, ["ZSCORE", sorted, member]);
        yield return Write($"ZINCRBY {of}", data, ["ZINCRBY", sorted, Below(100), member]);
        yield return Read($"ZREVRANGE of 10 {of}", data, ["ZREVRANGE", sorted, "0", "9", "WITHSCORES"]);

        string list = $"list:{which}";
        data = FillEach("RPUSH", "list", length, _ => [value]);
        yield return Write($"LPUSH and RPOP {of}", data, ["LPUSH", list, value], ["RPOP", list]);
        yield return Read($"LRANGE of 100 {of}", data, ["LRANGE", list, "0", "99"]);
    }

    private IEnumerable<Case> Others()
    {
        string value = Letters(100);
        string counter = $"counter:{SameBelow(Counters)}";
        string which = Below(Inputs.Spread);
        yield return Write("INCR", data: null, ["INCR", counter]);
        yield return Write(
            "MULTI with INCR and EXPIRE",
            data: null,
            ["MULTI"],
            ["INCR", counter],
            ["EXPIRE", counter, "600"],
            ["EXEC"]
        );
        yield return Write(
            "two SETBIT",
            data: null,
            ["SETBIT", $"bits:{Below(100)}", "8000", "1"],
            ["SETBIT", $"bits:{Below(100)}", "8000", "0"]
        );
        yield return Write("PFADD", data: null, ["PFADD", $"visitors:{which}", NewName]);
        yield return Write(
            "XADD with MAXLEN",
            data: null,
            ["XADD", $"stream:{which}", "MAXLEN", "1000", "*", "field", value]
        );
        yield return Of(
            Kind.Others,
            "PUBLISH",
            data: null,
            [
                ["PUBLISH", $"channel:{which}", value],
            ]
        ); // no peer stores it
        yield return Write("a rate limit's script", data: null, ["EVAL", RateLimit, "1", counter]);
        yield return Write(
            "a script with patterns",
            data: null,
            [
                "EVAL",
                Patterns,
                "1",
                counter,
                $"bull:mail:{Below(1000)}",
                "the  quick brown fox jumps  over the lazy dog",
            ]
        );
        yield return Write(
            "a script with JSON and texts",
            data: null,
            ["EVAL", Texts, "1", $"job:{Below(Counters)}", $$"""{"name":"mail","data":"{{value}}"}"""]
        );
    }

    private Case Read(string name, Lazy<bool> data, string[] command) => Of(Kind.Reads, name, data, [command]);

    private Case Write(string name, Lazy<bool>? data, params string[][] commands) =>
        Of(Kind.Writes, name, data, commands);

    private Case Of(
        Kind kind,
        string name,
        Lazy<bool>? data,
        string[][] commands,
        int connections = Inputs.Connections,
        int operations = 1
    )
    {
        return new Case($"Redis: {name}", kind, Array.ConvertAll(_servers, At), data);

        // Valkey's replica reports an fsync only when it is asked again, or else once a second. So a lone writer sends
        // no WAITAOF. If all writers wait, a WAIT asks the replica, because that pause would spoil a short turn.
        Contender At(Server server)
        {
            bool waits = server.System == Server.Valkey && kind == Kind.Writes && connections > 1;
            Template request = RespLink.Pipeline(waits ? [.. commands, ["WAITAOF", "1", "1", "0"]] : commands);
            var loop = new ClosedLoop(server, request, connections, inputs.Random)
            {
                Operations = operations,
                Reminder = waits ? RespLink.Pipeline(["WAIT", "2", "1"]) : null,
            };
            return new Contender(server, loop.Run);
        }
    }

    private Keys KeysOf(int count)
    {
        (string prefix, Lazy<bool> data) = FillStrings(count, inputs.ValueSizes[0]);
        return new Keys(prefix, count, inputs.ValueSizes[0], data);
    }

    private (string Prefix, Lazy<bool> Data) FillStrings(int keys, int bytes)
    {
        string prefix = $"text:{bytes}:{keys}:";
        string value = Letters(bytes);
        return (
            prefix,
            Fill(
                prefix,
                [
                    ["MSET"],
                ],
                keys,
                i => [prefix + Digits(i), value]
            )
        );
    }

    private Lazy<bool> FillEach(string command, string type, int length, Func<int, string[]> element) =>
        Fill(
            $"{type}:{length}",
            [.. Enumerable.Range(0, Inputs.Spread).Select(i => (string[])[command, $"{type}:{length}:{Digits(i)}"])],
            length,
            element
        );

    // Sends the elements as the arguments of each command. A key marks the end, for later runs on the same servers.
    private Lazy<bool> Fill(string name, string[][] commands, int count, Func<int, string[]> element) =>
        Case.Once(() => Parallel.ForEach(_servers.DistinctBy(static server => server.System), server =>
            {
                using var link = new RespLink(server.Address);
                if (link.Exists($"filled:{name}"))
                {
                    return;
                }

                int perCommand = Math.Clamp(MaxFillBytes / element(0).Sum(static word => word.Length), 1, 500);
                foreach (int[] chunk in Enumerable.Range(0, count).Chunk(perCommand))
                {
                    link.Call(
                        RespLink.Pipeline([.. commands.Select(one => (string[])[.. one, .. chunk.SelectMany(element)])])
                    );
                }

                link.Call(RespLink.Pipeline(["SET", $"filled:{name}", "1"]));
            }));

    private sealed record Keys(string Prefix, int Count, int ValueBytes, Lazy<bool> Data)
    {
        public string Any => Prefix + Below(Count);

        public string[] Set => ["SET", Any, Letters(ValueBytes)];

        public override string ToString() => $"{Count:N0} keys";
    }
}
