using System.Buffers.Binary;
using System.Globalization;
using Diststore.Core.Model.Entries;
using Diststore.Storage.Redo;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Storage.Files;

/// <summary>
/// Records how far the redo log, RocksDB's write-ahead log and its manifest were written. Otherwise a file that has lost
/// its end would look like one after a power cut. The file is not fsynced with each change: an older number is still a
/// valid minimum. Each change overwrites the whole file, which fits into one sector, with one system call. The methods
/// that record are thread-safe, but each number has one writer at a time.
/// </summary>
internal sealed class WatermarkFile(string folder) : IDisposable
{
    public const string Name = "diststore.mark";

    private const string ManifestPrefix = "MANIFEST-";

    // Each number is followed by its bitwise complement, so that a changed byte shows. The second place is unused.
    // Formats 9 and 10 end with the boot id, and format 11 with the last apply.
    private const int PlaceBytes = 2 * sizeof(long);
    private const int SequencePlace = 0;
    private const int ManifestNumberPlace = 2;
    private const int ManifestLengthPlace = 3;
    private const int BootIdPlace = 4;
    private const int RecordsPlace = 5;
    private const int AppliedPlace = 6; // four numbers
    private const int LogEndPlace = 10; // two numbers
    private const int OpeningPlace = 12;
    private const int FormerOpeningPlace = 13;

    // A second copy of the numbers follows these places, so that a changed byte does not condemn an intact store.
    private const int Places = 14;
    private const int FileBytes = 2 * Places * PlaceBytes;

    private readonly string _path = Path.Combine(folder, Name);
    private readonly Lock _lock = new();
    private readonly byte[] _content = new byte[FileBytes]; // guarded by _lock
    private SafeFileHandle? _file;
    private FileStream? _manifest;
    private long _manifestLength;

    /// <summary>Returns the number in the name of a manifest, or 0.</summary>
    public static long NumberOf(FileInfo manifest)
    {
        ReadOnlySpan<char> digits = manifest.Name.AsSpan(ManifestPrefix.Length);
        return long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : 0;
    }

    /// <summary>Reads the file, and compares the manifest's length with the recorded one.</summary>
    /// <exception cref="StoreOpenException">A node is running on the folder.</exception>
    public DurableWatermark Read()
    {
        byte[] bytes = ReadBytes();
        Array.Resize(ref bytes, FileBytes);
        long? Number(int place) => NumberAt(bytes, place) ?? NumberAt(bytes, Places + place);
        long?[] Numbers(int first, int count) => [.. Enumerable.Range(first, count).Select(Number)];

        bool isManifestCut =
            FindManifest() is { } manifest
            && NumberOf(manifest) == Number(ManifestNumberPlace)
            && manifest.Length < Number(ManifestLengthPlace);
        Guid boot = BootId();
        bool isSameBoot = boot != Guid.Empty && new Guid(bytes.AsSpan(BootIdPlace * PlaceBytes, PlaceBytes)) == boot;
        AppliedMark applied =
            isSameBoot && Numbers(AppliedPlace, 4) is [{ } epoch, { } sequence, { } entries, { } digest]
                ? new AppliedMark(new LogPosition(epoch, sequence), entries, digest)
                : default;
        int[] required = [SequencePlace, ManifestNumberPlace, ManifestLengthPlace, RecordsPlace];
        return new DurableWatermark
        {
            IsWhole = required.All(place => Number(place) is not null),
            Sequence = Number(SequencePlace) ?? 0,
            IsManifestCut = isManifestCut,
            Records = Number(RecordsPlace) ?? 0,
            LogEnd = Numbers(LogEndPlace, 2) is [{ } endEpoch, { } end] ? new LogPosition(endEpoch, end) : null,
            Applied = applied,
            Opening = Number(OpeningPlace) ?? 0,
            FormerOpening = Number(FormerOpeningPlace) ?? 0,
        };
    }

    /// <summary>Writes the file anew with the present manifest, and keeps it open and locked.</summary>
    public void Open(DurableWatermark watermark)
    {
        FileInfo? manifest = FindManifest();
        lock (_lock)
        {
            Set(SequencePlace, [watermark.Sequence]);
            Set(ManifestNumberPlace, [manifest is null ? 0 : NumberOf(manifest)]);
            Set(ManifestLengthPlace, [0]);
            BootId().ToByteArray().CopyTo(_content, BootIdPlace * PlaceBytes);
            Set(RecordsPlace, [watermark.Records]);
            if (watermark.LogEnd is { } end)
            {
                Set(LogEndPlace, [end.Epoch, end.Sequence]);
            }

            Set(OpeningPlace, [watermark.Opening]);
            Set(FormerOpeningPlace, [watermark.FormerOpening]);
        }

        _file = File.OpenHandle(_path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.None);
        RecordApplied(watermark.Applied);
        _manifest = manifest?.Open(FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        RecordManifestLength();
        DurableFiles.Fsync(_file, Name);
        DurableFiles.FsyncFolder(folder);
    }

    /// <summary>Records RocksDB's sequence of the last fsynced write.</summary>
    public void RecordFsynced(long sequence)
    {
        Write(SequencePlace, [sequence]);
        RecordManifestLength();
    }

    /// <summary>Records the number of synced records in the redo log, and the end of the replicated log.</summary>
    public void RecordLogged(long records, LogPosition end)
    {
        lock (_lock)
        {
            Set(RecordsPlace, [records]);
            Write(LogEndPlace, [end.Epoch, end.Sequence]);
        }
    }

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

    // Returns null if the number is missing or damaged.
    private static long? NumberAt(byte[] bytes, int place)
    {
        long number = BinaryPrimitives.ReadInt64BigEndian(bytes.AsSpan(place * PlaceBytes));
        long complement = BinaryPrimitives.ReadInt64BigEndian(bytes.AsSpan((place * PlaceBytes) + sizeof(long)));
        return number == ~complement ? number : null;
    }

    private void Write(int place, ReadOnlySpan<long> numbers)
    {
        lock (_lock)
        {
            Set(place, numbers);
            RandomAccess.Write(_file!, _content, fileOffset: 0);
        }
    }

    // Changes both copies of the numbers in _content.
    private void Set(int place, ReadOnlySpan<long> numbers)
    {
        Span<byte> bytes = _content.AsSpan(place * PlaceBytes, numbers.Length * PlaceBytes);
        for (int i = 0; i < numbers.Length; i++)
        {
            BinaryPrimitives.WriteInt64BigEndian(bytes[(i * PlaceBytes)..], numbers[i]);
            BinaryPrimitives.WriteInt64BigEndian(bytes[((i * PlaceBytes) + sizeof(long))..], ~numbers[i]);
        }

        bytes.CopyTo(_content.AsSpan((Places + place) * PlaceBytes));
    }
}
