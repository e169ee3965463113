using System.Text;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Blocking;
using Diststore.Server.Redis.Collections;
using Diststore.Server.Redis.Protocol;
using static Diststore.Server.Redis.Commands.CollectionCommands;
using static Diststore.Server.Redis.Commands.CommandKind;
using static Diststore.Server.Redis.Commands.CommandTraits;

namespace Diststore.Server.Redis.Commands;

/// <summary>The commands for a <see cref="SortedSet"/>. See also <see cref="SortedSetRanges"/>.</summary>
internal static class SortedSetCommands
{
    private const string Line = "sorted set";

    public static readonly CommandInfo[] Rows =
    [
        new("zadd", -4, Write, static call => Add(call, AddOptions.None), Pages | Grows),
        new("zincrby", 4, Write, static call => Add(call, AddOptions.Increments), Pages | Grows),
        new("zrem", -3, Write, Remove, Pages | Removes),
        new("zpopmin", -2, Write, static call => Pop(call, Side.Left), Pages | Removes),
        new("zpopmax", -2, Write, static call => Pop(call, Side.Right), Pages | Removes),
        new("zmpop", -4, Write, PopFromFirstSet, Pages | Removes, KeySpec.CountedAt(1)),
        BlockingPopRow("bzpopmin", Side.Left),
        BlockingPopRow("bzpopmax", Side.Right),
        BlockSpec.WithTimeout(
            new("bzmpop", -5, Write, PopFromFirstSet, Pages | Removes, KeySpec.CountedAt(2)),
            Line,
            timeoutAt: 1
        ),
        new("zcard", 2, Read, static call => Count(call, ValueKind.SortedSet), Pages),
        new("zscore", 3, Read, static call => WriteScore(call, Open(call).ScoreOf(call[2])), Pages),
        new("zmscore", -3, Read, GetScores, Pages),
        new("zrank", -3, Read, static call => GetRank(call, Side.Left), Pages),
        new("zrevrank", -3, Read, static call => GetRank(call, Side.Right), Pages),
        new("zrandmember", -2, Read, Draw, Pages),
        new("zscan", -3, Read, static call => Scan(call, ValueKind.SortedSet, ScannerOf), Pages),
        .. SortedSetRanges.Rows,
        .. RowsOf("zunion", SetOperation.Union),
        .. RowsOf("zinter", SetOperation.Intersection),
        .. RowsOf("zdiff", SetOperation.Difference),
        new("zintercard", -3, Read, CountIntersection, Pages, KeySpec.CountedAt(1)),
    ];

    [Flags]
    private enum AddOptions
    {
        None = 0,
        OnlyNew = 1,
        OnlyExisting = 2,
        OnlyGreater = 4,
        OnlyLess = 8,
        CountsUpdates = 16,
        Increments = 32,
    }

    /// <summary>Writes members as an array, with or without their scores.</summary>
    public static void WriteMembers(Call call, long count, IEnumerable<Member> members, bool hasScores)
    {
        call.Reply.Elements(count, hasScores);
        foreach (Member member in members)
        {
            WriteMember(call, member, hasScores);
        }
    }

    private static CommandInfo[] RowsOf(string name, SetOperation operation)
    {
        var targetAndInputs = new KeySpec(First: 1, Count: 1, CountAt: 2);
        return
        [
            new(name, -3, Read, call => Combine(call, operation, stores: false), Pages, KeySpec.CountedAt(1)),
            new(
                name + "store",
                -4,
                Write,
                call => Combine(call, operation, stores: true),
                Pages | Grows,
                targetAndInputs
            ),
        ];
    }

    private static CommandInfo BlockingPopRow(string name, Side side)
    {
        return BlockSpec.WithTimeout(
            new(name, -3, Write, Evaluate, Pages | Removes, KeySpec.AllButLast),
            Line,
            timeoutAt: ^1
        );

        void Evaluate(Call call) => PopFromFirst(call, ValueKind.SortedSet, side, count: 1, replyLength: 3, PopOne);
    }

    private static SortedSet Open(Call call) => new(call.Open(call.Key, ValueKind.SortedSet));

