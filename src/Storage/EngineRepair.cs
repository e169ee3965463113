using System.Globalization;
using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>Makes a folder readable for the engine again, if it cannot open it.</summary>
internal static class EngineRepair
{
    /// <summary>Returns whether <see cref="Run"/> has changed a folder. A second time does not find more.</summary>
    public static bool HasRun(string path) => Directory.Exists(Path.Combine(path, "lost"));

    /// <summary>Points <c>CURRENT</c> to the newest manifest. Returns false if there is none.</summary>
    public static bool PointToManifest(string path)
    {
        string? manifest = Directory
            .EnumerateFiles(path, "MANIFEST-*")
            .Select(Path.GetFileName)
            .Max(StringComparer.Ordinal);
        if (manifest is not null)
        {
            File.WriteAllText(Path.Combine(path, "CURRENT"), manifest + "\n");
        }

        return manifest is not null;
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

    // The engine knows the families only from table files, and drops the logged rows of others. Therefore each family
    // gets a table without data.
    private static void AddFamilies(string path)
    {
        string folder = Path.Combine(path, "families");
        Directory.CreateDirectory(folder);
        using (RocksDb db = RocksDb.Open(folder, blockCacheBytes: 1 << 20))
        {
            var engine = new Engine(db, static (_, _) => { });
            using var batch = new WriteBatch();
            foreach (ColumnFamily family in Enum.GetValues<ColumnFamily>())
            {
                engine.Delete(batch, family, []);
            }

            engine.Write(batch);
            engine.Flush();
        }

        long next = Directory.EnumerateFiles(path).Select(static file => NumberOf(file)).Max() + 1;
        foreach (string table in Directory.EnumerateFiles(folder, "*.sst"))
        {
            File.Move(table, Path.Combine(path, string.Create(CultureInfo.InvariantCulture, $"{next++:000000}.sst")));
        }

        Directory.Delete(folder, recursive: true);
    }

    private static long NumberOf(string file) =>
        long.TryParse(
            Path.GetFileNameWithoutExtension(file),
            NumberStyles.None,
            CultureInfo.InvariantCulture,
            out long number
        )
            ? number
            : 0;
}
