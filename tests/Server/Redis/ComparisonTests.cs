using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using Diststore.Server.Redis.Protocol;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.Redis;

/// <summary>
/// Sends random pipelines, valid and invalid, to a node and to a real Redis. Every reply must be the same.
/// </summary>
public sealed class ComparisonTests
{
    private const string Server = "/usr/bin/redis-server";

    // K is a key, F a field, V a value, N, I and O numbers, S a score, B its bound, T a time that is far away or past,
    // and a word of lower-case letters an option that may be missing.
    private static readonly string[] Forms =
    [
        "GET K",
        "GET K",
        "MGET K K K",
        "STRLEN K",
        "GETRANGE K N N",
        "EXISTS K K",
        "TOUCH K",
        "TYPE K",
        "PEXPIRETIME K",
        "EXPIRETIME K",
        "SET K V",
        "SET K V",
        "SET K N nx xx get keepttl",
        "SET K V get EXAT T keepttl",
        "SET K V PXAT T000 nx",
        "SET K V EX",
        "SETNX K V",
        "GETSET K V",
        "GETDEL K",
        "GETEX K persist",
        "GETEX K EXAT T persist",
        "MSET K V K V",
        "MSETNX K V K V",
        "MSET K V K V v",
        "APPEND K V",
        "SETRANGE K O V",
        "INCR K",
        "DECR K",
        "INCRBY K N",
        "DECRBY K N",
        "SETEX K -1 V",
        "DEL K K",
        "UNLINK K",
        "RENAME K K",
        "RENAMENX K K",
        "COPY K K replace",
        "COPY K K DB 1 replace",
        "EXPIREAT K T nx xx gt lt",
        "PEXPIREAT K T000 gt",
        "EXPIRE K -5",
        "PERSIST K",
        "PING v",
        "ECHO V",
        "GET",
        "NOSUCH N",
        "GETBIT K N",
        "SETBIT K O N",
        "LCS K K len idx withmatchlen",
        "LCS K K IDX MINMATCHLEN N",
        "HSET K F V",
        "HSET K F V F V",
        "HSET K F V v",
        "HMSET K F V",
        "HSETNX K F V",
        "HGET K F",
        "HMGET K F F",
        "HGETALL K",
        "HKEYS K",
        "HVALS K",
        "HLEN K",
        "HEXISTS K F",
        "HSTRLEN K F",
        "HDEL K F F",
        "HINCRBY K F N",
        "HINCRBYFLOAT K F I",
        "HSCAN K 0",
        "HSCAN K 0 MATCH F*",
        "HRANDFIELD K 0",
        "LPUSH K F v",
        "RPUSH K F F F",
        "RPUSH K F",
        "LPUSHX K F",
        "RPUSHX K F",
        "LPOP K",
        "RPOP K N",
        "LPOP K O",
        "LLEN K",
        "LINDEX K N",
        "LRANGE K N N",
        "LRANGE K 0 -1",
        "LSET K O V",
        "LTRIM K O N",
        "LREM K N F",
        "SADD K f",
        "SADD K F F",
        "SREM K F",
        "SCARD K",
        "SISMEMBER K F",
        "SMISMEMBER K F F",
        "ZADD K S F",
        "ZADD K S F S F",
        "ZADD K nx xx gt lt ch incr S F",
        "ZADD K gt ch S F",
        "ZINCRBY K S F",
        "ZREM K F F",
        "ZCARD K",
        "ZSCORE K F",
        "ZRANK K F",
        "ZREVRANK K F",
        "ZCOUNT K B B",
        "ZRANGE K 0 -1 WITHSCORES",
        "ZRANGE K N N rev withscores",
        "ZRANGE K B B BYSCORE rev LIMIT O O",
        "ZREVRANGE K N N",
        "ZRANGEBYSCORE K B B withscores",
        "ZREVRANGEBYSCORE K B B",
        "ZREMRANGEBYSCORE K B B",
        "ZREMRANGEBYRANK K O N",
        "ZSCAN K 0",
        "EVAL return(redis.pcall('append',KEYS[1],7)) 1 K",
        "EVAL return{redis.pcall('hgetall',KEYS[1]),redis.pcall('get',KEYS[2]),ARGV} 2 K K V",
        "EVAL return{redis.pcall('hset',KEYS[1],ARGV[1],#ARGV[2]/2),redis.call('set',KEYS[2],ARGV[2],'XX')} 2 K K F V",
        "EVAL return(ARGV[1]) N K",
        "MULTI",
        "EXEC",
        "EXEC",
        "EXEC",
        "DISCARD",
        "WATCH K",
        "UNWATCH",
    ];

