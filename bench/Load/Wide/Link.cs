using System.Net;
using System.Net.Sockets;

namespace Diststore.Load.Wide;

/// <summary>A connection with one request under way. A subclass finds the ends of its replies.</summary>
internal abstract class Link : IDisposable
{
    private byte[] _buffer = new byte[32 << 10];
    private int _filled;
    private int _missingReplies;

    protected Link(string address)
    {
        Socket.Connect(IPEndPoint.Parse(address));
    }

    public Socket Socket { get; } =
        new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)
        {
            NoDelay = true,
            ReceiveTimeout = 30_000,
        };

    public bool IsWaiting => _missingReplies > 0;

    public void Send(Template request, Random random)
    {
        _missingReplies = request.Replies;
        Socket.Send(Frame(request.Next(random)));
    }

    /// <summary>Receives once. Returns true if this has completed the request's replies.</summary>
    /// <exception cref="InvalidDataException">A reply is an error, or says that a key is missing.</exception>
    public bool Receive()
    {
        if (_filled == _buffer.Length)
        {
            Array.Resize(ref _buffer, 2 * _buffer.Length);
        }

        bool wasWaiting = IsWaiting; // etcd also sends frames of its own
        int count = Socket.Receive(_buffer.AsSpan(_filled));
        if (count == 0)
        {
            throw new IOException("the server has closed the connection");
        }

        ReadOnlySpan<byte> rest = _buffer.AsSpan(0, _filled + count);
        while (ReadPart(rest, ref _missingReplies) is > 0 and int length)
        {
            rest = rest[length..];
        }

        rest.CopyTo(_buffer);
        _filled = rest.Length;
        return wasWaiting && !IsWaiting;
    }

    /// <summary>Sends a request, and waits for its replies.</summary>
    public void Call(Template request)
    {
        Send(request, Random.Shared);
        while (IsWaiting)
        {
            Receive();
        }
    }

    public void Dispose() => Socket.Dispose();

    /// <summary>Returns the bytes that carry a request.</summary>
    protected virtual byte[] Frame(byte[] request) => request;

    /// <summary>
    /// Reads the next part of a reply, and counts down the missing ones. Returns its length; 0 if it is incomplete.
    /// </summary>
    protected abstract int ReadPart(ReadOnlySpan<byte> input, ref int missing);
}
