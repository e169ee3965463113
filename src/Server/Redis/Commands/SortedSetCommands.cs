using System.Globalization;
using System.Text;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>
/// The commands for sorted sets that need their order or their scores. Each gets the members by score, and then by
/// their bytes.
/// </summary>
internal static class SortedSetCommands
{
    /// <summary>Returns a command that decodes its sorted set first.</summary>
    public static Func<Call, string?> Of(Func<Call, List<Member>, string?> command) =>
        HashCommands.Of(
            (call, fields) =>
            {
                List<Member> members =
                [
                    .. fields.Select(static field => new Member(
                        field.Key,
                        Numbers.ParseFloat(Encoding.Latin1.GetBytes(field.Value)) ?? double.NaN
                    )),
                ];
                call.Keys.AddUsedBytes(Call.ItemCost * 4L * members.Count); // to parse, sort and format the scores
                return members.Exists(static member => double.IsNaN(member.Score))
                    ? Errors.Malformed
                    : command(call, members);
            }
        );

    public static string? Score(Call call, List<Member> members)
    {
        string name = call.Text(2);
        call.Reply.Double(members.Find(member => member.Name == name)?.Text);
        return null;
    }

    public static string? Rank(Call call, List<Member> members)
    {
        string name = call.Text(2);
        int rank = members.FindIndex(member => member.Name == name);
        return rank < 0 ? call.Value(null) : call.Integer(call.Info.Name == "zrank" ? rank : members.Count - 1 - rank);
    }

    public static string? Count(Call call, List<Member> members) =>
        ReadScores(call[2], call[3], out Predicate<Member> includes) ?? call.Integer(members.FindAll(includes).Count);

    /// <summary>ZADD, and ZINCRBY, which is ZADD with the option INCR.</summary>
    public static string? Add(Call call, List<Member> members)
    {
        string[] options =
            call.Info.Name == "zincrby"
                ? []
                :
                [
                    .. call
                        .Command.Arguments.Skip(2)
                        .Select(Call.Option)
                        .TakeWhile(static option => option is "NX" or "XX" or "GT" or "LT" or "CH" or "INCR"),
                ];
        (bool nx, bool xx, bool gt, bool lt) = (
            options.Contains("NX"),
            options.Contains("XX"),
            options.Contains("GT"),
            options.Contains("LT")
        );
        (bool increments, int first) = (call.Info.Name == "zincrby" || options.Contains("INCR"), 2 + options.Length);
        string? error =
            first == call.Count || (call.Count - first) % 2 == 1 ? Errors.Syntax
            : nx && xx ? "ERR XX and NX options at the same time are not compatible"
            : (nx && (gt || lt)) || (gt && lt) ? "ERR GT, LT, and/or NX options at the same time are not compatible"
            : increments && call.Count - first > 2 ? "ERR INCR option supports a single increment-element pair"
            : null;
        Dictionary<string, Member> all = members.ToDictionary(static member => member.Name, StringComparer.Ordinal);
        (int changed, Member? last) = (0, null);
        for (int i = first; error is null && i < call.Count; i += 2)
        {
            Member? former = all.GetValueOrDefault(call.Text(i + 1));
            double? score = Numbers.ParseFloat(call[i]) + (increments ? former?.Score ?? 0 : 0);
            error =
                score is null ? Errors.NoFloat
                : score is double.NaN && !nx ? "ERR resulting score is not a number (NaN)"
                : null;
            if (
                error is null
                && (former is null ? !xx : !nx && !(gt && score <= former.Score) && !(lt && score >= former.Score))
            )
            {
                all[call.Text(i + 1)] = last = new Member(call.Text(i + 1), score!.Value);
                changed += score == former?.Score ? 0 : 1;
            }
        }

        error ??=
            changed > 0
                ? Store(
                    call,
                    all.Values.OrderBy(static one => one.Score).ThenBy(static one => one.Name, StringComparer.Ordinal)
                )
                : null;
        if (error is not null || !increments)
        {
            return error ?? call.Integer(options.Contains("CH") ? changed : all.Count - members.Count);
        }

        call.Reply.Double(last?.Text);
        return null;
    }

