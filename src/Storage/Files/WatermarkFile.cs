using System.Buffers.Binary;
using System.Globalization;
using Diststore.Core.Model.Entries;
using Diststore.Storage.Redo;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Storage.Files;

/// <summary>What a <see cref="WatermarkFile"/> requires of a store.</summary>
/// <param name="Sequence">RocksDB's own sequence number of the last fsynced write.</param>
/// <param name="IsManifestCut">
/// True if RocksDB's manifest, the list of table files, is shorter than the recorded length. The manifest then lacks
/// the newest table files, and RocksDB would delete those files.
/// </param>
/// <param name="Records">The number of records of the redo log that were synced.</param>
/// <param name="Applied">The last apply, if the machine has run since. No record may have it yet.</param>
internal readonly record struct DurableWatermark(long Sequence, bool IsManifestCut, long Records, AppliedMark Applied);

/// <summary>
/// Records how far the redo log, RocksDB's write-ahead log and its manifest were written. Otherwise a file that has lost
/// its end would look like one after a power cut. The file is not fsynced with each change: an older number is still a
/// valid minimum. Each number has one writer at a time, and is written in place with one system call.
/// </summary>
internal sealed class WatermarkFile(string folder) : IDisposable
{
    public const string Name = "diststore.mark";

    private const string ManifestPrefix = "MANIFEST-";

    // Each number is followed by its bitwise complement, so that a changed byte shows. The second place is unused, and
    // formats 9 and 10 end with the boot id.
    private const int PlaceBytes = 2 * sizeof(long);
    private const int SequencePlace = 0;
    private const int ManifestNumberPlace = 2;
    private const int ManifestLengthPlace = 3;
    private const int BootIdPlace = 4;
    private const int RecordsPlace = 5;
    private const int AppliedPlace = 6; // four numbers
    private const int Places = 10;

    private readonly string _path = Path.Combine(folder, Name);
    private SafeFileHandle? _file;
    private FileStream? _manifest;
    private long _manifestLength;

    /// <summary>Returns the number in the name of a manifest, or 0.</summary>
    public static long NumberOf(FileInfo manifest)
    {
        ReadOnlySpan<char> digits = manifest.Name.AsSpan(ManifestPrefix.Length);
        return long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : 0;
    }

    /// <summary>
    /// Reads the file, and compares the manifest's length with the recorded one. A number that is missing or damaged
    /// counts as 0, and so requires nothing of the store.
    /// </summary>
    /// <exception cref="StoreOpenException">A node is running on the folder.</exception>
    public DurableWatermark Read()
    {
        byte[] bytes = ReadBytes();
        Array.Resize(ref bytes, Places * PlaceBytes);
        long? Number(int place)
        {
            long number = BinaryPrimitives.ReadInt64BigEndian(bytes.AsSpan(place * PlaceBytes));
            long complement = BinaryPrimitives.ReadInt64BigEndian(bytes.AsSpan((place * PlaceBytes) + sizeof(long)));
            return number == ~complement ? number : null;
        }

        bool isManifestCut =
            FindManifest() is { } manifest
            && NumberOf(manifest) == Number(ManifestNumberPlace)
            && manifest.Length < Number(ManifestLengthPlace);
        Guid boot = BootId();
        bool isSameBoot = boot != Guid.Empty && new Guid(bytes.AsSpan(BootIdPlace * PlaceBytes, PlaceBytes)) == boot;
        long?[] mark = [.. Enumerable.Range(AppliedPlace, Places - AppliedPlace).Select(Number)];
        AppliedMark applied =
            isSameBoot && mark is [{ } epoch, { } sequence, { } entries, { } digest]
                ? new AppliedMark(new LogPosition(epoch, sequence), entries, digest)
                : default;
        return new DurableWatermark(Number(SequencePlace) ?? 0, isManifestCut, Number(RecordsPlace) ?? 0, applied);
    }

