using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.Collections.CollectionCommands;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Collections;

/// <summary>The commands for a <see cref="SortedSet"/>. See also <see cref="SortedSetRanges"/>.</summary>
internal static class SortedSetCommands
{
    private const string WaitQueue = "sorted set";

    public static readonly DataCommandSpec[] Specs =
    [
        new("zadd", -4, Write | Grows, static context => Add(context, AddOptions.None)),
        new("zincrby", 4, Write | Grows, static context => Add(context, AddOptions.Increments)),
        new("zrem", -3, Write, Remove),
        new("zpopmin", -2, Write, static context => Pop(context, Side.Left)),
        new("zpopmax", -2, Write, static context => Pop(context, Side.Right)),
        new("zmpop", -4, Write, PopFromFirstSet, KeySpec.NumKeysAt(1)),
        BlockingPopSpec("bzpopmin", Side.Left, WaitQueue, PopOne),
        BlockingPopSpec("bzpopmax", Side.Right, WaitQueue, PopOne),
        BlockSpec.WithTimeout(new("bzmpop", -5, Write, PopFromFirstSet, KeySpec.NumKeysAt(2)), WaitQueue, timeoutAt: 1),
        LengthSpec("zcard"),
        new("zscore", 3, Read, static context => WriteScore(context, Open(context).ScoreOf(context[2]))),
        new("zmscore", -3, Read, GetScores),
        new("zrank", -3, Read, static context => GetRank(context, Side.Left)),
        new("zrevrank", -3, Read, static context => GetRank(context, Side.Right)),
        new("zrandmember", -2, Read, SampleMembers),
        new("zscan", -3, Read, CollectionScan.Evaluate),
        .. SortedSetRanges.Specs,
        .. SpecsOf("zunion", SetOperation.Union),
        .. SpecsOf("zinter", SetOperation.Intersection),
        .. SpecsOf("zdiff", SetOperation.Difference),
        new("zintercard", -3, Read, CountIntersection, KeySpec.NumKeysAt(1)),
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
    public static void WriteMembers(CommandContext context, long count, IEnumerable<Member> members, bool hasScores)
    {
        context.Reply.Elements(count, hasScores);
        foreach (Member member in members)
        {
            WriteMember(context, member, hasScores);
        }
    }

    private static DataCommandSpec[] SpecsOf(string name, SetOperation operation)
    {
        var targetAndInputs = new KeySpec(First: 1, Count: 1, CountAt: 2);
        return
        [
            new(name, -3, Read, context => Combine(context, operation), KeySpec.NumKeysAt(1)),
            new(name + "store", -4, Write | Grows, context => Combine(context, operation), targetAndInputs),
        ];
    }

    private static SortedSet Open(CommandContext context) => new(context.Open());

    // ZADD, and ZINCRBY, which is ZADD with the option INCR.
    private static void Add(CommandContext context, AddOptions options)
    {
        int first = ReadAddOptions(context, ref options);
        double[] scores = new double[(context.Count - first) / 2];
        for (int i = 0; i < scores.Length; i++)
        {
            context.Keys.CountWork(context[first + (2 * i)].Length);
            scores[i] = context.FloatAt(first + (2 * i));
        }

        SortedSet set = Open(context);
        long countBefore = set.Count;
        int changed = 0;
        double? score = null;
        for (int i = 0; i < scores.Length; i++)
        {
            byte[] name = context[first + (2 * i) + 1];
            double? former = set.ScoreOf(name);
            score = NewScore(former, scores[i], options);
            if (score is not null && score != former)
            {
                set.Set(name, score.Value);
                changed++;
            }
        }

        set.Save(options.HasFlag(AddOptions.Increments) ? "zincr" : "zadd");
        if (options.HasFlag(AddOptions.Increments))
        {
            WriteScore(context, score);
        }
        else
        {
            context.Reply.Integer(options.HasFlag(AddOptions.CountsUpdates) ? changed : set.Count - countBefore);
        }
    }

    // Returns the position of the first score.
    private static int ReadAddOptions(CommandContext context, ref AddOptions options)
    {
        int first = 2;
        while (first < context.Count && AddOptionOf(context.OptionAt(first)) is { } option)
        {
            options |= option;
            first++;
        }

        CommandContext.RequireSyntax(first < context.Count && (context.Count - first) % 2 == 0);
        CommandContext.Require(
            !options.HasFlag(AddOptions.OnlyNew | AddOptions.OnlyExisting),
            "ERR XX and NX options at the same time are not compatible"
        );
        AddOptions exclusive = options & (AddOptions.OnlyNew | AddOptions.OnlyGreater | AddOptions.OnlyLess);
        CommandContext.Require(
            int.PopCount((int)exclusive) <= 1,
            "ERR GT, LT, and/or NX options at the same time are not compatible"
        );
        CommandContext.Require(
            !options.HasFlag(AddOptions.Increments) || context.Count == first + 2,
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
        CommandContext.Require(!double.IsNaN(score), "ERR resulting score is not a number (NaN)");
        bool isTooLow = options.HasFlag(AddOptions.OnlyGreater) && score <= former;
        bool isTooHigh = options.HasFlag(AddOptions.OnlyLess) && score >= former;
        return isTooLow || isTooHigh ? null : score;
    }

    private static void Remove(CommandContext context)
    {
        SortedSet set = Open(context);
        context.ApplyToEach(first: 2, name => set.Remove(name));
        set.Save("zrem");
    }

    private static void Pop(CommandContext context, Side side)
    {
        long? count = ReadPopCount(context);
        List<Member> taken = Take(context.Open(), side, count ?? 1);
        if (count is null && taken is [Member only])
        {
            WriteAsArray(context, only);
        }
        else
        {
            WriteMembers(context, taken.Count, taken, hasScores: true);
        }
    }

    private static void PopFromFirstSet(CommandContext context) => PopManyFromFirst(context, "MIN", "MAX", PopMany);

    private static void PopOne(CommandContext context, Collection collection, Side side, long count) =>
        WriteWithScore(context, Take(collection, side, count)[0]);

    // Unlike other replies, this one has nested pairs in RESP2 too.
    private static void PopMany(CommandContext context, Collection collection, Side side, long count)
    {
        List<Member> taken = Take(collection, side, count);
        context.Reply.Array(taken.Count);
        taken.ForEach(member => WriteAsArray(context, member));
    }

    // Removes up to "count" members from a side, saves the set, and returns them.
    private static List<Member> Take(Collection collection, Side side, long count)
    {
        var set = new SortedSet(collection);
        var positions = new RankRange(First: 0, Math.Min(count, set.Count));
        List<Member> taken = [.. SortedSetRanges.ReadFrom(set, side, positions)];
        set.Remove(side.RanksOf(positions, set.Count).First, taken.Count);
        set.Save(side == Side.Left ? "zpopmin" : "zpopmax");
        return taken;
    }

    private static void GetScores(CommandContext context)
    {
        SortedSet set = Open(context);
        context.Reply.Array(context.Count - 2);
        for (int i = 2; i < context.Count; i++)
        {
            WriteScore(context, set.ScoreOf(context[i]));
        }
    }

    private static void GetRank(CommandContext context, Side side)
    {
        context.RequireArity(context.Count <= 4);
        bool hasScore = context.Count == 4;
        CommandContext.RequireSyntax(!hasScore || context.OptionAt(3) == "WITHSCORE");
        SortedSet set = Open(context);
        if (set.ScoreOf(context[2]) is not { } score)
        {
            Action writeNull = hasScore ? context.Reply.NullArray : context.Reply.Null;
            writeNull();
            return;
        }

        long position = side.RankOf(set.RankOf(score, context[2]), set.Count);
        if (!hasScore)
        {
            context.Reply.Integer(position);
            return;
        }

        context.Reply.Array(2);
        context.Reply.Integer(position);
        context.Reply.Double(score);
    }

    private static void SampleMembers(CommandContext context)
    {
        var sample = RandomSample.Read(context, "WITHSCORES");
        SortedSet set = Open(context);
        sample.Reply(context, set.Count, rank => WriteMember(context, set[rank], sample.HasValues));
    }

    // The result is a new sorted set in memory, so no long sort is needed. Only the commands with STORE save it.
    private static void Combine(CommandContext context, SetOperation operation)
    {
        SetAlgebra inputs = OpenInputs(context);
        bool hasScores = false;
        for (int i = 2 + context.KeyCount; i < context.Count; i++)
        {
            switch (context.OptionAt(i))
            {
                case "WEIGHTS" when operation != SetOperation.Difference:
                    i += inputs.ReadWeights(i + 1);
                    break;
                case "AGGREGATE" when operation != SetOperation.Difference:
                    i++;
                    inputs.ReadAggregate(i);
                    break;
                case "WITHSCORES" when !context.Spec.MayWrite:
                    hasScores = true;
                    break;
                default:
                    throw new CommandException(Errors.Syntax);
            }
        }

        Collection result = context.Create();
        var set = new SortedSet(result);
        set.Fill(inputs.Apply(operation));
        if (context.Spec.MayWrite)
        {
            Store(context, result, context.Spec.Name);
        }
        else
        {
            WriteMembers(context, set.Count, set.Read(rank: 0, set.Count), hasScores);
        }
    }

    private static void CountIntersection(CommandContext context) =>
        context.Reply.Integer(OpenInputs(context).CountIntersection(SetAlgebra.ReadLimit(context)));

    private static SetAlgebra OpenInputs(CommandContext context)
    {
        long keyCount = context.IntegerAt(context.Spec.Keys.CountAt);
        CommandContext.Require(keyCount > 0, $"ERR at least 1 input key is needed for '{context.Spec.Name}' command");
        CommandContext.RequireSyntax(keyCount == SetAlgebra.KeysOf(context).Length);
        return new SetAlgebra(context);
    }

    private static void WriteScore(CommandContext context, double? score)
    {
        if (score is null)
        {
            context.Reply.Null();
        }
        else
        {
            context.Reply.Double(score.Value);
        }
    }

    private static void WriteMember(CommandContext context, Member member, bool hasScore)
    {
        if (!hasScore)
        {
            context.Reply.Bulk(member.Name.Span);
            return;
        }

        context.Reply.Pair();
        WriteWithScore(context, member);
    }

    private static void WriteAsArray(CommandContext context, Member member)
    {
        context.Reply.Array(2);
        WriteWithScore(context, member);
    }

    private static void WriteWithScore(CommandContext context, Member member)
    {
        context.Reply.Bulk(member.Name.Span);
        context.Reply.Double(member.Score);
    }
}
