using Diststore.Server.Formats;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>
/// The command LCS: the longest common subsequence of two strings, by dynamic programming (Wagner and Fischer, 1974).
/// </summary>
internal static class CommonSubsequence
{
    // The product of both lengths. It takes about a millisecond.
    private const int MaxCells = 1 << 20;

    public static string? Evaluate(Call call)
    {
        if (call.Command.Keys.Any(key => call.KindOf(key) != ValueKind.String))
        {
            return "ERR The specified keys must contain string values";
        }

        (bool wantsLength, bool wantsRanges, bool wantsRangeLengths, long minLength) = (false, false, false, 0);
        for (int i = 3; i < call.Count; i++)
        {
            string option = Call.Option(call[i]);
            wantsLength |= option == "LEN";
            wantsRanges |= option == "IDX";
            wantsRangeLengths |= option == "WITHMATCHLEN";
            bool hasNumber = option == "MINMATCHLEN" && ++i < call.Count;
            if (
                hasNumber ? !Numbers.TryParse(call[i], out minLength) : option is not ("LEN" or "IDX" or "WITHMATCHLEN")
            )
            {
                return hasNumber ? Errors.NoInteger : Errors.Syntax;
            }
        }

        if (wantsLength && wantsRanges)
        {
            return "ERR If you want both the length and indexes, please just use IDX.";
        }

        byte[] first = call.Keys.ValueOf(call.Key) ?? [],
            second = call.Keys.ValueOf(call.Command.Keys[1]) ?? [];
        long cells = (first.Length + 1L) * (second.Length + 1L);
        if (cells > MaxCells)
        {
            return $"ERR the product of the lengths of both strings exceeds {MaxCells}";
        }

        call.Keys.AddUsedBytes(cells * sizeof(ushort));
        List<Match> matches = FindMatches(first, second);
        int length = matches.Sum(static match => match.Length);
        if (!wantsRanges)
        {
            return wantsLength
                ? call.Integer(length)
                : call.Value([
                    .. Enumerable
                        .Reverse(matches)
                        .SelectMany(match => first[match.First..(match.First + match.Length)]),
                ]);
        }

        matches.RemoveAll(match => match.Length < minLength);
        call.Reply.Map(2);
        call.Reply.Bulk("matches");
        call.Reply.Array(matches.Count);
        matches.ForEach(match => match.WriteTo(call.Reply, wantsRangeLengths));
        call.Reply.Bulk("len");
        return call.Integer(length);
    }

    // Returns the contiguous parts of the subsequence, the last one first.
    private static List<Match> FindMatches(byte[] first, byte[] second)
    {
        var lengths = new ushort[first.Length + 1, second.Length + 1]; // of the subsequences of all beginnings
        for (int i = 1; i <= first.Length; i++)
        {
            for (int j = 1; j <= second.Length; j++)
            {
                lengths[i, j] =
                    first[i - 1] == second[j - 1]
                        ? (ushort)(lengths[i - 1, j - 1] + 1)
                        : Math.Max(lengths[i - 1, j], lengths[i, j - 1]);
            }
        }

        var matches = new List<Match>();
        for ((int i, int j) = (first.Length, second.Length); i > 0 && j > 0; )
        {
            int common = 0;
            while (i > 0 && j > 0 && first[i - 1] == second[j - 1])
            {
                (i, j, common) = (i - 1, j - 1, common + 1);
            }

            if (common > 0)
            {
                matches.Add(new Match(i, j, common));
            }
            else
            {
                (i, j) = lengths[i - 1, j] > lengths[i, j - 1] ? (i - 1, j) : (i, j - 1);
            }
        }

        return matches;
    }

    private readonly record struct Match(int First, int Second, int Length)
    {
        public void WriteTo(RespWriter reply, bool withLength)
        {
            reply.Array(withLength ? 3 : 2);
            foreach (int start in (ReadOnlySpan<int>)[First, Second])
            {
                reply.Array(2);
                reply.Integer(start);
                reply.Integer(start + Length - 1);
            }

            if (withLength)
            {
                reply.Integer(Length);
            }
        }
    }
}
