using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Client;

namespace Diststore.Load;

/// <summary>
/// Reads keys at a local cache port while they are written, and checks each value. The keys are counters, so a value
/// tells how old it is.
/// </summary>
internal sealed class HotKeys(int keys, int writesPerPipeline)
{
    private const int ReadsPerSecond = 2000;
    private const int ReadsPerWrite = 20;
    private const int ReadsPerOwnWrite = 5000;

    private static readonly TimeSpan StalenessBound = TimeSpan.FromSeconds(1);

    private readonly ConcurrentQueue<(int Key, long Value, long AcknowledgedAt)> _recentWrites = new();
    private readonly long[] _minValues = new long[keys]; // the reader's thread only
    private volatile int _reads;
    private volatile bool _hasEnded;

    /// <summary>Runs the load, and prints the writes per second.</summary>
    /// <exception cref="InvalidDataException">A read went backwards, lacked an own write, or was too old.</exception>
    public static async Task<int> RunAsync(Arguments arguments)
    {
        using var reader = new Counters(arguments.One("server"));
        using var writer = new Counters(arguments.One("primary"));
        var load = new HotKeys(arguments.Number("keys", 2000), arguments.Number("pipeline", 16));
        int seconds = arguments.Number("seconds", 10);
        string kind = arguments.One("writes");
        Task<long> writing = Task.Run(() => kind == "hottest" ? load.WriteHottest(writer) : load.Write(writer, kind));
        try
        {
            load.Read(reader, TimeSpan.FromSeconds(seconds));
        }
        finally
        {
            load._hasEnded = true;
        }

        Console.WriteLine(await writing / seconds);
        return 0;
    }

    /// <summary>Reads unchanged keys as fast as one session can, beside its own writes.</summary>
    public static async Task<int> RunSessionAsync(Arguments arguments)
    {
        const int Keys = 100;
        const int WritesPerSecond = 10;
        using var client = new DiststoreClient(arguments.One("get"));
        DiststoreClient session = client.StartSession();
        var clock = Stopwatch.StartNew();
        int writes = 0;
        while (clock.Elapsed.TotalSeconds < arguments.Number("seconds", 10))
        {
            if (writes < clock.Elapsed.TotalSeconds * WritesPerSecond)
            {
                await session.PutAsync("session", new byte[100]);
                writes++;
            }

            string key = NameOf(Random.Shared.Next(Keys));
            _ = await session.GetAsync(key) ?? throw new InvalidDataException($"{key} is missing");
        }

        return 0;
    }

    private static string NameOf(int key) => $"key:{key:D9}";

    private void Read(Counters server, TimeSpan duration)
    {
        var clock = Stopwatch.StartNew();
        while (clock.Elapsed < duration)
        {
            if (_reads >= clock.Elapsed.TotalSeconds * ReadsPerSecond)
            {
                Thread.Sleep(1);
                continue;
            }

            int key = SkewedReads.NextRank(keys) - 1;
            if (_reads % ReadsPerOwnWrite == 0)
            {
                _minValues[key] = server.Increment(key, times: 1);
            }

            RequireOldWrites();
            long value = server.Get(key);
            if (value < _minValues[key])
            {
                throw new InvalidDataException($"{NameOf(key)} is {value}, but must be at least {_minValues[key]}");
            }

            _minValues[key] = value;
            _reads++;
        }
    }

    // A read must show each write that was acknowledged longer ago than the bound.
    private void RequireOldWrites()
    {
        while (_recentWrites.TryPeek(out var write) && Stopwatch.GetElapsedTime(write.AcknowledgedAt) > StalenessBound)
        {
            _minValues[write.Key] = Math.Max(_minValues[write.Key], write.Value);
            _recentWrites.TryDequeue(out _);
        }
    }

    // Returns the number of writes.
    private long Write(Counters primary, string kind)
    {
        long writes = 0;
        while (!_hasEnded)
        {
            if (writes >= _reads / ReadsPerWrite)
            {
                Thread.Sleep(1);
                continue;
            }

            int key = kind == "zipf" ? SkewedReads.NextRank(keys) - 1 : Random.Shared.Next(keys);
            _recentWrites.Enqueue((key, primary.Increment(key, times: 1), Stopwatch.GetTimestamp()));
            writes++;
        }

        return writes;
    }

    private long WriteHottest(Counters primary)
    {
        long writes = 0;
        while (!_hasEnded)
        {
            _recentWrites.Enqueue((0, primary.Increment(key: 0, writesPerPipeline), Stopwatch.GetTimestamp()));
            writes += writesPerPipeline;
        }

        return writes;
    }

    // A blocking connection. Timers are too coarse to pace the load, so each connection has a thread.
    private sealed class Counters : IDisposable
    {
        private readonly TcpClient _socket = new() { NoDelay = true, ReceiveTimeout = 30_000 };
        private readonly StreamReader _replies;

        public Counters(string server)
        {
            _socket.Connect(IPEndPoint.Parse(server));
            _replies = new StreamReader(_socket.GetStream());
        }

        public long Get(int key)
        {
            Send($"GET {NameOf(key)}\r\n");
            return ReadNumber(prefix: "$") < 0 ? -1 : ReadNumber(prefix: "");
        }

        /// <summary>Returns the last value.</summary>
        public long Increment(int key, int times)
        {
            Send(string.Concat(Enumerable.Repeat($"INCR {NameOf(key)}\r\n", times)));
            return Enumerable.Range(0, times).Max(_ => ReadNumber(prefix: ":"));
        }

        public void Dispose()
        {
            _replies.Dispose();
            _socket.Dispose();
        }

        private void Send(string commands) => _socket.GetStream().Write(Encoding.ASCII.GetBytes(commands));

        private long ReadNumber(string prefix)
        {
            string line = _replies.ReadLine() ?? throw new IOException("the server has closed the connection");
            if (!line.StartsWith(prefix, StringComparison.Ordinal))
            {
                throw new InvalidDataException($"unexpected reply: {line}");
            }

            return long.Parse(line.AsSpan(prefix.Length), CultureInfo.InvariantCulture);
        }
    }
}
