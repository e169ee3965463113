using System.Diagnostics;
using System.Globalization;

namespace Diststore.Load;

/// <summary>Measures the throughput and latency of writes of new keys.</summary>
internal static class Posts
{
    /// <summary>Measures for <c>--seconds</c> after a warm-up.</summary>
    public static async Task<int> RunAsync(Arguments arguments)
    {
        int seconds = arguments.Number("seconds", 5),
            bytes = arguments.Number("bytes", 100);
        Func<string, int, PutRequest> createRequest = PutRequest.For(arguments.One("api"));
        var connections = new Connections(arguments);
        long start = Stopwatch.GetTimestamp() + (arguments.Number("warm-up", 1) * Stopwatch.Frequency);
        long end = start + (seconds * Stopwatch.Frequency);
        List<double> microseconds = [];
        await connections.RunAsync(async client =>
        {
            PutRequest request = createRequest(client.Host, bytes);
            List<double> own = [];
            for (long now = 0; now < end; )
            {
                long sent = Stopwatch.GetTimestamp();
                int status = await client.SendAsync(request.Of((ulong)Random.Shared.NextInt64()));
                now = Stopwatch.GetTimestamp();
                if (status is < 200 or > 299)
                {
                    connections.AddUnexpected(status);
                }
                else if (now >= start && now < end)
                {
                    own.Add(Stopwatch.GetElapsedTime(sent, now).TotalMicroseconds);
                }
            }

            lock (microseconds)
            {
                microseconds.AddRange(own);
            }
        });
        connections.Report();
        if (microseconds.Count == 0)
        {
            throw new InvalidDataException("no write was acknowledged");
        }

        microseconds.Sort();
        double median = microseconds[microseconds.Count / 2],
            p99 = microseconds[microseconds.Count * 99 / 100];
        double p999 = microseconds[(int)(microseconds.Count * 999L / 1000)];
        Console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{microseconds.Count / (double)seconds:0} {median:0} {p99:0} {p999:0} {connections.UnexpectedCount}"
            )
        );
        return 0;
    }
}
