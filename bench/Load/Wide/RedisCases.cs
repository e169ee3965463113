using static Diststore.Load.Wide.Template;

namespace Diststore.Load.Wide;

/// <summary>The cases of the Redis protocol. Each collection is one key, which all connections use.</summary>
internal sealed class RedisCases(Inputs inputs)
{
    private const int ElementBytes = 20;
    private const int Counters = 10_000;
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

    private readonly (string Name, string Address)[] _ours = inputs.Servers("redis");
    private readonly (string Name, string Address)[] _peers = inputs.Servers("redis-peer");

    public IEnumerable<Case> All() =>
        [.. inputs.ValueSizes.SelectMany(Strings), .. inputs.Lengths.SelectMany(Collections), .. Others()];

    private IEnumerable<Case> Strings(int bytes)
    {
        string value = inputs.Text(bytes);
        int keys = Inputs.KeysFor(bytes);
        string key = $"text:{bytes}:{Below(keys)}";
        Lazy<bool> data = Fill(["MSET"], keys, i => [$"text:{bytes}:{Digits(i)}", value]);
        yield return Of($"GET of {bytes:N0} bytes", data, ["GET", key]);
        yield return Of($"SET of {bytes:N0} bytes", data, ["SET", key, value]);
        yield return Of($"EXPIRE of {bytes:N0} bytes", data, ["EXPIRE", key, "86400"]);
        if (bytes == inputs.ValueSizes[0])
        {
            yield return Of("MGET of 100 keys", data, ["MGET", .. Enumerable.Repeat(key, 100)]);
            yield return Of("MSET of 10 keys", data, ["MSET", .. Repeat([key, value], 10).SelectMany(static x => x)]);
            yield return Of("16 GET in a pipeline", data, Repeat(["GET", key], 16));
            yield return Of("16 SET in a pipeline", data, Repeat(["SET", key, value], 16));
        }
    }

    private IEnumerable<Case> Collections(int length)
    {
        string value = inputs.Text(ElementBytes);
        string member = $"m{Below(length)}";
        string of = $"in {length:N0}";

        string hash = $"hash:{length}";
        Lazy<bool> data = Fill(["HSET", hash], length, i => [$"m{Digits(i)}", value]);
        yield return Of($"HGET {of}", data, ["HGET", hash, member]);
        yield return Of($"HSET {of}", data, ["HSET", hash, member, value[8..] + Below(1_000_000)]);
        yield return Of($"HGETALL of {length:N0}", data, ["HGETALL", hash]);

        string set = $"set:{length}";
        data = Fill(["SADD", set], length, static i => [$"m{Digits(i)}"]);
        yield return Of($"SISMEMBER {of}", data, ["SISMEMBER", set, member]);
        yield return Of($"SREM and SADD {of}", data, ["SREM", set, member], ["SADD", set, member]);

        string sorted = $"sorted:{length}";
        data = Fill(["ZADD", sorted], length, static i => [$"{i}", $"m{Digits(i)}"]);
        yield return Of($"ZSCORE {of}", data, ["ZSCORE", sorted, member]);
        yield return Of($"ZINCRBY {of}", data, ["ZINCRBY", sorted, Below(100), member]);
        yield return Of($"ZREVRANGE of 10 {of}", data, ["ZREVRANGE", sorted, "0", "9", "WITHSCORES"]);

        string list = $"list:{length}";
        data = Fill(["RPUSH", list], length, _ => [value]);
        yield return Of($"LPUSH and RPOP {of}", data, ["LPUSH", list, value], ["RPOP", list]);
        yield return Of($"LRANGE of 100 {of}", data, ["LRANGE", list, "0", "99"]);
    }

    private IEnumerable<Case> Others()
    {
        string value = inputs.Text(100);
        string counter = $"counter:{Below(Counters)}";
        yield return Of("INCR", data: null, ["INCR", counter]);
        yield return Of(
            "MULTI with INCR and EXPIRE",
            data: null,
            ["MULTI"],
            ["INCR", counter],
            ["EXPIRE", counter, "600"],
            ["EXEC"]
        );
        yield return Of(
            "two SETBIT",
            data: null,
            ["SETBIT", $"bits:{Below(100)}", "8000", "1"],
            ["SETBIT", $"bits:{Below(100)}", "8000", "0"]
        );
        yield return Of("PFADD", data: null, ["PFADD", "visitors", Below(9_000_000)]);
        yield return Of("XADD with MAXLEN", data: null, ["XADD", "stream", "MAXLEN", "1000", "*", "field", value]);
        yield return Of("PUBLISH", data: null, ["PUBLISH", "channel", value]);
        yield return Of("a rate limit's script", data: null, ["EVAL", RateLimit, "1", counter]);
        yield return Of(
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
        yield return Of(
            "a script with JSON and texts",
            data: null,
            ["EVAL", Texts, "1", $"job:{Below(Counters)}", $$"""{"name":"mail","data":"{{value}}"}"""]
        );
    }

    private static string[][] Repeat(string[] words, int count) => [.. Enumerable.Repeat(words, count)];

    private Case Of(string name, Lazy<bool>? data, params string[][] commands)
    {
        Template request = RespLink.Pipeline(commands);
        return new Case($"Redis: {name}", Array.ConvertAll(_ours, At), Array.ConvertAll(_peers, At), data);

        Contender At((string Name, string Address) server) =>
            Contender.Of(server.Name, () => new RespLink(server.Address), Inputs.Connections, request, inputs.Seed);
    }

    // Sends the elements as the arguments of a few commands.
    private Lazy<bool> Fill(string[] command, int count, Func<int, string[]> element) =>
        Case.Once(() =>
        {
            int perCommand = Math.Clamp(MaxFillBytes / element(0).Sum(static word => word.Length), 1, 500);
            foreach ((_, string address) in _peers.Append(_ours[0]))
            {
                using var link = new RespLink(address);
                foreach (int[] chunk in Enumerable.Range(0, count).Chunk(perCommand))
                {
                    link.Call(RespLink.Pipeline([.. command, .. chunk.SelectMany(element)]));
                }
            }
        });
}
