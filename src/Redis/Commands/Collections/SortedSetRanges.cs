using System.Globalization;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Collections;

/// <summary>
/// The commands for ranges of a sorted set. Bounds can be ranks, scores or names. Two searches convert them to a
/// <see cref="RankRange"/>, so counting and LIMIT read no further members.
/// </summary>
internal static class SortedSetRanges
{
    public static readonly DataCommandSpec[] Specs =
    [
        new("zrange", -4, Read, static context => Get(context)),
        new("zrangestore", -5, Write | Grows, static context => Get(context), KeySpec.Two),
        new("zrevrange", -4, Read, static context => Get(context, By.Rank, Side.Right)),
        new("zrangebyscore", -4, Read, static context => Get(context, By.Score, Side.Left)),
        new("zrevrangebyscore", -4, Read, static context => Get(context, By.Score, Side.Right)),
        new("zrangebylex", -4, Read, static context => Get(context, By.Name, Side.Left)),
        new("zrevrangebylex", -4, Read, static context => Get(context, By.Name, Side.Right)),
        new("zcount", 4, Read, static context => Count(context, By.Score)),
        new("zlexcount", 4, Read, static context => Count(context, By.Name)),
        new("zremrangebyrank", 4, Write, static context => Remove(context, By.Rank)),
        new("zremrangebyscore", 4, Write, static context => Remove(context, By.Score)),
        new("zremrangebylex", 4, Write, static context => Remove(context, By.Name)),
    ];

    // Returns the number of members to the left of a bound.
    private delegate long Bound(SortedSet set);

    private enum By
    {
        Rank,
        Score,
        Name,
    }

    /// <summary>Returns the members at positions that count from a side.</summary>
    public static IEnumerable<Member> ReadFrom(SortedSet set, Side side, RankRange positions) =>
        set.Read(side.RankOf(positions.First, set.Count), positions.Count, side == Side.Right);

    // The older commands have the kind of bounds and the side in their name. ZRANGE leaves both to its options.
    private static void Get(CommandContext context, By? by = null, Side? side = null)
    {
        const long NoLimit = -1;
        bool hasScores = false;
        long offset = 0;
        long limit = NoLimit;
        for (int i = context.KeyCount + 3; i < context.Count; i++)
        {
            switch (context.OptionAt(i))
            {
                case "WITHSCORES" when !context.Spec.MayWrite:
                    hasScores = true;
                    break;
                case "LIMIT" when i + 2 < context.Count:
                    offset = context.IntegerAt(i + 1);
                    limit = context.IntegerAt(i + 2);
                    i += 2;
                    break;
                case "REV" when side is null:
                    side = Side.Right;
                    break;
                case "BYSCORE" when by is null:
                    by = By.Score;
                    break;
                case "BYLEX" when by is null:
                    by = By.Name;
                    break;
                default:
                    throw new CommandException(Errors.Syntax);
            }
        }

        by ??= By.Rank;
        side ??= Side.Left;
        CommandContext.Require(
            by != By.Rank || limit == NoLimit,
            "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
        );
        CommandContext.Require(
            by != By.Name || !hasScores,
            "ERR syntax error, WITHSCORES not supported in combination with BYLEX"
        );
        RankRange positions = Find(context, by.Value, side.Value, out SortedSet set);
        if (by != By.Rank)
        {
            positions = Limit(positions, offset, limit);
        }

        IEnumerable<Member> members = ReadFrom(set, side.Value, positions);
        if (context.Spec.MayWrite)
        {
            Store(context, members);
        }
        else
        {
            SortedSetCommands.WriteMembers(context, positions.Count, members, hasScores);
        }
    }

    private static void Store(CommandContext context, IEnumerable<Member> members)
    {
        Collection target = context.Create();
        new SortedSet(target).Fill(members);
        CollectionCommands.Store(context, target, context.Spec.Name);
    }

    private static void Count(CommandContext context, By by) =>
        context.Reply.Integer(Find(context, by, Side.Left, out _).Count);

    private static void Remove(CommandContext context, By by)
    {
        RankRange ranks = Find(context, by, Side.Left, out SortedSet set);
        set.Remove(ranks.First, ranks.Count);
        set.Save(context.Spec.Name);
        context.Reply.Integer(ranks.Count);
    }

    // Opens the last key, and returns the positions between the two bounds after it, counted from a side.
    private static RankRange Find(CommandContext context, By by, Side side, out SortedSet set)
    {
        int startAt = context.KeyCount + 1;
        if (by == By.Rank)
        {
            long start = context.IntegerAt(startAt);
            long stop = context.IntegerAt(startAt + 1);
            set = Open(context);
            return RankRange.Of(start, stop, set.Count);
        }

        // From the right side, the upper bound comes first.
        Func<byte[], Side, Bound> readBound = by == By.Score ? ReadScoreBound : ReadNameBound;
        Bound lower = readBound(context[side == Side.Left ? startAt : startAt + 1], Side.Left);
        Bound upper = readBound(context[side == Side.Left ? startAt + 1 : startAt], Side.Right);
        set = Open(context);
        return side.RanksOf(RankRange.Between(lower(set), upper(set)), set.Count);
    }

    private static SortedSet Open(CommandContext context) => new(context.Open(^1));

    // A negative offset leaves nothing, and a negative limit leaves all the rest.
    private static RankRange Limit(RankRange positions, long offset, long limit)
    {
        if (offset < 0 || offset >= positions.Count)
        {
            return default;
        }

        long rest = positions.Count - offset;
        return new RankRange(positions.First + offset, limit < 0 ? rest : Math.Min(limit, rest));
    }

    // A score with "(" in front is excluded from the range.
    private static Bound ReadScoreBound(byte[] argument, Side side)
    {
        bool isExcluded = argument is [(byte)'(', ..];
        ReadOnlySpan<byte> text = argument.AsSpan(isExcluded ? 1 : 0);

        // Redis is more lenient with a bound than with a score: no digits are 0, and too large a number is infinite.
        double? parsed = text.IsEmpty ? 0 : Numbers.ParseFloat(text);
        if (parsed is not { } score)
        {
            const NumberStyles Styles = NumberStyles.Float & ~NumberStyles.AllowTrailingWhite;
            bool isNumber = double.TryParse(text, Styles, CultureInfo.InvariantCulture, out score);
            CommandContext.Require(isNumber && !double.IsNaN(score), "ERR min or max is not a float");
        }

        return set => set.RankOf(score, IsEqualToTheLeft(side, isExcluded));
    }

    // Ranges of names are defined only if all members have the same score, so the first member's score serves.
    private static Bound ReadNameBound(byte[] argument, Side side)
    {
        switch (argument)
        {
            case [(byte)'-']:
                return static _ => 0;
            case [(byte)'+']:
                return static set => set.Count;
            case [(byte)'(' or (byte)'[', ..]:
                bool includesEqual = IsEqualToTheLeft(side, isExcluded: argument[0] == '(');
                return set => set.Count == 0 ? 0 : set.RankOf(set[0].Score, argument.AsSpan(1), includesEqual);
            default:
                throw new CommandException("ERR min or max not valid string range item");
        }
    }

    // Members that equal a bound are to its left if the lower bound excludes them, or the upper bound includes them.
    private static bool IsEqualToTheLeft(Side side, bool isExcluded) => side == Side.Left ? isExcluded : !isExcluded;
}
