using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Diststore.Load;

/// <summary>
/// Measures the longest <c>INCR</c> and the longest <c>PUBLISH</c> of clients that stay connected. An error, a closed
/// connection or a wrong count ends the program.
/// </summary>
internal static class RedisPauses
{
    private const int Counters = 8;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(5); // between the commands of one client

    /// <summary>
    /// Sends commands until the end of standard input. For each input line, waits for the commands that are under way,
    /// and prints both times since the previous line, in milliseconds.
    /// </summary>
    public static async Task<int> RunAsync(Arguments arguments)
    {
        IPEndPoint server = IPEndPoint.Parse(arguments.One("server"));
        using var subscriber = new Connection(server);
        using var publisher = new Connection(server);
        Connection[] counters = [.. Enumerable.Range(0, Counters).Select(_ => new Connection(server))];
        await subscriber.SendAsync("SUBSCRIBE pauses");
        await subscriber.SkipToAsync(":1");

        while (true)
        {
            Task<string?> line = Task.Run(Console.ReadLine);
            Task<double> publishing = RepeatAsync(() => PublishAsync(publisher, subscriber), line);
            double[] increments = await Task.WhenAll(counters.Select(each => RepeatAsync(each.IncrementAsync, line)));
            double publish = await publishing;
            if (await line is null)
            {
                Array.ForEach(counters, static each => each.Dispose());
                return 0;
            }

            Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"{increments.Max():0} {publish:0}"));
        }
    }

    // Returns the longest time of the command in milliseconds.
    private static async Task<double> RepeatAsync(Func<Task> command, Task until)
    {
        double longest = 0;
        do
        {
            long began = Stopwatch.GetTimestamp();
            await command();
            longest = Math.Max(longest, Stopwatch.GetElapsedTime(began).TotalMilliseconds);
            await Task.Delay(Interval);
        } while (!until.IsCompleted);

        return longest;
    }

    // Ends when the publisher has its reply and the subscriber has the message.
    private static async Task PublishAsync(Connection publisher, Connection subscriber)
    {
        string message = $"{Guid.NewGuid():N}";
        await publisher.SendAsync($"PUBLISH pauses {message}");
        await publisher.ReadLineAsync();
        await subscriber.SkipToAsync(message);
    }

    private sealed class Connection : IDisposable
    {
        private readonly TcpClient _socket = new() { NoDelay = true };
        private readonly string _key = $"counter-{Guid.NewGuid():N}";
        private readonly StreamReader _reader;
        private int _count;

        public Connection(IPEndPoint server)
        {
            _socket.Connect(server);
            _reader = new StreamReader(_socket.GetStream());
        }

        public ValueTask SendAsync(string command) =>
            _socket.GetStream().WriteAsync(Encoding.ASCII.GetBytes(command + "\r\n"));

        public async Task<string> ReadLineAsync()
        {
            string line = await _reader.ReadLineAsync() ?? throw new IOException("the server closed a connection");
            return line.StartsWith('-') ? throw new InvalidDataException(line) : line;
        }

        public async Task SkipToAsync(string wanted)
        {
            string line;
            do
            {
                line = await ReadLineAsync();
            } while (line != wanted);
        }

        public async Task IncrementAsync()
        {
            _count++;
            await SendAsync($"INCR {_key}");
            string reply = await ReadLineAsync();
            if (reply != $":{_count}")
            {
                throw new InvalidDataException($"increment {_count} got {reply}");
            }
        }

        public void Dispose()
        {
            _reader.Dispose();
            _socket.Dispose();
        }
    }
}
