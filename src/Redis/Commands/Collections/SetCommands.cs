using Diststore.Redis.Types;
using static Diststore.Redis.Commands.Collections.CollectionCommands;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Collections;

/// <summary>The commands for sets. A set is a <see cref="FieldTable"/> without values.</summary>
internal static class SetCommands
{
    // SPOP picks at most this many members at independent random ranks. Each of these can cost the write of a page.
    private const int MaxScatteredPops = 1000;

    public static readonly DataCommandSpec[] Specs =
    [
        new("sadd", -3, Write | Grows, Add),
        new("srem", -3, Write, RemoveFields),
        new("spop", -2, Write, Pop),
        new("smove", 4, Write, Move, KeySpec.Two),
        LengthSpec("scard"),
        new("sismember", 3, Read, HasField),
        new("smismember", -3, Read, ContainsEach),
        new("smembers", 2, ReadsValues, static context => WriteMembers(context, OpenFields(context))),
        new("srandmember", -2, Read, SampleFields),
        new("sscan", -3, Read, CollectionScan.Evaluate),
        .. SpecsOf("sunion", SetOperation.Union),
        .. SpecsOf("sinter", SetOperation.Intersection),
        .. SpecsOf("sdiff", SetOperation.Difference),
        new("sintercard", -3, Read, CountIntersection, KeySpec.NumKeysAt(1)),
    ];

    private static DataCommandSpec[] SpecsOf(string name, SetOperation operation) =>
        [
            new(name, -2, Read, context => Combine(context, operation), KeySpec.All),
            new(name + "store", -3, Write | Grows, context => Combine(context, operation), KeySpec.All),
        ];

    private static void Add(CommandContext context)
    {
        FieldTable members = OpenFields(context);
        context.ApplyToEach(first: 2, name => members.TryAdd(name));
        members.Save("sadd");
    }

    private static void Pop(CommandContext context)
    {
        long? asked = ReadPopCount(context);
        Collection set = context.Open();
        var members = new FieldTable(set);
        long count = Math.Min(asked ?? 1, members.Count);
        if (asked is not null)
        {
            context.Reply.Set(count);
        }
        else if (count == 0)
        {
            context.Reply.Null();
        }

        long rank = 0;
        for (long i = 0; i < count; i++)
        {
            // Further members are neighbors, which share pages. Members are ordered by a hash function, so
            // neighbors are a random sample too.
            rank = i < MaxScatteredPops ? context.Keys.Random.NextInt64(members.Count) : rank % members.Count;
            context.Reply.Bulk(members[rank].Name.Span);
            set.Items.Remove(rank);
        }

        set.Save("spop");
    }

    private static void Move(CommandContext context)
    {
        FieldTable source = OpenFields(context);
        if (source.Count == 0 || context.SecondKey == context.Key)
        {
            context.Reply.Integer(source.Contains(context[3]));
            return;
        }

        var target = new FieldTable(context.Open(keyIndex: 1));
        bool exists = source.Remove(context[3]);
        if (exists)
        {
            source.Save("srem");
            target.TryAdd(context[3]);
            target.Save("sadd");
        }

        context.Reply.Integer(exists);
    }

    private static void ContainsEach(CommandContext context)
    {
        FieldTable members = OpenFields(context);
        context.Reply.Array(context.Count - 2);
        for (int i = 2; i < context.Count; i++)
        {
            context.Reply.Integer(members.Contains(context[i]));
        }
    }

    // The result is a new set in memory. Only the commands with STORE save it.
    private static void Combine(CommandContext context, SetOperation operation)
    {
        var inputs = new SetAlgebra(context);
        Collection result = context.Create();
        var members = new FieldTable(result);
        members.Fill(inputs.Apply(operation).Select(static member => new Field(member.Name, Value: default)));
        if (context.Spec.MayWrite)
        {
            Store(context, result, context.Spec.Name);
        }
        else
        {
            WriteMembers(context, members);
        }
    }

    private static void CountIntersection(CommandContext context)
    {
        long keyCount = context.IntegerAt(1, InvalidKeyCount, min: 1);
        CommandContext.Require(keyCount == context.KeyCount, "ERR Number of keys can't be greater than number of args");
        int limit = SetAlgebra.ReadLimit(context);
        context.Reply.Integer(new SetAlgebra(context).CountIntersection(limit));
    }

    private static void WriteMembers(CommandContext context, FieldTable members)
    {
        context.Reply.Set(members.Count);
        foreach (Field member in members.All())
        {
            context.Reply.Bulk(member.Name.Span);
        }
    }
}
