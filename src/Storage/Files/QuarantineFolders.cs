using System.Globalization;

namespace Diststore.Storage.Files;

/// <summary>
/// The stores that a data directory has set aside, each in a folder of its own below <c>kept</c>. To keep a store, a
/// marker with its description is written beside it. The next <see cref="DataDirectory.Acquire"/> moves the store's
/// files, and the marker last: it becomes <c>kept.json</c>. So an interrupted move continues, and a folder with a
/// description is complete.
/// </summary>
/// <param name="dataPath">The data directory.</param>
public sealed class QuarantineFolders(string dataPath)
{
    /// <summary>The name of the folder of all kept stores.</summary>
    public const string FolderName = "kept";

    /// <summary>The number of stores that a node keeps at most. Each needs as much space as a store in use.</summary>
    public const int MaxStores = 4;

    private const string MarkerPrefix = "diststore.keep-"; // followed by the name of the kept store
    private const string DescriptionName = "kept.json";
    private const string UnfinishedName = "diststore.keep.dbtmp"; // deleted with the temporary files of the engine

    private readonly string _folder = Path.Combine(dataPath, FolderName);

    /// <summary>The folder in which a repaired or restored store is written.</summary>
    public string RepairedPath => PathOf("repaired");

    private string ReadyFile => Path.Combine(RepairedPath, "ready");

    /// <summary>The names of the kept stores, the oldest first.</summary>
    public IReadOnlyList<string> Names =>
        !Directory.Exists(_folder)
            ? []
            :
            [
                .. Directory
                    .EnumerateDirectories(_folder)
                    .Where(static folder => File.Exists(Path.Combine(folder, DescriptionName)))
                    .Select(static folder => Path.GetFileName(folder))
                    .Order(StringComparer.Ordinal),
            ];

    /// <summary>Whether the store in the data directory is marked to be kept.</summary>
    public bool IsMarked => FindMarker() is not null;

    /// <summary>Returns the folder of a kept store.</summary>
    public string PathOf(string name) => Path.Combine(_folder, name);

    /// <summary>Returns the space that a kept store occupies, in bytes.</summary>
    public long SizeOf(string name) =>
        new DirectoryInfo(PathOf(name))
            .EnumerateFiles("*", new EnumerationOptions { RecurseSubdirectories = true, IgnoreInaccessible = true })
            .Sum(static file => file.Length);

    /// <summary>Reads the description of a kept store.</summary>
    public string ReadDescription(string name) => File.ReadAllText(Path.Combine(PathOf(name), DescriptionName));

    /// <summary>Replaces the description of a kept store.</summary>
    public void WriteDescription(string name, string description) =>
        Write(Path.Combine(PathOf(name), UnfinishedName), Path.Combine(PathOf(name), DescriptionName), description);

    /// <summary>Marks the store in the data directory to be kept. The first mark counts.</summary>
    /// <param name="at">The time, which becomes the name of the kept store.</param>
    /// <param name="description">The description that is kept with the store.</param>
    public void Mark(DateTimeOffset at, string description)
    {
        if (IsMarked)
        {
            return;
        }

        string time = at.UtcDateTime.ToString("yyyy-MM-dd'T'HH-mm-ss'Z'", CultureInfo.InvariantCulture),
            name = time;
        for (int i = 2; Directory.Exists(PathOf(name)); i++)
        {
            name = $"{time}-{i}";
        }

        Write(Path.Combine(dataPath, UnfinishedName), Path.Combine(dataPath, MarkerPrefix + name), description);
    }

    /// <summary>
    /// Lets the store in <see cref="RepairedPath"/> take the place of the store in the data directory, once that one is
    /// marked to be kept.
    /// </summary>
    public void UseRepaired() => Write(Path.Combine(RepairedPath, UnfinishedName), ReadyFile, "");

    /// <summary>Deletes the store in <see cref="RepairedPath"/>.</summary>
    public void DiscardRepaired()
    {
        if (Directory.Exists(RepairedPath))
        {
            Directory.Delete(RepairedPath, recursive: true);
        }
    }

    /// <summary>Deletes a kept store. The description goes last, so that an interrupted call can be repeated.</summary>
    public void Delete(string name)
    {
        var folder = new DirectoryInfo(PathOf(name));
        foreach (
            FileSystemInfo entry in folder
                .EnumerateFileSystemInfos()
                .OrderBy(static entry => entry.Name == DescriptionName)
        )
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

    /// <summary>Checks that another store can be kept.</summary>
    /// <exception cref="StoreOpenException">There are too many kept stores.</exception>
    public void EnsureRoom()
    {
        if (Names.Count >= MaxStores)
        {
            throw new StoreOpenException(
                StoreOpenProblem.Unusable,
                $"the store in {dataPath} has to be kept, but {_folder} has {MaxStores} stores already; save what you need of them, and remove one"
            );
        }
    }

    /// <summary>
    /// Moves the store's files if it is marked to be kept, and then those of a repaired store to their place. The
    /// caller has locked the data directory.
    /// </summary>
    /// <param name="files">Lists the files of the store in a folder.</param>
    /// <exception cref="StoreOpenException">There are too many kept stores.</exception>
    internal void MoveMarked(Func<string, IEnumerable<string>> files)
    {
        if (FindMarker() is { } marker)
        {
            MoveToQuarantine(marker, files(dataPath));
        }

        // CURRENT is moved first. While it is there, a store in the data directory was not marked, and stays.
        bool isReady =
            File.Exists(ReadyFile) && (!File.Exists(Path.Combine(RepairedPath, "CURRENT")) || !files(dataPath).Any());
        foreach (string file in isReady ? files(RepairedPath) : [])
        {
            File.Move(file, Path.Combine(dataPath, Path.GetFileName(file)), overwrite: true);
        }

        DiscardRepaired();
    }

    private void MoveToQuarantine(string marker, IEnumerable<string> files)
    {
        string name = Path.GetFileName(marker)[MarkerPrefix.Length..],
            folder = PathOf(name);
        EnsureRoom();
        Directory.CreateDirectory(folder);
        foreach (string file in files)
        {
            File.Move(file, Path.Combine(folder, Path.GetFileName(file)), overwrite: true);
        }

        File.Move(marker, Path.Combine(folder, DescriptionName));
    }

    private string? FindMarker() =>
        Directory.Exists(dataPath) ? Directory.EnumerateFiles(dataPath, MarkerPrefix + "*").FirstOrDefault() : null;

    // The file appears as a whole, also after a power loss.
    private static void Write(string unfinished, string file, string text)
    {
        using (var stream = new FileStream(unfinished, FileMode.Create, FileAccess.Write))
        {
            using var writer = new StreamWriter(stream);
            writer.Write(text);
            writer.Flush();
            stream.Flush(flushToDisk: true);
        }

        File.Move(unfinished, file, overwrite: true);
    }
}
