using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.Calls;

/// <summary>
/// Sends random transactions and commands at and around each limit, on short and long values. Each must get a result
/// or an expected refusal, and the node must log no error. <c>DISTSTORE_INPUTS</c> raises their number.
/// </summary>
[Trait("Category", "long")]
public sealed class LimitPropertyTests
{
    private const int MiB = 1 << 20;

    // Together they exceed what a normal command may read and write.
    private static readonly string[] LongKeys = [.. Enumerable.Range(0, 10).Select(static i => $"config/long{i}")];

    private static readonly int[] ValueLimits = [1, Write.LargeWriteBytes, MiB, Command.MaxBytes];

    private static readonly int[] ExpectedStatuses = [200, 400, 409, 412, 413];

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task No_transaction_stops_the_node(int seed)
    {
        var random = new Random(seed);
        await using BothPorts node = await BothPorts.StartAsync();
        for (int input = 0; input < LongRun.Inputs(25); input++)
        {
            await RestoreLongValuesAsync(node);
            string[] keys = KeysFor(random, random.Next(3) == 0 ? Around(random, Transaction.MaxOperations) : 10);
            int longAt = random.Next(2 * keys.Length);
            int conditionKind = random.Next(3);
            int operationKind = random.Next(5);
            byte[] ValueAt(int index) => new byte[index == longAt ? Around(random, Pick(random, ValueLimits)) : 5];

            (int status, string body) = await node.TransactAsync(
                [.. keys.Where(_ => conditionKind < 2).Select((key, i) => ConditionOf(key, conditionKind, ValueAt(i)))],
                [.. keys.Select((key, i) => OperationOf(key, operationKind < 4 ? operationKind : i % 4, ValueAt(i)))],
                random.Next(2) == 0 ? null : $"{seed:D18}{input:D18}"
            );

            Assert.True(ExpectedStatuses.Contains(status), $"input {input} got {status}: {body}");
            await AssertAliveAsync(node, input);
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task No_command_stops_the_node(int seed)
    {
        var random = new Random(seed);
        await using BothPorts node = await BothPorts.StartAsync();
        for (int input = 0; input < LongRun.Inputs(15); input++)
        {
            await RestoreLongValuesAsync(node);

            string[] replies = await node.Redis.SendAsync(CommandsOf(random));

            Assert.All(replies, static reply => Assert.DoesNotMatch("^-(LOADING|UNKNOWN|ERR internal)", reply));
            await AssertAliveAsync(node, input);
        }
    }

    private static int Around(Random random, int limit) => limit + random.Next(-1, 2);

    private static T Pick<T>(Random random, params T[] choices) => choices[random.Next(choices.Length)];

    // The first keys have long values, unless all are short. One further key is about as long as a key may be.
    private static string[] KeysFor(Random random, int count)
    {
        string[] keys = [.. Enumerable.Range(0, count).Select(static i => $"short{i}")];
        LongKeys.AsSpan(0, Math.Min(count, Pick(random, 0, 1, 4, 8, 9, 10))).CopyTo(keys);
        if (random.Next(6) == 0)
        {
            keys[^1] = "config/".PadRight(Around(random, KeyRules.MaxBytes), 'k');
        }

        return keys;
    }

    private static object ConditionOf(string key, int kind, byte[] value) =>
        kind == 0 ? new { key, value } : new { key, exists = LongKeys.Contains(key) };

    private static object OperationOf(string key, int kind, byte[] value) =>
        kind switch
        {
            0 => new { touch = key, ttl = 3600 },
            1 => new { put = key, value },
            2 => new { add = key, by = 1 },
            _ => new { delete = key },
        };

    private static string[] CommandsOf(Random random)
    {
        string[] keys = KeysFor(random, count: 10);
        string list = string.Join(' ', keys);
        string value = new('v', Around(random, Pick(random, ValueLimits)) + 1);
        string each = Pick(
            random,
            "EXPIRE % 3600",
            "APPEND % x",
            "SETRANGE % 0 x",
            "COPY % copy REPLACE",
            "BITCOUNT %"
        );
        string[] ForEachKey() => [.. keys.Select(key => each.Replace("%", key, StringComparison.Ordinal))];
        string Script(string source) => $"EVAL {Wire.Quote(source)} {keys.Length} {list}";
        int entries = Around(random, CommandLimits.Normal.WrittenEntries);
        return random.Next(9) switch
        {
            0 => ForEachKey(),
            1 => ["MULTI", .. ForEachKey(), "EXEC"],
            2 => [Script("for _, key in ipairs(KEYS) do redis.call('expire', key, 3600) end")],
            3 => [Script($"for i = 1, {entries} do redis.call('set', 'many' .. i, 1) end")],
            4 => [$"DEL {string.Join(' ', KeysFor(random, Around(random, Command.MaxKeys)))}"],
            5 => [$"BITOP OR result {list}", $"PFMERGE result {list}"],
            6 => [$"SET {keys[^1]} {value}", $"HSET hash {value} {value}", $"PUBLISH channel {value}"],
            7 => [$"RPUSH list {value}", $"XADD stream * field {value}", "BLMOVE list other LEFT RIGHT 1"],
            _ => [$"SETBIT bits {Around(random, 8 * Command.MaxBytes)} 1", $"PEXPIREAT bits {long.MaxValue}"],
        };
    }

    private static async Task RestoreLongValuesAsync(BothPorts node)
    {
        string[] lengths = await node.Redis.SendAsync(LongKeys.Select(static key => $"STRLEN {key}"));
        await node.StoreAsync(LongKeys.Where((_, i) => lengths[i] != $":{Command.MaxBytes}"), Command.MaxBytes);
    }

    private static async Task AssertAliveAsync(BothPorts node, int input)
    {
        Assert.Equal("", node.Server.Log.TakeErrors());
        Assert.Equal($":{input + 1}", await node.Redis.AskAsync("INCR inputs"));
    }
}
