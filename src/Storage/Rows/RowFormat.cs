using System.Buffers.Binary;
using System.Collections.Immutable;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Storage;
using Diststore.Storage.Bindings;

namespace Diststore.Storage.Rows;

/// <summary>
/// The bookkeeping fields of an entry row. A writer needs these fields to remove the entry's index rows and to lower
/// the store's counts.
/// </summary>
/// <param name="Version">The version. Its sequence is in the change index.</param>
/// <param name="TombstoneTicks">UTC ticks from which a tombstone's retention counts; null for a value.</param>
/// <param name="ExpiryTicks">The expiry time in UTC ticks, or <see langword="null"/>.</param>
/// <param name="LiveBytes">The size of key and value in bytes; 0 for a tombstone.</param>
/// <param name="HasSeparateValue">True if the value has a row of its own.</param>
/// <param name="Hash">The <see cref="EntryHash"/> of the entry; 0 for a tombstone.</param>
/// <param name="Length">The entry's row in the index of lengths.</param>
internal readonly record struct RowMetadata(
    LogPosition Version,
    long? TombstoneTicks,
    long? ExpiryTicks,
    long LiveBytes,
    bool HasSeparateValue = false,
    long Hash = 0,
    LengthClass Length = default
);

/// <summary>A parsed entry row: the entry, or only its header if the value has a row of its own.</summary>
internal readonly record struct EntryOrHeader(Entry? Entry, EntryHeader? Header);

/// <summary>
/// The row formats of RocksDB's column families, listed as "family: key of the row → content of the row". A new field
/// needs a new <see cref="MetaRows.Format"/>.
/// <list type="bullet">
/// <item>entries, local: key → an <em>entry row</em>: version, flags (1: tombstone, 2: expires, 4: separate value),
/// mark, expiry time in ticks (only with flag 2), format, value (with flag 4 only its length). The <em>mark</em> is
/// a number with two uses. In a tombstone it is the time in UTC ticks from which its retention counts. In any other
/// entry it is the <see cref="EntryHash"/>.</item>
/// <item>values, for entries with flag 4: key → version, value</item>
/// <item>changes: sequence, key → empty; for a system key, the size of the entry's key and value in bytes</item>
/// <item>tombstones: the tombstone's mark, sequence, key → empty</item>
/// <item>expiries, for entries that expire and are not tombstones: kind of task or 0, expiry time in ticks,
/// key → empty</item>
/// <item>lengths, for the entries of the <see cref="LengthIndex"/>: type, group, key → empty</item>
/// <item>pending: last sequence of a batch → the log position before the batch, the time at which the primary ordered
/// the batch, and the number of entries. Then each entry follows as key, length of the entry row, and entry row. These
/// entry rows have the mark 0, because marks are computed when the batch is applied. With flag 8, a
/// <see cref="ValuePatch"/> stands in place of the value.</item>
/// </list>
/// </summary>
internal static class RowFormat
{
    private const int VersionBytes = 16;
    private const int FlagsBytes = 1;
    private const int MarkBytes = sizeof(long);
    private const byte TombstoneFlag = 1;
    private const byte ExpiresFlag = 2;
    private const byte SeparateValueFlag = 4;
    private const byte PatchFlag = 8;

    /// <summary>
    /// The size in bytes of the longest value that is stored in the entry row. Longer values have rows of their own, so
    /// that a listing of a thousand keys reads at most about a megabyte.
    /// </summary>
    public const int MaxInlineBytes = 1024;

    /// <summary>A size for a buffer on the stack, which most keys fit into.</summary>
    public const int UsualKeyBytes = 256;

    public static byte[] EncodeKey(string key) => Encoding.UTF8.GetBytes(key);

    /// <summary>Encodes a key into a buffer, or into a new array if it is too long.</summary>
    public static ReadOnlySpan<byte> EncodeKey(string key, Span<byte> buffer) =>
        Encoding.UTF8.TryGetBytes(key, buffer, out int bytes) ? buffer[..bytes] : EncodeKey(key);

    public static string DecodeText(ReadOnlySpan<byte> utf8) => Encoding.UTF8.GetString(utf8);

    /// <summary>Returns the size of an entry's key and value in bytes; 0 for a tombstone.</summary>
    public static long LiveBytes(Entry entry) =>
        entry.Value is null ? 0 : Encoding.UTF8.GetByteCount(entry.Key) + entry.Value.Length;

    public static RowWriter ChangeKey(RowWriter to, long sequence, ReadOnlySpan<byte> key) =>
        to.Clear().Long(sequence).Bytes(key);

    public static RowWriter TombstoneKey(RowWriter to, long ticks, long sequence, ReadOnlySpan<byte> key) =>
        to.Clear().Long(ticks).Long(sequence).Bytes(key);

    public static RowWriter ExpiryKey(RowWriter to, long ticks, ReadOnlySpan<byte> key)
    {
        TaskKind kind = IsSystemKey(key) ? SystemKeys.TaskKindOf(DecodeText(key)) : TaskKind.None;
        return to.Clear().Byte((byte)kind).Long(ticks).Bytes(key);
    }

