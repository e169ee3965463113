using Diststore.Server.Formats;
using Diststore.Server.Redis.Blocking;
using Diststore.Server.Redis.Collections;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>The parts of commands that several types of collections share.</summary>
internal static class CollectionCommands
{
    public const string NoKeyCount = "ERR numkeys should be greater than 0";

    /// <summary>Returns a page of a scan, and the next cursor.</summary>
    public delegate List<Field> Scanner(long cursor, long count, out long next);

    /// <summary>LLEN, HLEN, SCARD and ZCARD.</summary>
    public static void Count(Call call, ValueKind kind) => call.Reply.Integer(call.Open(call.Key, kind).Items.Count);

    /// <summary>HDEL, SREM and ZREM. The function removes one element, and returns whether it existed.</summary>
    public static void RemoveEach(Call call, Collection collection, Func<byte[], bool> remove)
    {
        int removed = call.Command.Arguments.Skip(2).Count(remove);
        SaveIfChanged(collection, removed);
        call.Reply.Integer(removed);
    }

    /// <summary>Saves a collection unless the number of changes is 0. Such a command must not disturb WATCH.</summary>
    public static void SaveIfChanged(Collection collection, long changes)
    {
        if (changes > 0)
        {
            collection.Save();
        }
    }

    /// <summary>Replaces the first key by a new collection, and replies with its length.</summary>
    public static void Store(Call call, Collection result)
    {
        result.Save();
        call.Reply.Integer(result.Items.Count);
    }

    /// <summary>Converts an argument for which 0 means no limit. No command has time for more elements.</summary>
    public static int LimitOf(long argument) => argument == 0 ? int.MaxValue : int.CreateSaturating(argument);

    /// <summary>Reads the optional count of LPOP, SPOP, ZPOPMIN and their relatives.</summary>
    public static long? ReadPopCount(Call call, string errorForMoreArguments = Errors.Syntax)
    {
        Call.Require(call.Count <= 3, errorForMoreArguments);
        return call.Count == 3 ? call.IntegerAt(2, "ERR value is out of range, must be positive", min: 0) : null;
    }

    /// <summary>Pops from the first key that exists: <c>numkeys key... side [COUNT count]</c>.</summary>
    /// <param name="call">The command. Its row says where the arguments begin.</param>
    /// <param name="kind">The type of the keys.</param>
    /// <param name="readSide">Reads the side at a position of the arguments.</param>
    /// <param name="pop">Removes up to so many elements, and writes them as an array.</param>
    public static void PopFromFirst(
        Call call,
        ValueKind kind,
        Func<int, Side> readSide,
        Action<Call, Collection, Side, long> pop
    )
    {
        string[] keys = call.Command.Keys;
        int keyCountAt = call.Info.Keys.CountAt;
        Call.Require(call.IntegerAt(keyCountAt, NoKeyCount, min: 1) == keys.Length, Errors.Syntax);
        int sideAt = keyCountAt + keys.Length + 1;
        Side side = readSide(sideAt);
        long count = 1;
        if (call.Count > sideAt + 1)
        {
            Call.Require(call.OptionAt(sideAt + 1) == "COUNT", Errors.Syntax);
            count = call.IntegerAt(sideAt + 2, "ERR count should be greater than 0", min: 1);
            Call.Require(call.Count == sideAt + 3, Errors.Syntax);
        }

        PopFromFirst(call, kind, side, count, replyLength: 2, pop);
    }

    /// <summary>Pops from the first key that exists, or blocks. The reply begins with the key.</summary>
    public static void PopFromFirst(
        Call call,
        ValueKind kind,
        Side side,
        long count,
        int replyLength,
        Action<Call, Collection, Side, long> pop
    )
    {
        string[] keys = call.Command.Keys;
        for (int i = 0; i < keys.Length; i++)
        {
            if (!call.WaitsDespiteType(keys[i], kind) && call.Open(keys[i], kind) is { Items.Count: > 0 } collection)
            {
                call.Reply.Array(replyLength);
                call.Reply.Bulk(call[call.Info.Keys.PositionOf(i)]);
                pop(call, collection, side, Receipts.Write(call, keys[i], collection, side, count));
                return;
            }
        }

        if (!call.TryBlock())
        {
            call.Reply.NullArray();
        }
    }

    /// <summary>HSCAN, SSCAN and ZSCAN. As in Redis, the pattern filters a page after it was read.</summary>
    public static void Scan(Call call, ValueKind kind, Func<Collection, Scanner> scannerOf)
    {
        long cursor = ScanOptions.ReadCursor(call[2]);
        Collection collection = call.Open(call.Key, kind);
        List<Field> fields = [];
        long next = 0;
        bool hasValues = false;

        // Redis ignores the options if the key does not exist.
        if (collection.Items.Count > 0)
        {
            var options = ScanOptions.Read(call.Command.Arguments, cursorAt: 2, allowsNoValues: kind == ValueKind.Hash);
            hasValues = kind != ValueKind.Set && !options.OmitsValues;
            fields = scannerOf(collection)(cursor, options.Count, out next);
            fields.RemoveAll(field => !Glob.Matches(options.Pattern, field.Name.Span, call.Keys));
        }

        call.Reply.Array(2);
        call.Reply.Bulk(Numbers.Format(next));
        call.Reply.Array(hasValues ? 2 * fields.Count : fields.Count);
        foreach (Field field in fields)
        {
            call.Reply.Bulk(field.Name.Span);
            if (hasValues)
            {
                call.Reply.Bulk(field.Value.Span);
            }
        }
    }
}
