using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Keys;

/// <summary>
/// The commands that go through the keys of a <see cref="KeyScope"/>. Keys are returned in sorted order, so a scan
/// ends even if its client writes each key that it gets.
/// </summary>
internal static class ScanCommands
{
    private const int KeysPerPage = 1000;
    private const int RandomKeyChoices = 100;

    // A reply of SCAN stops growing at these limits, so that it stays within those of a normal command.
    private const int MaxPagesPerReply = 256;
    private const int MaxKeyBytesPerReply = 4 << 20;

    public static readonly DataCommandSpec[] Specs =
    [
        Spec("scan", -2, Scan),
        Spec("keys", 2, Keys),
        Spec("randomkey", 1, RandomKey),
        Spec("dbsize", 1, Count),
    ];

    private static DataCommandSpec Spec(string name, int arity, Action<CommandContext> evaluate) =>
        new(name, arity, CommandFlags.ReadAtPrimary | CommandFlags.Slow | CommandFlags.Scans, evaluate, KeySpec.None);

    // A client that adds keys ahead of its cursor, as by renaming each key to a later prefix, would never reach the
    // end. So each reply also covers as many keys as the scan has passed beyond those at its start. The replies then
    // double, until one of them reaches the end.
    private static void Scan(CommandContext context)
    {
        KeyScope scope = context.Command.Scope!;
        var options = ScanOptions.Read(context.Arguments, cursorAt: 1);
        ScanPosition? start = context.Cursors.Find(scope, options.Cursor);
        string? position = start?.After;
        long keysLeft = start?.KeysLeft ?? context.Keys.CountStoredKeys(scope.Database);
        long pagesLeft = Math.Clamp(1 - (keysLeft / KeysPerPage), 1, MaxPagesPerReply);
        List<byte[]> keys = [];
        int keyBytes = 0;
        do
        {
            List<byte[]> matches = ReadPage(context, ref position, out int passed, options.Pattern, options.Type);
            keys.AddRange(matches);
            keyBytes += matches.Sum(static key => key.Length);
            keysLeft -= passed;
            pagesLeft--;
        } while (position is not null && pagesLeft > 0 && keyBytes < MaxKeyBytesPerReply);

        long cursor = position is null ? 0 : context.Cursors.Add(scope, new ScanPosition(position, keysLeft));
        context.Reply.Array(2);
        context.Reply.Bulk($"{cursor}");
        context.Reply.Array(keys.Count);
        keys.ForEach(key => context.Reply.Bulk(key));
    }

    private static void Keys(CommandContext context)
    {
        CommandContext.RequireNoError(Glob.Check(context[1]));
        var keys = new RespWriter { MaxBytes = context.Reply.MaxBytes };
        context.Reply.Array(ReadAll(context, context[1], key => keys.Bulk(key)));
        context.Reply.Raw(keys.Written.Span);
    }

    private static void Count(CommandContext context)
    {
        KeyScope scope = context.Command.Scope!;
        bool isCounted = scope.HasWholeDatabase && !context.Keys.Flushes.MayInclude(scope.Database);
        context.Reply.Integer(
            isCounted ? context.Keys.CountKeys(scope.Database) : ReadAll(context, "*"u8, static _ => { })
        );
    }

    // The store cannot find a key by its rank. So each call chooses among the next keys, and calls cycle through the
    // database.
    private static void RandomKey(CommandContext context)
    {
        ref string? savedPosition = ref context.Cursors.RandomKeyPositions[context.Command.Scope!.Database];
        string? position = savedPosition;
        int scansLeft = position is null ? 1 : 2; // a search that starts in the middle wraps around once
        List<byte[]> keys = [];
        while (keys is [] && scansLeft > 0)
        {
            keys = ReadPage(context, ref position, out _, "*"u8, maxKeys: RandomKeyChoices);
            scansLeft -= position is null ? 1 : 0;
        }

        savedPosition = position;
        context.Reply.BulkOrNull(keys is [] ? null : keys[context.Keys.Random.Next(keys.Count)]);
    }

    // Calls onKey for each matching key, and returns their number.
    private static long ReadAll(CommandContext context, ReadOnlySpan<byte> pattern, Action<byte[]> onKey)
    {
        long count = 0;
        string? position = null;
        do
        {
            List<byte[]> keys = ReadPage(context, ref position, out _, pattern);
            keys.ForEach(onKey);
            count += keys.Count;
        } while (position is not null);
        return count;
    }

    // Scans the next keys, returns the matches and advances the position, which is null at a scan's start and end.
    private static List<byte[]> ReadPage(
        CommandContext context,
        ref string? position,
        out int passedKeys,
        ReadOnlySpan<byte> pattern,
        string? type = null,
        int maxKeys = KeysPerPage
    )
    {
        KeyScope scope = context.Command.Scope!;
        List<byte[]> keys = [];
        passedKeys = 0;
        foreach (string prefix in scope.PrefixesOf(pattern))
        {
            HeaderPage page = context.Keys.Scan(prefix, position, maxKeys);
            passedKeys += page.Headers.Length;
            foreach (EntryHeader header in page.Headers)
            {
                bool hasType =
                    type is null
                    || Ascii.EqualsIgnoreCase(type, CollectionValues.NameOf(CollectionValues.KindOf(header.Format)));
                if (
                    hasType
                    && Databases.FromStored(scope.Database, header.Key) is { } key
                    && Glob.Matches(pattern, key, context.Keys)
                )
                {
                    keys.Add(key);
                }
            }

            if (page.Next is not null)
            {
                position = Databases.SkipOtherDatabases(scope.Database, page.Next);
                return keys;
            }
        }

        position = null;
        return keys;
    }
}
