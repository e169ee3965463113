using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.RegularExpressions;

namespace Diststore.Load;

/// <summary>
/// Sends pipelines of Redis commands on many connections from one thread. Each connection has one pipeline under way.
/// The load costs little: a request is a template in which only the digits of some numbers change, and a reply is
/// compared with the expected bytes instead of being parsed.
/// </summary>
internal sealed class RedisLoad
{
    // In a request, this stands for a number below --keys: the next one in a fill, and otherwise a random one.
    private const string Number = "#########";

    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan ArrivalTick = TimeSpan.FromMilliseconds(1); // Select cannot wait for less

    private readonly List<Socket> _sockets;
    private readonly int _keys;
    private readonly bool _isFill;
    private readonly bool _isSkewed;
    private readonly int _depth;
    private readonly byte[] _request;
    private readonly int[] _numberOffsets;
    private readonly byte[] _expected;
    private readonly byte[] _buffer;
    private readonly int _arrivalsPerSecond; // 0 if each connection sends as soon as it has its reply
    private readonly List<double> _milliseconds = []; // of each pipeline
    private int _nextKey;

    private RedisLoad(Arguments arguments, string command, List<Socket> sockets)
    {
        _sockets = sockets;
        _keys = arguments.Number("keys", 1_000_000);
        _isFill = command == "fill";
        _isSkewed = arguments.Number("skewed", 0) == 1;
        _depth = arguments.Number("pipeline", 1);
        _arrivalsPerSecond = arguments.Number("arrivals", 0);

        (string[] words, string reply) = TemplateOf(command, valueBytes: arguments.Number("bytes", 100));
        string request = string.Concat(Enumerable.Repeat(Encode(words), _depth));
        string expected = string.Concat(Enumerable.Repeat(reply, _depth));
        if (arguments.Number("waitaof", 0) == 1)
        {
            request += Encode(["WAITAOF", "1", "1", "0"]);
            expected += "*2\r\n:1\r\n:1\r\n";
        }

        _request = Encoding.ASCII.GetBytes(request);
        _numberOffsets = [.. Regex.Matches(request, Number).Select(static match => match.Index)];
        _expected = Encoding.ASCII.GetBytes(expected);
        _buffer = new byte[_expected.Length];
    }