    // ZADD, and ZINCRBY, which is ZADD with the option INCR.
    private static void Add(Call call, AddOptions options)
    {
        int first = ReadAddOptions(call, ref options);
        double[] scores = new double[(call.Count - first) / 2];
        for (int i = 0; i < scores.Length; i++)
        {
            call.Keys.CheckTime();
            scores[i] = call.FloatAt(first + (2 * i));
        }

        SortedSet set = Open(call);
        long countBefore = set.Count;
        int changed = 0;
        double? score = null;
        for (int i = 0; i < scores.Length; i++)
        {
            byte[] name = call[first + (2 * i) + 1];
            double? former = set.ScoreOf(name);
            score = NewScore(former, scores[i], options);
            if (score is not null && score != former)
            {
                set.Set(name, score.Value);
                changed++;
            }
        }

        if (changed > 0)
        {
            set.Save();
        }

        if (options.HasFlag(AddOptions.Increments))
        {
            WriteScore(call, score);
        }
        else
        {
            call.Reply.Integer(options.HasFlag(AddOptions.CountsUpdates) ? changed : set.Count - countBefore);
        }
    }

    // Returns the position of the first score.
    private static int ReadAddOptions(Call call, ref AddOptions options)
    {
        int first = 2;
        while (first < call.Count && AddOptionOf(call.OptionAt(first)) is { } option)
        {
            options |= option;
            first++;
        }

        Call.Require(first < call.Count && (call.Count - first) % 2 == 0, Errors.Syntax);
        Call.Require(
            !options.HasFlag(AddOptions.OnlyNew | AddOptions.OnlyExisting),
            "ERR XX and NX options at the same time are not compatible"
        );
        AddOptions exclusive = options & (AddOptions.OnlyNew | AddOptions.OnlyGreater | AddOptions.OnlyLess);
        Call.Require(
            int.PopCount((int)exclusive) <= 1,
            "ERR GT, LT, and/or NX options at the same time are not compatible"
        );
        Call.Require(
            !options.HasFlag(AddOptions.Increments) || call.Count == first + 2,
            "ERR INCR option supports a single increment-element pair"
        );
        return first;
    }

    private static AddOptions? AddOptionOf(string name) =>
        name switch
        {
            "NX" => AddOptions.OnlyNew,
            "XX" => AddOptions.OnlyExisting,
            "GT" => AddOptions.OnlyGreater,
            "LT" => AddOptions.OnlyLess,
            "CH" => AddOptions.CountsUpdates,
            "INCR" => AddOptions.Increments,
            _ => null,
        };

    // Returns null if the options forbid the change.
    private static double? NewScore(double? former, double argument, AddOptions options)
    {
        if (former is null)
        {
            return options.HasFlag(AddOptions.OnlyExisting) ? null : argument;
        }

        if (options.HasFlag(AddOptions.OnlyNew))
        {
            return null;
        }

        double score = options.HasFlag(AddOptions.Increments) ? former.Value + argument : argument;
        Call.Require(!double.IsNaN(score), "ERR resulting score is not a number (NaN)");
        bool isTooLow = options.HasFlag(AddOptions.OnlyGreater) && score <= former;
        bool isTooHigh = options.HasFlag(AddOptions.OnlyLess) && score >= former;
        return isTooLow || isTooHigh ? null : score;
    }

    private static void Remove(Call call)
    {
        Collection collection = call.Open(call.Key, ValueKind.SortedSet);
        var set = new SortedSet(collection);
        RemoveEach(call, collection, name => set.Remove(name));
    }

    private static void Pop(Call call, Side side)
    {
        long? count = ReadPopCount(call);
        List<Member> taken = Take(call.Open(call.Key, ValueKind.SortedSet), side, count ?? 1);
        if (count is null && taken is [Member only])
        {
            WriteAsArray(call, only);
        }
        else
        {
            WriteMembers(call, taken.Count, taken, hasScores: true);
        }
    }

    private static void PopFromFirstSet(Call call) =>
        PopFromFirst(call, ValueKind.SortedSet, index => call.SideAt(index, "MIN", "MAX"), PopMany);

    private static void PopOne(Call call, Collection collection, Side side, long count)
    {
        Member member = Take(collection, side, count)[0];
        call.Reply.Bulk(member.Name.Span);
        call.Reply.Double(member.Score);
    }

    // Unlike other replies, this one has nested pairs in RESP2 too.
    private static void PopMany(Call call, Collection collection, Side side, long count)
    {
        List<Member> taken = Take(collection, side, count);
        call.Reply.Array(taken.Count);
        taken.ForEach(member => WriteAsArray(call, member));
    }

    // Removes up to so many members from a side, saves the set, and returns them.
    private static List<Member> Take(Collection collection, Side side, long count)
    {
        var set = new SortedSet(collection);
        var positions = new RankRange(First: 0, Math.Min(count, set.Count));
        List<Member> taken = [.. SortedSetRanges.ReadFrom(set, side, positions)];
        set.Remove(side.RanksOf(positions, set.Count).First, taken.Count);
        SaveIfChanged(collection, taken.Count);
        return taken;
    }

