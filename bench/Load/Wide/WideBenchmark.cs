using System.Diagnostics;
using System.Text.RegularExpressions;

namespace Diststore.Load.Wide;

/// <summary>Times the selected cases in turns with their peers.</summary>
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
        Case[] cases = [.. all.Where(one => selection.IsMatch(LabelOf(one)))];
        if (cases.Length == 0)
        {
            throw new ArgumentException(
                $"{selection} matches none of these cases:\n{string.Join('\n', all.Select(LabelOf))}"
            );
        }

        Say("filling");
        Array.ForEach(cases, static one => _ = one.Data?.Value);
        Say("warming up");
        WarmUp(cases, TimeSpan.FromSeconds(arguments.Number("warm-up", 0)));
        var duration = TimeSpan.FromMilliseconds(arguments.Number("milliseconds", 400));
        int rounds = Math.Max(1, arguments.Number("rounds", 3));
        Report.Print([.. cases.SelectMany(one => Measure(one, rounds, duration * one.TurnFactor, inputs.Random))]);
        return 0;
    }

    private static void Say(string step) => Console.Error.WriteLine($"{DateTime.Now:HH:mm:ss} {step}");

    private static string LabelOf(Case one) => $"{one.Name} ({one.Kind.ToString().ToLowerInvariant()})";

    // Gives each load at least one turn, so that a case that fails does so early. The time is for each build.
    private static void WarmUp(Case[] cases, TimeSpan time)
    {
        IEnumerable<Contender> contenders = cases.SelectMany(static one => one.Contenders);
        foreach (Contender peer in contenders.Where(static one => !one.Server.IsDiststore))
        {
            peer.Run(TimeSpan.Zero, settles: false);
        }

        Contender[] young = [.. contenders.Where(static one => one.Server.IsDiststore)];
        int builds = young.DistinctBy(static one => one.Server.System).Count();
        var clock = Stopwatch.StartNew();
        for (int turn = 0; turn < young.Length || clock.Elapsed < builds * time; turn++)
        {
            young[turn % young.Length].Run(WarmUpTurn, settles: false);
        }
    }

    private static IEnumerable<Row> Measure(Case measured, int rounds, TimeSpan duration, Random random)
    {
        Say(measured.Name);
        Contender[] contenders = measured.Contenders;
        Dictionary<Contender, Turn[]> turns = contenders.ToDictionary(static one => one, _ => new Turn[rounds]);
        for (int round = 0; round < rounds; round++)
        {
            // A fixed order, or a turn that begins with cold caches, would favor one of two equal builds.
            Contender[] order = [.. contenders];
            random.Shuffle(order);
            foreach (Contender contender in order)
            {
                if (round == 0)
                {
                    contender.Run(WarmUpTurn, settles: true);
                }

                turns[contender][round] = contender.Run(duration, settles: true);
            }
        }

        Array.ForEach(contenders, one => Console.Error.WriteLine(Describe(one, turns[one])));
        return contenders
            .Where(static one => one.IsOurs)
            .Select(ours => new Row(
                measured,
                ours.Server.Place,
                Median(turns[ours].Select(static turn => turn.Rate)),
                CostOf(turns[ours]),
                [.. contenders.Where(one => one.IsPeerOf(ours)).Select(peer => Compare(ours, peer))]
            ));

        Comparison Compare(Contender ours, Contender peer) =>
            new(
                peer.Name,
                Median(turns[ours].Zip(turns[peer], static (our, their) => our.Rate / their.Rate)),
                CostOf(turns[peer])
            );
    }

    // Shows each round, because rates that keep rising mean that the warm-up was too short.
    private static string Describe(Contender contender, Turn[] turns)
    {
        IEnumerable<string> rates = turns.Select(static turn => $"{turn.Rate:F0}");
        IEnumerable<string> costs = contender.Server.Processes.Select(
            (process, i) => $"{process.Name} {Median(turns.Select(turn => turn.Costs[i])):F1}"
        );
        return $"  {contender.Name} at the {contender.Server.Place}: {string.Join(' ', rates)} a second; "
            + $"µs: {string.Join(", ", costs)}, load {Median(turns.Select(static turn => turn.LoadCost)):F1}";
    }

    private static double CostOf(Turn[] turns) => Median(turns.Select(static turn => turn.Costs.Sum()));

    private static double Median(IEnumerable<double> numbers)
    {
        double[] sorted = [.. numbers.Order()];
        return (sorted[(sorted.Length - 1) / 2] + sorted[sorted.Length / 2]) / 2;
    }
}
