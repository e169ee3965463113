using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text.Unicode;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Backups;

/// <summary>Describes a backup.</summary>
/// <param name="ClusterId">The name of the cluster that the backup was taken from.</param>
/// <param name="Applied">The last log position that the backup includes.</param>
/// <param name="Entries">The number of entries, not counting tombstones.</param>
/// <param name="Bytes">Length of the file.</param>
/// <param name="MadeAt">The time of the backup's snapshot, by the clock of the node that wrote it.</param>
public sealed record BackupInfo(string ClusterId, LogPosition Applied, long Entries, long Bytes, DateTimeOffset MadeAt);

/// <summary>The header of a backup: the cluster's name, the state of the store, and the time.</summary>
internal readonly record struct BackupHeader(string ClusterId, StoreState State, DateTimeOffset MadeAt);

/// <summary>An entry that was read from a backup or from a damaged store.</summary>
/// <param name="Entry">The entry.</param>
/// <param name="OrderedAt">For a tombstone, the time from which its retention counts. Otherwise unused.</param>
internal readonly record struct DatedEntry(Entry Entry, DateTimeOffset OrderedAt);

/// <summary>
/// The backup format. All numbers are big-endian and have 4 bytes. The header is <c>DSBACKUP</c>, the format number,
/// the time in 8 bytes of Unix seconds, and three fields, each preceded by its length: the cluster's name, the store's
/// summary row and the store's epoch history (see <see cref="MetaRows"/>). The entries follow in key order: length of
/// key, length of row, key, row. A key length of zero marks the end of the entries. The file ends with the SHA-256 of
/// everything before.
/// </summary>
internal static class BackupFile
{
    /// <summary>Increase this if the format changes. Backups of unknown formats are refused.</summary>
    public const int Format = 8;

    private const int OldestFormat = 5; // later formats only add kinds of system keys

    private const int MaxRowBytes = 1 << 30;
    private const int FirstBufferBytes = 1 << 20; // the buffer of a longer row grows while the row is read

    // StoreState.Restored adds a large number to the backup's highest epoch. A backup with an epoch above this limit
    // counts as damaged, so that the sum cannot overflow.
    private const long MaxEpoch = long.MaxValue / 2;

    private static ReadOnlySpan<byte> Magic => "DSBACKUP"u8;

    public static void WriteHeader(
        RowWriter to,
        DateTimeOffset madeAt,
        string clusterId,
        ReadOnlySpan<byte> summaryRow,
        ReadOnlySpan<byte> epochsRow
    )
    {
        to.Bytes(Magic).Int(Format).Long(madeAt.ToUnixTimeSeconds()).Text(clusterId);
        to.Int(summaryRow.Length).Bytes(summaryRow);
        to.Int(epochsRow.Length).Bytes(epochsRow);
    }

    public static void WriteEntry(RowWriter to, ReadOnlySpan<byte> key, ReadOnlySpan<byte> row) =>
        to.Int(key.Length).Int(row.Length).Bytes(key).Bytes(row);

    public static void WriteEnd(RowWriter to) => to.Int(0);

    /// <summary>Verifies a backup by reading it to its end.</summary>
    /// <exception cref="InvalidDataException">The file is not a backup, or is incomplete.</exception>
    public static BackupInfo Check(Stream file)
    {
        using var reader = new Reader(file);
        (string clusterId, StoreState state, DateTimeOffset madeAt) = reader.ReadHeader();
        while (reader.ReadEntry() is not null)
        {
            // Reading checks each entry, and finally the checksum.
        }

        return new BackupInfo(clusterId, state.Applied, state.Entries, reader.Bytes, madeAt);
    }

    /// <summary>
    /// Reads a backup from start to end, and then compares the checksum. Before that comparison the content cannot be
    /// trusted, so every length and row is checked.
    /// </summary>
    public sealed class Reader(Stream file) : IDisposable
    {
        private readonly BackupChecksum _checksum = new();
        private byte[] _lastKey = [];

