using System.Collections.Frozen;
using System.Text;
using Diststore.Redis.Commands;
using Diststore.Redis.Scripts;
using Diststore.Redis.Types;

namespace Diststore.Redis;

/// <summary>Finds commands by their names. <c>docs/redis.md</c> lists them all.</summary>
internal sealed class CommandTable(CommandInfo[] rows)
{
    private const int MaxNameBytes = 24;

    private readonly FrozenDictionary<string, CommandInfo>.AlternateLookup<ReadOnlySpan<char>> _byName =
        rows.ToFrozenDictionary(static command => command.Name, StringComparer.Ordinal)
            .GetAlternateLookup<ReadOnlySpan<char>>();

    /// <summary>The commands that the engine evaluates.</summary>
    public static CommandTable Data { get; } =
        new([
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
            .. ScanCommands.Rows,
            .. Channels.Rows,
        ]);

    /// <summary>The row of the most frequent command, which has a shorter way through the process.</summary>
    public static CommandInfo Get { get; } = Data.Find("get"u8)!;

    public IReadOnlyList<CommandInfo> All => rows;

    /// <summary>Finds a command by its name in any case.</summary>
    public CommandInfo? Find(ReadOnlySpan<byte> name)
    {
        Span<char> lower = stackalloc char[MaxNameBytes];
        return
            Ascii.ToLower(name, lower, out int length) == System.Buffers.OperationStatus.Done
            && _byName.TryGetValue(lower[..length], out CommandInfo? found)
            ? found
            : null;
    }

    private static IEnumerable<CommandInfo> ForCollections(ValueKind kind, CommandInfo[] rows) =>
        rows.Select(row =>
            row with
            {
                ValueKind = kind,
                Traits = row.Has(CommandTraits.HeaderOnly) ? row.Traits : row.Traits | CommandTraits.Pages,
            }
        );
}
