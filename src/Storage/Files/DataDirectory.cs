using System.Buffers.Binary;
using System.Globalization;
using System.IO.Enumeration;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Storage.Files;

/// <summary>What the files of a store must have.</summary>
/// <param name="Sequence">
/// The engine's sequence number that its log must reach. After a power loss this is the last synced write. After a
/// crash of the process alone, it is the last write that the operating system received.
/// </param>
/// <param name="IsManifestCut">
/// Whether the engine's manifest is shorter than it was. It then lacks table files that were written later, and the
/// engine would delete them.
/// </param>
public readonly record struct DurableWatermark(long Sequence, bool IsManifestCut);

/// <summary>
/// The data directory of a store. Adds to the engine's files a lock, the durable watermark of the log, a marker for
/// damage, and the stores that were set aside (<see cref="QuarantineFolders"/>).
/// </summary>
public sealed class DataDirectory : IDisposable
{
    private const string LockName = "diststore.lock";
    private const string WatermarkName = "diststore.mark";
    private const string DamageName = "diststore.damaged";

    // The watermark's file has four numbers and the boot id. Each number is followed by its complement, so that a
    // changed byte shows.
    private const int NumberBytes = 2 * sizeof(long);
    private const int SyncedAt = 0;
    private const int WrittenAt = NumberBytes;
    private const int ManifestNumberAt = 2 * NumberBytes;
    private const int ManifestLengthAt = 3 * NumberBytes;
    private const int BootIdAt = 4 * NumberBytes;
    private const int WatermarkBytes = BootIdAt + 16;

    private const int MaxNewLogBytes = 256; // a new store's log has only its identity
    private const string ManifestPrefix = "MANIFEST-";

