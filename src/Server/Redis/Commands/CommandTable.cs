using System.Collections.Frozen;
using System.Text;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>Where a command runs.</summary>
internal enum CommandKind
{
    /// <summary>It only reads, so it runs on the entries that the port returns.</summary>
    Read = 0,

    /// <summary>It only reads, but needs the primary's clock or its tombstones.</summary>
    ReadAtPrimary = 1,

    /// <summary>It may write, at the primary.</summary>
    Write = 2,

    /// <summary>It concerns the connection or the server, and the session runs it.</summary>
    Session = 3,

    /// <summary>It needs several calls to the cluster, such as one for each page of keys.</summary>
    Alone = 4,

    /// <summary>It is a script, and runs in this process on keys that were loaded from the primary.</summary>
    Script = 5,

    /// <summary>It passes a message through the primary.</summary>
    Publish = 6,

    /// <summary>It changes or describes subscriptions.</summary>
    Listen = 7,
}

/// <summary>A row of the <see cref="CommandTable"/>.</summary>
/// <param name="Name">The name in lower case.</param>
/// <param name="Arity">The number of arguments with the name; if negative, the minimum.</param>
/// <param name="Kind">Where it runs.</param>
/// <param name="Evaluate">
/// Evaluates a command with keys. It returns an error before it changes or writes anything, or null.
/// </param>
internal sealed record CommandInfo(string Name, int Arity, CommandKind Kind, Func<Call, string?>? Evaluate = null)
{
    /// <summary>The type that the first key must have if it exists; null for any.</summary>
    public ValueKind? Type { get; init; }

    /// <summary>
    /// The position of the last key; -1 for the last argument, 0 without keys and for scripts. The first key follows
    /// the name.
    /// </summary>
    public int LastKey { get; init; } = Evaluate is null ? 0 : 1;

    /// <summary>The distance between two keys.</summary>
    public int KeyStep { get; init; } = 1;

    /// <summary>Whether it needs the values of its keys.</summary>
    public bool ReadsValues { get; init; }

    /// <summary>Whether it can store more. It is refused if the data is nearly at its quota.</summary>
    public bool Grows { get; init; }

    /// <summary>Whether it needs the right to write.</summary>
    public bool Writes { get; } =
        Kind is CommandKind.Write or CommandKind.Script or CommandKind.Publish
        || Name is "flushdb" or "flushall" or "script";

    /// <summary>Returns whether a command has a valid number of arguments.</summary>
    public bool Takes(int arguments) => Arity > 0 ? arguments == Arity : arguments >= -Arity;

    /// <summary>Returns the number of keys of a command.</summary>
    public int CountKeys(byte[][] arguments) =>
        Kind == CommandKind.Script
            ? (
                Numbers.TryParse(arguments[2], out long count) && count > 0 && count <= arguments.Length - 3
                    ? (int)count
                    : 0
            )
        : LastKey >= 0 ? LastKey
        : (arguments.Length - 1) / KeyStep;

    /// <summary>Returns the position of a key among the arguments.</summary>
    public int PositionOfKey(int index) => Kind == CommandKind.Script ? 3 + index : 1 + (index * KeyStep);
}

/// <summary>All commands. <c>docs/redis.md</c> lists them.</summary>
internal static class CommandTable
{
    private const int MaxNameBytes = 16;
    private const CommandKind Read = CommandKind.Read;
    private const CommandKind Write = CommandKind.Write;
    private const CommandKind Session = CommandKind.Session;

