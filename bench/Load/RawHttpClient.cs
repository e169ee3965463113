using System.Buffers.Text;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Diststore.Load;

/// <summary>
/// A minimal HTTP/1.1 client with one connection, so that a benchmark measures the server. It reads responses with a
/// Content-Length or without a body, but no chunks.
/// </summary>
internal sealed class RawHttpClient : IDisposable
{
    private readonly Socket _socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)
    {
        NoDelay = true,
    };
    private readonly byte[] _buffer = new byte[64 * 1024];
    private Range _body;

    /// <summary>Connects.</summary>
    public RawHttpClient(string url)
    {
        var uri = new Uri(url);
        Host = uri.Authority;
        _socket.Connect(new IPEndPoint(IPAddress.Parse(uri.Host), uri.Port));
    }

    /// <summary>The address and port, as in the Host header.</summary>
    public string Host { get; }

    /// <summary>The body of the last response. It is valid until the next request.</summary>
    public ReadOnlySpan<byte> Body => _buffer.AsSpan(_body);

    /// <summary>Sends a request, reads the response and returns its status.</summary>
    public ValueTask<int> SendAsync(string method, string target, byte[] body)
    {
        string length = body.Length > 0 ? $"Content-Length: {body.Length}\r\n" : "";
        return SendAsync(
            (byte[])[.. Encoding.ASCII.GetBytes($"{method} {target} HTTP/1.1\r\nHost: {Host}\r\n{length}\r\n"), .. body]
        );
    }

    /// <summary>Sends a serialized request, reads the response and returns its status.</summary>
    public async ValueTask<int> SendAsync(ReadOnlyMemory<byte> request)
    {
        await _socket.SendAsync(request);
        int filled = 0;
        while (true)
        {
            if (filled == _buffer.Length)
            {
                throw new InvalidDataException($"a response is longer than {_buffer.Length} bytes");
            }

            int read = await _socket.ReceiveAsync(_buffer.AsMemory(filled));
            if (read == 0)
            {
                throw new IOException($"{Host} closed the connection");
            }

            filled += read;
            if (ParseResponse(_buffer.AsSpan(0, filled)) is { } status)
            {
                return status;
            }
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _socket.Dispose();

    // Returns the status, or null while the response is incomplete.
    private int? ParseResponse(ReadOnlySpan<byte> received)
    {
        int end = received.IndexOf("\r\n\r\n"u8);
        if (end < 0)
        {
            return null;
        }

        int length = 0;
        ReadOnlySpan<byte> head = received[..end];
        foreach (Range range in head.Split("\r\n"u8))
        {
            ReadOnlySpan<byte> line = head[range];
            if (Value(line, "Transfer-Encoding"u8).Length > 0)
            {
                throw new InvalidDataException("a response is chunked, which this client does not support");
            }

            if (Value(line, "Content-Length"u8) is { Length: > 0 } digits)
            {
                length = Number(digits);
            }
        }

        _body = (end + 4)..(end + 4 + length);
        return received.Length >= _body.End.Value ? Number(head["HTTP/1.1 ".Length..]) : null;
    }

    // Returns the value if the line is a header of that name, otherwise an empty span.
    private static ReadOnlySpan<byte> Value(ReadOnlySpan<byte> line, ReadOnlySpan<byte> name) =>
        line.Length > name.Length && line[name.Length] == ':' && Ascii.EqualsIgnoreCase(line[..name.Length], name)
            ? line[(name.Length + 1)..].Trim(" "u8)
            : [];

    private static int Number(ReadOnlySpan<byte> text) =>
        Utf8Parser.TryParse(text, out int number, out _)
            ? number
            : throw new InvalidDataException($"'{Encoding.ASCII.GetString(text)}' is not a number");
}