    // All files except the lock. The watermark is deleted last: until then the folder is recognized as the remains of a
    // store.
    private static readonly string[] StoreFiles =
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
        DamageName,
        WatermarkName,
    ];

    // Any of these marks a store or its remains. A log or table file alone may belong to another program.
    private static readonly string[] Signs = ["CURRENT", LockName, WatermarkName, DamageName];

    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    private readonly string _path;
    private readonly FileStream _lock;
    private SafeFileHandle? _watermark;
    private FileStream? _manifest;

    private DataDirectory(string path, FileStream lockFile) => (_path, _lock) = (path, lockFile);

    /// <summary>True if the folder has the file <c>CURRENT</c>, the engine's pointer to all its other files.</summary>
    public bool HasStore => File.Exists(Path.Combine(_path, "CURRENT"));

    /// <summary>
    /// True if the folder has store files that may contain data. The engine creates a manifest, then <c>CURRENT</c>,
    /// then its log. A manifest alone therefore means that the process ended while it created the store.
    /// </summary>
    public bool HasTraces =>
        File.Exists(Path.Combine(_path, WatermarkName))
        || Directory.EnumerateFiles(_path, "*.sst").Any()
        || Directory.EnumerateFiles(_path, "*.log").Any();

    /// <summary>
    /// True if the engine's files have more than a new store has. Such a folder is never the remains of an interrupted
    /// creation.
    /// </summary>
    public bool HasData =>
        Directory.EnumerateFiles(_path, "*.sst").Any()
        || new DirectoryInfo(_path).EnumerateFiles("*.log").Sum(static log => log.Length) > MaxNewLogBytes;

    /// <summary>
    /// The length of the engine's manifest as recorded last, in bytes. It grows with each new or deleted table file.
    /// </summary>
    public long ManifestLength { get; private set; }

    /// <summary>The damage that an earlier process found, or <see langword="null"/>.</summary>
    public string? Damage =>
        File.Exists(Path.Combine(_path, DamageName)) ? File.ReadAllText(Path.Combine(_path, DamageName)).Trim() : null;

    /// <summary>Returns true if the folder has a store or the remains of one. Changes nothing.</summary>
    public static bool ContainsStore(string path) => Signs.Any(name => File.Exists(Path.Combine(path, name)));

    /// <summary>
    /// Creates the folder if necessary and locks it against other processes. If its store is marked to be kept, moves
    /// that store away.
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
    /// A node is running on the folder, or it has other files and no store.
    /// </exception>
    public static DataDirectory AcquireStopped(string path)
    {
        if (Directory.Exists(path) && !ContainsStore(path) && Directory.EnumerateFileSystemEntries(path).Any(IsForeign))
        {
            // Acquire would change its permissions, and other programs use the same file names as a store:
            // /var/log/syslog.log.
            throw new StoreOpenException(
                StoreOpenProblem.Unusable,
                $"{path} is not a data directory: it has other files and no store"
            );
        }

        DataDirectory directory = Acquire(path);
        try
        {
            directory.ReadWatermark(); // a running node has locked it, even if the lock file was deleted
            return directory;
        }
        catch (Exception)
        {
            directory.Dispose();
            throw;
        }
    }

    // Not the folder that a mounted file system has, that of the voter, and kept stores.
    private static bool IsForeign(string entry) =>
        Path.GetFileName(entry) is not ("lost+found" or "voter" or QuarantineFolders.FolderName);

    private static DataDirectory Lock(string path)
    {
        try
        {
            if (OperatingSystem.IsWindows())
            {
                Directory.CreateDirectory(path);
            }
            else
            {
                Directory.CreateDirectory(path, OwnerOnly);
                if (OperatingSystem.IsLinux() && Environment.IsPrivilegedProcess)
                {
                    _ = OwnerImpersonation.OwnerOf(path); // rejects links of other users
                }

                File.SetUnixFileMode(path, OwnerOnly); // the folder may have existed with other permissions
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
                new FileStream(file, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None)
            );
        }
        catch (UnauthorizedAccessException e)
        {
            // This user can list the folder but not open the lock: the files are probably root's.
            string reason = File.Exists(file)
                ? $"this user may not open {LockName}; if root has run a node there, change the owner with chown --recursive"
                : e.Message;
            throw new StoreOpenException(
                StoreOpenProblem.Unusable,
                $"the data directory {path} cannot be written to: {reason}",
                e
            );
        }
        catch (IOException e)
        {
            throw IsHeldByAnother(e)
                ? new StoreOpenException(
                    StoreOpenProblem.InUse,
                    $"the data directory {path} is in use by another process",
                    e
                )
                : StoreOpenException.Of($"the data directory {path} cannot be used", e);
        }
    }

    /// <summary>Returns the store's files without the lock: <c>CURRENT</c> first, the watermark last.</summary>
    public IReadOnlyList<string> Files() => FilesIn(_path);

    private static IReadOnlyList<string> FilesIn(string path) =>
        [.. StoreFiles.SelectMany(pattern => Directory.EnumerateFiles(path, pattern)).Distinct(StringComparer.Ordinal)];

    /// <summary>Deletes the store's files. Other files stay.</summary>
    public void Clear()
    {
        foreach (string file in Files())
        {
            File.Delete(file);
        }
    }

    /// <summary>Records damage, so that later processes refuse to open the store.</summary>
    public void RecordDamage(string description)
    {
        try
        {
            File.WriteAllText(Path.Combine(_path, DamageName), description + Environment.NewLine);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The next process has to find the damage itself.
        }
    }

    /// <summary>
    /// Compares the engine's files with what was recorded about them. A number that is missing or damaged demands
    /// nothing.
    /// </summary>
    public DurableWatermark ReadWatermark()
    {
        byte[] bytes = ReadWatermarkFile();
        if (bytes.Length < WatermarkBytes)
        {
            return default; // power was lost before the first watermark reached the disk
        }

        long Number(int at) =>
            BinaryPrimitives.ReadInt64BigEndian(bytes.AsSpan(at)) is var number
            && number == ~BinaryPrimitives.ReadInt64BigEndian(bytes.AsSpan(at + sizeof(long)))
                ? number
                : 0;
        Guid boot = BootId();
        bool isSameBoot = boot != Guid.Empty && new Guid(bytes.AsSpan(BootIdAt..WatermarkBytes)) == boot;
        return new DurableWatermark(
            Math.Max(Number(SyncedAt), isSameBoot ? Number(WrittenAt) : 0),
            FindManifest() is { } manifest
                && NumberOf(manifest) == Number(ManifestNumberAt)
                && manifest.Length < Number(ManifestLengthAt)
        );
    }

    // Returns no bytes if there is no watermark.
    private byte[] ReadWatermarkFile()
    {
        string file = Path.Combine(_path, WatermarkName);
        try
        {
            return File.Exists(file) ? File.ReadAllBytes(file) : [];
        }
        catch (IOException e) when (IsHeldByAnother(e))
        {
            // The lock file may have been deleted, but a process that writes the store holds the watermark open.
            throw new StoreOpenException(
                StoreOpenProblem.InUse,
                $"the data directory {_path} is in use by another process",
                e
            );
        }
    }

    // The one that CURRENT names.
    private FileInfo? FindManifest()
    {
        string current = Path.Combine(_path, "CURRENT");
        string name = File.Exists(current) ? File.ReadAllText(current).Trim() : "";
        return
            name.StartsWith(ManifestPrefix, StringComparison.Ordinal)
            && new FileInfo(Path.Combine(_path, name)) is { Exists: true } file
            ? file
            : null;
    }

    private static long NumberOf(FileInfo manifest) =>
        long.TryParse(
            manifest.Name.AsSpan(ManifestPrefix.Length),
            NumberStyles.None,
            CultureInfo.InvariantCulture,
            out long number
        )
            ? number
            : 0;

    /// <summary>Starts a new watermark at the current end of the log.</summary>
    public void CreateDurableWatermark(long sequence)
    {
        _watermark = File.OpenHandle(
            Path.Combine(_path, WatermarkName),
            FileMode.OpenOrCreate,
            FileAccess.Write,
            FileShare.None
        );
        Span<byte> bytes = stackalloc byte[WatermarkBytes];
        WriteNumber(bytes[SyncedAt..], sequence);
        WriteNumber(bytes[WrittenAt..], sequence);
        BootId().TryWriteBytes(bytes[BootIdAt..]);
        if (FindManifest() is { } manifest)
        {
            _manifest = manifest.Open(FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            WriteNumber(bytes[ManifestNumberAt..], NumberOf(manifest));
        }

        RandomAccess.Write(_watermark, bytes, 0);
        MarkManifest();
        RandomAccess.FlushToDisk(_watermark);
    }

    /// <summary>Records the last synced write. Does not sync the watermark, as an older one is also correct.</summary>
    public void MarkSynced(long sequence)
    {
        WriteWatermark(sequence, SyncedAt);
        MarkManifest();
    }

    /// <summary>Records the last write that the operating system received.</summary>
    public void MarkWritten(long sequence) => WriteWatermark(sequence, WrittenAt);

    /// <summary>Unlocks the folder.</summary>
    public void Dispose()
    {
        try
        {
            MarkManifest();
        }
        catch (IOException)
        {
            // The disk has failed. An earlier length is also correct, and the folder must be unlocked.
        }

        _manifest?.Dispose();
        _watermark?.Dispose();
        _lock.Dispose();
    }

    // The engine may not have synced its latest record yet. After a power loss, a whole manifest would then seem to be
    // cut.
    private void MarkManifest()
    {
        if (_manifest?.Length is { } length && length != ManifestLength)
        {
            RandomAccess.FlushToDisk(_manifest.SafeFileHandle);
            WriteWatermark(length, ManifestLengthAt);
            ManifestLength = length;
        }
    }

    // Each of the numbers has one writing thread, and is written in place with one call.
    private void WriteWatermark(long number, long offset)
    {
        Span<byte> bytes = stackalloc byte[NumberBytes];
        WriteNumber(bytes, number);
        RandomAccess.Write(_watermark!, bytes, offset);
    }

    private static void WriteNumber(Span<byte> bytes, long number)
    {
        BinaryPrimitives.WriteInt64BigEndian(bytes, number);
        BinaryPrimitives.WriteInt64BigEndian(bytes[sizeof(long)..], ~number);
    }

    // A store creates no links. A planted link could lead its writer, perhaps root, to a file outside the folder.
    private static void RejectLinks(string path)
    {
        string[] names = [.. StoreFiles, LockName, QuarantineFolders.FolderName];
        FileSystemInfo? link = new DirectoryInfo(path)
            .EnumerateFileSystemInfos()
            .FirstOrDefault(entry =>
                entry.LinkTarget is not null
                && names.Any(pattern => FileSystemName.MatchesSimpleExpression(pattern, entry.Name))
            );
        if (link is not null)
        {
            throw new StoreOpenException(
                StoreOpenProblem.Unusable,
                $"the data directory {path} has a link in place of its file {link.Name}: remove the link"
            );
        }
    }

    // The codes of a locked file on Linux, macOS and Windows.
    private static bool IsHeldByAnother(IOException e) => e.HResult is 11 or 35 or unchecked((int)0x80070020);

    // Linux draws a new id at each boot. On other systems only synced writes count.
    private static Guid BootId()
    {
        const string File = "/proc/sys/kernel/random/boot_id";
        try
        {
            return System.IO.File.Exists(File) && Guid.TryParse(System.IO.File.ReadAllText(File).Trim(), out Guid id)
                ? id
                : Guid.Empty;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return Guid.Empty;
        }
    }
}