    public static IReadOnlyList<CommandInfo> All { get; } =
    [
        Text("get", 2, Read, StringCommands.Get),
        new("mget", -2, Read, StringCommands.GetMany) { ReadsValues = true, LastKey = -1 },
        Text("strlen", 2, Read, StringCommands.Length) with
        {
            ReadsValues = false,
        },
        Text("getrange", 4, Read, StringCommands.GetRange),
        Text("substr", 4, Read, StringCommands.GetRange),
        Text("getbit", 3, Read, StringCommands.GetBit),
        new("lcs", -3, Read, CommonSubsequence.Evaluate) { ReadsValues = true, LastKey = 2 },
        new("set", -3, Write, StringCommands.Set) { Grows = true },
        new("setex", 4, Write, static call => StringCommands.SetExpiring(call, TimeUnit.Seconds)) { Grows = true },
        new("psetex", 4, Write, static call => StringCommands.SetExpiring(call, TimeUnit.Milliseconds))
        {
            Grows = true,
        },
        new("setnx", 3, Write, StringCommands.SetManyIfAbsent) { Grows = true },
        new("mset", -3, Write, StringCommands.SetMany)
        {
            Grows = true,
            LastKey = -1,
            KeyStep = 2,
        },
        new("msetnx", -3, Write, StringCommands.SetManyIfAbsent)
        {
            Grows = true,
            LastKey = -1,
            KeyStep = 2,
        },
        Text("getset", 3, Write, StringCommands.GetAndSet),
        Text("getdel", 2, Write, StringCommands.GetAndDelete) with
        {
            Grows = false,
        },
        Text("getex", -2, Write, StringCommands.GetAndExpire) with
        {
            Grows = false,
        },
        Text("append", 3, Write, StringCommands.Append),
        Text("setrange", 4, Write, StringCommands.SetRange),
        Text("setbit", 4, Write, StringCommands.SetBit),
        Text("incr", 2, Write, static call => StringCommands.Add(call, 1)),
        Text("decr", 2, Write, static call => StringCommands.Add(call, -1)),
        Text("incrby", 3, Write, static call => StringCommands.Add(call, 1)),
        Text("decrby", 3, Write, static call => StringCommands.Add(call, -1)),
        Text("incrbyfloat", 3, Write, StringCommands.AddFloat),
        Hash("hget", 3, Read, HashCommands.Get),
        Hash("hmget", -3, Read, HashCommands.GetMany),
        Hash("hgetall", 2, Read, HashCommands.GetAll),
        Hash("hkeys", 2, Read, HashCommands.Names),
        Hash("hvals", 2, Read, HashCommands.Values),
        Hash("hlen", 2, Read, HashCommands.Count),
        Hash("hexists", 3, Read, HashCommands.Exists),
        Hash("hstrlen", 3, Read, HashCommands.Length),
        Hash("hrandfield", -2, Read, HashCommands.Draw),
        Hash("hscan", -3, Read, HashCommands.Scan),
        Hash("hset", -4, Write, HashCommands.Set),
        Hash("hmset", -4, Write, HashCommands.Set),
        Hash("hsetnx", 4, Write, HashCommands.SetIfAbsent),
        Hash("hincrby", 4, Write, HashCommands.Add),
        Hash("hincrbyfloat", 4, Write, HashCommands.AddFloat),
        Hash("hdel", -3, Write, HashCommands.Delete) with
        {
            Grows = false,
        },
        List("llen", 2, Read, ListCommands.Count),
        List("lindex", 3, Read, ListCommands.Get),
        List("lrange", 4, Read, ListCommands.GetRange),
        List("lpush", -3, Write, ListCommands.Push),
        List("rpush", -3, Write, ListCommands.Push),
        List("lpushx", -3, Write, ListCommands.Push),
        List("rpushx", -3, Write, ListCommands.Push),
        List("lset", 4, Write, ListCommands.Set),
        List("lpop", -2, Write, ListCommands.Pop) with
        {
            Grows = false,
        },
        List("rpop", -2, Write, ListCommands.Pop) with
        {
            Grows = false,
        },
        List("ltrim", 4, Write, ListCommands.Trim) with
        {
            Grows = false,
        },
        List("lrem", 4, Write, ListCommands.Remove) with
        {
            Grows = false,
        },
        Hash("scard", 2, Read, HashCommands.Count, ValueKind.Set),
        Hash("smembers", 2, Read, HashCommands.Members, ValueKind.Set),
        Hash("sismember", 3, Read, HashCommands.Exists, ValueKind.Set),
        Hash("smismember", -3, Read, HashCommands.ExistEach, ValueKind.Set),
        Hash("srandmember", -2, Read, HashCommands.Draw, ValueKind.Set),
        Hash("sscan", -3, Read, HashCommands.Scan, ValueKind.Set),
        Hash("sadd", -3, Write, HashCommands.AddMembers, ValueKind.Set),
        Hash("srem", -3, Write, HashCommands.Delete, ValueKind.Set) with
        {
            Grows = false,
        },
        Hash("zcard", 2, Read, HashCommands.Count, ValueKind.SortedSet),
        Hash("zscan", -3, Read, HashCommands.Scan, ValueKind.SortedSet),
        Hash("zrem", -3, Write, HashCommands.Delete, ValueKind.SortedSet) with
        {
            Grows = false,
        },
        Sorted("zscore", 3, Read, SortedSetCommands.Score),
        Sorted("zrank", 3, Read, SortedSetCommands.Rank),
        Sorted("zrevrank", 3, Read, SortedSetCommands.Rank),
        Sorted("zcount", 4, Read, SortedSetCommands.Count),
        Sorted("zrange", -4, Read, SortedSetCommands.GetRange),
        Sorted("zrevrange", -4, Read, SortedSetCommands.GetRange),
        Sorted("zrangebyscore", -4, Read, SortedSetCommands.GetRange),
        Sorted("zrevrangebyscore", -4, Read, SortedSetCommands.GetRange),
        Sorted("zadd", -4, Write, SortedSetCommands.Add),
        Sorted("zincrby", 4, Write, SortedSetCommands.Add),
        Sorted("zremrangebyscore", 4, Write, SortedSetCommands.RemoveScores) with
        {
            Grows = false,
        },
        Sorted("zremrangebyrank", 4, Write, SortedSetCommands.RemoveRanks) with
        {
            Grows = false,
        },
        new("exists", -2, Read, KeyCommands.Count) { LastKey = -1 },
        new("touch", -2, Read, KeyCommands.Count) { LastKey = -1 },
        new("type", 2, Read, KeyCommands.Type),
        new("del", -2, Write, KeyCommands.Delete) { LastKey = -1 },
        new("unlink", -2, Write, KeyCommands.Delete) { LastKey = -1 },
        new("rename", 3, Write, static call => KeyCommands.Rename(call, replaces: true))
        {
            ReadsValues = true,
            LastKey = 2,
        },
        new("renamenx", 3, Write, static call => KeyCommands.Rename(call, replaces: false))
        {
            ReadsValues = true,
            LastKey = 2,
        },
        new("copy", -3, Write, KeyCommands.Copy)
        {
            ReadsValues = true,
            Grows = true,
            LastKey = 2,
        },
        new("expire", -3, Write, static call => KeyCommands.Expire(call, TimeUnit.Seconds)) { ReadsValues = true },
        new("pexpire", -3, Write, static call => KeyCommands.Expire(call, TimeUnit.Milliseconds))
        {
            ReadsValues = true,
        },
        new("expireat", -3, Write, static call => KeyCommands.Expire(call, TimeUnit.UnixSeconds))
        {
            ReadsValues = true,
        },
        new("pexpireat", -3, Write, static call => KeyCommands.Expire(call, TimeUnit.UnixMilliseconds))
        {
            ReadsValues = true,
        },
        new("persist", 2, Write, KeyCommands.Persist) { ReadsValues = true },
        new("ttl", 2, CommandKind.ReadAtPrimary, static call => KeyCommands.Expiry(call, TimeUnit.Seconds)),
        new("pttl", 2, CommandKind.ReadAtPrimary, static call => KeyCommands.Expiry(call, TimeUnit.Milliseconds)),
        new("expiretime", 2, CommandKind.ReadAtPrimary, static call => KeyCommands.Expiry(call, TimeUnit.UnixSeconds)),
        new("pexpiretime", 2, CommandKind.ReadAtPrimary, static call =>
            KeyCommands.Expiry(call, TimeUnit.UnixMilliseconds)
        ),
        new("scan", -2, CommandKind.Alone),
        new("keys", 2, CommandKind.Alone),
        new("dbsize", 1, CommandKind.Alone),
        new("flushdb", -1, CommandKind.Alone),
        new("flushall", -1, CommandKind.Alone),
        new("watch", -2, CommandKind.ReadAtPrimary, static call => call.Ok()) { LastKey = -1 },
        new("unwatch", 1, Session),
        new("multi", 1, Session),
        new("exec", 1, Session),
        new("discard", 1, Session),
        new("eval", -3, CommandKind.Script) { ReadsValues = true },
        new("evalsha", -3, CommandKind.Script) { ReadsValues = true },
        new("script", -2, CommandKind.Alone),
        new("publish", 3, CommandKind.Publish),
        new("subscribe", -2, CommandKind.Listen),
        new("psubscribe", -2, CommandKind.Listen),
        new("unsubscribe", -1, CommandKind.Listen),
        new("punsubscribe", -1, CommandKind.Listen),
        new("pubsub", -2, CommandKind.Listen),
        new("hello", -1, Session),
        new("auth", -2, Session),
        new("select", 2, Session),
        new("reset", 1, Session),
        new("quit", -1, Session),
        new("ping", -1, Session),
        new("echo", 2, Session),
        new("time", 1, Session),
        new("info", -1, Session),
        new("command", -1, Session),
        new("config", -2, Session),
        new("client", -2, Session),
        new("function", -2, Session),
        new("save", 1, Session),
        new("shutdown", -1, Session),
    ];

