using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands.Strings;

/// <summary>
/// The command LCS: the longest common subsequence of two strings, by dynamic programming (Wagner and Fischer, 1974).
/// </summary>
internal static class CommonSubsequence
{
    // The product of both lengths. The table then has 8 MiB, and takes about 10 ms.
    private const int MaxCells = 1 << 22;

    public static void Evaluate(CommandContext context)
    {
        const string NotAString = "ERR The specified keys must contain string values";
        byte[] first = context.StringOf(context.Key, NotAString) ?? [];
        byte[] second = context.StringOf(context.SecondKey, NotAString) ?? [];
        var options = new HashSet<string>();
        long minLength = 0;
        for (int i = 3; i < context.Count; i++)
        {
            string option = context.OptionAt(i);
            CommandContext.RequireSyntax(option is "LEN" or "IDX" or "WITHMATCHLEN" or "MINMATCHLEN");
            options.Add(option);
            if (option == "MINMATCHLEN")
            {
                i++;
                minLength = context.IntegerAt(i);
            }
        }

        CommandContext.Require(
            !options.Contains("LEN") || !options.Contains("IDX"),
            "ERR If you want both the length and indexes, please just use IDX."
        );
        context.Keys.CountWork(4L * first.Length * second.Length);
        List<Match> matches = FindMatches(first, second);
        int length = matches.Sum(static match => match.Length);
        if (options.Contains("LEN"))
        {
            context.Reply.Integer(length);
        }
        else if (options.Contains("IDX"))
        {
            matches.RemoveAll(match => match.Length < minLength);
            context.Reply.Map(2);
            context.Reply.Bulk("matches");
            context.Reply.Array(matches.Count);
            matches.ForEach(match => match.WriteTo(context.Reply, options.Contains("WITHMATCHLEN")));
            context.Reply.Bulk("len");
            context.Reply.Integer(length);
        }
        else
        {
            matches.Reverse();
            context.Reply.Bulk(matches.SelectMany(match => first[match.First..(match.First + match.Length)]).ToArray());
        }
    }

    // Returns the contiguous parts of the subsequence, the last one first.
    private static List<Match> FindMatches(byte[] first, byte[] second)
    {
        ushort[,] lengths = FindLengths(first, second);
        var matches = new List<Match>();
        int i = first.Length;
        int j = second.Length;
        while (i > 0 && j > 0)
        {
            int common = 0;
            while (i > 0 && j > 0 && first[i - 1] == second[j - 1])
            {
                i--;
                j--;
                common++;
            }

            if (common > 0)
            {
                matches.Add(new Match(i, j, common));
            }
            else if (lengths[i - 1, j] > lengths[i, j - 1])
            {
                i--;
            }
            else
            {
                j--;
            }
        }

        return matches;
    }

    // The cell [i, j] has the length of the subsequence for the first i and the first j bytes.
    private static ushort[,] FindLengths(byte[] first, byte[] second)
    {
        if ((first.Length + 1L) * (second.Length + 1L) > MaxCells)
        {
            throw new CommandException($"ERR the product of the lengths of both strings exceeds {MaxCells}");
        }

        var lengths = new ushort[first.Length + 1, second.Length + 1];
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

        return lengths;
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
