using System.Buffers.Binary;
using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using System.Text;
using System.Text.Unicode;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>
/// Writes and reads datagrams. The number after each field is its size in bytes. Integers are big-endian. With a
/// cluster key, <see cref="DatagramCipher"/> then encrypts them.
/// <code>
/// "DSTO" | format version 1 | type 1 | sender 8 | request id 8 | body
///
/// WhoHas        flags 1 (bit 0: local-only, bit 1: asks every node) | key length 2 | key
/// responses     empty
/// Invalidation  count 1 | count times: key length 2 | key | epoch 8 | sequence 8
/// </code>
/// <para>
/// A response is never larger than its query. Otherwise an attacker could forge the sender's address and use the
/// cluster to amplify traffic.
/// </para>
/// </summary>
internal static class DatagramCodec
{
    /// <summary>The maximum size of a datagram in bytes. It leaves room for the encryption.</summary>
    public const int MaxBytes = 1157;

    /// <summary>The size of the fields before the body, in bytes.</summary>
    public const int HeaderBytes = 22;

    /// <summary>The maximum number of changes in an invalidation.</summary>
    public const int MaxChanges = byte.MaxValue;

    /// <summary>The length of the longest key in a datagram, in bytes of UTF-8.</summary>
    public const int MaxKeyBytes = 1024;

    internal const byte Format = 1;

    private const int SenderOffset = 6;
    private const int RequestIdOffset = 14;
    private const byte LocalOnlyFlag = 1;
    private const byte EveryNodeFlag = 2;
    private const int TypeOffset = 5;
    private const int PositionBytes = 16;
    private const int WhoHasFixedBytes = 3; // the flags and the key length in the body of a who-has query

    // Throws for a string that is not valid UTF-16 (a lone surrogate). KeyRules rejects such keys before they get here.
    private static readonly UTF8Encoding StrictUtf8 = new(
        encoderShouldEmitUTF8Identifier: false,
        throwOnInvalidBytes: true
    );

    private static ReadOnlySpan<byte> Magic => "DSTO"u8;

    /// <summary>Returns the id of a node on the wire: the first 8 bytes of the SHA-256 of its name.</summary>
    public static ulong SenderOf(string node)
    {
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        SHA256.HashData(Encoding.UTF8.GetBytes(node), hash);
        return BinaryPrimitives.ReadUInt64BigEndian(hash);
    }

    /// <summary>Returns whether a key is short enough for a datagram.</summary>
    public static bool CanCarry(string key) => StrictUtf8.GetByteCount(key) <= MaxKeyBytes;

    /// <summary>Writes a who-has query. Returns the length of the datagram in bytes.</summary>
    /// <param name="destination">At least <see cref="MaxBytes"/> long.</param>
    /// <param name="sender">This node's id, see <see cref="SenderOf"/>.</param>
    /// <param name="requestId">The id that responses repeat.</param>
    /// <param name="key">A key that conforms to <see cref="KeyRules"/> and <see cref="CanCarry"/>.</param>
    /// <param name="isForLocalOnly">True to search local-only entries instead of replicated ones.</param>
    /// <param name="asksEveryNode">True if every node should handle the query, not only a sample.</param>
    public static int WriteWhoHas(
        Span<byte> destination,
        ulong sender,
        ulong requestId,
        string key,
        bool isForLocalOnly,
        bool asksEveryNode = false
    )
    {
        Span<byte> body = WriteHeader(destination, DatagramType.WhoHas, sender, requestId);
        byte flags = 0;
        if (isForLocalOnly)
        {
            flags |= LocalOnlyFlag;
        }

        if (asksEveryNode)
        {
            flags |= EveryNodeFlag;
        }

        body[0] = flags;
        int keyBytes = WriteKey(body[1..], key);
        return HeaderBytes + WhoHasFixedBytes + keyBytes;
    }

    /// <summary>
    /// Writes the response to a query. A response has no body, because <paramref name="type"/> is the answer. Returns
    /// the length of the datagram in bytes.
    /// </summary>
    public static int WriteResponse(Span<byte> destination, ulong sender, ulong requestId, DatagramType type)
    {
        WriteHeader(destination, type, sender, requestId);
        return HeaderBytes;
    }

    /// <summary>
    /// Writes an invalidation with as many of the changes as fit; the first always fits. Returns the length of the
    /// datagram in bytes. <see cref="CanCarry"/> must be true for each key.
    /// </summary>
    public static int WriteInvalidation(
        Span<byte> destination,
        ulong sender,
        ulong requestId,
        ReadOnlySpan<ChangedKey> changes,
        out int writtenChanges
    )
    {
        Span<byte> body = WriteHeader(destination, DatagramType.Invalidation, sender, requestId);
        int length = 1; // the first byte is the count
        writtenChanges = 0;
        foreach (ChangedKey change in changes)
        {
            int bytes = sizeof(ushort) + StrictUtf8.GetByteCount(change.Key) + PositionBytes;
            if (writtenChanges == MaxChanges || HeaderBytes + length + bytes > MaxBytes)
            {
                break;
            }

            length += sizeof(ushort) + WriteKey(body[length..], change.Key);
            WritePosition(body[length..], change.Version);
            length += PositionBytes;
            writtenChanges++;
        }

        body[0] = (byte)writtenChanges;
        return HeaderBytes + length;
    }

