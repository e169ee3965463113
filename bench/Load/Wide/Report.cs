using System.Globalization;

namespace Diststore.Load.Wide;

/// <summary>A case at one place. The cost is the processor time of all servers for an operation, in µs.</summary>
internal sealed record Row(Case Case, string Place, double Rate, double Cost, Comparison[] Peers);

/// <summary>Our rate as a multiple of a peer's, and the peer's cost.</summary>
internal sealed record Comparison(string Peer, double Ratio, double Cost);

/// <summary>Prints the rows with the worst ratio first, and then the summary with its targets.</summary>
internal static class Report
{
    // The least geometric mean of a kind's ratios to a peer, and the least ratio of each case. 0 is no target.
    private static readonly Dictionary<(Kind, string Peer), (double Mean, double Each)> Targets = new()
    {
        [(Kind.Writes, Server.Kvrocks)] = (2, 0.8),
        [(Kind.Reads, Server.Older)] = (0.95, 0),
        [(Kind.Listings, Server.Older)] = (0.95, 0),
    };

    public static void Print(Row[] rows)
    {
        Console.WriteLine("| case | at | a second | µs of processor time | ratio to the peers (their µs) |");
        Console.WriteLine("| --- | --- | --- | --- | --- |");
        foreach (Row row in rows.OrderBy(static row => row.Peers is [] ? double.MaxValue : row.Peers[0].Ratio))
        {
            string ratios = string.Join(
                ", ",
                row.Peers.Select(static one => $"{Round(one.Ratio)} {one.Peer} ({Round(one.Cost)})")
            );
            Console.WriteLine($"| {row.Case.Name} | {row.Place} | {Round(row.Rate)} | {Round(row.Cost)} | {ratios} |");
        }

        Pair[] pairs = [.. rows.SelectMany(static row => row.Peers.Select(peer => new Pair(row, peer)))];
        if (pairs.Length > 0)
        {
            PrintSummary(pairs);
        }
    }

    private static void PrintSummary(Pair[] pairs)
    {
        Console.WriteLine();
        Console.WriteLine("| summary | at | peer | ratio | by processor time | target |");
        Console.WriteLine("| --- | --- | --- | --- | --- | --- |");
        IEnumerable<Pair[]> groups = pairs
            .Where(static pair => pair.Row.Case.Kind != Kind.Others)
            .OrderBy(static pair => pair.Row.Case.Kind)
            .GroupBy(static pair => (pair.Row.Case.Kind, pair.Row.Place, pair.Peer.Peer))
            .Select(static group => group.ToArray());
        foreach (Pair[] group in groups)
        {
            Kind kind = group[0].Row.Case.Kind;
            (double mean, double each) = Targets.GetValueOrDefault((kind, group[0].Peer.Peer));
            PrintLine($"{kind}: geometric mean of {group.Length}", group, mean);
            if (group.Where(static pair => pair.OwnTarget is null).MinBy(static pair => pair.Peer.Ratio) is { } worst)
            {
                PrintLine($"{kind}: the worst, {worst.Row.Case.Name}", [worst], each);
            }
        }

        foreach (Pair pair in pairs)
        {
            if (pair.OwnTarget is { } target)
            {
                PrintLine(pair.Row.Case.Name, [pair], target);
            }
        }
    }

    private static void PrintLine(string text, Pair[] pairs, double target)
    {
        double ratio = Math.Exp(pairs.Average(static pair => Math.Log(pair.Peer.Ratio)));
        double byCost = Math.Exp(pairs.Average(static pair => Math.Log(pair.Peer.Cost / pair.Row.Cost)));
        string verdict = ratio >= target ? "met" : "missed";
        string goal = target > 0 ? $"{target}, {verdict}" : "";
        Console.WriteLine(
            $"| {text} | {pairs[0].Row.Place} | {pairs[0].Peer.Peer} | {ratio:F2} | {byCost:F2} | {goal} |"
        );
    }

    // Returns two significant digits, such as 12,000 or 0.50.
    private static string Round(double number)
    {
        double rounded = double.Parse($"{number:E1}", CultureInfo.InvariantCulture);
        int decimals = Math.Max(0, 1 - (int)Math.Floor(Math.Log10(rounded)));
        return rounded.ToString($"N{decimals}", CultureInfo.InvariantCulture);
    }

    private sealed record Pair(Row Row, Comparison Peer)
    {
        public double? OwnTarget =>
            Row
                .Case.Targets.Where(one => one.Peer == Peer.Peer)
                .Select(static one => (double?)one.Ratio)
                .FirstOrDefault();
    }
}
