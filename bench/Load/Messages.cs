using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;
using System.Text;

namespace Diststore.Load;

/// <summary>Measures the delay from PUBLISH to receipt. Each message is the timestamp of its PUBLISH.</summary>
internal static class Messages
{
    private const int Publishers = 10;
    private const int Subscribers = 100;
    private const int Channels = 10;
    private const int LinesOfConfirmation = 6;

    /// <summary>Spreads the clients over the hosts. The first second only warms up. Fails if a message is refused or lost.</summary>
    public static async Task<int> RunAsync(Arguments arguments)
    {
        (string[] hosts, int port) = (arguments.One("hosts").Split(','), arguments.Number("port", 6379));
        int perSecond = arguments.Number("rate", 1000) / Publishers, count = perSecond * (arguments.Number("seconds", 10) + 1) / Channels * Channels;
        var period = TimeSpan.FromSeconds(1.0 / perSecond);
        StreamReader Connect(int number) => new(new TcpClient(hosts[number % hosts.Length], port) { NoDelay = true }.GetStream());
        static ValueTask SendAsync(StreamReader client, string command) => client.BaseStream.WriteAsync(Encoding.ASCII.GetBytes($"{command}\r\n"));

        var receiving = new List<Task<List<double>>>();
        for (int i = 0; i < Subscribers; i++)
        {
            StreamReader subscriber = Connect(i / Channels);
            await SendAsync(subscriber, $"SUBSCRIBE {i % Channels}");
            for (int line = 0; line < LinesOfConfirmation; line++)
            {
                await ReadLineAsync(subscriber);
            }

            receiving.Add(ReceiveAsync(subscriber, count * Publishers / Channels));
        }

        var clock = Stopwatch.StartNew();
        await Task.WhenAll(Enumerable.Range(0, Publishers).Select(async number =>
        {
            using StreamReader publisher = Connect(number);
            for (int i = 0; i < count; i++)
            {
                TimeSpan early = (period * (i + ((double)number / Publishers))) - clock.Elapsed;
                await Task.Delay(early > TimeSpan.Zero ? early : TimeSpan.Zero);
                await SendAsync(publisher, $"PUBLISH {(number + i) % Channels} t{Stopwatch.GetTimestamp()}");
                await ReadLineAsync(publisher);
            }
        }));
        double rate = count * Publishers / clock.Elapsed.TotalSeconds;
        double[] delays = [.. (await Task.WhenAll(receiving).WaitAsync(TimeSpan.FromMinutes(1))).SelectMany(one => one.Skip(perSecond)).Order()];
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"{rate:0} {delays[delays.Length / 2]:0} {delays[delays.Length / 100 * 99]:0}"));
        return 0;
    }

    // Returns the delays in microseconds.
    private static async Task<List<double>> ReceiveAsync(StreamReader subscriber, int count)
    {
        List<double> delays = [];
        while (delays.Count < count)
        {
            if (await ReadLineAsync(subscriber) is ['t', .. string sent])
            {
                delays.Add(Stopwatch.GetElapsedTime(long.Parse(sent, CultureInfo.InvariantCulture)).TotalMicroseconds);
            }
        }

        subscriber.Dispose();
        return delays;
    }

    private static async ValueTask<string> ReadLineAsync(StreamReader client) => await client.ReadLineAsync() switch
    {
        null => throw new IOException("the server has closed a connection"),
        ['-', .. string error] => throw new InvalidDataException(error),
        string line => line,
    };
}