    private static readonly FrozenDictionary<string, CommandInfo>.AlternateLookup<ReadOnlySpan<char>> ByName =
        All.ToFrozenDictionary(static command => command.Name, StringComparer.Ordinal)
            .GetAlternateLookup<ReadOnlySpan<char>>();

    /// <summary>Finds a command by its name in any case.</summary>
    public static CommandInfo? Find(ReadOnlySpan<byte> name)
    {
        Span<char> lower = stackalloc char[MaxNameBytes];
        return
            Ascii.ToLower(name, lower, out int length) == System.Buffers.OperationStatus.Done
            && ByName.TryGetValue(lower[..length], out CommandInfo? found)
            ? found
            : null;
    }

    // Commands for the value of one key, which must have that type.
    private static CommandInfo Typed(
        ValueKind type,
        string name,
        int arity,
        CommandKind kind,
        Func<Call, string?> evaluate
    ) =>
        new(name, arity, kind, evaluate)
        {
            Type = type,
            ReadsValues = true,
            Grows = kind == Write,
        };

    private static CommandInfo Text(string name, int arity, CommandKind kind, Func<Call, string?> evaluate) =>
        Typed(ValueKind.String, name, arity, kind, evaluate);

    private static CommandInfo Hash(
        string name,
        int arity,
        CommandKind kind,
        Func<Call, Dictionary<string, string>, string?> evaluate,
        ValueKind type = ValueKind.Hash
    ) => Typed(type, name, arity, kind, HashCommands.Of(evaluate));

    private static CommandInfo List(
        string name,
        int arity,
        CommandKind kind,
        Func<Call, List<string>, string?> evaluate
    ) => Typed(ValueKind.List, name, arity, kind, ListCommands.Of(evaluate));

    private static CommandInfo Sorted(
        string name,
        int arity,
        CommandKind kind,
        Func<Call, List<SortedSetCommands.Member>, string?> evaluate
    ) => Typed(ValueKind.SortedSet, name, arity, kind, SortedSetCommands.Of(evaluate));
}
