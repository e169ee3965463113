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
/// Format: the entry's version (epoch and sequence), flags (1: tombstone, 2: expires, 4: patch), UTC ticks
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
    private const byte PatchFlag = 4;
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

        Write(ref writer, fieldIdDelta, expectedType, typeof(Entry), value);
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    internal static void Write<TBufferWriter>(
        ref Writer<TBufferWriter> writer,
        uint fieldIdDelta,
        Type? expectedType,
        Type actualType,
        LoggedEntry entry
    )
        where TBufferWriter : IBufferWriter<byte>
    {
        ReferenceCodec.MarkValueField(writer.Session);
        writer.WriteFieldHeader(fieldIdDelta, expectedType, actualType, WireType.LengthPrefixed);
        int keyBytes = Encoding.UTF8.GetByteCount(entry.Key);
        byte[] format = entry.Format.Encode();
        int expiryFieldBytes = entry.ExpiresAt is null ? 0 : sizeof(long);
        int contentBytes = entry.Content?.Length ?? 0;
        writer.WriteVarUInt32((uint)(FixedBytes + expiryFieldBytes + format.Length + keyBytes + contentBytes));

        writer.WriteInt64(entry.Version.Epoch);
        writer.WriteInt64(entry.Version.Sequence);
        writer.WriteByte(FlagsOf(entry));
        if (entry.ExpiresAt is { } expiresAt)
        {
            writer.WriteInt64(expiresAt.UtcTicks);
        }

        writer.WriteInt32(format.Length);
        writer.Write(format);
        writer.WriteInt32(keyBytes);
        WriteText(ref writer, entry.Key, keyBytes);
        writer.Write(entry.Content);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static byte FlagsOf(LoggedEntry entry)
    {
        int tombstone = entry.IsTombstone ? TombstoneFlag : 0;
        int expires = entry.ExpiresAt is null ? 0 : ExpiresFlag;
        return (byte)(tombstone | expires | (entry.Patch is null ? 0 : PatchFlag));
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

        return Read(ref reader, field).Whole ?? throw new InvalidDataException("only a batch can have a patch");
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    internal static LoggedEntry Read<TInput>(ref Reader<TInput> reader, Field field)
    {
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
        var entry = new Entry(key, isTombstone ? null : value, format, new LogPosition(epoch, sequence), expiresAt);
        return LoggedEntry.Read(entry, isPatch: (flags & PatchFlag) != 0);
    }
}

/// <summary>Serializes an entry of a batch like any other, but with its patch in place of the value.</summary>
[RegisterSerializer]
public sealed class LoggedEntryCodec : IFieldCodec<LoggedEntry>
{
    /// <inheritdoc/>
    public void WriteField<TBufferWriter>(
        ref Writer<TBufferWriter> writer,
        uint fieldIdDelta,
        Type? expectedType,
        LoggedEntry value
    )
        where TBufferWriter : IBufferWriter<byte> =>
        EntryCodec.Write(ref writer, fieldIdDelta, expectedType, typeof(LoggedEntry), value);

    /// <inheritdoc/>
    public LoggedEntry ReadValue<TInput>(ref Reader<TInput> reader, Field field) => EntryCodec.Read(ref reader, field);
}

/// <inheritdoc cref="EntryCopier"/>
[RegisterCopier]
public sealed class LoggedEntryCopier : ShallowCopier<LoggedEntry>;

/// <summary>Tells Orleans to pass an entry on without copying it, because entries are immutable.</summary>
[RegisterCopier]
public sealed class EntryCopier : ShallowCopier<Entry>;
