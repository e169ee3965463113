using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands;

/// <summary>
/// The commands that go through the keys of a <see cref="KeyScope"/>. Pages are in the order of the keys, so a scan
/// ends even if its client writes each key that it gets.
/// </summary>
internal static class ScanCommands
{
    private const int KeysPerPage = 1000;
    private const int RandomKeyChoices = 100;

    public static readonly CommandInfo[] Rows =
    [
        Row("scan", -2, Scan),
        Row("keys", 2, Keys),
        Row("randomkey", 1, RandomKey),
        Row("dbsize", 1, Count),
    ];

    private static CommandInfo Row(string name, int arity, Action<Call> evaluate) =>
        new(name, arity, CommandFlags.ReadAtPrimary | CommandFlags.Slow | CommandFlags.Scans, evaluate, KeySpec.None);

    private static void Scan(Call call)
    {
        KeyScope scope = call.Command.Scope!;
        var options = ScanOptions.Read(call.Arguments, cursorAt: 1);
        string? position = call.Cursors.Find(scope, options.Cursor);
        List<byte[]> keys = ReadPage(call, ref position, options.Pattern, options.Type);
        call.Reply.Array(2);
        call.Reply.Bulk($"{(position is null ? 0 : call.Cursors.Add(scope, position))}");
        call.Reply.Array(keys.Count);
        keys.ForEach(key => call.Reply.Bulk(key));
    }

    private static void Keys(Call call)
    {
        Call.RequireNoError(Glob.Check(call[1]));
        var keys = new RespWriter { MaxBytes = call.Reply.MaxBytes };
        call.Reply.Array(ReadAll(call, call[1], key => keys.Bulk(key)));
        call.Reply.Raw(keys.Written.Span);
    }

    private static void Count(Call call)
    {
        KeyScope scope = call.Command.Scope!;
        call.Reply.Integer(
            scope.HasWholeDatabase ? call.Keys.CountKeys(scope.Database) : ReadAll(call, "*"u8, static _ => { })
        );
    }

    // The store cannot find a key by its rank. So each call chooses among the next keys, and the calls go round the
    // database.
    private static void RandomKey(Call call)
    {
        ref string? shared = ref call.Cursors.RandomKeyPositions[call.Command.Scope!.Database];
        string? position = shared;
        int endsLeft = position is null ? 1 : 2; // from the middle, the search goes on at the first key
        List<byte[]> keys = [];
        while (keys is [] && endsLeft > 0)
        {
            keys = ReadPage(call, ref position, "*"u8, maxKeys: RandomKeyChoices);
            endsLeft -= position is null ? 1 : 0;
        }

        shared = position;
        call.Reply.BulkOrNull(keys is [] ? null : keys[call.Keys.Random.Next(keys.Count)]);
    }

    // Passes on each matching key, and returns their number.
    private static long ReadAll(Call call, ReadOnlySpan<byte> pattern, Action<byte[]> take)
    {
        long count = 0;
        string? position = null;
        do
        {
            List<byte[]> keys = ReadPage(call, ref position, pattern);
            keys.ForEach(take);
            count += keys.Count;
        } while (position is not null);
        return count;
    }

    // Returns the matching keys of the page after a position, and moves the position. It is null at both ends.
    private static List<byte[]> ReadPage(
        Call call,
        ref string? position,
        ReadOnlySpan<byte> pattern,
        string? type = null,
        int maxKeys = KeysPerPage
    )
    {
        KeyScope scope = call.Command.Scope!;
        List<byte[]> keys = [];
        foreach (string prefix in scope.PrefixesOf(pattern))
        {
            HeadPage page = call.Keys.Scan(prefix, position, maxKeys);
            foreach (EntryHead header in page.Heads)
            {
                bool hasType =
                    type is null
                    || Ascii.EqualsIgnoreCase(type, CollectionValues.NameOf(CollectionValues.KindOf(header.Format)));
                if (
                    hasType
                    && Databases.FromStored(scope.Database, header.Key) is { } key
                    && Glob.Matches(pattern, key, call.Keys)
                )
                {
                    keys.Add(key);
                }
            }

            if (page.Next is not null)
            {
                position = Databases.SkipOthers(scope.Database, page.Next);
                return keys;
            }
        }

        position = null;
        return keys;
    }
}
