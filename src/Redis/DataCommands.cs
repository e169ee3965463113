using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Commands.Geo;
using Diststore.Redis.Commands.Keys;
using Diststore.Redis.Commands.Streams;
using Diststore.Redis.Commands.Strings;
using Diststore.Redis.Scripts;
using Diststore.Redis.Types;

namespace Diststore.Redis;

/// <summary>The commands that the engine evaluates. <c>docs/reference/redis.md</c> lists them.</summary>
internal static class DataCommands
{
    /// <summary>Clients decide by this version which commands they can use.</summary>
    public const string RedisVersion = "7.2.4";

    public static CommandTable Table { get; } =
        new([
            .. StringCommands.Specs,
            .. BitCommands.Specs,
            .. HyperLogLogCommands.Specs,
            .. ForCollections(ValueKind.Hash, HashCommands.Specs),
            .. ForCollections(ValueKind.List, ListCommands.Specs),
            .. ForCollections(ValueKind.Set, SetCommands.Specs),
            .. ForCollections(ValueKind.SortedSet, SortedSetCommands.Specs),
            .. ForCollections(ValueKind.SortedSet, GeoCommands.Specs),
            .. ForCollections(ValueKind.Stream, StreamCommands.Specs),
            .. KeyCommands.Specs,
            .. SortCommand.Specs,
            .. ScriptCommands.Specs,
            .. ScanCommands.Specs,
            .. Channels.Specs,
            new DataCommandSpec("time", 1, CommandFlags.ReadAtPrimary, Time, KeySpec.None),
        ]);

    // Programs compare this time with expiry times, so it is the cluster's, and not that of the client's process.
    private static void Time(CommandContext context) => context.Reply.Time(context.Keys.Now);

    private static IEnumerable<DataCommandSpec> ForCollections(ValueKind kind, DataCommandSpec[] specs) =>
        specs.Select(spec => spec with { ValueKind = kind, Flags = spec.Flags | PageFlagsOf(spec) });

    // Most reads want a small part of a collection. The spec of one that wants it all has ReadsValues.
    private static CommandFlags PageFlagsOf(DataCommandSpec spec) =>
        (spec.Flags & (CommandFlags.HeaderOnly | CommandFlags.ReadsValues)) switch
        {
            CommandFlags.HeaderOnly => CommandFlags.Read,
            CommandFlags.ReadsValues => CommandFlags.Pages,
            _ => CommandFlags.Pages | CommandFlags.ReadsPart,
        };
}
