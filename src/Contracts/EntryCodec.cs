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
/// Serializes an entry as one block of bytes. Codecs that Orleans generates track each object, so that an object that
/// occurs twice is written only once. In a sync with thousands of entries per page, this tracking would dominate the
/// cost.
/// <para>
/// Format: the entry's version (epoch and sequence), flags (1: tombstone, 2: expires), UTC ticks
/// of the expiry, format, key, value. Numbers are little-endian. A string is written as its length, followed by its
/// UTF-8 bytes.
/// </para>
/// <para>
/// The methods are generic, so they are not compiled ahead of time. <c>AggressiveOptimization</c> makes the JIT
/// compiler optimize them at once. Otherwise they would run unoptimized for most of a sync.
/// </para>
/// </summary>
[RegisterSerializer]
public sealed class EntryCodec : IFieldCodec<Entry>
{
    private const byte TombstoneFlag = 1;
    private const byte ExpiresFlag = 2;
    private const int FixedBytes = (2 * sizeof(long)) + 1 + (2 * sizeof(int)); // version, flags, two lengths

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
        // Orleans' interface calls the entry `value`, so `value.Value` is the entry's value.
        int keyBytes = Encoding.UTF8.GetByteCount(value.Key);
        byte[] format = value.Format.Encode();
        int expiryFieldBytes = value.ExpiresAt is null ? 0 : sizeof(long);
        int valueBytes = value.Value?.Length ?? 0;
        writer.WriteVarUInt32((uint)(FixedBytes + expiryFieldBytes + format.Length + keyBytes + valueBytes));

        writer.WriteInt64(value.Version.Epoch);
        writer.WriteInt64(value.Version.Sequence);
        writer.WriteByte(FlagsOf(value));
        if (value.ExpiresAt is { } expiresAt)
        {
            writer.WriteInt64(expiresAt.UtcTicks);
        }

        writer.WriteInt32(format.Length);
        writer.Write(format);
        writer.WriteInt32(keyBytes);
        WriteText(ref writer, value.Key, keyBytes);
        writer.Write(value.Value);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static byte FlagsOf(Entry entry)
    {
        int tombstone = entry.IsTombstone ? TombstoneFlag : 0;
        int expires = entry.ExpiresAt is null ? 0 : ExpiresFlag;
        return (byte)(tombstone | expires);
    }

    // Replaces Orleans' method for writing strings. That method has a bug: it throws if a string has 512 bytes or more,
    // and the string's first character does not fit into the rest of the buffer's segment.
    private static void WriteText<TBufferWriter>(ref Writer<TBufferWriter> writer, string text, int byteCount)
        where TBufferWriter : IBufferWriter<byte>
    {
        byte[] rented = ArrayPool<byte>.Shared.Rent(byteCount);
        try
        {
            Encoding.UTF8.GetBytes(text, rented);
            writer.Write(rented.AsSpan(0, byteCount));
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

        long epoch = reader.ReadInt64();
        long sequence = reader.ReadInt64();
        byte flags = reader.ReadByte();

        DateTimeOffset? expiresAt = null;
        if ((flags & ExpiresFlag) != 0)
        {
            expiresAt = new DateTimeOffset(reader.ReadInt64(), TimeSpan.Zero);
        }

        ValueFormat format = ValueFormat.Decode(reader.ReadBytes(reader.ReadUInt32()));
        uint keyBytes = reader.ReadUInt32();
        string key = StringCodec.ReadRaw(ref reader, keyBytes);
        long valueBytes = end - reader.Position;
        if (valueBytes < 0)
        {
            throw new InvalidDataException(
                $"the key of an entry exceeds the entry's length of {length} bytes by {-valueBytes}"
            );
        }

        byte[] value = reader.ReadBytes((uint)valueBytes);
        bool isTombstone = (flags & TombstoneFlag) != 0;
        return new Entry(key, isTombstone ? null : value, format, new LogPosition(epoch, sequence), expiresAt);
    }
}

/// <summary>Tells Orleans to pass an entry on without copying it, because entries are immutable.</summary>
[RegisterCopier]
public sealed class EntryCopier : ShallowCopier<Entry>;
