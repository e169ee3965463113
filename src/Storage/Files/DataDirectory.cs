using System.Buffers.Binary;
using System.Globalization;
using System.IO.Enumeration;
using System.Runtime.Versioning;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Storage.Files;

/// <summary>The result of reading the watermark file, which shows whether a store has lost writes.</summary>
/// <param name="Sequence">
/// The minimum that RocksDB's own sequence number must reach once the write-ahead log is replayed. After a reboot, the
/// minimum is the number of the last fsynced write. Without a reboot, the minimum is the number of the last write that
/// the operating system received.
/// </param>
/// <param name="IsManifestCut">
/// True if RocksDB's manifest, the list of table files, is shorter than the recorded length. The manifest then lacks
/// the newest table files, and RocksDB would delete those files.
/// </param>
public readonly record struct DurableWatermark(long Sequence, bool IsManifestCut);

/// <summary>
/// The data directory of a store. Besides the files of RocksDB, the directory has a lock file, a file that records
/// damage, the quarantined stores (<see cref="QuarantineFolders"/>), and the <em>watermark</em>. The watermark is a
/// file that records how far RocksDB's write-ahead log (WAL) and manifest were written. RocksDB alone would not notice
/// if the WAL or the manifest has lost its end.
/// </summary>
public sealed class DataDirectory : IDisposable
{
    /// <summary>The name of the file with the cluster's configuration. It outlives the store.</summary>
    public const string ConfigurationName = "configuration.json";

    /// <summary>The file with a configuration that the node has saved outside its present cluster.</summary>
    public const string SetAsideConfigurationName = "configuration.set-aside.json";

    /// <summary>The file with the ids of the access tokens that the node's settings had at its last start.</summary>
    public const string ListedTokensName = "listed-tokens";

    /// <summary>The file with the log of a witness. It belongs to the store.</summary>
    public const string WitnessName = "diststore.witness";

    /// <summary>The last log of a witness that a forced election has ended. It outlives the store.</summary>
    public const string SetAsideWitnessName = "witness.set-aside";

    private const string LockName = "diststore.lock";
    private const string WatermarkName = "diststore.mark";
    private const string DamageName = "diststore.damaged";

    // The watermark file has four numbers: RocksDB's sequence of the last fsynced write, that of the last write that
    // the operating system received, the number in the manifest's file name, and the manifest's length. Each number is
    // followed by its bitwise complement, so that ReadNumber detects a changed byte. The file ends with the boot id
    // (see BootId).
    private const int CheckedNumberBytes = 2 * sizeof(long);
    private const int FsyncedSequenceOffset = 0;
    private const int WrittenSequenceOffset = CheckedNumberBytes;
    private const int ManifestNumberOffset = 2 * CheckedNumberBytes;
    private const int ManifestLengthOffset = 3 * CheckedNumberBytes;
    private const int BootIdOffset = 4 * CheckedNumberBytes;
    private const int WatermarkBytes = BootIdOffset + 16;

    private const int MaxNewStoreWalBytes = 256; // a new store has written only its identity row
    private const string ManifestPrefix = "MANIFEST-";

    // All files of a store except diststore.lock ("LOCK" and "LOG" are RocksDB's own lock and text log). The files are
    // deleted and moved in the order of this list. The watermark comes last, so after an interruption the folder is
    // still recognized as the remains of a store.
    private static readonly string[] StoreFilePatterns =
    [
        "CURRENT",
        "IDENTITY",
        "LOCK",
        "LOG",
        "LOG.old.*",
        "OPTIONS-*",
        "*.dbtmp",
        "*.log",
        "*.sst",
        "*.blob",
        "MANIFEST-*",
        WitnessName,
        DamageName,
        WatermarkName,
    ];

    // Any of these files shows that a folder has a store or its remains. A *.log or *.sst file alone may belong to
    // another program.
    private static readonly string[] FilesThatProveAStore = ["CURRENT", LockName, WatermarkName, DamageName];

    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    private readonly string _path;
    private readonly FileStream _lockFile;
    private SafeFileHandle? _watermarkFile;
    private FileStream? _manifestFile;

    private DataDirectory(string path, FileStream lockFile, bool isExposed)
    {
        _path = path;
        _lockFile = lockFile;
        IsExposed = isExposed;
    }

    /// <summary>True if this process may not make the folder private, because another user owns it.</summary>
    public bool IsExposed { get; }

    /// <summary>True if the folder has the file <c>CURRENT</c>, RocksDB's pointer to all its other files.</summary>
    public bool HasCurrentFile => File.Exists(Path.Combine(_path, "CURRENT"));

