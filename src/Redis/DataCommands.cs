using Diststore.Redis.Commands;
using Diststore.Redis.Scripts;
using Diststore.Redis.Types;

namespace Diststore.Redis;

/// <summary>The commands that the engine evaluates. <c>docs/redis.md</c> lists them.</summary>
internal static class DataCommands
{
    public static CommandTable Table { get; } =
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

    private static IEnumerable<CommandInfo> ForCollections(ValueKind kind, CommandInfo[] rows) =>
        rows.Select(row =>
            row with
            {
                ValueKind = kind,
                Flags = row.Has(CommandFlags.HeaderOnly) ? row.Flags : row.Flags | CommandFlags.Pages,
            }
        );
}
