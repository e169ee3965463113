using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands;

/// <summary>The parts of commands that several types of collections share.</summary>
internal static class CollectionCommands
{
    public const string NoKeyCount = "ERR numkeys should be greater than 0";

    /// <summary>Removes up to so many elements from a side, saves the collection, and writes them.</summary>
    public delegate void Popper(Call call, Collection collection, Side side, long count);

    /// <summary>Returns the row of LLEN, HLEN, SCARD, ZCARD or XLEN.</summary>
    public static CommandInfo CountRow(string name) => new(name, 2, CommandFlags.HeaderOnly, Count);

    /// <summary>Opens the first key, which is a hash or a set.</summary>
    public static FieldTable OpenFields(Call call) => new(call.Open());

    /// <summary>HEXISTS and SISMEMBER.</summary>
    public static void HasField(Call call) => call.Reply.Integer(OpenFields(call).Contains(call[2]));

    /// <summary>HDEL and SREM.</summary>
    public static void RemoveFields(Call call)
    {
        FieldTable fields = OpenFields(call);
        call.ApplyToEach(first: 2, name => fields.Remove(name));
        fields.Save();
    }

    /// <summary>HRANDFIELD and SRANDMEMBER.</summary>
    public static void DrawFields(Call call)
    {
        var draw = RandomDraw.Read(call, call.Info.ValueKind == ValueKind.Hash ? "WITHVALUES" : null);
        FieldTable fields = OpenFields(call);
        draw.Reply(call, fields.Count, Write);

        void Write(long rank)
        {
            if (draw.HasValues)
            {
                call.Reply.Pair();
            }

            WriteField(call.Reply, fields[rank], draw.HasValues);
        }
    }

    /// <summary>Writes the name of a field, with or without its value behind it.</summary>
    public static void WriteField(RespWriter reply, Field field, bool hasValue)
    {
        reply.Bulk(field.Name.Span);
        if (hasValue)
        {
            reply.Bulk(field.Value.Span);
        }
    }

    /// <summary>Replaces the first key by a new collection, and replies with its length.</summary>
    public static void Store(Call call, Collection result)
    {
        result.Items.MarkChanged(); // an empty result deletes the key
        result.Save();
        call.Reply.Integer(result.Items.Count);
    }

    /// <summary>Converts an argument for which 0 means no limit. No command has time for more elements.</summary>
    public static int LimitOf(long argument) => argument == 0 ? int.MaxValue : int.CreateSaturating(argument);

    /// <summary>Reads the optional count of LPOP, SPOP, ZPOPMIN and their relatives.</summary>
    public static long? ReadPopCount(Call call)
    {
        Call.RequireSyntax(call.Count <= 3);
        return call.Count == 3 ? call.IntegerAt(2, "ERR value is out of range, must be positive", min: 0) : null;
    }

    /// <summary>Pops from the first key that exists: <c>numkeys key... side [COUNT count]</c>.</summary>
    /// <param name="call">The command. Its row says where the arguments begin.</param>
    /// <param name="leftName">The name of the left side.</param>
    /// <param name="rightName">The name of the right side.</param>
    /// <param name="pop">Writes the elements as an array.</param>
    public static void PopManyFromFirst(Call call, string leftName, string rightName, Popper pop)
    {
        string[] keys = call.Command.Keys;
        int keyCountAt = call.Info.Keys.CountAt;
        Call.RequireSyntax(call.IntegerAt(keyCountAt, NoKeyCount, min: 1) == keys.Length);
        int sideAt = keyCountAt + keys.Length + 1;
        Side side = call.SideAt(sideAt, leftName, rightName);
        long count = 1;
        if (call.Count > sideAt + 1)
        {
            Call.RequireSyntax(call.OptionAt(sideAt + 1) == "COUNT");
            count = call.IntegerAt(sideAt + 2, "ERR count should be greater than 0", min: 1);
            Call.RequireSyntax(call.Count == sideAt + 3);
        }

        PopFromFirst(call, side, count, replyLength: 2, pop);
    }

    /// <summary>Returns the row of BLPOP, BZPOPMIN or one of their relatives.</summary>
    public static CommandInfo BlockingPopRow(string name, Side side, string line, Popper popOne)
    {
        var row = new CommandInfo(name, -3, CommandFlags.Write | CommandFlags.Removes, Evaluate, KeySpec.AllButLast);
        return BlockSpec.WithTimeout(row, line, timeoutAt: ^1);

        // The reply has the key, the element, and its score if it has one.
        void Evaluate(Call call) =>
            PopFromFirst(call, side, count: 1, replyLength: call.Info.ValueKind == ValueKind.List ? 2 : 3, popOne);
    }

    /// <summary>Pops from the first key that exists, or blocks. The reply begins with the key.</summary>
    public static void PopFromFirst(Call call, Side side, long count, int replyLength, Popper pop)
    {
        string[] keys = call.Command.Keys;
        for (int i = 0; i < keys.Length; i++)
        {
            if (!call.WaitsDespiteType(i) && call.Open(i) is { Items.Count: > 0 } collection)
            {
                call.Reply.Array(replyLength);
                call.Reply.Bulk(call[call.Info.Keys.PositionOf(i)]);
                pop(call, collection, side, UnackedPops.Add(call, keys[i], collection, side, count));
                return;
            }
        }

        if (!call.TryBlock())
        {
            call.Reply.NullArray();
        }
    }

    /// <summary>HSCAN, SSCAN and ZSCAN. As in Redis, the pattern filters a page after it was read.</summary>
    public static void Scan(Call call)
    {
        long cursor = ScanOptions.ReadCursor(call[2]);
        Collection collection = call.Open();
        ValueKind kind = collection.Kind;
        List<Field> fields = [];
        long next = 0;
        bool hasValues = false;

        // Redis ignores the options if the key does not exist.
        if (collection.Items.Count > 0)
        {
            var options = ScanOptions.Read(call.Arguments, cursorAt: 2, allowsNoValues: kind == ValueKind.Hash);
            hasValues = kind != ValueKind.Set && !options.OmitsValues;
            fields =
                kind == ValueKind.SortedSet
                    ? new SortedSet(collection).Scan(cursor, options.Count, out next).ConvertAll(FieldOf)
                    : new FieldTable(collection).Scan(cursor, options.Count, out next);
            fields.RemoveAll(field => !Glob.Matches(options.Pattern, field.Name.Span, call.Keys));
        }

        call.Reply.Array(2);
        call.Reply.Bulk(Numbers.Format(next));
        call.Reply.Array(hasValues ? 2 * fields.Count : fields.Count);
        fields.ForEach(field => WriteField(call.Reply, field, hasValues));
    }

    private static void Count(Call call)
    {
        ValueFormat? format = call.FindKey()?.Format;
        Call.Require(format is null || CollectionValues.KindOf(format) == call.Info.ValueKind, Errors.WrongType);
        call.Reply.Integer(format?.Length ?? 0);
    }

    // A scan returns scores as strings, also in RESP3.
    private static Field FieldOf(Member member) =>
        new(member.Name, Encoding.ASCII.GetBytes(Numbers.Format(member.Score)));
}