    /// <summary>
    /// True if the folder has a watermark, a table file or a WAL file, even an empty one. A manifest does not count,
    /// because RocksDB creates the manifest before <c>CURRENT</c> and the WAL. So a manifest alone means that the
    /// creation of the store was interrupted.
    /// </summary>
    public bool HasWatermarkOrDataFiles =>
        File.Exists(Path.Combine(_path, WatermarkName))
        || Directory.EnumerateFiles(_path, "*.sst").Any()
        || Directory.EnumerateFiles(_path, "*.log").Any();

    /// <summary>
    /// True if the folder has a table file, or a longer WAL than a new store has. Such a folder is never the remains of
    /// an interrupted creation.
    /// </summary>
    public bool HasMoreDataThanNewStore =>
        Directory.EnumerateFiles(_path, "*.sst").Any()
        || new DirectoryInfo(_path).EnumerateFiles("*.log").Sum(static log => log.Length) > MaxNewStoreWalBytes;

    /// <summary>
    /// The last recorded length of RocksDB's manifest, in bytes. The manifest grows with each new or deleted table
    /// file.
    /// </summary>
    public long ManifestLength { get; private set; }

    /// <summary>The damage that an earlier process found, or <see langword="null"/>.</summary>
    public string? Damage
    {
        get
        {
            string file = Path.Combine(_path, DamageName);
            return File.Exists(file) ? File.ReadAllText(file).Trim() : null;
        }
    }

    /// <summary>Returns true if the folder has a store or the remains of one. Changes nothing.</summary>
    public static bool ContainsStore(string path) =>
        FilesThatProveAStore.Any(name => File.Exists(Path.Combine(path, name)));

    /// <summary>
    /// Creates the folder if necessary and locks it against other processes. If its store is marked for quarantine,
    /// moves that store away.
    /// </summary>
    /// <exception cref="StoreOpenException">The folder cannot be used, or another process has locked it.</exception>
    public static DataDirectory Acquire(string path)
    {
        DataDirectory directory = Lock(path);
        try
        {
            new QuarantineFolders(path).MoveMarked(FilesIn);
            return directory;
        }
        catch (Exception e)
        {
            directory.Dispose();
            if (e is IOException or UnauthorizedAccessException)
            {
                throw StoreOpenException.Of(
                    $"the store in {path} cannot be moved to {QuarantineFolders.FolderName}",
                    e
                );
            }

            throw;
        }
    }

    /// <summary>Locks the folder of a stopped node, to replace or delete its store.</summary>
    /// <exception cref="StoreOpenException">
    /// A node is running on the folder, or the folder has foreign files and no store.
    /// </exception>
    public static DataDirectory AcquireStopped(string path)
    {
        if (Directory.Exists(path) && !ContainsStore(path) && Directory.EnumerateFileSystemEntries(path).Any(IsForeign))
        {
            // The folder may be another program's. Acquire would change the folder's permissions, and a file such as
            // /var/log/syslog.log would be taken for a file of the store.
            throw new StoreOpenException(
                StoreOpenProblem.Unusable,
                $"{path} is not a data directory: it has other files and no store"
            );
        }

        DataDirectory directory = Acquire(path);
        try
        {
            directory.ReadWatermark(); // throws if a node is running, even if its lock file was deleted
            return directory;
        }
        catch (Exception)
        {
            directory.Dispose();
            throw;
        }
    }

    // A data directory without a store may still have these entries: "lost+found" of the file system, "voter" with the
    // cluster metadata, the configuration, and the folder of the quarantined stores.
    private static bool IsForeign(string entry) =>
        Path.GetFileName(entry)
            is not (
                "lost+found"
                or "voter"
                or ConfigurationName
                or SetAsideConfigurationName
                or ListedTokensName
                or SetAsideWitnessName
                or QuarantineFolders.FolderName
            );

