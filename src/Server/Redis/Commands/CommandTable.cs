using System.Collections.Frozen;
using System.Text;
using Diststore.Server.Redis.Scripts;

namespace Diststore.Server.Redis.Commands;

/// <summary>All commands. <c>docs/redis.md</c> lists them.</summary>
internal static class CommandTable
{
    private const int MaxNameBytes = 24;
    private const CommandKind Session = CommandKind.Session;

    public static IReadOnlyList<CommandInfo> All { get; } =
    [
        .. StringCommands.Rows,
        .. BitCommands.Rows,
        .. HyperLogLogCommands.Rows,
        .. HashCommands.Rows,
        .. ListCommands.Rows,
        .. SetCommands.Rows,
        .. SortedSetCommands.Rows,
        .. KeyCommands.Rows,
        .. ScriptCommands.Rows,
        new("scan", -2, CommandKind.Alone),
        new("keys", 2, CommandKind.Alone),
        new("dbsize", 1, CommandKind.Alone),
        new("flushdb", -1, CommandKind.Alone),
        new("flushall", -1, CommandKind.Alone),
        new("watch", -2, CommandKind.ReadAtPrimary, static call => call.Reply.Ok(), KeySpec: KeySpec.All),
        new("unwatch", 1, Session),
        new("multi", 1, Session),
        new("exec", 1, Session),
        new("discard", 1, Session),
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
}
