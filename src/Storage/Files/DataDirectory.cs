using System.IO.Enumeration;
using System.Runtime.Versioning;
using System.Text;
using Diststore.Storage.Redo;

namespace Diststore.Storage.Files;

/// <summary>
/// The data directory of a store. Besides the files of RocksDB, the directory has a lock file, a file that records
/// damage, the quarantined stores (<see cref="QuarantineFolders"/>), the <see cref="RedoLog"/> and the
/// <see cref="WatermarkFile"/>.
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
    private const string WatermarkName = WatermarkFile.Name;
    private const string DamageName = "diststore.damaged";

    private const int MaxNewStoreWalBytes = 256; // a new store has written only its identity row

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
        RedoLog.FilePattern,
        WitnessName,
        DamageName,
        WatermarkName,
    ];

    // A store writes these files in place, or locks them. RocksDB continues no other file of an earlier opening.
    private static readonly string[] ReusedFilePatterns = ["LOCK", RedoLog.FilePattern, WitnessName, WatermarkName];

    // Any of these files shows that a folder has a store or its remains. A *.log or *.sst file alone may belong to
    // another program.
    private static readonly string[] FilesThatProveAStore = ["CURRENT", LockName, WatermarkName, DamageName];

    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    private readonly string _path;
    private readonly FileStream _lockFile;

    private DataDirectory(string path, FileStream lockFile, bool isExposed)
    {
        _path = path;
        _lockFile = lockFile;
        IsExposed = isExposed;
        Watermark = new WatermarkFile(path);
    }

    internal WatermarkFile Watermark { get; }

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
    /// True if the folder has a table file, a redo log, or a longer WAL than a new store has. Such a folder is never
    /// the remains of an interrupted creation.
    /// </summary>
    public bool HasMoreDataThanNewStore =>
        Directory.EnumerateFiles(_path, "*.sst").Any()
        || RedoLog.Exists(_path)
        || new DirectoryInfo(_path).EnumerateFiles("*.log").Sum(static log => log.Length) > MaxNewStoreWalBytes;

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
            directory.Watermark.Read(); // throws if a node is running, even if its lock file was deleted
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
            return new DataDirectory(path, OpenLockFile(file), isExposed);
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

    // A lock on a shared file would also keep a node out of the folder that has the other link.
    private static FileStream OpenLockFile(string file)
    {
        if (HardLinks.IsShared(file))
        {
            using FileStream shared = Open(); // throws if a node is running
            File.Delete(file);
        }

        return Open();

        FileStream Open() => new(file, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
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

    /// <summary>
    /// Makes sure that writes to the store change no copy of the folder, see <see cref="HardLinks"/>.
    /// </summary>
    public void UnshareFiles()
    {
        foreach (string file in ReusedFilePatterns.SelectMany(pattern => Directory.GetFiles(_path, pattern)))
        {
            HardLinks.Unshare(file);
        }
    }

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

    /// <summary>Unlocks the folder.</summary>
    public void Dispose()
    {
        Watermark.Dispose();
        _lockFile.Dispose();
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
    internal static bool IsLockedByAnotherProcess(IOException e) => e.HResult is 11 or 35 or unchecked((int)0x80070020);
}
