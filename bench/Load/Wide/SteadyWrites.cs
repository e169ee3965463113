using static Diststore.Load.Wide.Template;

namespace Diststore.Load.Wide;

/// <summary>Writes ever new keys at the primary for some minutes. Shows whether compactions keep up.</summary>
internal static class SteadyWrites
{
    private const int Connections = 50;

    public static int Run(Arguments arguments)
    {
        var inputs = new Inputs(arguments);
        Server primary = inputs.Ours("redis", "primary");
        int depth = arguments.Number("pipeline", 1);
        Write($"warm:{Below(inputs.FewKeys)}", TimeSpan.FromSeconds(arguments.Number("warm-up", 0)));

        Console.WriteLine("| minute | `SET` a second | µs of processor time | longest write, ms |");
        Console.WriteLine("| --- | --- | --- | --- |");
        List<Turn> minutes = [];
        while (minutes.Count < Math.Max(1, arguments.Number("minutes", 10)))
        {
            Turn turn = Write($"new:{NewName}", TimeSpan.FromMinutes(1));
            minutes.Add(turn);
            Console.WriteLine(
                $"| {minutes.Count} | {turn.Rate:N0} | {turn.Costs.Sum():F1} | {turn.Longest.TotalMilliseconds:N0} |"
            );
        }

        double last = minutes[^1].Rate / minutes[0].Rate;
        double slowest = minutes.Min(static turn => turn.Rate) / minutes[0].Rate;
        double longest = minutes.Max(static turn => turn.Longest.TotalMilliseconds);
        Console.WriteLine();
        Console.WriteLine($"The last minute has {last:F2} of the first one's rate, and the slowest has {slowest:F2}.");
        Console.WriteLine(
            $"The longest write took {longest:N0} ms. Target: 1,000, {(longest <= 1000 ? "met" : "missed")}."
        );
        return 0;

        Turn Write(string key, TimeSpan duration)
        {
            string[] set = ["SET", key, Letters(inputs.ValueSizes[0])];
            Template request = RespLink.Pipeline([.. Enumerable.Repeat(set, depth)]);
            var loop = new ClosedLoop(primary, request, Connections, inputs.Random) { Operations = depth };
            return new Contender(primary, loop.Run).Run(duration, settles: false);
        }
    }
}
