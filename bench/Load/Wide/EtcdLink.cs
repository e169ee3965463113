using System.Buffers.Binary;
using System.Text;

namespace Diststore.Load.Wide;

/// <summary>
/// A connection to etcd's gRPC API. It writes the frames of HTTP/2 (RFC 9113) itself, because a client library would
/// take more of the shared processor than <see cref="HttpLink"/> does. A request must fit into one frame of 16 KiB.
/// </summary>
internal sealed class EtcdLink : Link
{
    public const int MaxValueBytes = 16_000;

    private const int HeaderBytes = 9;
    private const int StreamOffset = 5;
    private const byte Data = 0;
    private const byte Headers = 1;
    private const byte ResetStream = 3;
    private const byte Settings = 4;
    private const byte Ping = 6;
    private const byte GoAway = 7;
    private const byte WindowUpdate = 8;
    private const int EndStreamOrAck = 1;
    private const int EndHeaders = 4;

    private int _stream = -1;
    private bool _hasMessage;

    public EtcdLink(string address)
        : base(address)
    {
        // Both windows are 1 GiB, which lasts for a round.
        const string Window = "\u0040\0\0\0";
        const string InitialWindowSize = "\0\u0004";
        Send("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        Send(FrameOf(Settings, flags: 0, InitialWindowSize + Window) + FrameOf(WindowUpdate, flags: 0, Window));
    }

    public static Template Put(string key, string value) => Request("Put", Field(1, key) + Field(2, value));

    /// <summary>Returns a read of a key, or of a prefix that ends in a slash.</summary>
    public static Template Range(string key, bool isLinearizable)
    {
        const string Serializable = "\u0038\u0001"; // field 7 is true
        string end = key.EndsWith('/') ? Field(2, key[..^1] + "0") : "";
        return Request("Range", Field(1, key) + end + (isLinearizable ? "" : Serializable));
    }

    // A request has two frames, and both name its stream.
    protected override byte[] Frame(byte[] request)
    {
        _stream += 2;
        _hasMessage = false;
        BinaryPrimitives.WriteInt32BigEndian(request.AsSpan(StreamOffset), _stream);
        BinaryPrimitives.WriteInt32BigEndian(request.AsSpan(LengthOf(request) + StreamOffset), _stream);
        return request;
    }

    protected override int ReadPart(ReadOnlySpan<byte> input, ref int missing)
    {
        if (input.Length < HeaderBytes || input.Length < LengthOf(input))
        {
            return 0;
        }

        bool hasFlag = (input[4] & EndStreamOrAck) != 0;
        switch (input[3])
        {
            case Data:
                _hasMessage = true;
                break;
            case Headers when hasFlag && _hasMessage:
                missing--;
                break;
            case Settings when !hasFlag:
                Send(FrameOf(Settings, EndStreamOrAck, ""));
                break;
            case Ping when !hasFlag:
                Send(FrameOf(Ping, EndStreamOrAck, Encoding.Latin1.GetString(input[HeaderBytes..LengthOf(input)])));
                break;
            case Headers when hasFlag: // an error has no message
            case ResetStream or GoAway:
                throw new InvalidDataException($"etcd has refused a request, by a frame of type {input[3]}");
        }

        return LengthOf(input);
    }

    private static int LengthOf(ReadOnlySpan<byte> frame) =>
        HeaderBytes + (int)(BinaryPrimitives.ReadUInt32BigEndian(frame) >> 8);

    private static Template Request(string method, string message)
    {
        const string PostAndHttp = "\u0083\u0086"; // from the static table of HPACK (RFC 7541)
        string headers =
            PostAndHttp
            + Header(":path", $"/etcdserverpb.KV/{method}")
            + Header(":authority", "localhost")
            + Header("content-type", "application/grpc")
            + Header("te", "trailers");
        string body = $"\0\0{ThreeBytes(message.Length)}{message}";
        return new Template(FrameOf(Headers, EndHeaders, headers) + FrameOf(Data, EndStreamOrAck, body));
    }

    private static string Header(string name, string value) =>
        $"\0{(char)name.Length}{name}{(char)value.Length}{value}";

    // A field of Protocol Buffers with bytes.
    private static string Field(int number, string bytes)
    {
        int count = bytes.Length;
        string length = count < 0x80 ? $"{(char)count}" : $"{(char)(0x80 | (count & 0x7F))}{(char)(count >> 7)}";
        return $"{(char)((number << 3) | 2)}{length}{bytes}";
    }

    private static string FrameOf(byte type, int flags, string payload) =>
        $"{ThreeBytes(payload.Length)}{(char)type}{(char)flags}\0\0\0\0{payload}";

    private static string ThreeBytes(int number) => $"\0{(char)(number >> 8)}{(char)(number & 0xFF)}";

    private void Send(string bytes) => Socket.Send(Encoding.Latin1.GetBytes(bytes));
}