    private static DataDirectory Lock(string path)
    {
        bool isExposed = false;
        try
        {
            DurableFiles.CreateFolder(path, OwnerOnly);
            if (!OperatingSystem.IsWindows())
            {
                if (OperatingSystem.IsLinux() && Environment.IsPrivilegedProcess)
                {
                    _ = OwnerImpersonation.OwnerOf(path); // rejects links of other users
                }

                isExposed = !TryRestrictToOwner(path); // the folder may have existed with other permissions
            }

            RejectLinks(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw StoreOpenException.Of($"the data directory {path} cannot be created", e);
        }

        string file = Path.Combine(path, LockName);
        try
        {
            return new DataDirectory(
                path,
                new FileStream(file, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None),
                isExposed
            );
        }
        catch (UnauthorizedAccessException e)
        {
            // This user can list the folder but not open the lock: the files are probably root's.
            string reason = File.Exists(file)
                ? $"this user may not open {LockName}; "
                    + "if root has run a node there, change the owner with chown --recursive"
                : e.Message;
            throw new StoreOpenException(
                StoreOpenProblem.Unusable,
                $"the data directory {path} cannot be written to: {reason}",
                e
            );
        }
        catch (IOException e)
        {
            if (IsLockedByAnotherProcess(e))
            {
                throw StoreOpenException.InUse(path, e);
            }

            throw StoreOpenException.Of($"the data directory {path} cannot be used", e);
        }
    }

    // Only the owner may change a folder's mode. A container's volume often belongs to root, and is writable for the
    // node's group. The node's files are private there too, because of the umask of its process.
    [UnsupportedOSPlatform("windows")]
    private static bool TryRestrictToOwner(string path)
    {
        try
        {
            File.SetUnixFileMode(path, OwnerOnly);
            return true;
        }
        catch (UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>Returns the store's files without the lock: <c>CURRENT</c> first, the watermark last.</summary>
    public IReadOnlyList<string> Files() => FilesIn(_path);

    private static IReadOnlyList<string> FilesIn(string path) =>
        [.. StoreFilePatterns.SelectMany(pattern => Directory.EnumerateFiles(path, pattern)).Distinct()];

    /// <summary>Deletes the store's files. Other files stay.</summary>
    public void Clear()
    {
        foreach (string file in Files())
        {
            File.Delete(file);
        }

        DurableFiles.FsyncFolder(_path);
    }

    /// <summary>Records damage, so that later processes refuse to open the store.</summary>
    public void RecordDamage(string description)
    {
        try
        {
            byte[] line = Encoding.UTF8.GetBytes(description + Environment.NewLine);
            DurableFiles.Write(Path.Combine(_path, DamageName), line);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The next process has to find the damage itself.
        }
    }

    /// <summary>
    /// Reads the watermark, and compares the manifest's length with the recorded one. The caller compares the returned
    /// sequence with RocksDB's. A recorded number that is missing or damaged counts as 0, and so requires nothing of
    /// the store.
    /// </summary>
    public DurableWatermark ReadWatermark()
    {
        byte[] bytes = ReadWatermarkFile();
        if (bytes.Length < WatermarkBytes)
        {
            return default; // power was lost before the first watermark reached the disk
        }

        long fsyncedSequence = ReadNumber(bytes, FsyncedSequenceOffset);
        Guid boot = BootId();
        bool isSameBoot = boot != Guid.Empty && new Guid(bytes.AsSpan(BootIdOffset..WatermarkBytes)) == boot;

        // Without a reboot, the operating system still has the writes that were not fsynced.
        long writtenSequence = isSameBoot ? ReadNumber(bytes, WrittenSequenceOffset) : 0;
        bool isManifestCut =
            FindManifest() is { } manifest
            && NumberOf(manifest) == ReadNumber(bytes, ManifestNumberOffset)
            && manifest.Length < ReadNumber(bytes, ManifestLengthOffset);
        return new DurableWatermark(Math.Max(fsyncedSequence, writtenSequence), isManifestCut);
    }

    // Returns 0 if the number does not match its complement.
    private static long ReadNumber(byte[] bytes, int offset)
    {
        long number = BinaryPrimitives.ReadInt64BigEndian(bytes.AsSpan(offset));
        long complement = BinaryPrimitives.ReadInt64BigEndian(bytes.AsSpan(offset + sizeof(long)));
        return number == ~complement ? number : 0;
    }

    // Returns no bytes if there is no watermark.
    private byte[] ReadWatermarkFile()
    {
        string file = Path.Combine(_path, WatermarkName);
        try
        {
            return File.Exists(file) ? File.ReadAllBytes(file) : [];
        }
        catch (IOException e) when (IsLockedByAnotherProcess(e))
        {
            // The lock file may have been deleted, but a process that writes the store holds the watermark open.
            throw StoreOpenException.InUse(_path, e);
        }
    }

    // Returns the manifest that CURRENT names, or null if either file is missing.
    private FileInfo? FindManifest()
    {
        string current = Path.Combine(_path, "CURRENT");
        string name = File.Exists(current) ? File.ReadAllText(current).Trim() : "";
        if (!name.StartsWith(ManifestPrefix, StringComparison.Ordinal))
        {
            return null;
        }

        var manifest = new FileInfo(Path.Combine(_path, name));
        return manifest.Exists ? manifest : null;
    }

    /// <summary>Returns the number in the name of a manifest, or 0.</summary>
    internal static long NumberOf(FileInfo manifest)
    {
        ReadOnlySpan<char> digits = manifest.Name.AsSpan(ManifestPrefix.Length);
        return long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : 0;
    }

    /// <summary>Writes a new watermark with RocksDB's current sequence, and keeps the file open and locked.</summary>
    public void CreateDurableWatermark(long sequence)
    {
        _watermarkFile = File.OpenHandle(
            Path.Combine(_path, WatermarkName),
            FileMode.OpenOrCreate,
            FileAccess.Write,
            FileShare.None
        );
        Span<byte> bytes = stackalloc byte[WatermarkBytes];
        WriteNumber(bytes[FsyncedSequenceOffset..], sequence);
        WriteNumber(bytes[WrittenSequenceOffset..], sequence);
        BootId().TryWriteBytes(bytes[BootIdOffset..]);
        if (FindManifest() is { } manifest)
        {
            _manifestFile = manifest.Open(FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            WriteNumber(bytes[ManifestNumberOffset..], NumberOf(manifest));
        }

        RandomAccess.Write(_watermarkFile, bytes, 0);
        RecordManifestLength();
        DurableFiles.Fsync(_watermarkFile, WatermarkName);
        DurableFiles.FsyncFolder(_path);
    }

    /// <summary>
    /// Records RocksDB's sequence of the last fsynced write. Does not fsync the watermark file: after a power loss the
    /// file may have an older, lower sequence, which is still a valid minimum.
    /// </summary>
    public void RecordFsynced(long sequence)
    {
        WriteWatermarkField(sequence, FsyncedSequenceOffset);
        RecordManifestLength();
    }

    /// <summary>Records RocksDB's sequence of the last write that the operating system received.</summary>
    public void RecordWritten(long sequence) => WriteWatermarkField(sequence, WrittenSequenceOffset);

    /// <summary>Unlocks the folder.</summary>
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

        _manifestFile?.Dispose();
        _watermarkFile?.Dispose();
        _lockFile.Dispose();
    }

    // Fsyncs the manifest first, because RocksDB may not have fsynced the manifest's latest record yet. Otherwise,
    // after a power loss, an intact manifest could be shorter than the recorded length.
    private void RecordManifestLength()
    {
        if (_manifestFile?.Length is { } length && length != ManifestLength)
        {
            DurableFiles.Fsync(_manifestFile.SafeFileHandle, _manifestFile.Name);
            WriteWatermarkField(length, ManifestLengthOffset);
            ManifestLength = length;
        }
    }

    // Needs no lock: each number of the watermark is written by only one thread, in place and with one system call.
    private void WriteWatermarkField(long number, long offset)
    {
        Span<byte> bytes = stackalloc byte[CheckedNumberBytes];
        WriteNumber(bytes, number);
        RandomAccess.Write(_watermarkFile!, bytes, offset);
    }

    private static void WriteNumber(Span<byte> bytes, long number)
    {
        BinaryPrimitives.WriteInt64BigEndian(bytes, number);
        BinaryPrimitives.WriteInt64BigEndian(bytes[sizeof(long)..], ~number);
    }

    // A store creates no links. An attacker's link could make this process, perhaps root, write outside the folder.
    private static void RejectLinks(string path)
    {
        string[] names = [.. StoreFilePatterns, LockName, QuarantineFolders.FolderName];
        bool HasReservedName(FileSystemInfo entry) =>
            names.Any(pattern => FileSystemName.MatchesSimpleExpression(pattern, entry.Name));

        FileSystemInfo? link = new DirectoryInfo(path)
            .EnumerateFileSystemInfos()
            .FirstOrDefault(entry => entry.LinkTarget is not null && HasReservedName(entry));
        if (link is not null)
        {
            throw new StoreOpenException(
                StoreOpenProblem.Unusable,
                $"the data directory {path} has a link in place of its file {link.Name}: remove the link"
            );
        }
    }

    // The codes of a locked file on Linux, macOS and Windows.
    private static bool IsLockedByAnotherProcess(IOException e) => e.HResult is 11 or 35 or unchecked((int)0x80070020);

    // Linux draws a new id at each boot. On other systems this method returns an empty id, and ReadWatermark then
    // requires only the fsynced writes.
    private static Guid BootId()
    {
        const string BootIdFile = "/proc/sys/kernel/random/boot_id";
        try
        {
            if (!File.Exists(BootIdFile))
            {
                return Guid.Empty;
            }

            string text = File.ReadAllText(BootIdFile).Trim();
            return Guid.TryParse(text, out Guid id) ? id : Guid.Empty;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return Guid.Empty;
        }
    }
}