    [SkippableTheory]
    [InlineData(2, false)]
    [InlineData(3, true)]
    public async Task Random_commands_get_the_replies_of_Redis(int protocol, bool readsCopies)
    {
        Skip.IfNot(File.Exists(Server), "redis-server is not installed");
        using var folder = new TempDirectory();
        int port = FreePort();
        using Process process = Process.Start(
            new ProcessStartInfo(
                Server,
                ["--bind", "127.0.0.1", "--port", $"{port}", "--save", "", "--dir", folder.Path, "--logfile", "log"]
            )
        )!;
        try
        {
            await Eventually.TrueAsync(() =>
                File.Exists(folder["log"])
                && File.ReadAllText(folder["log"]).Contains("Ready", StringComparison.Ordinal)
            );
            await using TestServer server = await TestServer.StartAsync();
            using Wire ours = await server.ConnectAsync(readsCopies),
                theirs = await Wire.ConnectAsync(port);
            await Task.WhenAll(ours.AskAsync($"HELLO {protocol}"), theirs.AskAsync($"HELLO {protocol}"));
            var random = new Random(protocol);
            var history = new List<string>();
            while (history.Count < 20_000)
            {
                string[] commands = [.. Enumerable.Range(0, random.Next(1, 12)).Select(_ => Draw(random))];
                foreach (
                    (string command, string expected, string actual) in commands.Zip(
                        await theirs.SendAsync(commands),
                        await ours.SendAsync(commands)
                    )
                )
                {
                    history.Add($"{command} -> {expected}");
                    bool isSame = expected == actual || DiffersOnlyByWrongType(expected, actual);
                    Assert.True(isSame, isSame ? null : $"{string.Join('\n', history.TakeLast(15))}\nbut: {actual}");
                }
            }
        }
        finally
        {
            process.Kill();
        }
    }

    // If the type of the key and an argument are both wrong, Redis names the argument for some commands. Here the type
    // comes first.
    private static bool DiffersOnlyByWrongType(string expected, string actual) =>
        Regex.IsMatch(
            expected,
            $"^{string.Join("-(ERR|WRONGTYPE) .*?", actual.Split($"-{Errors.WrongType}").Select(Regex.Escape))}$",
            RegexOptions.Singleline
        );

    private static int FreePort()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        return ((IPEndPoint)listener.LocalEndpoint).Port;
    }

    private static string Draw(Random random)
    {
        return string.Join(
            ' ',
            Pick(Forms)
                .Split(' ')
                .Where(word => !word.All(char.IsLower) || random.Next(3) == 0)
                .Select(word =>
                    word switch
                    {
                        "K" => Pick("a", "b", "c", "", "\u00ff\0", "redis/1/a"),
                        "V" => Pick("", "x", "hello", "7", "-1", "07", "\r\n\u0080"),
                        "N" => Pick(
                            "0",
                            "1",
                            "-1",
                            "3",
                            "-4",
                            "x",
                            "+1",
                            "9223372036854775807",
                            "-9223372036854775808"
                        ),
                        "F" or "F*" => Pick("f", "g", "", "\u00fe") + word[1..],
                        "S" => Pick("1", "2", "0.5", "-3", "inf", "-inf", "x"),
                        "B" => Pick("-inf", "+inf", "+inf", "1", "(1", "(2", "x"),
                        "I" => Pick("1", "0.5", "-2.25", "x"),
                        "O" => Pick("0", "2", "9", "-1", "x"),
                        "T" or "T000" => Pick("4000000000", "4000000001", "3999999999", "0", "x") + word[1..],
                        _ => word,
                    }
                )
        );

        string Pick(params string[] words) => words[random.Next(words.Length)];
    }
}