    private static void GetScores(Call call)
    {
        SortedSet set = Open(call);
        call.Reply.Array(call.Count - 2);
        for (int i = 2; i < call.Count; i++)
        {
            WriteScore(call, set.ScoreOf(call[i]));
        }
    }

    private static void GetRank(Call call, Side side)
    {
        Call.Require(call.Count <= 4, Errors.Arity(call.Info.Name));
        bool hasScore = call.Count == 4;
        Call.Require(!hasScore || call.OptionAt(3) == "WITHSCORE", Errors.Syntax);
        SortedSet set = Open(call);
        if (set.ScoreOf(call[2]) is not { } score)
        {
            Action writeNull = hasScore ? call.Reply.NullArray : call.Reply.Null;
            writeNull();
            return;
        }

        long position = side.RankOf(set.RankOf(score, call[2]), set.Count);
        if (!hasScore)
        {
            call.Reply.Integer(position);
            return;
        }

        call.Reply.Array(2);
        call.Reply.Integer(position);
        call.Reply.Double(score);
    }

    private static void Draw(Call call)
    {
        var draw = RandomDraw.Read(call, "WITHSCORES");
        SortedSet set = Open(call);
        draw.Reply(call, set.Count, rank => WriteMember(call, set[rank], draw.HasValues));
    }

    // A scan returns scores as strings, also in RESP3.
    private static Scanner ScannerOf(Collection collection) =>
        (cursor, count, out next) =>
            new SortedSet(collection)
                .Scan(cursor, count, out next)
                .ConvertAll(static member => new Field(
                    member.Name,
                    Encoding.ASCII.GetBytes(Numbers.Format(member.Score))
                ));

    // The result is a new sorted set in memory, so no long sort is needed. Only the commands with STORE save it.
    private static void Combine(Call call, SetOperation operation, bool stores)
    {
        SetAlgebra inputs = OpenInputs(call, call.Command.Keys[(stores ? 1 : 0)..]);
        bool hasScores = false;
        for (int i = 2 + call.Command.Keys.Length; i < call.Count; i++)
        {
            switch (call.OptionAt(i))
            {
                case "WEIGHTS" when operation != SetOperation.Difference:
                    i += inputs.ReadWeights(i + 1);
                    break;
                case "AGGREGATE" when operation != SetOperation.Difference:
                    i++;
                    inputs.ReadAggregate(i);
                    break;
                case "WITHSCORES" when !stores:
                    hasScores = true;
                    break;
                default:
                    throw new CommandException(Errors.Syntax);
            }
        }

        Collection result = call.Create(call.Key, ValueKind.SortedSet);
        var set = new SortedSet(result);
        foreach (Member member in inputs.Apply(operation))
        {
            double? total = set.ScoreOf(member.Name.Span);
            set.Set(member.Name.Span, total is null ? member.Score : inputs.Aggregate(total.Value, member.Score));
        }

        if (stores)
        {
            Store(call, result);
        }
        else
        {
            WriteMembers(call, set.Count, set.Read(rank: 0, set.Count), hasScores);
        }
    }

    private static void CountIntersection(Call call)
    {
        SetAlgebra inputs = OpenInputs(call, call.Command.Keys);
        call.Reply.Integer(inputs.CountIntersection(SetAlgebra.ReadLimit(call)));
    }

    private static SetAlgebra OpenInputs(Call call, string[] keys)
    {
        long keyCount = call.IntegerAt(call.Info.Keys.CountAt);
        Call.Require(keyCount > 0, $"ERR at least 1 input key is needed for '{call.Info.Name}' command");
        Call.Require(keyCount == keys.Length, Errors.Syntax);
        return new SetAlgebra(call, keys, allowsSortedSets: true);
    }

    private static void WriteScore(Call call, double? score)
    {
        if (score is null)
        {
            call.Reply.Null();
        }
        else
        {
            call.Reply.Double(score.Value);
        }
    }

    private static void WriteMember(Call call, Member member, bool hasScore)
    {
        if (!hasScore)
        {
            call.Reply.Bulk(member.Name.Span);
            return;
        }

        call.Reply.Pair();
        call.Reply.Bulk(member.Name.Span);
        call.Reply.Double(member.Score);
    }

    private static void WriteAsArray(Call call, Member member)
    {
        call.Reply.Array(2);
        call.Reply.Bulk(member.Name.Span);
        call.Reply.Double(member.Score);
    }
}
