using System.Buffers;
using System.Buffers.Binary;

namespace Diststore.Server.Connections.Tls;

/// <summary>
/// Checks the first message of a TLS client (RFC 8446, section 4.1.2). The client chooses the group of the key
/// exchange, and a finite-field group costs OpenSSL up to 250 times as much as an elliptic curve (CVE-2002-20001). .NET
/// has no option that turns those groups off.
/// </summary>
public static class ClientHello
{
    /// <summary>The first byte of a TLS connection (RFC 8446, section 5.1).</summary>
    public const byte RecordType = 0x16;

    /// <summary>The maximum size of a record with its header, in bytes.</summary>
    internal const int MaxBytes = HeaderBytes + (16 * 1024);

    private const int HeaderBytes = 5; // of a record
    private const int VersionAndRandomBytes = 34;
    private const int SupportedGroups = 10; // the numbers of two extensions
    private const int KeyShare = 51;

    /// <summary>
    /// Returns the length of the first record in bytes, or that of its header if the header is incomplete. Returns
    /// <see cref="int.MaxValue"/> for another protocol.
    /// </summary>
    internal static int LengthOf(in ReadOnlySequence<byte> input) =>
        input.Slice(0, Math.Min(input.Length, HeaderBytes)).ToArray() switch
        {
            [not RecordType, ..] => int.MaxValue,
            [_, _, _, var high, var low] => HeaderBytes + (high << 8) + low,
            _ => HeaderBytes,
        };

    /// <summary>
    /// Returns true if a record has a whole hello that cannot lead to a finite-field group. Never throws. TLS itself
    /// refuses a hello that is malformed in another way.
    /// </summary>
    internal static bool IsCheap(ReadOnlySpan<byte> record)
    {
        // The message has its type 1, and a length of three bytes, of which the first is zero.
        if (record is not [RecordType, _, _, _, _, 1, 0, .. var hello])
        {
            return false;
        }

        int length = TakeNumber(ref hello, bytes: 2);
        if (length == 0 || length != hello.Length)
        {
            return false;
        }

        Take(ref hello, VersionAndRandomBytes);
        TakeVector(ref hello, lengthBytes: 1); // the session id
        TakeVector(ref hello, lengthBytes: 2); // the cipher suites
        TakeVector(ref hello, lengthBytes: 1); // the compression methods
        ReadOnlySpan<byte> extensions = TakeVector(ref hello, lengthBytes: 2);
        while (!extensions.IsEmpty)
        {
            int type = TakeNumber(ref extensions, bytes: 2);
            ReadOnlySpan<byte> content = TakeVector(ref extensions, lengthBytes: 2);
            ReadOnlySpan<byte> list = TakeVector(ref content, lengthBytes: 2);
            if ((type == SupportedGroups && PrefersFiniteField(list)) || (type == KeyShare && SharesFiniteField(list)))
            {
                return false;
            }
        }

        return true;
    }

    // Ordinary clients name finite-field groups too, but only after a curve that the server has.
    private static bool PrefersFiniteField(ReadOnlySpan<byte> groups)
    {
        const int P256 = 23;
        const int P384 = 24;
        const int X25519 = 29;
        while (!groups.IsEmpty)
        {
            int group = TakeNumber(ref groups, bytes: 2);
            if (group is P256 or P384 or X25519 || IsFiniteField(group))
            {
                return IsFiniteField(group);
            }
        }

        return false;
    }

    private static bool SharesFiniteField(ReadOnlySpan<byte> shares)
    {
        while (!shares.IsEmpty)
        {
            if (IsFiniteField(TakeNumber(ref shares, bytes: 2)))
            {
                return true;
            }

            TakeVector(ref shares, lengthBytes: 2);
        }

        return false;
    }

    private static bool IsFiniteField(int group) => group is >= 256 and <= 511; // RFC 7919, section 2

    private static ReadOnlySpan<byte> TakeVector(scoped ref ReadOnlySpan<byte> source, int lengthBytes) =>
        Take(ref source, TakeNumber(ref source, lengthBytes));

    private static int TakeNumber(ref ReadOnlySpan<byte> source, int bytes) =>
        Take(ref source, bytes) switch
        {
            [] => 0,
            [var only] => only,
            var two => BinaryPrimitives.ReadUInt16BigEndian(two),
        };

    // Takes fewer bytes if the source ends.
    private static ReadOnlySpan<byte> Take(scoped ref ReadOnlySpan<byte> source, int bytes)
    {
        ReadOnlySpan<byte> taken = source[..Math.Min(bytes, source.Length)];
        source = source[taken.Length..];
        return taken;
    }
}