    public static RowWriter LengthKey(RowWriter to, LengthClass length, ReadOnlySpan<byte> key) =>
        to.Clear().Byte(length.Type).Byte(length.Group).Bytes(key);

    public static RowWriter PendingKey(RowWriter to, LogPosition last) => to.Clear().Long(last.Sequence);

    /// <summary>Returns true for a system key, which begins with a zero byte.</summary>
    public static bool IsSystemKey(ReadOnlySpan<byte> key) => key[0] == 0;

    /// <summary>Returns true for the key of an idempotency record of either kind.</summary>
    public static bool IsIdempotencyRecord(ReadOnlySpan<byte> key) => key is [0, (byte)'r' or (byte)'s', ..];

    /// <summary>Returns true if an exception means that a row cannot be read or parsed.</summary>
    public static bool IsDamage(Exception exception) =>
        exception is RocksDbException or ArgumentException or InvalidDataException or OverflowException;

    /// <summary>Returns true if the value of an applied entry has a row of its own.</summary>
    public static bool HasSeparateValue(Entry entry) => entry.Value?.Length > MaxInlineBytes;

    public static RowWriter AppendEntryRow(RowWriter to, LoggedEntry entry, long mark, bool separateValue = false)
    {
        int flags =
            (entry.IsTombstone ? TombstoneFlag : 0)
            | (entry.ExpiresAt is null ? 0 : ExpiresFlag)
            | (separateValue ? SeparateValueFlag : 0)
            | (entry.Patch is null ? 0 : PatchFlag);
        to.Position(entry.Version).Byte((byte)flags).Long(mark);
        if (entry.ExpiresAt is { } at)
        {
            to.Long(at.UtcTicks);
        }

        byte[] format = entry.Format.Encode();
        to.Int(format.Length).Bytes(format);
        return separateValue ? to.Int(entry.ValueBytes) : to.Bytes(entry.Content);
    }

    public static RowWriter BuildValueRow(RowWriter to, Entry entry) =>
        to.Clear().Position(entry.Version).Bytes(entry.Value);

    /// <summary>
    /// Returns the value in the row of a separate value; <see langword="null"/> if that row belongs to another version.
    /// </summary>
    public static byte[]? ReadValue(LogPosition version, ReadOnlySpan<byte> row)
    {
        var reader = new RowReader(row);
        return reader.Position() == version ? reader.Rest.ToArray() : null;
    }

    /// <summary>Parses an entry row that includes the value.</summary>
    public static Entry ReadEntry(string key, ReadOnlySpan<byte> row) =>
        Read(key, row).Entry ?? throw new ArgumentOutOfRangeException(nameof(row), "the row lacks its value");

    /// <summary>
    /// Parses an entry row. If the value has a row of its own, the result has only the entry's header.
    /// </summary>
    public static EntryOrHeader Read(string key, ReadOnlySpan<byte> row)
    {
        var fields = new Fields(row);
        if (fields.IsValueSeparate)
        {
            return new EntryOrHeader(Entry: null, fields.Header(key));
        }

        byte[]? value = fields.IsTombstone ? null : fields.Value.ToArray();
        var entry = new Entry(key, value, fields.Format, fields.Version, fields.ExpiresAt);
        return new EntryOrHeader(entry, Header: null);
    }

    /// <summary>Parses an entry row into the entry without its value, for listings and conditions.</summary>
    public static EntryHeader ReadEntryWithoutValue(string key, ReadOnlySpan<byte> row) => new Fields(row).Header(key);

    public static bool IsTombstone(ReadOnlySpan<byte> row) => (row[VersionBytes] & TombstoneFlag) != 0;

    /// <summary>Returns the mark of an entry row: the time of a tombstone, or the hash of any other entry.</summary>
    public static long ReadMark(ReadOnlySpan<byte> row) => new RowReader(row[(VersionBytes + FlagsBytes)..]).Long();

    /// <summary>Sets the mark of the entry row that a writer has.</summary>
    public static void SetMark(RowWriter row, long mark) =>
        BinaryPrimitives.WriteInt64BigEndian(row.Rewrite(VersionBytes + FlagsBytes), mark);

    public static long ReadSequence(ReadOnlySpan<byte> row) => new RowReader(row).Position().Sequence;

    /// <summary>Returns the expiry time of an entry row that has one.</summary>
    public static long ReadExpiryTicks(ReadOnlySpan<byte> row) =>
        new RowReader(row[(VersionBytes + FlagsBytes + MarkBytes)..]).Long();

    /// <summary>Returns true if the value of an entry row has a row of its own.</summary>
    public static bool HasSeparateValue(ReadOnlySpan<byte> row) => (row[VersionBytes] & SeparateValueFlag) != 0;

