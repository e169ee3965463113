using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>Runs scripts on an empty store, with a clock that stands still.</summary>
internal sealed class ScriptRunner
{
    private readonly CommandEngine _engine = new();

    /// <summary>Returns the text of a bulk string or an error.</summary>
    public string Run(string script, params string[] input)
    {
        byte[][] arguments = [.. ((string[])["EVAL", script, "0", .. input]).Select(Encoding.Latin1.GetBytes)];
        var time = new TestTime();
        var keys = new KeySpace([], default, time, seed: 0)
        {
            Store = new MemoryStore(Guid.Empty, time).OpenSnapshot(),
        };
        byte[] reply = _engine.Run(TestCommands.ScriptCommand(arguments, []), keys).Reply!;
        return Encoding.Latin1.GetString(reply).Split("\r\n")[^2];
    }

    /// <summary>Asserts that scripts return the same strings as in Redis. Skips the test without Redis.</summary>
    /// <param name="calls">For each call, the script and its arguments.</param>
    public async Task AssertSameAsRedisAsync(string[][] calls)
    {
        Needs.NothingMissing(RealRedis.Missing);
        using RealRedis redis = await RealRedis.StartAsync();
        using Wire theirs = await Wire.ConnectAsync(redis.Port);

        string[] replies = await theirs.SendAsync(
            calls.Select(static call =>
                string.Join(' ', ((string[])["EVAL", call[0], "0", .. call[1..]]).Select(Wire.Quote))
            )
        );

        string[] differences =
        [
            .. calls
                .Zip(replies, (call, expected) => (call, expected, actual: Run(call[0], call[1..])))
                .Where(static one => one.expected != one.actual)
                .Select(static one => $"{string.Join("  ", one.call)}\n  Redis: {one.expected}\n  here:  {one.actual}"),
        ];
        Assert.DoesNotContain(replies, static reply => reply.StartsWith("-ERR", StringComparison.Ordinal));
        Assert.True(differences is [], $"{differences.Length} differ:\n{string.Join('\n', differences.Take(8))}");
    }
}
