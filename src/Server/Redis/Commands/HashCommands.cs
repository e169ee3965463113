using System.Globalization;
using System.Text;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Collections;
using Diststore.Server.Redis.Protocol;
using static Diststore.Server.Redis.Commands.CollectionCommands;
using static Diststore.Server.Redis.Commands.CommandKind;
using static Diststore.Server.Redis.Commands.CommandTraits;

namespace Diststore.Server.Redis.Commands;

/// <summary>The commands for hashes. A hash is a <see cref="FieldTable"/>.</summary>
internal static class HashCommands
{
    public static readonly CommandInfo[] Rows =
    [
        new("hset", -4, Write, static call => call.Reply.Integer(SetFields(call)), Pages | Grows),
        new("hmset", -4, Write, SetAndConfirm, Pages | Grows),
        new("hsetnx", 4, Write, SetIfAbsent, Pages | Grows),
        new("hincrby", 4, Write, Increment, Pages | Grows),
        new("hincrbyfloat", 4, Write, IncrementFloat, Pages | Grows),
        new("hdel", -3, Write, Remove, Pages | Removes),
        new("hget", 3, Read, static call => WriteValue(call, Open(call), call[2]), Pages),
        new("hmget", -3, Read, GetMany, Pages),
        new("hexists", 3, Read, static call => call.Reply.Integer(Open(call).Contains(call[2])), Pages),
        new("hstrlen", 3, Read, GetLength, Pages),
        new("hlen", 2, Read, static call => Count(call, ValueKind.Hash), Pages),
        new("hgetall", 2, Read, GetAll, Pages),
        new("hkeys", 2, Read, static call => GetEach(call, static field => field.Name), Pages),
        new("hvals", 2, Read, static call => GetEach(call, static field => field.Value), Pages),
        new("hrandfield", -2, Read, Draw, Pages),
        new(
            "hscan",
            -3,
            Read,
            static call => Scan(call, ValueKind.Hash, static hash => new FieldTable(hash).Scan),
            Pages
        ),
    ];

    private static FieldTable Open(Call call) => Open(call, out _);

    private static FieldTable Open(Call call, out Collection hash)
    {
        hash = call.Open(call.Key, ValueKind.Hash);
        return new FieldTable(hash);
    }

    // Returns the number of new fields. As in Redis, the same value again counts as a change for WATCH.
    private static long SetFields(Call call)
    {
        if (call.Count % 2 == 1)
        {
            throw new CommandException(Errors.Arity(call.Info.Name));
        }

        FieldTable fields = Open(call, out Collection hash);
        long countBefore = fields.Count;
        for (int i = 2; i < call.Count; i += 2)
        {
            fields.Set(call[i], call[i + 1]);
        }

        hash.Save();
        return fields.Count - countBefore;
    }

    private static void SetAndConfirm(Call call)
    {
        SetFields(call);
        call.Reply.Ok();
    }

    private static void SetIfAbsent(Call call)
    {
        FieldTable fields = Open(call, out Collection hash);
        bool isNew = fields.TryAdd(call[2], call[3]);
        if (isNew)
        {
            hash.Save();
        }

        call.Reply.Integer(isNew);
    }

    private static void Increment(Call call)
    {
        long step = call.IntegerAt(3);
        FieldTable fields = Open(call, out Collection hash);
        Call.Require(Numbers.TryParse(NumberOf(fields, call[2]), out long number), "ERR hash value is not an integer");
        if (Numbers.AddOrGetError(number, step, out long sum) is { } error)
        {
            throw new CommandException(error);
        }

        fields.Set(call[2], Encoding.ASCII.GetBytes(sum.ToString(CultureInfo.InvariantCulture)));
        hash.Save();
        call.Reply.Integer(sum);
    }

    private static void IncrementFloat(Call call)
    {
        Call.Require(double.IsFinite(call.FloatAt(3)), "ERR value is NaN or Infinity");
        FieldTable fields = Open(call, out Collection hash);
        ReadOnlySpan<byte> number = NumberOf(fields, call[2]);
        Call.Require(Numbers.ParseFloat(number) is not null, "ERR hash value is not a float");
        if (Numbers.AddOrGetError(number, call[3], out byte[] sum) is { } error)
        {
            throw new CommandException(error);
        }

        fields.Set(call[2], sum);
        hash.Save();
        call.Reply.Bulk(sum);
    }

    private static ReadOnlySpan<byte> NumberOf(FieldTable fields, byte[] name) =>
        fields.TryGet(name, out ReadOnlyMemory<byte> value) ? value.Span : "0"u8;

    private static void Remove(Call call)
    {
        FieldTable fields = Open(call, out Collection hash);
        RemoveEach(call, hash, name => fields.Remove(name));
    }

    private static void GetMany(Call call)
    {
        FieldTable fields = Open(call);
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
        Open(call).TryGet(call[2], out ReadOnlyMemory<byte> value);
        call.Reply.Integer(value.Length);
    }

    private static void GetAll(Call call)
    {
        FieldTable fields = Open(call);
        call.Reply.Map(fields.Count);
        foreach (Field field in fields.All())
        {
            call.Reply.Bulk(field.Name.Span);
            call.Reply.Bulk(field.Value.Span);
        }
    }

    private static void GetEach(Call call, Func<Field, ReadOnlyMemory<byte>> partOf)
    {
        FieldTable fields = Open(call);
        call.Reply.Array(fields.Count);
        foreach (Field field in fields.All())
        {
            call.Reply.Bulk(partOf(field).Span);
        }
    }

    private static void Draw(Call call)
    {
        var draw = RandomDraw.Read(call, "WITHVALUES");
        FieldTable fields = Open(call);
        draw.Reply(call, fields.Count, rank => WriteField(call.Reply, fields[rank], draw.HasValues));
    }

    private static void WriteField(RespWriter reply, Field field, bool hasValue)
    {
        if (!hasValue)
        {
            reply.Bulk(field.Name.Span);
            return;
        }

        reply.Pair();
        reply.Bulk(field.Name.Span);
        reply.Bulk(field.Value.Span);
    }
}