        public long Bytes { get; private set; }

        public BackupHeader ReadHeader()
        {
            if (!ReadBytes(Magic.Length).AsSpan().SequenceEqual(Magic))
            {
                throw new InvalidDataException("it is not a backup");
            }

            int format = ReadInt();
            if (format is < OldestFormat or > Format)
            {
                throw new InvalidDataException(
                    $"another release wrote it (format {format}, this one reads {OldestFormat} to {Format})"
                );
            }

            long madeAt = BinaryPrimitives.ReadInt64BigEndian(ReadBytes(sizeof(long)));
            string clusterId = RowFormat.DecodeText(ReadBytes(ReadLength()));
            if (!NodeNames.IsValid(clusterId))
            {
                // Messages quote the name, so its author could otherwise control the operator's terminal.
                throw new InvalidDataException("it is damaged: the name of its cluster is invalid");
            }

            byte[] summary = ReadBytes(ReadLength());
            byte[] epochs = ReadBytes(ReadLength());
            try
            {
                StoreState state = MetaRows.ReadSummary(summary) with { Epochs = MetaRows.ReadEpochs(epochs) };
                if (state.HighestEpoch is < 0 or > MaxEpoch)
                {
                    throw Damaged();
                }

                return new BackupHeader(clusterId, state, DateTimeOffset.FromUnixTimeSeconds(madeAt));
            }
            catch (ArgumentException e)
            {
                throw Damaged(e);
            }
        }

        /// <summary>Returns the next entry, or <see langword="null"/> at the end.</summary>
        public DatedEntry? ReadEntry()
        {
            int keyLength = ReadLength();
            bool isEndOfEntries = keyLength == 0;
            if (isEndOfEntries)
            {
                ReadBytes(SHA256.HashSizeInBytes);
                if (!_checksum.IsComplete())
                {
                    throw new InvalidDataException("it is damaged: its checksum does not match");
                }

                return null;
            }

            int rowLength = ReadLength();
            byte[] key = ReadBytes(keyLength);
            byte[] row = ReadBytes(rowLength);
            if (keyLength > KeyRules.MaxBytes || !Utf8.IsValid(key) || key.AsSpan().SequenceCompareTo(_lastKey) <= 0)
            {
                throw Damaged();
            }

            _lastKey = key;
            try
            {
                long tombstoneTicks = RowFormat.ReadRowMetadata(keyLength, row).TombstoneTicks ?? 0;
                Entry entry = RowFormat.ReadEntry(RowFormat.DecodeText(key), row);
                return new DatedEntry(entry, new DateTimeOffset(tombstoneTicks, TimeSpan.Zero));
            }
            catch (ArgumentException e)
            {
                throw Damaged(e);
            }
        }

        public void Dispose() => _checksum.Dispose();

        private static InvalidDataException Damaged(Exception? cause = null) => new("it is damaged", cause);

        private int ReadInt() => BinaryPrimitives.ReadInt32BigEndian(ReadBytes(sizeof(int)));

        private int ReadLength()
        {
            int length = ReadInt();
            if (length is < 0 or > MaxRowBytes)
            {
                throw Damaged();
            }

            return length;
        }

        // A damaged file can claim any length. So the array grows only as fast as the file delivers bytes.
        private byte[] ReadBytes(int count)
        {
            byte[] bytes = [];
            while (bytes.Length < count)
            {
                int filledLength = bytes.Length;
                long grownLength = Math.Max(FirstBufferBytes, 2L * filledLength);
                Array.Resize(ref bytes, (int)Math.Min(count, grownLength));
                int wanted = bytes.Length - filledLength;
                int read = file.ReadAtLeast(bytes.AsSpan(filledLength), wanted, throwOnEndOfStream: false);
                if (read < wanted)
                {
                    throw new InvalidDataException("it ends too early");
                }
            }

            Bytes += count;
            _checksum.Append(bytes);
            return bytes;
        }
    }
}
