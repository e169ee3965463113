using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;

namespace Diststore.Load.Wide;

/// <summary>Times the selected cases in turns with their peers, and prints the worst ratio first.</summary>
internal static class WideBenchmark
{
    private static readonly TimeSpan WarmUpTurn = TimeSpan.FromMilliseconds(100);

    public static int Run(Arguments arguments)
    {
        var inputs = new Inputs(arguments);
        var selection = new Regex(arguments.One("cases"));
        IEnumerable<Case> all =
        [
            .. new RedisCases(inputs).All(),
            .. new HttpCases(inputs).All(),
            .. new ClientCases(inputs).All(),
        ];
        Case[] cases = [.. all.Where(one => selection.IsMatch(one.Name))];
        if (cases.Length == 0)
        {
            return 0;
        }

        Array.ForEach(cases, static one => _ = one.Data?.Value);
        WarmUp(cases, TimeSpan.FromSeconds(arguments.Number("warm-up", 90)));
        var duration = TimeSpan.FromMilliseconds(arguments.Number("milliseconds", 2000));
        int rounds = arguments.Number("rounds", 3);
        Print([.. cases.SelectMany(one => Measure(one, rounds, duration))]);
        return 0;
    }

    // Gives each load at least one turn, so that a case that fails does so early.
    private static void WarmUp(Case[] cases, TimeSpan time)
    {
        var clock = Stopwatch.StartNew();
        foreach (Contender peer in cases.SelectMany(static one => one.Peers))
        {
            peer.Measure(TimeSpan.Zero);
        }

        Contender[] ours = [.. cases.SelectMany(static one => one.Ours)];
        for (int turn = 0; turn < ours.Length || clock.Elapsed < time; turn++)
        {
            ours[turn % ours.Length].Measure(WarmUpTurn);
        }
    }

    private static IEnumerable<Row> Measure(Case measured, int rounds, TimeSpan duration)
    {
        Contender[] contenders = [.. measured.Ours, .. measured.Peers];
        Dictionary<Contender, double[]> rates = contenders.ToDictionary(static one => one, _ => new double[rounds]);
        for (int round = 0; round < rounds; round++)
        {
            foreach (Contender contender in contenders)
            {
                rates[contender][round] = contender.Measure(duration);
            }
        }

        IEnumerable<string> progress = contenders.Select(one => $"{one.Name} {Median(rates[one]):F0}");
        Console.Error.WriteLine($"{measured.Name}: {string.Join(", ", progress)}");
        return measured.Ours.Select(ours => new Row(
            measured.Name,
            ours.Name,
            Median(rates[ours]),
            Array.ConvertAll(measured.Peers, peer => (peer.Name, Median(rates[ours].Zip(rates[peer], Divide))))
        ));

        static double Divide(double ours, double theirs) => ours / theirs;
    }

    private static void Print(Row[] rows)
    {
        Console.WriteLine("| case | at | a second | ratio to the peers |");
        Console.WriteLine("| --- | --- | --- | --- |");
        foreach (Row row in rows.OrderBy(static row => row.Ratios is [] ? double.MaxValue : row.Ratios[0].Ratio))
        {
            string ratios = string.Join(", ", row.Ratios.Select(static one => $"{Round(one.Ratio)} {one.Peer}"));
            Console.WriteLine($"| {row.Name} | {row.Place} | {Round(row.Rate)} | {ratios} |");
        }

        Console.WriteLine();
        IEnumerable<IGrouping<string, double>> groups = rows.SelectMany(static row =>
                row.Ratios.Select(one => (Name: $"{row.Place} to {one.Peer}", one.Ratio))
            )
            .GroupBy(static one => one.Name, static one => one.Ratio);
        foreach (IGrouping<string, double> ratios in groups)
        {
            double mean = Math.Exp(ratios.Average(Math.Log));
            Console.WriteLine($"- {ratios.Key}: the geometric mean of {ratios.Count()} is {mean:F2}.");
        }
    }

    private static double Median(IEnumerable<double> numbers)
    {
        double[] sorted = [.. numbers.Order()];
        return (sorted[(sorted.Length - 1) / 2] + sorted[sorted.Length / 2]) / 2;
    }

    // Returns two significant digits, such as 12,000 or 0.50.
    private static string Round(double number)
    {
        double rounded = double.Parse($"{number:E1}", CultureInfo.InvariantCulture);
        int decimals = Math.Max(0, 1 - (int)Math.Floor(Math.Log10(rounded)));
        return rounded.ToString($"N{decimals}", CultureInfo.InvariantCulture);
    }

    private sealed record Row(string Name, string Place, double Rate, (string Peer, double Ratio)[] Ratios);
}
