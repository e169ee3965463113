using System.Collections.Frozen;
using System.Text;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Scripts;
using Diststore.Server.Redis.Sessions;
using Diststore.Server.Redis.Streams;

namespace Diststore.Server.Redis.Commands;

/// <summary>All commands. <c>docs/redis.md</c> lists them.</summary>
internal static class CommandTable
{
    private const int MaxNameBytes = 24;

    public static IReadOnlyList<CommandInfo> All { get; } =
    [
        .. StringCommands.Rows,
        .. BitCommands.Rows,
        .. HyperLogLogCommands.Rows,
        .. ForCollections(ValueKind.Hash, HashCommands.Rows),
        .. ForCollections(ValueKind.List, ListCommands.Rows),
        .. ForCollections(ValueKind.Set, SetCommands.Rows),
        .. ForCollections(ValueKind.SortedSet, SortedSetCommands.Rows),
        .. ForCollections(ValueKind.Stream, StreamCommands.Rows),
        .. KeyCommands.Rows,
        .. ScriptCommands.Rows,
        .. SessionCommands.Rows,
    ];

    private static readonly FrozenDictionary<string, CommandInfo>.AlternateLookup<ReadOnlySpan<char>> ByName =
        All.ToFrozenDictionary(static command => command.Name, StringComparer.Ordinal)
            .GetAlternateLookup<ReadOnlySpan<char>>();

    /// <summary>The row of the most frequent command, which has a shorter way through the process.</summary>
    public static CommandInfo Get { get; } = Find("get"u8)!;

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

    private static IEnumerable<CommandInfo> ForCollections(ValueKind kind, CommandInfo[] rows) =>
        rows.Select(row => row with { ValueKind = kind, Traits = row.Traits | CommandTraits.Pages });
}
