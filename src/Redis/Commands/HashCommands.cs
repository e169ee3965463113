using System.Globalization;
using System.Text;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CollectionCommands;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>The commands for hashes. A hash is a <see cref="FieldTable"/>.</summary>
internal static class HashCommands
{
    public static readonly CommandInfo[] Rows =
    [
        new("hset", -4, Write | Grows, static call => call.Reply.Integer(SetFields(call))),
        new("hmset", -4, Write | Grows, SetAndConfirm),
        new("hsetnx", 4, Write | Grows, SetIfAbsent),
        new("hincrby", 4, Write | Grows, Increment),
        new("hincrbyfloat", 4, Write | Grows, IncrementFloat),
        new("hdel", -3, Write | Removes, RemoveFields),
        new("hget", 3, Read, static call => WriteValue(call, OpenFields(call), call[2])),
        new("hmget", -3, Read, GetMany),
        new("hexists", 3, Read, HasField),
        new("hstrlen", 3, Read, GetLength),
        CountRow("hlen"),
        new("hgetall", 2, Read, GetAll),
        new("hkeys", 2, Read, static call => GetEach(call, static field => field.Name)),
        new("hvals", 2, Read, static call => GetEach(call, static field => field.Value)),
        new("hrandfield", -2, Read, DrawFields),
        new("hscan", -3, Read, Scan),
    ];

    // Returns the number of new fields. As in Redis, the same value again counts as a change for WATCH.
    private static long SetFields(Call call)
    {
        call.RequireArity(call.Count % 2 == 0);
        FieldTable fields = OpenFields(call);
        long countBefore = fields.Count;
        for (int i = 2; i < call.Count; i += 2)
        {
            fields.Set(call[i], call[i + 1]);
        }

        fields.Save();
        return fields.Count - countBefore;
    }

    private static void SetAndConfirm(Call call)
    {
        SetFields(call);
        call.Reply.Ok();
    }

    private static void SetIfAbsent(Call call)
    {
        FieldTable fields = OpenFields(call);
        call.Reply.Integer(fields.TryAdd(call[2], call[3]));
        fields.Save();
    }

    private static void Increment(Call call)
    {
        long step = call.IntegerAt(3);
        FieldTable fields = OpenFields(call);
        Call.Require(Numbers.TryParse(NumberOf(fields, call[2]), out long number), "ERR hash value is not an integer");
        Call.RequireNoError(Numbers.AddOrGetError(number, step, out long sum));
        fields.Set(call[2], Encoding.ASCII.GetBytes(sum.ToString(CultureInfo.InvariantCulture)));
        fields.Save();
        call.Reply.Integer(sum);
    }

    private static void IncrementFloat(Call call)
    {
        Call.Require(double.IsFinite(call.FloatAt(3)), "ERR value is NaN or Infinity");
        FieldTable fields = OpenFields(call);
        ReadOnlySpan<byte> number = NumberOf(fields, call[2]);
        Call.Require(Numbers.ParseFloat(number) is not null, "ERR hash value is not a float");
        Call.RequireNoError(Numbers.AddOrGetError(number, call[3], out byte[] sum));
        fields.Set(call[2], sum);
        fields.Save();
        call.Reply.Bulk(sum);
    }

    private static ReadOnlySpan<byte> NumberOf(FieldTable fields, byte[] name) =>
        fields.TryGet(name, out ReadOnlyMemory<byte> value) ? value.Span : "0"u8;

    private static void GetMany(Call call)
    {
        FieldTable fields = OpenFields(call);
        call.Reply.Array(call.Count - 2);
        for (int i = 2; i < call.Count; i++)
        {
            WriteValue(call, fields, call[i]);
        }
    }

    private static void WriteValue(Call call, FieldTable fields, byte[] name)
    {
        if (fields.TryGet(name, out ReadOnlyMemory<byte> value))
        {
            call.Reply.Bulk(value.Span);
        }
        else
        {
            call.Reply.Null();
        }
    }

    private static void GetLength(Call call)
    {
        OpenFields(call).TryGet(call[2], out ReadOnlyMemory<byte> value);
        call.Reply.Integer(value.Length);
    }

    private static void GetAll(Call call)
    {
        FieldTable fields = OpenFields(call);
        call.Reply.Map(fields.Count);
        foreach (Field field in fields.All())
        {
            WriteField(call.Reply, field, hasValue: true);
        }
    }

    private static void GetEach(Call call, Func<Field, ReadOnlyMemory<byte>> partOf)
    {
        FieldTable fields = OpenFields(call);
        call.Reply.Array(fields.Count);
        foreach (Field field in fields.All())
        {
            call.Reply.Bulk(partOf(field).Span);
        }
    }
}
