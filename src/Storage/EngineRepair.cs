using System.Globalization;
using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>Repairs the files of a store that the engine cannot open.</summary>
internal static class EngineRepair
{
    /// <summary>True if <see cref="Run"/> has already changed the folder. A second run recovers nothing more.</summary>
    public static bool HasRun(string path) => Directory.Exists(Path.Combine(path, "lost"));

    /// <summary>Points <c>CURRENT</c> to the newest manifest. Returns false if there is none.</summary>
    public static bool PointToManifest(string path)
    {
        string? manifest = Directory
            .EnumerateFiles(path, "MANIFEST-*")
            .Select(Path.GetFileName)
            .Max(StringComparer.Ordinal);
        if (manifest is null)
        {
            return false;
        }

        File.WriteAllText(Path.Combine(path, "CURRENT"), manifest + "\n");
        return true;
    }

    /// <summary>
    /// Writes a new manifest from the table files and logs that can be read. The engine moves all others to the folder
    /// <c>lost</c>. Older rows can reappear then, so the reader has to compare versions with the change index.
    /// </summary>
    /// <exception cref="RocksDbException">The folder cannot be repaired.</exception>
    public static void Run(string path)
    {
        foreach (string log in Directory.EnumerateFiles(path, "*.log"))
        {
            EngineLog.SkipDamage(log);
        }

        AddFamilies(path);
        using DatabaseOptions options = EngineOptions.Database();
        nint error = 0;
        Native.rocksdb_repair_db(options.Handle, path, ref error);
        RocksDbException.ThrowIf(error);
    }

    // The engine's repair learns the families only from table files, and drops the logged rows of a family without one.
    // Therefore this creates a table without data for each family in a temporary database, and moves it into the store.
    private static void AddFamilies(string path)
    {
        string folder = Path.Combine(path, "families");
        Directory.CreateDirectory(folder);
        using (RocksDb db = RocksDb.Open(folder, blockCacheBytes: 1 << 20))
        {
            var engine = new Engine(db, onFailed: static (_, _) => { });
            using var batch = new WriteBatch();
            foreach (ColumnFamily family in Enum.GetValues<ColumnFamily>())
            {
                engine.Delete(batch, family, key: []); // any write makes the flush create a table
            }

            engine.Write(batch);
            engine.Flush();
        }

        long nextNumber = Directory.EnumerateFiles(path).Select(static file => NumberOf(file)).Max() + 1;
        foreach (string table in Directory.EnumerateFiles(folder, "*.sst"))
        {
            string name = string.Create(CultureInfo.InvariantCulture, $"{nextNumber:000000}.sst");
            File.Move(table, Path.Combine(path, name));
            nextNumber++;
        }

        Directory.Delete(folder, recursive: true);
    }

    // Returns 0 if the file's name is not a number.
    private static long NumberOf(string file)
    {
        string name = Path.GetFileNameWithoutExtension(file);
        return long.TryParse(name, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : 0;
    }
}
