using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Collections;

/// <summary>The parts of commands that several types of collections share.</summary>
internal static class CollectionCommands
{
    public const string InvalidKeyCount = "ERR numkeys should be greater than 0";

    /// <summary>Pops up to <c>count</c> elements from a side into the reply, and saves the collection.</summary>
    public delegate void Popper(CommandContext context, Collection collection, Side side, long count);

    /// <summary>Returns the spec of LLEN, HLEN, SCARD, ZCARD or XLEN.</summary>
    public static DataCommandSpec LengthSpec(string name) => new(name, 2, CommandFlags.HeaderOnly, Count);

    /// <summary>Opens the first key, which is a hash or a set.</summary>
    public static FieldTable OpenFields(CommandContext context) => new(context.Open());

    /// <summary>HEXISTS and SISMEMBER.</summary>
    public static void HasField(CommandContext context) =>
        context.Reply.Integer(OpenFields(context).Contains(context[2]));

    /// <summary>HDEL and SREM.</summary>
    public static void RemoveFields(CommandContext context)
    {
        FieldTable fields = OpenFields(context);
        context.ApplyToEach(first: 2, name => fields.Remove(name));
        fields.Save(context.Spec.Name);
    }

    /// <summary>HRANDFIELD and SRANDMEMBER.</summary>
    public static void SampleFields(CommandContext context)
    {
        var sample = RandomSample.Read(context, context.Spec.ValueKind == ValueKind.Hash ? "WITHVALUES" : null);
        FieldTable fields = OpenFields(context);
        sample.Reply(context, fields.Count, Write);

        void Write(long rank)
        {
            if (sample.HasValues)
            {
                context.Reply.Pair();
            }

            WriteField(context.Reply, fields[rank], sample.HasValues);
        }
    }

    /// <summary>Writes the name of a field, with or without its value after it.</summary>
    public static void WriteField(RespWriter reply, Field field, bool hasValue)
    {
        reply.Bulk(field.Name.Span);
        if (hasValue)
        {
            reply.Bulk(field.Value.Span);
        }
    }

    /// <summary>Replaces a key by its new collection, and replies with its length.</summary>
    public static void Store(CommandContext context, Collection result, string eventName)
    {
        result.Items.MarkChanged(); // an empty result deletes the key, and emits only "del"
        result.Save(result.Items.Count > 0 ? eventName : null);
        context.Reply.Integer(result.Items.Count);
    }

    /// <summary>Converts an argument for which 0 means no limit. The result is at most int.MaxValue.</summary>
    public static int LimitOf(long argument) => argument == 0 ? int.MaxValue : int.CreateSaturating(argument);

    /// <summary>Reads the optional count of LPOP, SPOP, ZPOPMIN and their relatives.</summary>
    public static long? ReadPopCount(CommandContext context)
    {
        CommandContext.RequireSyntax(context.Count <= 3);
        return context.Count == 3 ? context.IntegerAt(2, "ERR value is out of range, must be positive", min: 0) : null;
    }

    /// <summary>Pops from the first key that exists: <c>numkeys key... side [COUNT count]</c>.</summary>
    /// <param name="context">The command. Its spec says where the arguments begin.</param>
    /// <param name="leftName">The name of the left side.</param>
    /// <param name="rightName">The name of the right side.</param>
    /// <param name="pop">Writes the elements as an array.</param>
    public static void PopManyFromFirst(CommandContext context, string leftName, string rightName, Popper pop)
    {
        string[] keys = context.Command.Keys;
        int keyCountAt = context.Spec.Keys.CountAt;
        CommandContext.RequireSyntax(context.IntegerAt(keyCountAt, InvalidKeyCount, min: 1) == keys.Length);
        int sideAt = keyCountAt + keys.Length + 1;
        Side side = context.SideAt(sideAt, leftName, rightName);
        long count = 1;
        if (context.Count > sideAt + 1)
        {
            CommandContext.RequireSyntax(context.OptionAt(sideAt + 1) == "COUNT");
            count = context.IntegerAt(sideAt + 2, "ERR count should be greater than 0", min: 1);
            CommandContext.RequireSyntax(context.Count == sideAt + 3);
        }

        PopFromFirst(context, side, count, replyLength: 2, pop);
    }

    /// <summary>Returns the spec of BLPOP, BZPOPMIN or one of their relatives.</summary>
    public static DataCommandSpec BlockingPopSpec(string name, Side side, string waitQueue, Popper popOne)
    {
        var spec = new DataCommandSpec(name, -3, CommandFlags.Write, Evaluate, KeySpec.AllButLast);
        return BlockSpec.WithTimeout(spec, waitQueue, timeoutAt: ^1);

        // The reply has the key, the element, and its score if it has one.
        void Evaluate(CommandContext context) =>
            PopFromFirst(
                context,
                side,
                count: 1,
                replyLength: context.Spec.ValueKind == ValueKind.List ? 2 : 3,
                popOne
            );
    }

    /// <summary>Pops from the first key that exists, or blocks. The reply begins with the key.</summary>
    public static void PopFromFirst(CommandContext context, Side side, long count, int replyLength, Popper pop)
    {
        string[] keys = context.Command.Keys;
        for (int i = 0; i < keys.Length; i++)
        {
            if (!context.HasWrongTypeAfterWait(i) && context.Open(i) is { Items.Count: > 0 } collection)
            {
                context.Reply.Array(replyLength);
                context.Reply.Bulk(context[context.Spec.Keys.PositionOf(i)]);
                pop(context, collection, side, UnackedPops.Add(context, keys[i], collection, side, count));
                return;
            }
        }

        if (!context.TryBlock())
        {
            context.Reply.NullArray();
        }
    }

    private static void Count(CommandContext context)
    {
        ValueFormat? format = context.FindKey()?.Format;
        CommandContext.Require(
            format is null || CollectionValues.KindOf(format) == context.Spec.ValueKind,
            Errors.WrongType
        );
        context.Reply.Integer(format?.Length ?? 0);
    }
}
