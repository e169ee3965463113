using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CollectionCommands;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>The commands for sets. A set is a <see cref="FieldTable"/> without values.</summary>
internal static class SetCommands
{
    // SPOP draws a rank for each of its first members. Each of these can cost the write of a page.
    private const int MaxScatteredPops = 1000;

    public static readonly CommandInfo[] Rows =
    [
        new("sadd", -3, Write | Grows, Add),
        new("srem", -3, Write | Removes, RemoveFields),
        new("spop", -2, Write | Removes, Pop),
        new("smove", 4, Write, Move, KeySpec.Two),
        CountRow("scard"),
        new("sismember", 3, Read, HasField),
        new("smismember", -3, Read, ContainsEach),
        new("smembers", 2, Read, static call => WriteMembers(call, OpenFields(call))),
        new("srandmember", -2, Read, DrawFields),
        new("sscan", -3, Read, Scan),
        .. RowsOf("sunion", SetOperation.Union),
        .. RowsOf("sinter", SetOperation.Intersection),
        .. RowsOf("sdiff", SetOperation.Difference),
        new("sintercard", -3, Read, CountIntersection, KeySpec.CountedAt(1)),
    ];

    private static CommandInfo[] RowsOf(string name, SetOperation operation) =>
        [
            new(name, -2, Read, call => Combine(call, operation), KeySpec.All),
            new(name + "store", -3, Write | Grows, call => Combine(call, operation), KeySpec.All),
        ];

    private static void Add(Call call)
    {
        FieldTable members = OpenFields(call);
        call.ApplyToEach(first: 2, name => members.TryAdd(name));
        members.Save();
    }

    private static void Pop(Call call)
    {
        long? asked = ReadPopCount(call);
        Collection set = call.Open();
        var members = new FieldTable(set);
        long count = Math.Min(asked ?? 1, members.Count);
        if (asked is not null)
        {
            call.Reply.Set(count);
        }
        else if (count == 0)
        {
            call.Reply.Null();
        }

        long rank = 0;
        for (long i = 0; i < count; i++)
        {
            // Further members are neighbors, which share pages. A random hash orders them, so they are random too.
            rank = i < MaxScatteredPops ? call.Keys.Random.NextInt64(members.Count) : rank % members.Count;
            call.Reply.Bulk(members[rank].Name.Span);
            set.Items.Remove(rank);
        }

        set.Save();
    }

    private static void Move(Call call)
    {
        FieldTable source = OpenFields(call);
        if (source.Count == 0 || call.SecondKey == call.Key)
        {
            call.Reply.Integer(source.Contains(call[3]));
            return;
        }

        var target = new FieldTable(call.Open(keyIndex: 1));
        bool exists = source.Remove(call[3]);
        if (exists)
        {
            source.Save();
            target.TryAdd(call[3]);
            target.Save();
        }

        call.Reply.Integer(exists);
    }

    private static void ContainsEach(Call call)
    {
        FieldTable members = OpenFields(call);
        call.Reply.Array(call.Count - 2);
        for (int i = 2; i < call.Count; i++)
        {
            call.Reply.Integer(members.Contains(call[i]));
        }
    }

    // The result is a new set in memory, which drops duplicates. Only the commands with STORE save it.
    private static void Combine(Call call, SetOperation operation)
    {
        var inputs = new SetAlgebra(call);
        Collection result = call.Create();
        var members = new FieldTable(result);
        foreach (Member member in inputs.Apply(operation))
        {
            members.TryAdd(member.Name.Span);
        }

        if (call.Info.MayWrite)
        {
            Store(call, result);
        }
        else
        {
            WriteMembers(call, members);
        }
    }

    private static void CountIntersection(Call call)
    {
        long keyCount = call.IntegerAt(1, NoKeyCount, min: 1);
        Call.Require(keyCount == call.KeyCount, "ERR Number of keys can't be greater than number of args");
        int limit = SetAlgebra.ReadLimit(call);
        call.Reply.Integer(new SetAlgebra(call).CountIntersection(limit));
    }

    private static void WriteMembers(Call call, FieldTable members)
    {
        call.Reply.Set(members.Count);
        foreach (Field member in members.All())
        {
            call.Reply.Bulk(member.Name.Span);
        }
    }
}