    /// <summary>
    /// Finds the value in <paramref name="valueRow"/>, the row of a separate value. Returns false if the two rows have
    /// different versions.
    /// </summary>
    public static bool TryReadValue(
        ReadOnlySpan<byte> entryRow,
        ReadOnlySpan<byte> valueRow,
        out ReadOnlySpan<byte> value
    )
    {
        value = valueRow[VersionBytes..];
        return valueRow[..VersionBytes].SequenceEqual(entryRow[..VersionBytes]);
    }

    /// <summary>
    /// Hashes the content of a row that is not a tombstone. <paramref name="separateValue"/> is used only if the value
    /// has a row of its own.
    /// </summary>
    public static long Hash(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row, ReadOnlySpan<byte> separateValue)
    {
        var reader = new RowReader(row);
        LogPosition version = reader.Position();
        byte flags = reader.Byte();
        reader.Long(); // skips the mark
        long? expiry = (flags & ExpiresFlag) != 0 ? reader.Long() : null;
        ReadOnlySpan<byte> format = reader.TextBytes();
        ReadOnlySpan<byte> value = (flags & SeparateValueFlag) != 0 ? separateValue : reader.Rest;
        return EntryHash.Of(key, version, expiry, format, value);
    }

    /// <summary>
    /// Parses the fields of an entry row that a writer needs to replace or remove the entry. Copies nothing.
    /// </summary>
    public static RowMetadata ReadRowMetadata(int keyLength, ReadOnlySpan<byte> row)
    {
        var reader = new RowReader(row);
        LogPosition version = reader.Position();
        byte flags = reader.Byte();
        long mark = reader.Long();
        long? expiry = (flags & ExpiresFlag) != 0 ? reader.Long() : null;
        if ((flags & TombstoneFlag) != 0)
        {
            return new RowMetadata(version, TombstoneTicks: mark, ExpiryTicks: null, LiveBytes: 0);
        }

        LengthClass length = LengthIndex.ClassOf(reader.TextBytes());
        bool separateValue = (flags & SeparateValueFlag) != 0;
        int valueLength = separateValue ? reader.Int() : reader.Rest.Length;
        return new RowMetadata(
            version,
            TombstoneTicks: null,
            expiry,
            keyLength + valueLength,
            separateValue,
            Hash: mark,
            length
        );
    }

    /// <summary>Appends the row of a pending batch.</summary>
    public static RowWriter AppendBatch(RowWriter to, Batch batch)
    {
        to.Position(batch.Before).Long(batch.OrderedAt.UtcTicks).Int(batch.Entries.Length);
        foreach (LoggedEntry entry in batch.Entries)
        {
            int start = to.Text(entry.Key).Int(0).Written.Length;
            int rowBytes = AppendEntryRow(to, entry, mark: 0).Written.Length - start;
            BinaryPrimitives.WriteInt32BigEndian(to.Rewrite(start - sizeof(int)), rowBytes);
        }

        return to;
    }

    public static Batch ReadBatch(ReadOnlySpan<byte> row)
    {
        var reader = new RowReader(row);
        LogPosition before = reader.Position();
        var orderedAt = new DateTimeOffset(reader.Long(), TimeSpan.Zero);
        int count = reader.Int();
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(count);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, row.Length);
        ImmutableArray<LoggedEntry>.Builder entries = ImmutableArray.CreateBuilder<LoggedEntry>(count);
        for (int i = 0; i < count; i++)
        {
            string key = DecodeText(reader.TextBytes());
            ReadOnlySpan<byte> entryRow = reader.Take(reader.Int());
            entries.Add(LoggedEntry.Read(ReadEntry(key, entryRow), isPatch: (entryRow[VersionBytes] & PatchFlag) != 0));
        }

        return new Batch(before, entries.MoveToImmutable(), orderedAt);
    }

    /// <summary>The fields of an entry row, without a copy of the value.</summary>
    private readonly ref struct Fields
    {
        private readonly byte _flags;

        public Fields(ReadOnlySpan<byte> row)
        {
            var reader = new RowReader(row);
            Version = reader.Position();
            _flags = reader.Byte();
            reader.Long(); // skips the mark
            ExpiresAt = (_flags & ExpiresFlag) != 0 ? new DateTimeOffset(reader.Long(), TimeSpan.Zero) : null;
            Format = ValueFormat.Decode(reader.TextBytes());
            if (IsValueSeparate)
            {
                ValueBytes = reader.Int();
            }
            else
            {
                ValueBytes = IsTombstone ? 0 : reader.Rest.Length;
            }

            Value = reader.Rest;
        }

        public LogPosition Version { get; }

        public DateTimeOffset? ExpiresAt { get; }

        public ValueFormat Format { get; }

        public int ValueBytes { get; }

        /// <summary>The value; empty if it has a row of its own.</summary>
        public ReadOnlySpan<byte> Value { get; }

        public bool IsTombstone => (_flags & TombstoneFlag) != 0;

        public bool IsValueSeparate => (_flags & SeparateValueFlag) != 0;

        public EntryHeader Header(string key) => new(key, Version, IsTombstone, ValueBytes, Format, ExpiresAt);
    }
}
