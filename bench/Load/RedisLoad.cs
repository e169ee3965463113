using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Diststore.Load;

/// <summary>
/// Sends pipelines of Redis commands on many connections from one thread. Each connection has one pipeline under way.
/// The load costs little: a request is a template in which only the digits of the keys change, and a reply is compared
/// with the expected bytes instead of being parsed.
/// </summary>
internal sealed class RedisLoad
{
    private const string KeyPrefix = "key:";
    private const int KeyDigits = 9;
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(30);

    private readonly int _keys;
    private readonly bool _isFill;
    private readonly int _depth;
    private readonly byte[] _request;
    private readonly List<int> _digitOffsets = [];
    private readonly byte[] _expected;
    private readonly byte[] _buffer;
    private int _nextKey;

    private RedisLoad(Arguments arguments)
    {
        string command = arguments.One("command");
        _keys = arguments.Number("keys", 1_000_000);
        _isFill = command == "fill";
        _depth = arguments.Number("pipeline", 1);

        string value = new('x', arguments.Number("bytes", 100));
        string key = KeyPrefix + new string('0', KeyDigits);
        (string[] words, string reply) = command switch
        {
            "get" => (new[] { "GET", key }, $"${value.Length}\r\n{value}\r\n"),
            "set" => (["SET", key, value], "+OK\r\n"),
            "fill" => (["SET", key, value, "EX", "86400"], "+OK\r\n"),
            _ => throw new ArgumentException($"--command takes get, set or fill, not {command}"),
        };

        var request = new StringBuilder();
        var expected = new StringBuilder();
        string encoded = Encode(words);
        for (int i = 0; i < _depth; i++)
        {
            _digitOffsets.Add(request.Length + encoded.IndexOf(key, StringComparison.Ordinal) + KeyPrefix.Length);
            request.Append(encoded);
            expected.Append(reply);
        }

        if (arguments.Number("waitaof", 0) == 1)
        {
            request.Append(Encode(["WAITAOF", "1", "1", "0"]));
            expected.Append("*2\r\n:1\r\n:1\r\n");
        }

        _request = Encoding.ASCII.GetBytes(request.ToString());
        _expected = Encoding.ASCII.GetBytes(expected.ToString());
        _buffer = new byte[_expected.Length];
    }

    /// <summary>Runs the load, and prints the commands per second.</summary>
    /// <exception cref="InvalidDataException">
    /// A reply is not the expected one, for example an error or a miss.
    /// </exception>
    public static int Run(Arguments arguments)
    {
        var load = new RedisLoad(arguments);
        var server = IPEndPoint.Parse(arguments.One("server"));
        var duration = TimeSpan.FromSeconds(arguments.Number("seconds", 3));
        var sockets = new List<Socket>();
        try
        {
            for (int i = 0; i < arguments.Number("connections", 50); i++)
            {
                var socket = new Socket(server.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
                sockets.Add(socket);
                socket.Connect(server);
            }

            Console.WriteLine(load.Measure(sockets, duration).ToString("F0", CultureInfo.InvariantCulture));
            return 0;
        }
        finally
        {
            sockets.ForEach(static socket => socket.Dispose());
        }
    }

    private static string Encode(string[] words) =>
        $"*{words.Length}\r\n" + string.Concat(words.Select(static word => $"${word.Length}\r\n{word}\r\n"));

    private double Measure(List<Socket> sockets, TimeSpan duration)
    {
        var clock = Stopwatch.StartNew();
        long commands = 0;

        // The connections that wait for a reply, with the number of its bytes that have arrived.
        Dictionary<Socket, int> waiting = sockets.ToDictionary(static socket => socket, static _ => 0);
        sockets.ForEach(Send);
        var readable = new List<Socket>();
        while (waiting.Count > 0)
        {
            readable.Clear();
            readable.AddRange(waiting.Keys);
            Socket.Select(readable, checkWrite: null, checkError: null, ReplyTimeout);
            if (readable.Count == 0)
            {
                throw new IOException($"no reply within {ReplyTimeout}");
            }

            foreach (Socket socket in readable)
            {
                waiting[socket] += Receive(socket, offset: waiting[socket]);
                if (waiting[socket] < _expected.Length)
                {
                    continue;
                }

                commands += _depth;
                bool isDone = _isFill ? _nextKey >= _keys : clock.Elapsed >= duration;
                if (isDone)
                {
                    waiting.Remove(socket);
                }
                else
                {
                    waiting[socket] = 0;
                    Send(socket);
                }
            }
        }

        return commands / clock.Elapsed.TotalSeconds;
    }

    private void Send(Socket socket)
    {
        foreach (int offset in _digitOffsets)
        {
            int key = _isFill ? _nextKey % _keys : Random.Shared.Next(_keys);
            _nextKey++;
            key.TryFormat(_request.AsSpan(offset, KeyDigits), out _, "D9", CultureInfo.InvariantCulture);
        }

        socket.Send(_request);
    }

    private int Receive(Socket socket, int offset)
    {
        int count = socket.Receive(_buffer.AsSpan(offset));
        if (count == 0)
        {
            throw new IOException("the server has closed the connection");
        }

        Span<byte> received = _buffer.AsSpan(offset, count);
        if (!received.SequenceEqual(_expected.AsSpan(offset, count)))
        {
            throw new InvalidDataException($"unexpected reply: {Encoding.ASCII.GetString(received)}");
        }

        return count;
    }
}
