using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text.Unicode;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage;

/// <summary>Describes a backup.</summary>
/// <param name="ClusterId">The cluster that the backup was taken from.</param>
/// <param name="Applied">The last log position that the backup includes.</param>
/// <param name="Entries">Number of entries without tombstones.</param>
/// <param name="Bytes">Length of the file.</param>
public sealed record BackupInfo(string ClusterId, LogPosition Applied, long Entries, long Bytes);

/// <summary>
/// The backup format. All numbers are big-endian and have 4 bytes. The head is <c>DSBACKUP</c>, the format number, the
/// cluster's name and two rows of the store's state, each after its length. The entries follow in key order: length of
/// key, length of row, key, row. A zero ends them, and the SHA-256 of everything before ends the file.
/// </summary>
internal static class BackupFile
{
    /// <summary>Increase this if the format changes. Backups of other formats cannot be read.</summary>
    public const int Format = 2;

    private const int MaxRowBytes = 1 << 30;
    private const int StepBytes = 1 << 20; // of memory for a row, before more of it has been read

    // A restored store continues beyond the backup's epoch.
    private const long MaxEpoch = long.MaxValue / 2;

    private static ReadOnlySpan<byte> Magic => "DSBACKUP"u8;

    public static void WriteHead(
        RowWriter to,
        string clusterId,
        ReadOnlySpan<byte> summaryRow,
        ReadOnlySpan<byte> epochsRow
    ) =>
        to.Bytes(Magic)
            .Int(Format)
            .Text(clusterId)
            .Int(summaryRow.Length)
            .Bytes(summaryRow)
            .Int(epochsRow.Length)
            .Bytes(epochsRow);

    public static void WriteEntry(RowWriter to, ReadOnlySpan<byte> key, ReadOnlySpan<byte> row) =>
        to.Int(key.Length).Int(row.Length).Bytes(key).Bytes(row);

    public static void WriteEnd(RowWriter to) => to.Int(0);

    /// <summary>Verifies a backup by reading it to its end.</summary>
    /// <exception cref="InvalidDataException">The file is not a backup, or is incomplete.</exception>
    public static (string ClusterId, StoreState State, long Bytes) Check(Stream file)
    {
        using var reader = new Reader(file);
        (string clusterId, StoreState state) = reader.ReadHead();
        while (reader.ReadEntry() is not null) { }

        return (clusterId, state, reader.Bytes);
    }

    /// <summary>
    /// Reads a backup from start to end, and then compares the checksum. Until then the content can be anything, so
    /// every length and row is checked.
    /// </summary>
    public sealed class Reader(Stream file) : IDisposable
    {
        private readonly IncrementalHash _hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        private byte[] _lastKey = [];

        /// <summary>Bytes read so far.</summary>
        public long Bytes { get; private set; }

        public (string ClusterId, StoreState State) ReadHead()
        {
            if (!Take(Magic.Length).AsSpan().SequenceEqual(Magic))
            {
                throw new InvalidDataException("it is not a backup");
            }

            int format = Int();
            if (format != Format)
            {
                throw new InvalidDataException($"another release wrote it (format {format}, this one reads {Format})");
            }

            string clusterId = RowFormat.Text(Take(Length()));
            byte[] summary = Take(Length());
            byte[] epochs = Take(Length());
            try
            {
                StoreState state = MetaRows.ReadSummary(summary) with { Epochs = MetaRows.ReadEpochs(epochs) };
                return state.HighestEpoch is >= 0 and <= MaxEpoch ? (clusterId, state) : throw Damaged();
            }
            catch (ArgumentException e)
            {
                throw Damaged(e);
            }
        }

        /// <summary>
        /// Returns the next entry and, for a tombstone, the time from which it ages. Returns <see langword="null"/> at
        /// the end.
        /// </summary>
        public (Entry Entry, DateTimeOffset OrderedAt)? ReadEntry()
        {
            int keyBytes = Length();
            if (keyBytes == 0)
            {
                byte[] expected = _hash.GetHashAndReset();
                return Take(expected.Length).AsSpan().SequenceEqual(expected)
                    ? null
                    : throw new InvalidDataException("it is damaged: its checksum does not match");
            }

            int rowBytes = Length();
            byte[] key = Take(keyBytes);
            byte[] row = Take(rowBytes);
            if (keyBytes > KeyRules.MaxBytes || !Utf8.IsValid(key) || key.AsSpan().SequenceCompareTo(_lastKey) <= 0)
            {
                throw Damaged();
            }

            _lastKey = key;
            try
            {
                long ticks = RowFormat.ReadStored(keyBytes, row).TombstoneTicks ?? 0;
                return (RowFormat.ReadEntry(RowFormat.Text(key), row), new DateTimeOffset(ticks, TimeSpan.Zero));
            }
            catch (ArgumentException e)
            {
                throw Damaged(e);
            }
        }

        public void Dispose() => _hash.Dispose();

        private static InvalidDataException Damaged(Exception? cause = null) => new("it is damaged", cause);

        private int Int() => BinaryPrimitives.ReadInt32BigEndian(Take(sizeof(int)));

        private int Length()
        {
            int length = Int();
            return length is >= 0 and <= MaxRowBytes ? length : throw Damaged();
        }

        // The length can be wrong, so the array grows with the bytes that the file has.
        private byte[] Take(int count)
        {
            byte[] bytes = [];
            while (bytes.Length < count)
            {
                int taken = bytes.Length;
                Array.Resize(ref bytes, (int)Math.Min(count, Math.Max(StepBytes, 2L * taken)));
                if (
                    file.ReadAtLeast(bytes.AsSpan(taken), bytes.Length - taken, throwOnEndOfStream: false)
                    < bytes.Length - taken
                )
                {
                    throw new InvalidDataException("it ends too early");
                }
            }

            Bytes += count;
            _hash.AppendData(bytes);
            return bytes;
        }
    }
}