    /// <summary>Runs the load, and prints the commands per second.</summary>
    /// <exception cref="InvalidDataException">
    /// A reply is not the expected one, for example an error or a miss.
    /// </exception>
    public static int Run(Arguments arguments)
    {
        IPEndPoint[] servers = [.. arguments.One("server").Split(',').Select(IPEndPoint.Parse)];
        var duration = TimeSpan.FromSeconds(arguments.Number("seconds", 3));
        var sockets = new List<Socket>();
        try
        {
            for (int i = 0; i < arguments.Number("connections", 50); i++)
            {
                IPEndPoint server = servers[i % servers.Length];
                var socket = new Socket(server.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
                sockets.Add(socket);
                socket.Connect(server);
            }

            var load = new RedisLoad(arguments, arguments.One("command"), sockets);
            double rate = load.Measure(duration);
            string percentiles = arguments.Number("percentiles", 0) == 1 ? load.FormatPercentiles() : "";
            Console.WriteLine(rate.ToString("F0", CultureInfo.InvariantCulture) + percentiles);
            return 0;
        }
        finally
        {
            sockets.ForEach(static socket => socket.Dispose());
        }
    }

    private static string Encode(string[] words) =>
        $"*{words.Length}\r\n" + string.Concat(words.Select(static word => $"${word.Length}\r\n{word}\r\n"));

    // Returns the words of a command and its reply.
    private static (string[] Words, string Reply) TemplateOf(string command, int valueBytes)
    {
        const string Key = $"key:{Number}";
        string value = new('x', valueBytes);
        return command switch
        {
            "get" => (["GET", Key], $"${value.Length}\r\n{value}\r\n"),
            "set" => (["SET", Key, value], "+OK\r\n"),
            "fill" => (["SET", Key, value, "EX", "86400"], "+OK\r\n"),
            _ => throw new ArgumentException($"there is no command {command}"),
        };
    }

    private string FormatPercentiles()
    {
        _milliseconds.Sort();
        double median = _milliseconds[_milliseconds.Count / 2];
        double high = _milliseconds[(int)(_milliseconds.Count * 0.99)];
        return string.Create(CultureInfo.InvariantCulture, $" {median:F3} {high:F3}");
    }

    private double Measure(TimeSpan duration)
    {
        var clock = Stopwatch.StartNew();
        long commands = SendWhile(() => _isFill ? _nextKey < _keys : clock.Elapsed < duration);
        return commands / clock.Elapsed.TotalSeconds;
    }

    // Returns the number of commands sent, when all have their replies.
    private long SendWhile(Func<bool> condition)
    {
        long sent = 0;
        var clock = Stopwatch.StartNew();
        TimeSpan nextArrival = TimeSpan.Zero;
        var idle = new Stack<Socket>(_sockets); // as in a connection pool, the last one is used first

        // The connections that wait for a reply, with the number of its expected bytes that have arrived.
        var waiting = new Dictionary<Socket, (TimeSpan SentAt, int Bytes)>();
        void SendDuePipelines()
        {
            while (condition() && clock.Elapsed >= nextArrival && idle.TryPop(out Socket? socket))
            {
                waiting[socket] = (clock.Elapsed, Bytes: 0);
                Send(socket);
                sent += _depth;
                nextArrival += NextGap();
            }
        }

        var readable = new List<Socket>();
        while (waiting.Count > 0 || condition())
        {
            SendDuePipelines();
            bool waitsForReply = waiting.Count > 0 && (idle.Count == 0 || !condition());
            TimeSpan timeout = waitsForReply ? ReplyTimeout : ArrivalTick;
            readable.Clear();
            readable.AddRange(_sockets);
            Socket.Select(readable, checkWrite: null, checkError: null, timeout);
            if (readable.Count == 0 && waitsForReply)
            {
                throw new IOException($"no reply within {ReplyTimeout}");
            }

            foreach (Socket socket in readable)
            {
                (TimeSpan sentAt, int bytes) = waiting.GetValueOrDefault(socket); // an idle one has been closed
                bytes = Receive(socket, offset: bytes);
                waiting[socket] = (sentAt, bytes);
                if (bytes == _expected.Length)
                {
                    _milliseconds.Add((clock.Elapsed - sentAt).TotalMilliseconds);
                    waiting.Remove(socket);
                    idle.Push(socket);
                    SendDuePipelines();
                }
            }
        }

        return sent;
    }

    // Returns the time between two arrivals of a Poisson process.
    private TimeSpan NextGap() =>
        _arrivalsPerSecond == 0
            ? TimeSpan.Zero
            : TimeSpan.FromSeconds(-Math.Log(1 - Random.Shared.NextDouble()) / _arrivalsPerSecond);

    private int RandomNumber() => _isSkewed ? SkewedReads.NextRank(_keys) - 1 : Random.Shared.Next(_keys);

    private void Send(Socket socket)
    {
        for (int i = 0; i < _numberOffsets.Length; i++)
        {
            int number = _isFill ? (_nextKey + i) % _keys : RandomNumber();
            number.TryFormat(_request.AsSpan(_numberOffsets[i]), out _, "D9", CultureInfo.InvariantCulture);
        }

        _nextKey += _numberOffsets.Length;
        socket.Send(_request);
    }

    // Compares what has arrived with the expected reply from an offset on. Returns the next offset.
    private int Receive(Socket socket, int offset)
    {
        int count = socket.Receive(_buffer);
        if (count == 0)
        {
            throw new IOException("the server has closed the connection");
        }

        return _expected.AsSpan(offset).StartsWith(_buffer.AsSpan(0, count))
            ? offset + count
            : throw new InvalidDataException($"unexpected reply: {Encoding.ASCII.GetString(_buffer, 0, count)}");
    }
}
