using System.Collections.Frozen;
using System.Text;

namespace Diststore.Redis;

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

    /// <summary>It lists or deletes many keys, page by page.</summary>
    Scan = 4,
}

/// <summary>A row of the <see cref="CommandTable"/>.</summary>
/// <param name="Name">The name in lower case.</param>
/// <param name="Arity">The number of arguments with the name; if negative, the minimum.</param>
/// <param name="Kind">Where it runs.</param>
/// <param name="Evaluate">Evaluates a command with keys. It returns an error before it changes or writes anything, or null.</param>
internal sealed record CommandInfo(string Name, int Arity, CommandKind Kind, Func<Call, string?>? Evaluate = null)
{
    /// <summary>The position of the last key; -1 for the last argument, 0 without keys. The first key follows the name.</summary>
    public int LastKey { get; init; } = Evaluate is null ? 0 : 1;

    /// <summary>The distance between two keys.</summary>
    public int KeyStep { get; init; } = 1;

    /// <summary>Whether it needs the values of its keys.</summary>
    public bool ReadsValues { get; init; }

    /// <summary>Whether it can store more. It is refused if the data is nearly at its quota.</summary>
    public bool Grows { get; init; }

    /// <summary>Whether it needs the right to write.</summary>
    public bool Writes { get; } = Kind == CommandKind.Write || Name is "flushdb" or "flushall";

    /// <summary>Returns whether a command has a valid number of arguments.</summary>
    public bool Takes(int arguments) => Arity > 0 ? arguments == Arity : arguments >= -Arity;

    /// <summary>Returns the number of keys of a command.</summary>
    public int CountKeys(int arguments) => LastKey >= 0 ? LastKey : (arguments - 1) / KeyStep;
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
        new("get", 2, Read, StringCommands.Get) { ReadsValues = true },
        new("mget", -2, Read, StringCommands.GetMany) { ReadsValues = true, LastKey = -1 },
        new("strlen", 2, Read, StringCommands.Length),
        new("getrange", 4, Read, StringCommands.GetRange) { ReadsValues = true },
        new("substr", 4, Read, StringCommands.GetRange) { ReadsValues = true },
        new("getbit", 3, Read, StringCommands.GetBit) { ReadsValues = true },
        new("lcs", -3, Read, CommonSubsequence.Evaluate) { ReadsValues = true, LastKey = 2 },
        new("set", -3, Write, StringCommands.Set) { Grows = true },
        new("setex", 4, Write, static call => StringCommands.SetExpiring(call, TimeUnit.Seconds)) { Grows = true },
        new("psetex", 4, Write, static call => StringCommands.SetExpiring(call, TimeUnit.Milliseconds)) { Grows = true },
        new("setnx", 3, Write, StringCommands.SetManyIfAbsent) { Grows = true },
        new("mset", -3, Write, StringCommands.SetMany) { Grows = true, LastKey = -1, KeyStep = 2 },
        new("msetnx", -3, Write, StringCommands.SetManyIfAbsent) { Grows = true, LastKey = -1, KeyStep = 2 },
        new("getset", 3, Write, StringCommands.GetAndSet) { ReadsValues = true, Grows = true },
        new("getdel", 2, Write, StringCommands.GetAndDelete) { ReadsValues = true },
        new("getex", -2, Write, StringCommands.GetAndExpire) { ReadsValues = true },
        new("append", 3, Write, StringCommands.Append) { ReadsValues = true, Grows = true },
        new("setrange", 4, Write, StringCommands.SetRange) { ReadsValues = true, Grows = true },
        new("setbit", 4, Write, StringCommands.SetBit) { ReadsValues = true, Grows = true },
        new("incr", 2, Write, static call => StringCommands.Add(call, 1)) { ReadsValues = true, Grows = true },
        new("decr", 2, Write, static call => StringCommands.Add(call, -1)) { ReadsValues = true, Grows = true },
        new("incrby", 3, Write, static call => StringCommands.Add(call, 1)) { ReadsValues = true, Grows = true },
        new("decrby", 3, Write, static call => StringCommands.Add(call, -1)) { ReadsValues = true, Grows = true },
        new("incrbyfloat", 3, Write, StringCommands.AddFloat) { ReadsValues = true, Grows = true },

        new("exists", -2, Read, KeyCommands.Count) { LastKey = -1 },
        new("touch", -2, Read, KeyCommands.Count) { LastKey = -1 },
        new("type", 2, Read, KeyCommands.Type),
        new("del", -2, Write, KeyCommands.Delete) { LastKey = -1 },
        new("unlink", -2, Write, KeyCommands.Delete) { LastKey = -1 },
        new("rename", 3, Write, static call => KeyCommands.Rename(call, replaces: true)) { ReadsValues = true, LastKey = 2 },
        new("renamenx", 3, Write, static call => KeyCommands.Rename(call, replaces: false)) { ReadsValues = true, LastKey = 2 },
        new("copy", -3, Write, KeyCommands.Copy) { ReadsValues = true, Grows = true, LastKey = 2 },
        new("expire", -3, Write, static call => KeyCommands.Expire(call, TimeUnit.Seconds)) { ReadsValues = true },
        new("pexpire", -3, Write, static call => KeyCommands.Expire(call, TimeUnit.Milliseconds)) { ReadsValues = true },
        new("expireat", -3, Write, static call => KeyCommands.Expire(call, TimeUnit.UnixSeconds)) { ReadsValues = true },
        new("pexpireat", -3, Write, static call => KeyCommands.Expire(call, TimeUnit.UnixMilliseconds)) { ReadsValues = true },
        new("persist", 2, Write, KeyCommands.Persist) { ReadsValues = true },
        new("ttl", 2, CommandKind.ReadAtPrimary, static call => KeyCommands.Expiry(call, TimeUnit.Seconds)),
        new("pttl", 2, CommandKind.ReadAtPrimary, static call => KeyCommands.Expiry(call, TimeUnit.Milliseconds)),
        new("expiretime", 2, CommandKind.ReadAtPrimary, static call => KeyCommands.Expiry(call, TimeUnit.UnixSeconds)),
        new("pexpiretime", 2, CommandKind.ReadAtPrimary, static call => KeyCommands.Expiry(call, TimeUnit.UnixMilliseconds)),
        new("scan", -2, CommandKind.Scan),
        new("keys", 2, CommandKind.Scan),
        new("dbsize", 1, CommandKind.Scan),
        new("flushdb", -1, CommandKind.Scan),
        new("flushall", -1, CommandKind.Scan),

        new("watch", -2, CommandKind.ReadAtPrimary, static call => call.Ok()) { LastKey = -1 },
        new("unwatch", 1, Session),
        new("multi", 1, Session),
        new("exec", 1, Session),
        new("discard", 1, Session),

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
        All.ToFrozenDictionary(static command => command.Name, StringComparer.Ordinal).GetAlternateLookup<ReadOnlySpan<char>>();

    /// <summary>Finds a command by its name in any case.</summary>
    public static CommandInfo? Find(ReadOnlySpan<byte> name)
    {
        Span<char> lower = stackalloc char[MaxNameBytes];
        return Ascii.ToLower(name, lower, out int length) == System.Buffers.OperationStatus.Done && ByName.TryGetValue(lower[..length], out CommandInfo? found)
            ? found
            : null;
    }
}
