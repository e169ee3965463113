using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CollectionCommands;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>The commands for a <see cref="SortedSet"/>. See also <see cref="SortedSetRanges"/>.</summary>
internal static class SortedSetCommands
{
    private const string Line = "sorted set";

    public static readonly CommandInfo[] Rows =
    [
        new("zadd", -4, Write | Grows, static call => Add(call, AddOptions.None)),
        new("zincrby", 4, Write | Grows, static call => Add(call, AddOptions.Increments)),
        new("zrem", -3, Write | Removes, Remove),
        new("zpopmin", -2, Write | Removes, static call => Pop(call, Side.Left)),
        new("zpopmax", -2, Write | Removes, static call => Pop(call, Side.Right)),
        new("zmpop", -4, Write | Removes, PopFromFirstSet, KeySpec.CountedAt(1)),
        BlockingPopRow("bzpopmin", Side.Left, Line, PopOne),
        BlockingPopRow("bzpopmax", Side.Right, Line, PopOne),
        BlockSpec.WithTimeout(
            new("bzmpop", -5, Write | Removes, PopFromFirstSet, KeySpec.CountedAt(2)),
            Line,
            timeoutAt: 1
        ),
        CountRow("zcard"),
        new("zscore", 3, Read, static call => WriteScore(call, Open(call).ScoreOf(call[2]))),
        new("zmscore", -3, Read, GetScores),
        new("zrank", -3, Read, static call => GetRank(call, Side.Left)),
        new("zrevrank", -3, Read, static call => GetRank(call, Side.Right)),
        new("zrandmember", -2, Read, Draw),
        new("zscan", -3, Read, Scan),
        .. SortedSetRanges.Rows,
        .. RowsOf("zunion", SetOperation.Union),
        .. RowsOf("zinter", SetOperation.Intersection),
        .. RowsOf("zdiff", SetOperation.Difference),
        new("zintercard", -3, Read, CountIntersection, KeySpec.CountedAt(1)),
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
            new(name, -3, Read, call => Combine(call, operation), KeySpec.CountedAt(1)),
            new(name + "store", -4, Write | Grows, call => Combine(call, operation), targetAndInputs),
        ];
    }

    private static SortedSet Open(Call call) => new(call.Open());

    // ZADD, and ZINCRBY, which is ZADD with the option INCR.
    private static void Add(Call call, AddOptions options)
    {
        int first = ReadAddOptions(call, ref options);
        double[] scores = new double[(call.Count - first) / 2];
        for (int i = 0; i < scores.Length; i++)
        {
            call.Keys.CountWork(call[first + (2 * i)].Length);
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

        set.Save();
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

        Call.RequireSyntax(first < call.Count && (call.Count - first) % 2 == 0);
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
        SortedSet set = Open(call);
        call.ApplyToEach(first: 2, name => set.Remove(name));
        set.Save();
    }

    private static void Pop(Call call, Side side)
    {
        long? count = ReadPopCount(call);
        List<Member> taken = Take(call.Open(), side, count ?? 1);
        if (count is null && taken is [Member only])
        {
            WriteAsArray(call, only);
        }
        else
        {
            WriteMembers(call, taken.Count, taken, hasScores: true);
        }
    }

    private static void PopFromFirstSet(Call call) => PopManyFromFirst(call, "MIN", "MAX", PopMany);

    private static void PopOne(Call call, Collection collection, Side side, long count) =>
        WriteWithScore(call, Take(collection, side, count)[0]);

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
        set.Save();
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
        call.RequireArity(call.Count <= 4);
        bool hasScore = call.Count == 4;
        Call.RequireSyntax(!hasScore || call.OptionAt(3) == "WITHSCORE");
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

    // The result is a new sorted set in memory, so no long sort is needed. Only the commands with STORE save it.
    private static void Combine(Call call, SetOperation operation)
    {
        SetAlgebra inputs = OpenInputs(call);
        bool hasScores = false;
        for (int i = 2 + call.KeyCount; i < call.Count; i++)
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
                case "WITHSCORES" when !call.Info.MayWrite:
                    hasScores = true;
                    break;
                default:
                    throw new CommandException(Errors.Syntax);
            }
        }

        Collection result = call.Create();
        var set = new SortedSet(result);
        foreach (Member member in inputs.Apply(operation))
        {
            double? total = set.ScoreOf(member.Name.Span);
            set.Set(member.Name.Span, total is null ? member.Score : inputs.Aggregate(total.Value, member.Score));
        }

        if (call.Info.MayWrite)
        {
            Store(call, result);
        }
        else
        {
            WriteMembers(call, set.Count, set.Read(rank: 0, set.Count), hasScores);
        }
    }

    private static void CountIntersection(Call call) =>
        call.Reply.Integer(OpenInputs(call).CountIntersection(SetAlgebra.ReadLimit(call)));

    private static SetAlgebra OpenInputs(Call call)
    {
        long keyCount = call.IntegerAt(call.Info.Keys.CountAt);
        Call.Require(keyCount > 0, $"ERR at least 1 input key is needed for '{call.Info.Name}' command");
        Call.RequireSyntax(keyCount == SetAlgebra.KeysOf(call).Length);
        return new SetAlgebra(call);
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
        WriteWithScore(call, member);
    }

    private static void WriteAsArray(Call call, Member member)
    {
        call.Reply.Array(2);
        WriteWithScore(call, member);
    }

    private static void WriteWithScore(Call call, Member member)
    {
        call.Reply.Bulk(member.Name.Span);
        call.Reply.Double(member.Score);
    }
}
