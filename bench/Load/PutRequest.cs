using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace Diststore.Load;

/// <summary>
/// A reusable buffer with a request that stores a numbered entry. Only key and value change between requests.
/// </summary>
internal sealed class PutRequest
{
    private const string KeyPlaceholder = "{key}",
        ValuePlaceholder = "{value}",
        LengthPlaceholder = "{length}";

    private readonly byte[] _request;
    private readonly bool _isBase64;
    private readonly int _keyAt;
    private readonly int _valueAt;
    private readonly byte[] _key = new byte[NumberedEntry.KeyBytes];
    private readonly byte[] _value;

    private PutRequest(string head, string body, int valueBytes, bool isBase64)
    {
        _isBase64 = isBase64;
        _value = new byte[valueBytes];
        string key = new('k', Encoded(_key.Length)),
            value = new('v', Encoded(valueBytes));
        body = body.Replace(KeyPlaceholder, key, StringComparison.Ordinal)
            .Replace(ValuePlaceholder, value, StringComparison.Ordinal);
        head = head.Replace(
                LengthPlaceholder,
                body.Length.ToString(CultureInfo.InvariantCulture),
                StringComparison.Ordinal
            )
            .Replace(KeyPlaceholder, key, StringComparison.Ordinal);
        _request = Encoding.ASCII.GetBytes(head + body);
        _keyAt = (head + body).IndexOf(key, StringComparison.Ordinal);
        _valueAt = head.Length + body.IndexOf(value, StringComparison.Ordinal);
    }

    /// <summary>Returns the factory for an API. It takes the host and the length of the values in bytes.</summary>
    public static Func<string, int, PutRequest> For(string api) =>
        api switch
        {
            "v1" => V1,
            "etcd" => Etcd,
            _ => throw new ArgumentException($"--api takes v1 or etcd, not {api}"),
        };

    /// <summary>Creates a request for Diststore's own API.</summary>
    public static PutRequest V1(string host, int valueBytes) =>
        new(
            $"PUT /v1/kv/{KeyPlaceholder} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {LengthPlaceholder}\r\n\r\n",
            ValuePlaceholder,
            valueBytes,
            isBase64: false
        );

    /// <summary>Creates a request for etcd's JSON gateway, which takes keys and values in Base64.</summary>
    public static PutRequest Etcd(string host, int valueBytes) =>
        new(
            $"POST /v3/kv/put HTTP/1.1\r\nHost: {host}\r\nContent-Type: application/json\r\nContent-Length: {LengthPlaceholder}\r\n\r\n",
            $$"""{"key":"{{KeyPlaceholder}}","value":"{{ValuePlaceholder}}"}""",
            valueBytes,
            isBase64: true
        );

    /// <summary>Returns the request that stores an entry. It is valid until the next call.</summary>
    public ReadOnlyMemory<byte> Of(ulong number)
    {
        NumberedEntry.WriteKey(number, _key);
        NumberedEntry.WriteValue(number, _value);
        Put(_key, _keyAt);
        Put(_value, _valueAt);
        return _request;
    }

    private int Encoded(int length) => _isBase64 ? Base64.GetMaxEncodedToUtf8Length(length) : length;

    private void Put(byte[] bytes, int at)
    {
        if (_isBase64)
        {
            Base64.EncodeToUtf8(bytes, _request.AsSpan(at), out _, out _);
        }
        else
        {
            bytes.CopyTo(_request, at);
        }
    }
}
