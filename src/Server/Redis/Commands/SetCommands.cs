using Diststore.Server.Formats;
using Diststore.Server.Redis.Collections;
using static Diststore.Server.Redis.Commands.CollectionCommands;
using static Diststore.Server.Redis.Commands.CommandKind;
using static Diststore.Server.Redis.Commands.CommandTraits;

namespace Diststore.Server.Redis.Commands;

/// <summary>The commands for sets. A set is a <see cref="FieldTable"/> without values.</summary>
internal static class SetCommands
{
    // SPOP draws a rank for each of its first members. Each of these can cost the write of a page.
    private const int MaxScatteredPops = 1000;

    public static readonly CommandInfo[] Rows =
    [
        new("sadd", -3, Write, Add, Pages | Grows),
        new("srem", -3, Write, Remove, Pages | Removes),
        new("spop", -2, Write, Pop, Pages | Removes),
        new("smove", 4, Write, Move, Pages, KeySpec.Two),
        new("scard", 2, Read, static call => Count(call, ValueKind.Set), Pages),
        new("sismember", 3, Read, static call => call.Reply.Integer(Open(call, out _).Contains(call[2])), Pages),
        new("smismember", -3, Read, ContainsEach, Pages),
        new("smembers", 2, Read, static call => WriteMembers(call, Open(call, out _)), Pages),
        new("srandmember", -2, Read, Draw, Pages),
        new("sscan", -3, Read, static call => Scan(call, ValueKind.Set, static set => new FieldTable(set).Scan), Pages),
        .. RowsOf("sunion", SetOperation.Union),
        .. RowsOf("sinter", SetOperation.Intersection),
        .. RowsOf("sdiff", SetOperation.Difference),
        new("sintercard", -3, Read, CountIntersection, Pages, KeySpec.CountedAt(1)),
    ];

    private static CommandInfo[] RowsOf(string name, SetOperation operation) =>
        [
            new(name, -2, Read, call => Combine(call, operation, stores: false), Pages, KeySpec.All),
            new(name + "store", -3, Write, call => Combine(call, operation, stores: true), Pages | Grows, KeySpec.All),
        ];

    private static FieldTable Open(Call call, out Collection set)
    {
        set = call.Open(call.Key, ValueKind.Set);
        return new FieldTable(set);
    }

    private static void Add(Call call)
    {
        FieldTable members = Open(call, out Collection set);
        int added = call.Command.Arguments.Skip(2).Count(name => members.TryAdd(name));
        SaveIfChanged(set, added);
        call.Reply.Integer(added);
    }

    private static void Remove(Call call)
    {
        FieldTable members = Open(call, out Collection set);
        RemoveEach(call, set, name => members.Remove(name));
    }

    private static void Pop(Call call)
    {
        long? asked = ReadPopCount(call);
        FieldTable members = Open(call, out Collection set);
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

        SaveIfChanged(set, count);
    }

    private static void Move(Call call)
    {
        FieldTable members = Open(call, out Collection source);
        string targetKey = call.Command.Keys[1];
        if (members.Count == 0 || targetKey == call.Key)
        {
            call.Reply.Integer(members.Contains(call[3]));
            return;
        }

        Collection target = call.Open(targetKey, ValueKind.Set);
        bool exists = members.Remove(call[3]);
        if (exists)
        {
            source.Save();
            if (new FieldTable(target).TryAdd(call[3]))
            {
                target.Save();
            }
        }

        call.Reply.Integer(exists);
    }

    private static void ContainsEach(Call call)
    {
        FieldTable members = Open(call, out _);
        call.Reply.Array(call.Count - 2);
        for (int i = 2; i < call.Count; i++)
        {
            call.Reply.Integer(members.Contains(call[i]));
        }
    }

    private static void Draw(Call call)
    {
        var draw = RandomDraw.Read(call);
        FieldTable members = Open(call, out _);
        draw.Reply(call, members.Count, rank => call.Reply.Bulk(members[rank].Name.Span));
    }

    // The result is a new set in memory, which drops duplicates. Only the commands with STORE save it.
    private static void Combine(Call call, SetOperation operation, bool stores)
    {
        var inputs = new SetAlgebra(call, call.Command.Keys[(stores ? 1 : 0)..], allowsSortedSets: false);
        Collection result = call.Create(call.Key, ValueKind.Set);
        var members = new FieldTable(result);
        foreach (Member member in inputs.Apply(operation))
        {
            members.TryAdd(member.Name.Span);
        }

        if (stores)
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
        string[] keys = call.Command.Keys;
        long keyCount = call.IntegerAt(1, NoKeyCount, min: 1);
        Call.Require(keyCount == keys.Length, "ERR Number of keys can't be greater than number of args");
        int limit = SetAlgebra.ReadLimit(call);
        call.Reply.Integer(new SetAlgebra(call, keys, allowsSortedSets: false).CountIntersection(limit));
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
