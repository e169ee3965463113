using System.Security.Cryptography;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>
/// Encrypts and authenticates the datagrams of <see cref="DatagramCodec"/> with a cluster key. Thread-safe.
/// <code>
/// header 22 | if there is a body: IV 16, AES-256-CBC of the body with PKCS7 | HMAC 16
/// </code>
/// The HMAC is HMAC-SHA256 over all preceding bytes, truncated (RFC 2104, section 5). Each of the two keys comes from
/// the cluster key by HKDF (RFC 5869). Replays are possible, but datagrams are hints, so a repeated one is harmless.
/// </summary>
/// <remarks>
/// AES-GCM would need nonces that never repeat. Random ones reach their limit within a day, and a counter begins again
/// after a restart.
/// </remarks>
internal sealed class DatagramCipher(ReadOnlyMemory<byte> clusterKey)
{
    /// <summary>The maximum size of a sealed datagram in bytes. Common networks carry it in one packet.</summary>
    public const int MaxBytes = 1200;

    private const int HeaderBytes = DatagramCodec.HeaderBytes;
    private const int IvBytes = 16;
    private const int MacBytes = 16;
    private const int KeyBytes = 32;

    private readonly byte[] _encryptionKey = Derive(clusterKey.Span, "datagram/encryption"u8);
    private readonly byte[] _macKey = Derive(clusterKey.Span, "datagram/authentication"u8);

    /// <summary>Returns the sealed datagram, in a <paramref name="buffer"/> of <see cref="MaxBytes"/>.</summary>
    public ReadOnlySpan<byte> Seal(ReadOnlySpan<byte> plain, Span<byte> buffer)
    {
        plain[..HeaderBytes].CopyTo(buffer);
        int length = HeaderBytes;
        if (plain.Length > HeaderBytes)
        {
            // CBC needs an IV that cannot be predicted, so the node's own random source would not do.
            Span<byte> iv = buffer.Slice(HeaderBytes, IvBytes);
            RandomNumberGenerator.Fill(iv);
            length += IvBytes;
            using Aes aes = CreateAes();
            length += aes.EncryptCbc(plain[HeaderBytes..], iv, buffer[length..]);
        }

        ComputeMac(buffer[..length], buffer[length..]);
        return buffer[..(length + MacBytes)];
    }

    /// <summary>
    /// Verifies the HMAC, and only then decrypts. Returns the plain datagram, in a <paramref name="buffer"/> of
    /// <see cref="MaxBytes"/>. Returns no bytes unless the datagram was sealed with this key. Never throws.
    /// </summary>
    public ReadOnlySpan<byte> Open(ReadOnlySpan<byte> datagram, Span<byte> buffer)
    {
        if (datagram.Length is < HeaderBytes + MacBytes or > MaxBytes || !HasValidMac(datagram))
        {
            return [];
        }

        datagram[..HeaderBytes].CopyTo(buffer);
        ReadOnlySpan<byte> body = datagram[HeaderBytes..^MacBytes];
        if (body.Length <= IvBytes)
        {
            return body.IsEmpty ? buffer[..HeaderBytes] : [];
        }

        try
        {
            using Aes aes = CreateAes();
            int bodyBytes = aes.DecryptCbc(body[IvBytes..], body[..IvBytes], buffer[HeaderBytes..]);
            return buffer[..(HeaderBytes + bodyBytes)];
        }
        catch (CryptographicException)
        {
            return []; // a sender with the cluster key has used a wrong length or padding
        }
    }

    private static byte[] Derive(ReadOnlySpan<byte> clusterKey, ReadOnlySpan<byte> purpose)
    {
        byte[] key = new byte[KeyBytes];
        HKDF.DeriveKey(HashAlgorithmName.SHA256, clusterKey, key, salt: [], info: purpose);
        return key;
    }

    // An Aes is not thread-safe, so each datagram gets its own.
    private Aes CreateAes()
    {
        var aes = Aes.Create();
        aes.SetKey(_encryptionKey);
        return aes;
    }

    // The comparison takes constant time, so that an attacker cannot guess a valid HMAC byte by byte.
    private bool HasValidMac(ReadOnlySpan<byte> datagram)
    {
        Span<byte> expected = stackalloc byte[MacBytes];
        ComputeMac(datagram[..^MacBytes], expected);
        return CryptographicOperations.FixedTimeEquals(expected, datagram[^MacBytes..]);
    }

    private void ComputeMac(ReadOnlySpan<byte> message, Span<byte> destination)
    {
        Span<byte> hash = stackalloc byte[HMACSHA256.HashSizeInBytes];
        HMACSHA256.HashData(_macKey, message, hash);
        hash[..MacBytes].CopyTo(destination);
    }
}
