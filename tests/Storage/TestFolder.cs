using System.Collections.Immutable;
using System.Security.Cryptography;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;
using RocksDbSharp;

namespace Diststore.Storage.Tests;

/// <summary>A temporary folder for a store.</summary>
/// <param name="inMemory">True to avoid the disk, for a test with many fsyncs.</param>
internal sealed class TestFolder(bool inMemory = false) : IDisposable
{
    private readonly TempDirectory _folder = new(inMemory);

    public string Path => _folder.Path;

    public RocksStoreOptions Options => OptionsOf(System.IO.Path.Combine(Path, "data"));

    public static RocksStoreOptions OptionsOf(string path) =>
        new()
        {
            Path = path,
            ClusterId = "test",
            TimeProvider = TimeProvider.System,
            NodeName = "a",
            CacheBytes = 4 << 20,
        };

    public RocksStore Open() => RocksStore.Open(Options);

    /// <summary>Returns what a kill would leave of the open store. It must not be writing.</summary>
    public TestFolder CopyAsKilled()
    {
        Needs.Unix("a copy of a locked file");
        var copy = new TestFolder(inMemory);
        Programs.Run("cp", "-a", Options.Path, copy.Path); // .NET respects the lock on the watermark
        return copy;
    }

    /// <summary>Opens the database directly, to inspect and change rows.</summary>
    public RocksDbSharp.RocksDb OpenDatabase()
    {
        var options = new DbOptions();
        var families = new ColumnFamilies();
        IEnumerable<string> names = RocksDbSharp.RocksDb.ListColumnFamilies(options, Options.Path);
        foreach (string name in names.Where(static name => name != ColumnFamilies.DefaultName))
        {
            families.Add(name, new ColumnFamilyOptions());
        }

        return RocksDbSharp.RocksDb.Open(options, Options.Path, families);
    }

    public string NewestLog() => Newest("*.log");

    public string Newest(string pattern) =>
        Directory
            .EnumerateFiles(Options.Path, pattern)
            .OrderBy(file => long.Parse(System.IO.Path.GetFileNameWithoutExtension(file)))
            .Last();

    /// <summary>Returns names and hashes of the files, to check that nothing was changed.</summary>
    public IReadOnlyList<string> Snapshot() =>
        [
            .. Directory
                .EnumerateFiles(Options.Path)
                .Where(file => new FileInfo(file).Name is not "LOG")
                .Order(StringComparer.Ordinal)
                .Select(file =>
                    $"{System.IO.Path.GetFileName(file)} {Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(file)))}"
                ),
        ];

    public void Dispose() => _folder.Dispose();
}

/// <summary>Writes like a primary.</summary>
internal static class StoreWrites
{
    public static Batch Next(LogPosition last, params (string Key, string? Value)[] writes) =>
        new(
            last,
            [
                .. writes.Select(
                    (write, i) =>
                        new Entry(
                            write.Key,
                            write.Value is null ? null : Encoding.UTF8.GetBytes(write.Value),
                            null,
                            new LogPosition(1, last.Sequence + 1 + i)
                        )
                ),
            ],
            DateTimeOffset.UnixEpoch
        );

    public static Task<Batch> WriteAsync(this IStore store, params (string Key, string? Value)[] writes) =>
        store.WriteAsync(Next(store.State.Last, writes));

    public static async Task<Batch> WriteAsync(this IStore store, Batch batch)
    {
        Assert.Equal(AppendStatus.Persisted, (await store.AppendAsync(1, batch)).Status);
        await store.ApplyAsync(batch.Last);
        return batch;
    }

    /// <summary>Writes the keys <c>k000000</c>, <c>k000001</c>... with random values.</summary>
    public static async Task FillAsync(this IStore store, int count, int valueBytes = 100, int perBatch = 500)
    {
        var random = new Random(7);
        for (int done = 0; done < count; done += perBatch)
        {
            LogPosition last = store.State.Last;
            ImmutableArray<Entry>.Builder entries = ImmutableArray.CreateBuilder<Entry>();
            for (int i = done; i < Math.Min(count, done + perBatch); i++)
            {
                byte[] value = new byte[valueBytes];
                random.NextBytes(value);
                entries.Add(new Entry($"k{i:000000}", value, null, new LogPosition(1, last.Sequence + 1 + i - done)));
            }

            await store.WriteAsync(new Batch(last, entries.Logged(), DateTimeOffset.UnixEpoch));
        }
    }

    public static string? Text(this Entry? entry) => entry?.Value is { } value ? Encoding.UTF8.GetString(value) : null;
}

internal static class RawDatabase
{
    public static RocksDbSharp.ColumnFamilyHandle Family(this RocksDbSharp.RocksDb db, ColumnFamily family) =>
        db.GetColumnFamily(RocksDbOptions.Names[(int)family]);
}
