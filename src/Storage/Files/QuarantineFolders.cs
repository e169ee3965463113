using System.Globalization;
using System.Text;

namespace Diststore.Storage.Files;

/// <summary>
/// The quarantined stores of a data directory, each in a folder of its own below <c>quarantine</c>. To quarantine a
/// store, <see cref="Mark"/> writes a marker file into the data directory. The marker contains the store's description.
/// The next <see cref="DataDirectory.Acquire"/> moves the store's files into a new folder below <c>quarantine</c>. The
/// marker is moved last, and gets the name <c>quarantine.json</c>. So an interrupted move continues at the next start,
/// and a folder with <c>quarantine.json</c> is complete.
/// </summary>
/// <param name="dataPath">The data directory.</param>
public sealed class QuarantineFolders(string dataPath)
{
    /// <summary>The name of the folder of all quarantined stores.</summary>
    public const string FolderName = "quarantine";

    /// <summary>The maximum number of quarantined stores. Each needs as much space as a store in use.</summary>
    public const int MaxStores = 4;

    private const string MarkerPrefix = "diststore.quarantine-"; // followed by the name of the quarantined store
    private const string DescriptionName = "quarantine.json";
    private const string ReadyName = "ready";

    // The name ends in .dbtmp, like RocksDB's temporary files. So DataDirectory deletes or moves a leftover file of
    // this name together with the store's files.
    private const string TemporaryName = "diststore.quarantine.dbtmp";

    private readonly string _quarantineFolder = Path.Combine(dataPath, FolderName);

    /// <summary>The folder in which a repaired or restored store is written.</summary>
    public string RepairedPath => PathOf("repaired");

    private string ReadyFile => Path.Combine(RepairedPath, ReadyName);

    /// <summary>The names of the quarantined stores, the oldest first.</summary>
    public IReadOnlyList<string> Names
    {
        get
        {
            if (!Directory.Exists(_quarantineFolder))
            {
                return [];
            }

            IEnumerable<string> complete = Directory
                .EnumerateDirectories(_quarantineFolder)
                .Where(static folder => File.Exists(Path.Combine(folder, DescriptionName)));
            return [.. complete.Select(static folder => Path.GetFileName(folder)).Order(StringComparer.Ordinal)];
        }
    }

    /// <summary>True if the store in the data directory is marked for quarantine.</summary>
    public bool IsMarked => FindMarker() is not null;

    /// <summary>Returns the folder of a quarantined store.</summary>
    public string PathOf(string name) => Path.Combine(_quarantineFolder, name);

    /// <summary>Returns the space that a quarantined store occupies, in bytes.</summary>
    public long SizeOf(string name)
    {
        var allFiles = new EnumerationOptions { RecurseSubdirectories = true, IgnoreInaccessible = true };
        return new DirectoryInfo(PathOf(name)).EnumerateFiles("*", allFiles).Sum(static file => file.Length);
    }

    /// <summary>Reads the description of a quarantined store.</summary>
    public string ReadDescription(string name) => File.ReadAllText(Path.Combine(PathOf(name), DescriptionName));

    /// <summary>Replaces the description of a quarantined store.</summary>
    public void WriteDescription(string name, string description) =>
        WriteAtomically(PathOf(name), DescriptionName, description);

    /// <summary>Marks the store in the data directory for quarantine, unless it is already marked.</summary>
    /// <param name="at">The time, which becomes the name of the quarantined store.</param>
    /// <param name="description">The description that is saved with the store.</param>
    public void Mark(DateTimeOffset at, string description)
    {
        if (IsMarked)
        {
            return;
        }

        string time = at.UtcDateTime.ToString("yyyy-MM-dd'T'HH-mm-ss'Z'", CultureInfo.InvariantCulture);
        string name = time;
        for (int i = 2; Directory.Exists(PathOf(name)); i++)
        {
            name = $"{time}-{i}";
        }

        WriteAtomically(dataPath, MarkerPrefix + name, description);
    }

    /// <summary>
    /// Marks the store in <see cref="RepairedPath"/> as ready. The next <see cref="DataDirectory.Acquire"/> moves that
    /// store into the data directory, if the data directory has no store or one that is marked for quarantine.
    /// </summary>
    public void MarkRepairedReady() => WriteAtomically(RepairedPath, ReadyName, "");

