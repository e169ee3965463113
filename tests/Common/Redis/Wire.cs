using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;

namespace Diststore.Tests.Common.Redis;

/// <summary>A client that shows the replies as they are. Each character of its texts is one byte.</summary>
internal sealed class Wire(TcpClient socket) : IDisposable
{
    private const char QuotedSpace = '\u2423';

    private Stream _stream = socket.GetStream();
    private StreamReader _reader = new(socket.GetStream(), Encoding.Latin1, detectEncodingFromByteOrderMarks: false);

    /// <summary>How long a reply may take to begin.</summary>
    public TimeSpan Timeout { get; set; } = Eventually.Timeout;

    public static async Task<Wire> ConnectAsync(int port, IPAddress? address = null)
    {
        var socket = new TcpClient { NoDelay = true };
        await socket.ConnectAsync(address ?? IPAddress.Loopback, port);
        return new Wire(socket);
    }

    /// <summary>Encodes a command whose arguments have single spaces between them.</summary>
    public static string Encode(string command) =>
        $"*{command.Count(' ') + 1}\r\n{string.Concat(command.Split(' ').Select(static argument => $"${argument.Length}\r\n{argument}\r\n"))}".Replace(
            QuotedSpace,
            ' '
        );

    /// <summary>Returns an argument that keeps its spaces.</summary>
    public static string Quote(string argument) => argument.Replace(' ', QuotedSpace);

    public async Task BeginTlsAsync(SslClientAuthenticationOptions options)
    {
        var tls = new SslStream(_stream);
        await tls.AuthenticateAsClientAsync(options);
        (_stream, _reader) = (tls, new StreamReader(tls, Encoding.Latin1, detectEncodingFromByteOrderMarks: false));
    }

    public async Task WriteAsync(string bytes) => await _stream.WriteAsync(Encoding.Latin1.GetBytes(bytes));

    public async Task<string> AskAsync(string command) => (await SendAsync(command))[0];

    /// <summary>Sends commands at once, and returns their replies.</summary>
    public async Task<string[]> SendAsync(params IEnumerable<string> commands)
    {
        Task writing = WriteAsync(string.Concat(commands.Select(Encode)));
        string[] replies = await ReadAsync(commands.Count());
        await writing;
        return replies;
    }

    /// <summary>Reads so many replies or pushes.</summary>
    public async Task<string[]> ReadAsync(int count)
    {
        var replies = new List<string>();
        while (replies.Count < count)
        {
            replies.Add(
                await ReadAsync() ?? throw new IOException($"closed after {string.Join(", ", replies.TakeLast(5))}")
            );
        }

        return [.. replies];
    }

    /// <summary>
    /// Reads a reply: a value alone, an array in brackets, all else with its first character. Returns null at the end.
    /// </summary>
    public async Task<string?> ReadAsync()
    {
        string? line;
        try
        {
            line = await _reader.ReadLineAsync().WaitAsync(Timeout);
        }
        catch (IOException)
        {
            return null; // the connection was reset
        }

        if (line is not ['$' or '=' or '*' or '%' or '~' or '>', not '-', ..])
        {
            return line;
        }

        int length = int.Parse(line.AsSpan(1), CultureInfo.InvariantCulture);
        if (line[0] is '$' or '=')
        {
            char[] value = new char[length + 2];
            await _reader.ReadBlockAsync(value);
            return new string(value, 0, length);
        }

        var elements = new List<string?>();
        while (elements.Count < (line[0] == '%' ? 2 : 1) * length)
        {
            elements.Add(await ReadAsync());
        }

        return $"{(line[0] == '*' ? "" : line[0])}[{string.Join(' ', elements)}]";
    }

    public void Dispose()
    {
        _reader.Dispose();
        socket.Dispose();
    }
}
