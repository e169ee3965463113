using System.Buffers.Binary;
using System.IO.Hashing;
using System.Security.Cryptography;
using Diststore.Core.Model.Protocol;
using Diststore.Storage.Files;
using Diststore.Storage.Rows;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Storage.Redo;

/// <summary>
/// The batches that were appended since RocksDB's state. Two files take turns, and each turn is a <em>generation</em>. A
/// file is overwritten in place, so that a sync needs no journal of the file system. Not thread-safe.
/// </summary>
/// <remarks>
/// A record has its generation, the length and the hash of its body, the body (<see cref="RedoRecord"/>), and zeros up to
/// the next block. No block is written twice in a generation, so a power cut cannot tear a record that was synced. No
/// client can guess a generation, so neither an old record nor a value in it passes as a new record.
/// </remarks>
internal sealed class RedoLog(string folder, long records, long opening) : IDisposable
{
    public const string FilePattern = "diststore.redo.?";

    private const int BlockBytes = 4096;
    private const int LengthOffset = sizeof(long);
    private const int HashOffset = LengthOffset + sizeof(int);
    private const int HeaderBytes = HashOffset + sizeof(long);
    private const int MinGrowthBytes = 16 * BlockBytes;
    private const int MaxGrowthBytes = 1 << 20;
    private const ulong MaxGenerationsPerOpening = uint.MaxValue;

    private static readonly byte[] Zeros = new byte[MaxGrowthBytes];

    private readonly RowWriter _record = new();
    private long _generation = opening;
    private SafeFileHandle? _file; // of this generation, from its first record on
    private long _fileBytes;
    private long _syncedRecords = records;

    /// <summary>The number of records that the store has had.</summary>
    public long Records { get; private set; } = records;

    /// <summary>The size of this generation's records.</summary>
    public long Bytes { get; private set; }

    public bool NeedsSync { get; private set; }

    /// <summary>Returns the random id of a new opening of the store. Its generations count up from this id.</summary>
    public static long DrawOpening() => BitConverter.ToInt64(RandomNumberGenerator.GetBytes(sizeof(long)));

    /// <summary>Returns true if a folder has a file of the log, even an empty one.</summary>
    public static bool Exists(string folder) => Directory.EnumerateFiles(folder, FilePattern).Any();

    /// <summary>Returns the bodies of the records from a position on, up to the first one that is missing or torn.</summary>
    public static IEnumerable<byte[]> Read(string folder, RedoPosition start) =>
        Read(folder, start, skipsDamage: false).TakeWhile((body, i) => RedoRecord.NumberOf(body) == start.Records + i);

    /// <summary>Returns the bodies of all readable records from a position on, also those behind a gap.</summary>
    public static IEnumerable<byte[]> Salvage(string folder, RedoPosition start) =>
        Read(folder, start, skipsDamage: true);

    /// <summary>
    /// Returns the bodies of all readable records of an opening, in no order. They include records that were folded and
    /// are not yet overwritten, and batches that were dropped.
    /// </summary>
    public static IEnumerable<byte[]> SalvageOpening(string folder, long opening)
    {
        bool IsOfOpening(long generation) => (ulong)(generation - opening) <= MaxGenerationsPerOpening;
        return Directory
            .GetFiles(folder, FilePattern)
            .SelectMany(path => ReadFile(path, IsOfOpening, skipsDamage: true));
    }

    /// <summary>
    /// Returns the number of records up to the first one that is missing or torn, and the number that were synced. If the
    /// second is higher, the log is damaged. Otherwise a crash has torn the rest before it was acknowledged.
    /// </summary>
    /// <param name="folder">The data directory.</param>
    /// <param name="start">The position that RocksDB has.</param>
    /// <param name="watermark">After a power cut its number is old, and only later records show more.</param>
    public static (long Readable, long Synced) Count(string folder, RedoPosition start, DurableWatermark watermark)
    {
        // As after "rm diststore.*". Even a store that was closed in order keeps its empty files.
        bool isAllGone = watermark.Sequence == 0 && start != default && !Exists(folder);
        long synced = isAllGone ? start.Records + 1 : watermark.Records;
        long readable = start.Records;
        foreach (byte[] body in Salvage(folder, start))
        {
            readable += RedoRecord.NumberOf(body) == readable ? 1 : 0;
            synced = Math.Max(synced, RedoRecord.SyncedOf(body));
        }

        return (readable, synced);
    }

    /// <summary>
    /// Continues in the other file, and returns the new position. All records must be synced, and RocksDB must have
    /// those of the other file on its disk before the next append.
    /// </summary>
    public RedoPosition BeginGeneration()
    {
        _file?.Dispose();
        _file = null;
        _generation++;
        Bytes = 0;
        return new RedoPosition(_generation, Records);
    }