    /// <summary>Deletes the store in <see cref="RepairedPath"/>.</summary>
    public void DiscardRepaired()
    {
        if (Directory.Exists(RepairedPath))
        {
            // This file goes first. Otherwise, after an interruption, MoveMarked could move the rest into the store.
            DurableFiles.Delete(ReadyFile);
            Directory.Delete(RepairedPath, recursive: true);
        }
    }

    /// <summary>
    /// Deletes a quarantined store. The description is deleted last, so that an interrupted call can be repeated.
    /// </summary>
    public void Delete(string name)
    {
        var folder = new DirectoryInfo(PathOf(name));
        IEnumerable<FileSystemInfo> descriptionLast = folder
            .EnumerateFileSystemInfos()
            .OrderBy(static entry => entry.Name == DescriptionName);
        foreach (FileSystemInfo entry in descriptionLast)
        {
            if (entry is DirectoryInfo inner)
            {
                inner.Delete(recursive: true);
            }
            else
            {
                entry.Delete();
            }
        }

        folder.Delete();
    }

    /// <summary>Checks that another store can be quarantined.</summary>
    /// <exception cref="StoreOpenException">There are too many quarantined stores.</exception>
    public void EnsureRoom()
    {
        if (Names.Count >= MaxStores)
        {
            throw new StoreOpenException(
                StoreOpenProblem.Unusable,
                $"the store in {dataPath} must be quarantined, but {_quarantineFolder} has {MaxStores} stores already; "
                    + "save what you need of them, and remove one"
            );
        }
    }

    /// <summary>
    /// Moves a marked store into quarantine, and then a repaired store that is ready into the data directory. The
    /// caller has locked the data directory.
    /// </summary>
    /// <param name="listStoreFiles">Lists the files of the store in a folder.</param>
    /// <exception cref="StoreOpenException">There are too many quarantined stores.</exception>
    internal void MoveMarked(Func<string, IEnumerable<string>> listStoreFiles)
    {
        if (FindMarker() is { } marker)
        {
            MoveToQuarantine(marker, listStoreFiles(dataPath));
        }

        if (File.Exists(ReadyFile))
        {
            // RocksDB's file CURRENT is moved first. So if the repaired store lacks CURRENT, an earlier move was
            // interrupted and must continue. A new move begins only if the data directory has no store. If the data
            // directory still has a store, that store was not marked for quarantine and must stay.
            bool wasInterrupted = !File.Exists(Path.Combine(RepairedPath, "CURRENT"));
            if (wasInterrupted || !listStoreFiles(dataPath).Any())
            {
                MoveFiles(listStoreFiles(RepairedPath), RepairedPath, dataPath);
            }
        }

        DiscardRepaired(); // deletes the emptied folder, or a repaired store that is unfinished or was not moved
    }

    private void MoveToQuarantine(string marker, IEnumerable<string> files)
    {
        string name = Path.GetFileName(marker)[MarkerPrefix.Length..];
        string folder = PathOf(name);
        EnsureRoom();
        DurableFiles.CreateFolder(folder);
        MoveFiles(files, dataPath, folder);
        DurableFiles.Move(marker, Path.Combine(folder, DescriptionName), overwrite: false);
    }

    // The move of CURRENT must reach the disk first, see MoveMarked. The other files can be thousands, so they share
    // their fsyncs.
    private static void MoveFiles(IEnumerable<string> files, string from, string to)
    {
        foreach (string file in files)
        {
            string name = Path.GetFileName(file);
            if (name == "CURRENT")
            {
                DurableFiles.Move(file, Path.Combine(to, name), overwrite: true);
            }
            else
            {
                File.Move(file, Path.Combine(to, name), overwrite: true);
            }
        }

        DurableFiles.FsyncFolder(to);
        DurableFiles.FsyncFolder(from);
    }

    private string? FindMarker() =>
        Directory.Exists(dataPath) ? Directory.EnumerateFiles(dataPath, MarkerPrefix + "*").FirstOrDefault() : null;

    private static void WriteAtomically(string folder, string name, string text)
    {
        string temporary = Path.Combine(folder, TemporaryName);
        DurableFiles.WriteAtomically(temporary, Path.Combine(folder, name), Encoding.UTF8.GetBytes(text));
    }
}
