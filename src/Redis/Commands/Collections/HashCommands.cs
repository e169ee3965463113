using System.Globalization;
using System.Text;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.Collections.CollectionCommands;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Collections;

/// <summary>The commands for hashes. A hash is a <see cref="FieldTable"/>.</summary>
internal static class HashCommands
{
    public static readonly DataCommandSpec[] Specs =
    [
        new("hset", -4, Write | Grows, static context => context.Reply.Integer(SetFields(context))),
        new("hmset", -4, Write | Grows, SetAndReplyOk),
        new("hsetnx", 4, Write | Grows, SetIfAbsent),
        new("hincrby", 4, Write | Grows, Increment),
        new("hincrbyfloat", 4, Write | Grows, IncrementFloat),
        new("hdel", -3, Write, RemoveFields),
        new("hget", 3, Read, static context => WriteValue(context, OpenFields(context), context[2])),
        new("hmget", -3, Read, GetMany),
        new("hexists", 3, Read, HasField),
        new("hstrlen", 3, Read, GetLength),
        LengthSpec("hlen"),
        new("hgetall", 2, ReadsValues, GetAll),
        new("hkeys", 2, ReadsValues, static context => GetEach(context, static field => field.Name)),
        new("hvals", 2, ReadsValues, static context => GetEach(context, static field => field.Value)),
        new("hrandfield", -2, Read, SampleFields),
        new("hscan", -3, Read, CollectionScan.Evaluate),
    ];

    // Returns the number of new fields. As in Redis, the same value again counts as a change for WATCH.
    private static long SetFields(CommandContext context)
    {
        context.RequireArity(context.Count % 2 == 0);
        FieldTable fields = OpenFields(context);
        long countBefore = fields.Count;
        for (int i = 2; i < context.Count; i += 2)
        {
            fields.Set(context[i], context[i + 1]);
        }

        fields.Save("hset");
        return fields.Count - countBefore;
    }

    private static void SetAndReplyOk(CommandContext context)
    {
        SetFields(context);
        context.Reply.Ok();
    }

    private static void SetIfAbsent(CommandContext context)
    {
        FieldTable fields = OpenFields(context);
        context.Reply.Integer(fields.TryAdd(context[2], context[3]));
        fields.Save("hset");
    }

    private static void Increment(CommandContext context)
    {
        long increment = context.IntegerAt(3);
        FieldTable fields = OpenFields(context);
        CommandContext.Require(
            Numbers.TryParse(NumberOf(fields, context[2]), out long number),
            "ERR hash value is not an integer"
        );
        CommandContext.RequireNoError(Numbers.AddOrGetError(number, increment, out long sum));
        fields.Set(context[2], Encoding.ASCII.GetBytes(sum.ToString(CultureInfo.InvariantCulture)));
        fields.Save("hincrby");
        context.Reply.Integer(sum);
    }

    private static void IncrementFloat(CommandContext context)
    {
        CommandContext.Require(double.IsFinite(context.FloatAt(3)), "ERR value is NaN or Infinity");
        FieldTable fields = OpenFields(context);
        ReadOnlySpan<byte> number = NumberOf(fields, context[2]);
        CommandContext.Require(Numbers.ParseFloat(number) is not null, "ERR hash value is not a float");
        CommandContext.RequireNoError(Numbers.AddOrGetError(number, context[3], out byte[] sum));
        fields.Set(context[2], sum);
        fields.Save("hincrbyfloat");
        context.Reply.Bulk(sum);
    }

    private static ReadOnlySpan<byte> NumberOf(FieldTable fields, byte[] name) =>
        fields.TryGet(name, out ReadOnlyMemory<byte> value) ? value.Span : "0"u8;

    private static void GetMany(CommandContext context)
    {
        FieldTable fields = OpenFields(context);
        context.Reply.Array(context.Count - 2);
        for (int i = 2; i < context.Count; i++)
        {
            WriteValue(context, fields, context[i]);
        }
    }

    private static void WriteValue(CommandContext context, FieldTable fields, byte[] name)
    {
        if (fields.TryGet(name, out ReadOnlyMemory<byte> value))
        {
            context.Reply.Bulk(value.Span);
        }
        else
        {
            context.Reply.Null();
        }
    }

    private static void GetLength(CommandContext context)
    {
        OpenFields(context).TryGet(context[2], out ReadOnlyMemory<byte> value);
        context.Reply.Integer(value.Length);
    }

    private static void GetAll(CommandContext context)
    {
        FieldTable fields = OpenFields(context);
        context.Reply.Map(fields.Count);
        foreach (Field field in fields.All())
        {
            WriteField(context.Reply, field, hasValue: true);
        }
    }

    private static void GetEach(CommandContext context, Func<Field, ReadOnlyMemory<byte>> nameOrValueOf)
    {
        FieldTable fields = OpenFields(context);
        context.Reply.Array(fields.Count);
        foreach (Field field in fields.All())
        {
            context.Reply.Bulk(nameOrValueOf(field).Span);
        }
    }
}
