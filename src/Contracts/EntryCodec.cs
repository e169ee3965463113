using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text;
using Diststore.Core.Model.Entries;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Cloning;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.WireProtocol;

namespace Diststore.Contracts;

/// <summary>
/// Serializes an entry as one block of bytes. Codecs that Orleans generates track each object, to write it only once.
/// In a sync with thousands of entries a page, this tracking would dominate the cost.
/// <para>
/// Format: version, flags (1: tombstone, 2: expires, 4: has a media type), UTC ticks of the expiry, media type, key,
/// value. Numbers are little-endian. Texts are UTF-8 after their length.
/// </para>
/// <para>
/// The methods are generic, so the published native code lacks them. <c>AggressiveOptimization</c> skips the slow first
/// tier of the JIT compiler, which would last for most of a sync.
/// </para>
/// </summary>
[RegisterSerializer]
public sealed class EntryCodec : IFieldCodec<Entry>
{
    private const byte TombstoneFlag = 1;
    private const byte ExpiresFlag = 2;
    private const byte ContentTypeFlag = 4;
    private const int MaxBytesOnStack = 256; // of one text
    private const int FixedBytes = (2 * sizeof(long)) + 1 + sizeof(int); // version, flags, length of the key

    /// <inheritdoc/>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void WriteField<TBufferWriter>(
        ref Writer<TBufferWriter> writer,
        uint fieldIdDelta,
        Type? expectedType,
        Entry? value
    )
        where TBufferWriter : IBufferWriter<byte>
    {
        if (value is null)
        {
            ReferenceCodec.WriteNullReference(ref writer, fieldIdDelta);
            return;
        }

        ReferenceCodec.MarkValueField(writer.Session);
        writer.WriteFieldHeader(fieldIdDelta, expectedType, typeof(Entry), WireType.LengthPrefixed);
        int keyBytes = Encoding.UTF8.GetByteCount(value.Key);
        int contentTypeBytes = value.ContentType is null ? 0 : Encoding.UTF8.GetByteCount(value.ContentType);
        int extra =
            (value.ExpiresAt is null ? 0 : sizeof(long))
            + (value.ContentType is null ? 0 : sizeof(int) + contentTypeBytes);
        writer.WriteVarUInt32((uint)(FixedBytes + extra + keyBytes + (value.Value?.Length ?? 0)));

        writer.WriteInt64(value.Version.Epoch);
        writer.WriteInt64(value.Version.Sequence);
        writer.WriteByte(
            (byte)(
                (value.IsTombstone ? TombstoneFlag : 0)
                | (value.ExpiresAt is null ? 0 : ExpiresFlag)
                | (value.ContentType is null ? 0 : ContentTypeFlag)
            )
        );
        if (value.ExpiresAt is { } at)
        {
            writer.WriteInt64(at.UtcTicks);
        }

        if (value.ContentType is not null)
        {
            writer.WriteInt32(contentTypeBytes);
            WriteText(ref writer, value.ContentType, contentTypeBytes);
        }

        writer.WriteInt32(keyBytes);
        WriteText(ref writer, value.Key, keyBytes);
        writer.Write(value.Value);
    }

    // Orleans' own method for texts throws if a text of 512 bytes or more begins with a character that does not fit
    // into the rest of the buffer's segment.
    private static void WriteText<TBufferWriter>(ref Writer<TBufferWriter> writer, string text, int bytes)
        where TBufferWriter : IBufferWriter<byte>
    {
        if (bytes <= MaxBytesOnStack)
        {
            Span<byte> buffer = stackalloc byte[MaxBytesOnStack];
            writer.Write(buffer[..Encoding.UTF8.GetBytes(text, buffer)]);
            return;
        }

        byte[] rented = ArrayPool<byte>.Shared.Rent(bytes);
        try
        {
            writer.Write(rented.AsSpan(0, Encoding.UTF8.GetBytes(text, rented)));
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(rented);
        }
    }

    /// <inheritdoc/>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public Entry? ReadValue<TInput>(ref Reader<TInput> reader, Field field)
    {
        if (field.IsReference)
        {
            return ReferenceCodec.ReadReference<Entry, TInput>(ref reader, field);
        }

        field.EnsureWireType(WireType.LengthPrefixed);
        ReferenceCodec.MarkValueField(reader.Session);
        uint length = reader.ReadVarUInt32();
        long end = reader.Position + length;

        var version = new LogPosition(reader.ReadInt64(), reader.ReadInt64());
        byte flags = reader.ReadByte();
        DateTimeOffset? expiresAt =
            (flags & ExpiresFlag) != 0 ? new DateTimeOffset(reader.ReadInt64(), TimeSpan.Zero) : null;
        string? contentType =
            (flags & ContentTypeFlag) != 0
                ? Entry.SharedContentType(StringCodec.ReadRaw(ref reader, reader.ReadUInt32()))
                : null;
        string key = StringCodec.ReadRaw(ref reader, reader.ReadUInt32());
        long valueBytes = end - reader.Position;
        if (valueBytes < 0)
        {
            throw new InvalidDataException(
                $"the key of an entry exceeds the entry's length of {length} bytes by {-valueBytes}"
            );
        }

        byte[] value = reader.ReadBytes((uint)valueBytes);
        return new Entry(key, (flags & TombstoneFlag) != 0 ? null : value, contentType, version, expiresAt);
    }
}

/// <summary>Returns the entry itself, because entries are immutable.</summary>
[RegisterCopier]
public sealed class EntryCopier : ShallowCopier<Entry>;
