using System.Globalization;
using System.Text;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage.Repair;

/// <summary>
/// Repairs the files of a store that RocksDB cannot open. RocksDB keeps rows in table files (<c>*.sst</c>) and
/// write-ahead logs (<c>*.log</c>). A manifest lists these files, and the file <c>CURRENT</c> names the manifest.
/// </summary>
internal static class RocksDbRepair
{
    /// <summary>
    /// Returns true if <see cref="Run"/> has already repaired the folder. Such a repair leaves the subfolder
    /// <c>lost</c>. A second run would recover nothing more.
    /// </summary>
    public static bool HasRun(string path) => Directory.Exists(Path.Combine(path, "lost"));

    /// <summary>Points <c>CURRENT</c> to the newest manifest. Returns false if there is no manifest.</summary>
    public static bool PointToManifest(string path)
    {
        FileInfo? manifest = new DirectoryInfo(path).EnumerateFiles("MANIFEST-*").MaxBy(WatermarkFile.NumberOf);
        if (manifest is null)
        {
            return false;
        }

        DurableFiles.Write(Path.Combine(path, "CURRENT"), Encoding.UTF8.GetBytes(manifest.Name + "\n"));
        return true;
    }

    /// <summary>
    /// Writes a new manifest from the table files and write-ahead logs that can be read. RocksDB moves the unreadable
    /// files to the folder <c>lost</c>. If the newest row of a key was in an unreadable file, an older row reappears.
    /// So the caller has to compare each entry's version with the change index. After a damaged record of a write-ahead
    /// log, RocksDB also skips the rest of that block of 32 KiB.
    /// </summary>
    /// <exception cref="RocksDbException">The folder cannot be repaired.</exception>
    public static void Run(string path)
    {
        AddEmptyTableFiles(path);
        using DatabaseOptions options = RocksDbOptions.Database();
        nint error = 0;
        Native.rocksdb_repair_db(options.Handle, path, ref error);
        RocksDbException.ThrowIf(error);
    }

    // RocksDB's repair learns the column families only from table files. If a family has no table file, the repair
    // drops that family's rows from the write-ahead logs. So this method lets a temporary database create one table
    // file without data for each family, and moves these files into the store.
    private static void AddEmptyTableFiles(string path)
    {
        string temporaryFolder = Path.Combine(path, "families");
        Directory.CreateDirectory(temporaryFolder);
        using (RocksDbHandle db = RocksDbHandle.Open(temporaryFolder, blockCacheBytes: 1 << 20))
        {
            using var rocksDb = new RocksDatabase(db, onFailed: static (_, _) => { });
            using var batch = new WriteBatch();
            foreach (ColumnFamily family in Enum.GetValues<ColumnFamily>())
            {
                rocksDb.Delete(batch, family, key: []); // any write makes the flush create a table
            }

            rocksDb.Write(batch);
            rocksDb.Flush();
        }

        long nextFileNumber = Directory.EnumerateFiles(path).Select(static file => NumberOf(file)).Max() + 1;
        foreach (string tableFile in Directory.EnumerateFiles(temporaryFolder, "*.sst"))
        {
            string name = $"{nextFileNumber:000000}.sst";
            File.Move(tableFile, Path.Combine(path, name));
            nextFileNumber++;
        }

        DurableFiles.FsyncFolder(path);
        Directory.Delete(temporaryFolder, recursive: true);
    }

    // Returns 0 if the file's name is not a number.
    private static long NumberOf(string file)
    {
        string name = Path.GetFileNameWithoutExtension(file);
        return long.TryParse(name, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : 0;
    }
}
