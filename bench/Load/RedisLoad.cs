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

    // In an expected reply, this stands for any digits.
    private const char Digits = '#';

    private const int ElementsPerFill = 1000;

    // With --undo, the size of a collection changes by so many elements.
    private const int CommandsPerTurn = 500;

    private const string RateLimitScript =
        "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end return n";

    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan ArrivalTick = TimeSpan.FromMilliseconds(1); // Select cannot wait for less

    private readonly List<Socket> _sockets;
    private readonly int _keys;
    private readonly bool _isFill;
    private readonly bool _isSkewed;
    private readonly int _depth;
    private readonly byte[] _request;
    private readonly int[] _numberOffsets;
    private readonly int _numbersPerElement;
    private readonly byte[] _expected;
    private readonly byte[] _buffer;
    private readonly int _arrivalsPerSecond; // 0 if each connection sends as soon as it has its reply
    private readonly List<double> _milliseconds = []; // of each pipeline
    private int _nextKey;

    private RedisLoad(Arguments arguments, string command, List<Socket> sockets)
    {
        _sockets = sockets;
        _keys = arguments.Number("keys", 1_000_000);
        _isFill = command.StartsWith("fill", StringComparison.Ordinal);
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
        _numbersPerElement = Math.Max(1, _numberOffsets.Length / _depth / ElementsPerFill);
        _expected = Encoding.ASCII.GetBytes(expected);
        _buffer = new byte[_expected.Length + (expected.Count(Digits) * Number.Length)];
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
            double rate = arguments.All("undo") is [string undo]
                ? load.MeasureInTurnsWith(new RedisLoad(arguments, undo, sockets), duration)
                : load.Measure(duration);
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

    private static IEnumerable<string> Repeat(params string[] element) =>
        Enumerable.Repeat(element, ElementsPerFill).SelectMany(static words => words);

    // Returns the words of a command and its reply. The key of a collection has its size.
    private (string[] Words, string Reply) TemplateOf(string command, int valueBytes)
    {
        const string Key = $"key:{Number}";
        const string Integer = ":#\r\n";
        string value = new('x', valueBytes);
        string numbered = Number.PadRight(valueBytes, 'x');
        string bulk = $"${value.Length}\r\n{value}\r\n";
        string element = $"${numbered.Length}\r\n{Digits}{numbered[Number.Length..]}\r\n";
        string list = $"list:{_keys}";
        string hash = $"hash:{_keys}";
        string sorted = $"sorted:{_keys}";
        return command switch
        {
            "get" => (["GET", Key], bulk),
            "set" => (["SET", Key, value], "+OK\r\n"),
            "fill" => (["SET", Key, value, "EX", "86400"], "+OK\r\n"),
            "limit" => (["EVALSHA", LoadScript(), "1", "limit", "60000"], Integer),
            "lpush" => (["LPUSH", list, numbered], Integer),
            "rpop" => (["RPOP", list], element),
            "lrange" => (
                ["LRANGE", list, $"{_keys / 2}", $"{(_keys / 2) + 9}"],
                "*10\r\n" + string.Concat(Enumerable.Repeat(element, 10))
            ),
            "hset" => (["HSET", hash, Key, numbered], ":0\r\n"),
            "zadd" => (["ZADD", sorted, Number, Key], ":0\r\n"),
            "zrank" => (["ZRANK", sorted, Key], Integer),
            "zscore" => (["ZSCORE", sorted, Key], "$#\r\n#\r\n"),
            "fill-list" => (["LPUSH", list, .. Repeat(numbered)], Integer),
            "fill-hash" => (["HSET", hash, .. Repeat(Key, numbered)], Integer),
            "fill-sorted" => (["ZADD", sorted, .. Repeat(Number, Key)], Integer),
            _ => throw new ArgumentException($"there is no command {command}"),
        };
    }

    // Returns the digest of the rate limit's script.
    private string LoadScript()
    {
        using var stream = new NetworkStream(_sockets[0], ownsSocket: false);
        using var reader = new StreamReader(stream);
        stream.Write(Encoding.ASCII.GetBytes(Encode(["SCRIPT", "LOAD", RateLimitScript])));
        string? header = reader.ReadLine();
        if (header != "$40")
        {
            throw new InvalidDataException($"unexpected reply: {header}");
        }

        return reader.ReadLine()!;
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
        long commands = SendWhile(_ => _isFill ? _nextKey < _keys : clock.Elapsed < duration);
        return commands / clock.Elapsed.TotalSeconds;
    }

    private double MeasureInTurnsWith(RedisLoad undo, TimeSpan duration)
    {
        var clock = Stopwatch.StartNew();
        var measured = new Stopwatch();
        long commands = 0;
        while (clock.Elapsed < duration)
        {
            measured.Start();
            commands += SendWhile(static sent => sent < CommandsPerTurn);
            measured.Stop();
            undo.SendWhile(static sent => sent < CommandsPerTurn);
        }

        return commands / measured.Elapsed.TotalSeconds;
    }

    // The condition gets the number of commands sent. Returns that number when all have their replies.
    private long SendWhile(Func<long, bool> condition)
    {
        long sent = 0;
        var clock = Stopwatch.StartNew();
        TimeSpan nextArrival = TimeSpan.Zero;
        var idle = new Stack<Socket>(_sockets); // as in a connection pool, the last one is used first

        // The connections that wait for a reply, with the number of its expected bytes that have arrived.
        var waiting = new Dictionary<Socket, (TimeSpan SentAt, int Bytes)>();
        void SendDuePipelines()
        {
            while (condition(sent) && clock.Elapsed >= nextArrival && idle.TryPop(out Socket? socket))
            {
                waiting[socket] = (clock.Elapsed, Bytes: 0);
                Send(socket);
                sent += _depth;
                nextArrival += NextGap();
            }
        }

        var readable = new List<Socket>();
        while (waiting.Count > 0 || condition(sent))
        {
            SendDuePipelines();
            bool waitsForReply = waiting.Count > 0 && (idle.Count == 0 || !condition(sent));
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
            int number = _isFill ? (_nextKey + (i / _numbersPerElement)) % _keys : RandomNumber();
            number.TryFormat(_request.AsSpan(_numberOffsets[i]), out _, "D9", CultureInfo.InvariantCulture);
        }

        _nextKey += _numberOffsets.Length / _numbersPerElement;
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

        ReadOnlySpan<byte> rest = _buffer.AsSpan(0, count);
        while (true)
        {
            int same = rest.CommonPrefixLength(_expected.AsSpan(offset));
            offset += same;
            rest = rest[same..];
            if (rest.IsEmpty)
            {
                return offset;
            }

            if (offset == _expected.Length || _expected[offset] != Digits)
            {
                throw new InvalidDataException($"unexpected reply: {Encoding.ASCII.GetString(_buffer, 0, count)}");
            }

            rest = rest.TrimStart("0123456789"u8);
            if (!rest.IsEmpty)
            {
                offset++;
            }
        }
    }
}