    /// <summary>Writes the file anew with RocksDB's present sequence, and keeps it open and locked.</summary>
    /// <param name="sequence">That sequence.</param>
    /// <param name="former">What the file said before, which holds until the redo log is replayed.</param>
    public void Open(long sequence, DurableWatermark former = default)
    {
        _file = File.OpenHandle(_path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.None);
        Write(ManifestLengthPlace, [0]);
        if (FindManifest() is { } manifest)
        {
            _manifest = manifest.Open(FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            Write(ManifestNumberPlace, [NumberOf(manifest)]);
        }

        RecordFsynced(sequence);
        RecordLogged(former.Records);
        RecordApplied(former.Applied);
        RandomAccess.Write(_file, BootId().ToByteArray(), BootIdPlace * PlaceBytes);
        DurableFiles.Fsync(_file, Name);
        DurableFiles.FsyncFolder(folder);
    }

    /// <summary>Records RocksDB's sequence of the last fsynced write.</summary>
    public void RecordFsynced(long sequence)
    {
        Write(SequencePlace, [sequence]);
        RecordManifestLength();
    }

    /// <summary>Records the number of records in the redo log that are synced.</summary>
    public void RecordLogged(long records) => Write(RecordsPlace, [records]);

    public void RecordApplied(AppliedMark mark) =>
        Write(AppliedPlace, [mark.Position.Epoch, mark.Position.Sequence, mark.Entries, mark.Digest]);

    public void Dispose()
    {
        try
        {
            RecordManifestLength();
        }
        catch (IOException)
        {
            // The disk has failed. The length that was recorded earlier is still a valid minimum, and the folder must
            // be unlocked in any case.
        }

        _manifest?.Dispose();
        _file?.Dispose();
    }

    // Linux draws a new id at each boot. On other systems this method returns an empty id.
    private static Guid BootId()
    {
        const string BootIdFile = "/proc/sys/kernel/random/boot_id";
        try
        {
            return File.Exists(BootIdFile) && Guid.TryParse(File.ReadAllText(BootIdFile), out Guid id)
                ? id
                : Guid.Empty;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return Guid.Empty;
        }
    }

    // Returns no bytes if there is no file.
    private byte[] ReadBytes()
    {
        try
        {
            return File.Exists(_path) ? File.ReadAllBytes(_path) : [];
        }
        catch (IOException e) when (DataDirectory.IsLockedByAnotherProcess(e))
        {
            // The lock file may have been deleted, but a process that writes the store holds this file open.
            throw StoreOpenException.InUse(folder, e);
        }
    }

    // Returns the manifest that CURRENT names, or null if either file is missing.
    private FileInfo? FindManifest()
    {
        string current = Path.Combine(folder, "CURRENT");
        string name = File.Exists(current) ? File.ReadAllText(current).Trim() : "";
        if (!name.StartsWith(ManifestPrefix, StringComparison.Ordinal))
        {
            return null;
        }

        var manifest = new FileInfo(Path.Combine(folder, name));
        return manifest.Exists ? manifest : null;
    }

    // Fsyncs the manifest first, because RocksDB may not have fsynced the manifest's latest record yet. Otherwise,
    // after a power loss, an intact manifest could be shorter than the recorded length.
    private void RecordManifestLength()
    {
        if (_manifest?.Length is { } length && length != _manifestLength)
        {
            DurableFiles.Fsync(_manifest.SafeFileHandle, _manifest.Name);
            Write(ManifestLengthPlace, [length]);
            _manifestLength = length;
        }
    }

    private void Write(int place, ReadOnlySpan<long> numbers)
    {
        Span<byte> bytes = stackalloc byte[numbers.Length * PlaceBytes];
        for (int i = 0; i < numbers.Length; i++)
        {
            BinaryPrimitives.WriteInt64BigEndian(bytes[(i * PlaceBytes)..], numbers[i]);
            BinaryPrimitives.WriteInt64BigEndian(bytes[((i * PlaceBytes) + sizeof(long))..], ~numbers[i]);
        }

        RandomAccess.Write(_file!, bytes, place * PlaceBytes);
    }
}