    /// <summary>Writes a record without waiting for the disk. Returns its size without the padding.</summary>
    public int Append(AppliedMark applied, Batch? batch)
    {
        new RedoRecord(Records, _syncedRecords, applied, batch).AppendTo(
            _record.Clear().Long(_generation).Int(0).Long(0)
        );
        ReadOnlySpan<byte> body = _record.Written[HeaderBytes..];
        BinaryPrimitives.WriteInt32BigEndian(_record.Rewrite(LengthOffset), body.Length);
        BinaryPrimitives.WriteUInt64BigEndian(_record.Rewrite(HashOffset), XxHash3.HashToUInt64(body, _generation));
        int bytes = _record.Written.Length;
        ReadOnlySpan<byte> blocks = _record.Bytes(Zeros.AsSpan(0, (int)(Padded(bytes) - bytes))).Written;

        _file ??= Open();
        NeedsSync = true;
        RandomAccess.Write(_file, blocks, Bytes);
        Bytes += blocks.Length;
        Records++;
        GrowIfFull(blocks.Length);
        if (bytes > MaxGrowthBytes)
        {
            _record.Release();
        }

        return bytes;
    }

    /// <summary>Waits until all records are on the disk.</summary>
    public void Sync()
    {
        DurableFiles.FsyncData(_file!, PathOf(folder, _generation));
        NeedsSync = false;
        _syncedRecords = Records;
    }

    /// <summary>Cuts what the files do not need beyond a size. RocksDB must have the other file's records on its disk.</summary>
    public void Trim(long keptBytes)
    {
        Cut(PathOf(folder, _generation + 1), keptBytes + MaxGrowthBytes, keptBytes);
        keptBytes = Math.Max(keptBytes, Bytes);
        if (Cut(PathOf(folder, _generation), keptBytes + MaxGrowthBytes, keptBytes))
        {
            _fileBytes = keptBytes;
        }
    }

    public void Dispose() => _file?.Dispose();

    private static string PathOf(string folder, long generation) =>
        Path.Combine(folder, FilePattern.Replace('?', (generation & 1) == 0 ? '0' : '1'));

    private static long Padded(long bytes) => (bytes + BlockBytes - 1) / BlockBytes * BlockBytes;

    private static bool Cut(string path, long ifLongerThan, long toBytes)
    {
        if (new FileInfo(path) is not { Exists: true } file || file.Length <= ifLongerThan)
        {
            return false;
        }

        using SafeFileHandle handle = File.OpenHandle(path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        RandomAccess.SetLength(handle, toBytes);
        return true;
    }

    private static IEnumerable<byte[]> Read(string folder, RedoPosition start, bool skipsDamage)
    {
        foreach (long generation in (long[])[start.Generation, start.Generation + 1])
        {
            if (!File.Exists(PathOf(folder, generation)))
            {
                continue;
            }

            foreach (byte[] body in ReadFile(PathOf(folder, generation), found => found == generation, skipsDamage))
            {
                yield return body;
            }
        }
    }

    private static IEnumerable<byte[]> ReadFile(string path, Func<long, bool> isWantedGeneration, bool skipsDamage)
    {
        using SafeFileHandle file = File.OpenHandle(path, share: FileShare.ReadWrite);
        long fileBytes = RandomAccess.GetLength(file);
        for (long offset = 0; offset < fileBytes; )
        {
            byte[]? body = ReadBody(file, isWantedGeneration, offset, fileBytes);
            if (body is not null)
            {
                yield return body;
            }
            else if (!skipsDamage)
            {
                break;
            }

            offset += Padded(HeaderBytes + (body?.Length ?? 0L));
        }
    }

    private static byte[]? ReadBody(
        SafeFileHandle file,
        Func<long, bool> isWantedGeneration,
        long offset,
        long fileBytes
    )
    {
        Span<byte> header = stackalloc byte[HeaderBytes];
        if (RandomAccess.Read(file, header, offset) < HeaderBytes)
        {
            return null;
        }

        var reader = new RowReader(header);
        long generation = reader.Long();
        int length = reader.Int();
        if (!isWantedGeneration(generation) || length <= 0 || length > fileBytes - offset)
        {
            return null;
        }

        byte[] body = new byte[length];
        bool isWhole = RandomAccess.Read(file, body, offset + HeaderBytes) == length;
        return isWhole && reader.Long() == (long)XxHash3.HashToUInt64(body, generation) ? body : null;
    }

    private SafeFileHandle Open()
    {
        string path = PathOf(folder, _generation);
        bool isNew = !File.Exists(path);
        SafeFileHandle file = File.OpenHandle(path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite);
        _fileBytes = RandomAccess.GetLength(file);
        if (isNew)
        {
            DurableFiles.FsyncFolder(folder);
        }

        return file;
    }

    // Writes zeros ahead, so that the next short records find their blocks allocated. For long records, that would cost
    // more than it saves.
    private void GrowIfFull(int recordBytes)
    {
        if (Bytes > _fileBytes)
        {
            int growth = (int)Math.Clamp(Padded(Bytes / 4), MinGrowthBytes, MaxGrowthBytes);
            growth = recordBytes <= growth / 8 ? growth : 0;
            RandomAccess.Write(_file!, Zeros.AsSpan(0, growth), Bytes);
            _fileBytes = Bytes + growth;
        }
    }
}