    /// <summary>
    /// Reads a datagram. Returns true only for bytes that <see cref="WriteWhoHas"/>, <see cref="WriteResponse"/> or
    /// <see cref="WriteInvalidation"/> could have written. Never throws.
    /// </summary>
    public static bool TryRead(ReadOnlySpan<byte> source, out Datagram datagram)
    {
        datagram = default;
        if (source.Length is < HeaderBytes or > MaxBytes || !source.StartsWith(Magic) || source[Magic.Length] != Format)
        {
            return false;
        }

        var parsed = new Datagram(
            (DatagramType)source[TypeOffset],
            BinaryPrimitives.ReadUInt64BigEndian(source[SenderOffset..]),
            BinaryPrimitives.ReadUInt64BigEndian(source[RequestIdOffset..])
        );
        ReadOnlySpan<byte> body = source[HeaderBytes..];
        bool isValid = parsed.Type switch
        {
            DatagramType.WhoHas => TryReadWhoHas(body, ref parsed),
            DatagramType.Have or DatagramType.HaveLocal or DatagramType.None or DatagramType.LacksLocalKey =>
                body.IsEmpty,
            DatagramType.Invalidation => TryReadInvalidation(body, ref parsed),
            _ => false,
        };
        datagram = isValid ? parsed : default;
        return isValid;
    }

    private static bool TryReadWhoHas(ReadOnlySpan<byte> body, ref Datagram datagram)
    {
        if (body.IsEmpty || (body[0] & ~(LocalOnlyFlag | EveryNodeFlag)) != 0)
        {
            return false;
        }

        ReadOnlySpan<byte> rest = body[1..];
        if (!TryReadKey(ref rest, out string? key) || !rest.IsEmpty)
        {
            return false;
        }

        datagram = datagram with
        {
            Key = key,
            IsForLocalOnly = (body[0] & LocalOnlyFlag) != 0,
            AsksEveryNode = (body[0] & EveryNodeFlag) != 0,
        };
        return true;
    }

    private static bool TryReadInvalidation(ReadOnlySpan<byte> body, ref Datagram datagram)
    {
        if (body.IsEmpty)
        {
            return false;
        }

        // Do not allocate by the count, which can be wrong. The array grows with the changes that are read.
        ImmutableArray<ChangedKey>.Builder changes = ImmutableArray.CreateBuilder<ChangedKey>();
        int count = body[0];
        body = body[1..];
        while (changes.Count < count)
        {
            if (!TryReadKey(ref body, out string? key) || !TryReadPosition(ref body, out LogPosition version))
            {
                return false;
            }

            changes.Add(new ChangedKey(key, version));
        }

        datagram = datagram with { Changes = changes.DrainToImmutable() };
        return body.IsEmpty;
    }

    // Returns the space after the header, for the body.
    private static Span<byte> WriteHeader(Span<byte> destination, DatagramType type, ulong sender, ulong requestId)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(destination.Length, MaxBytes, nameof(destination));
        Magic.CopyTo(destination);
        destination[Magic.Length] = Format;
        destination[TypeOffset] = (byte)type;
        BinaryPrimitives.WriteUInt64BigEndian(destination[SenderOffset..], sender);
        BinaryPrimitives.WriteUInt64BigEndian(destination[RequestIdOffset..], requestId);
        return destination[HeaderBytes..];
    }

    // Writes the key's length and then the key. Returns the size of the key alone, without the length field.
    private static int WriteKey(Span<byte> destination, string key)
    {
        int length = StrictUtf8.GetBytes(key, destination[sizeof(ushort)..]);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(length, MaxKeyBytes, nameof(key));
        BinaryPrimitives.WriteUInt16BigEndian(destination, (ushort)length);
        return length;
    }

    private static void WritePosition(Span<byte> destination, LogPosition position)
    {
        BinaryPrimitives.WriteInt64BigEndian(destination, position.Epoch);
        BinaryPrimitives.WriteInt64BigEndian(destination[sizeof(long)..], position.Sequence);
    }

    private static bool TryReadKey(ref ReadOnlySpan<byte> source, [NotNullWhen(true)] out string? key)
    {
        key = null;
        if (!BinaryPrimitives.TryReadUInt16BigEndian(source, out ushort length))
        {
            return false;
        }

        if (length > MaxKeyBytes || length > source.Length - sizeof(ushort))
        {
            return false;
        }

        ReadOnlySpan<byte> bytes = source.Slice(sizeof(ushort), length);
        source = source[(sizeof(ushort) + length)..];
        if (!Utf8.IsValid(bytes))
        {
            return false;
        }

        key = Encoding.UTF8.GetString(bytes);
        return KeyRules.FindError(key) is null;
    }

    private static bool TryReadPosition(ref ReadOnlySpan<byte> source, out LogPosition position)
    {
        position = default;
        if (source.Length < PositionBytes)
        {
            return false;
        }

        position = new LogPosition(
            BinaryPrimitives.ReadInt64BigEndian(source),
            BinaryPrimitives.ReadInt64BigEndian(source[sizeof(long)..])
        );
        source = source[PositionBytes..];
        return position is { Epoch: >= 0, Sequence: >= 0 };
    }
}