    /// <summary>ZRANGE, and the older commands that have one of its options in their name.</summary>
    public static string? GetRange(Call call, List<Member> members)
    {
        string name = call.Info.Name;
        (bool isReversed, bool isByScore) = (
            name.StartsWith("zrev", StringComparison.Ordinal),
            name.EndsWith("byscore", StringComparison.Ordinal)
        );
        (bool hasScores, long offset, long count) = (false, 0, -1);
        for (int i = 4; i < call.Count; i++)
        {
            switch (Call.Option(call[i]))
            {
                case "WITHSCORES":
                    hasScores = true;
                    break;
                case "REV" when name == "zrange":
                    isReversed = true;
                    break;
                case "BYSCORE" when name == "zrange":
                    isByScore = true;
                    break;
                case "LIMIT" when i + 2 < call.Count:
                    if (!Numbers.TryParse(call[++i], out offset) || !Numbers.TryParse(call[++i], out count))
                    {
                        return Errors.NoInteger;
                    }

                    break;
                default:
                    return Errors.Syntax;
            }
        }

        (Range ranks, Predicate<Member> includes) = (.., static _ => true);
        string? error =
            isByScore ? ReadScores(call[isReversed ? 3 : 2], call[isReversed ? 2 : 3], out includes)
            : count != -1 ? "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
            : call.ReadRanks(members.Count, out ranks);
        members = isReversed ? [.. Enumerable.Reverse(members)] : members;
        return error
            ?? Write(
                call,
                hasScores,
                !isByScore ? members[ranks]
                    : offset < 0 ? []
                    :
                    [
                        .. members
                            .FindAll(includes)
                            .Skip(int.CreateSaturating(offset))
                            .Take(count < 0 ? int.MaxValue : int.CreateSaturating(count)),
                    ]
            );
    }

    public static string? RemoveScores(Call call, List<Member> members) =>
        ReadScores(call[2], call[3], out Predicate<Member> includes) ?? Remove(call, members, includes);

    public static string? RemoveRanks(Call call, List<Member> members) =>
        call.ReadRanks(members.Count, out Range ranks) ?? Remove(call, members, members[ranks].ToHashSet().Contains);

    private static string? Remove(Call call, List<Member> members, Predicate<Member> includes)
    {
        int count = members.RemoveAll(includes);
        return (count > 0 ? Store(call, members) : null) ?? call.Integer(count);
    }

    private static string? Store(Call call, IEnumerable<Member> members) =>
        HashCommands.Store(call, members.Select(static member => KeyValuePair.Create(member.Name, member.Text)));

    private static string? Write(Call call, bool hasScores, List<Member> members)
    {
        bool inPairs = hasScores && call.Reply.Protocol == 3;
        call.Reply.Array(hasScores && !inPairs ? 2 * members.Count : members.Count);
        foreach (Member member in members)
        {
            call.Reply.Raw(inPairs ? "*2\r\n"u8 : []);
            call.Reply.Latin1BulkOrNull(member.Name);
            if (hasScores)
            {
                call.Reply.Double(member.Text);
            }
        }

        return null;
    }

    // A bound with "(" in front is not included.
    private static string? ReadScores(byte[] min, byte[] max, out Predicate<Member> includes)
    {
        (bool isAbove, bool isBelow) = (min is [(byte)'(', ..], max is [(byte)'(', ..]);
        (double? low, double? high) = (
            Numbers.ParseFloat(min.AsSpan(isAbove ? 1 : 0)),
            Numbers.ParseFloat(max.AsSpan(isBelow ? 1 : 0))
        );
        includes = member =>
            (isAbove ? member.Score > low : member.Score >= low)
            && (isBelow ? member.Score < high : member.Score <= high);
        return low is null || high is null ? "ERR min or max is not a float" : null;
    }

    /// <summary>A member with its score.</summary>
    internal sealed record Member(string Name, double Score)
    {
        /// <summary>The score as the shortest text that gives it again.</summary>
        public string Text =>
            double.IsInfinity(Score) ? (Score > 0 ? "inf" : "-inf")
            : double.IsInteger(Score) && Math.Abs(Score) < 1e17 ? ((long)Score).ToString(CultureInfo.InvariantCulture)
            : Score.ToString(CultureInfo.InvariantCulture).Replace('E', 'e');
    }
}
