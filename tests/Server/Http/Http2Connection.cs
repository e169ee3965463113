using System.Buffers.Binary;
using System.Net.Security;
using System.Text;

namespace Diststore.Server.Tests.Http;

/// <summary>
/// A connection that speaks HTTP/2 frame by frame, for requests that no client sends (RFC 9113, RFC 7541).
/// </summary>
internal sealed class Http2Connection(SslStream stream) : IDisposable
{
    private const byte Headers = 1;
    private const byte Settings = 4;
    private const byte Continuation = 9;
    private const byte EndStream = 1;
    private const byte EndHeaders = 4;

    private int _lastId = -1;

    /// <summary>
    /// Begins the connection. Returns the server's settings by their numbers. The server can send only
    /// <paramref name="window"/> bytes of each response.
    /// </summary>
    public async Task<Dictionary<int, uint>> BeginAsync(ushort window = ushort.MaxValue)
    {
        // Without a table for header compression, GetAsync returns readable text.
        byte[] settings = [0, 1, 0, 0, 0, 0, 0, 4, 0, 0, (byte)(window >> 8), (byte)window];
        await stream.WriteAsync((byte[])[.. "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8, .. Frame(Settings, 0, 0, settings)]);
        (byte type, int _, byte[] payload) = await ReadAsync();
        Assert.Equal(Settings, type);
        return payload
            .Chunk(6)
            .ToDictionary(
                static setting => (int)BinaryPrimitives.ReadUInt16BigEndian(setting),
                static setting => BinaryPrimitives.ReadUInt32BigEndian(setting.AsSpan(2))
            );
    }

    /// <summary>Sends a GET with these header fields. Returns those of the response, encoded.</summary>
    public async Task<string> GetAsync(string path, params (string Name, string Value)[] fields)
    {
        _lastId += 2;
        byte[] first = [.. Field(":method", "GET"), .. Field(":scheme", "https"), .. Field(":path", path)];
        byte[] rest = [.. fields.SelectMany(static field => Field(field.Name, field.Value))];
        await stream.WriteAsync(Frame(Headers, EndStream, _lastId, first));
        foreach (byte[] part in rest.Chunk(16_000))
        {
            await stream.WriteAsync(Frame(Continuation, 0, _lastId, part));
        }

        await stream.WriteAsync(Frame(Continuation, EndHeaders, _lastId, []));
        while (true)
        {
            (byte type, int id, byte[] payload) = await ReadAsync();
            if (type == Headers && id == _lastId)
            {
                return Encoding.Latin1.GetString(payload);
            }
        }
    }

    public void Dispose() => stream.Dispose();

    private static byte[] Frame(byte type, byte flags, int id, byte[] payload) =>
        [
            0,
            (byte)(payload.Length >> 8),
            (byte)payload.Length,
            type,
            flags,
            0,
            0,
            (byte)(id >> 8),
            (byte)id,
            .. payload,
        ];

    // A literal field without indexing and without Huffman's code.
    private static byte[] Field(string name, string value) => [0, .. Text(name), .. Text(value)];

    private static byte[] Text(string text)
    {
        const int Prefix = 127;
        int rest = text.Length - Prefix;
        byte[] length = rest < 0 ? [(byte)text.Length] : [Prefix, (byte)((rest & Prefix) | 128), (byte)(rest >> 7)];
        return [.. length, .. Encoding.ASCII.GetBytes(text)];
    }

    private async Task<(byte Type, int Id, byte[] Payload)> ReadAsync()
    {
        using var deadline = new CancellationTokenSource(TlsClients.Deadline);
        byte[] head = new byte[9];
        await stream.ReadExactlyAsync(head, deadline.Token);
        byte[] payload = new byte[(head[0] << 16) | BinaryPrimitives.ReadUInt16BigEndian(head.AsSpan(1))];
        await stream.ReadExactlyAsync(payload, deadline.Token);
        return (head[3], BinaryPrimitives.ReadInt32BigEndian(head.AsSpan(5)), payload);
    }
}
