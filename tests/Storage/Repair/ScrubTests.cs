using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Storage;
using Diststore.Storage.Files;
using Diststore.Storage.Rows;
using Diststore.Storage.Tests.Contract;
using RocksDbSharp;

namespace Diststore.Storage.Tests.Repair;

/// <summary>A scrub finds lost, changed and damaged rows that no read has touched.</summary>
[Trait("Category", "long")]
public sealed class ScrubTests : IDisposable
{
    private const int Count = 10_000;
    private static readonly string Long = new('v', 2000);
    private static readonly string Page = SystemKeys.PagesOf("1.1.1") + "0/0";

    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_pass_sees_one_snapshot_and_finds_the_store_whole()
    {
        await using RocksStore store = await FillAsync();
        LogPosition applied = store.State.Applied;

        Assert.Null(await store.ScrubAsync(restart: true));
        await store.WriteAsync(("k000001", null), ("k009999", "new"), ("z", Long));
        ScrubResult? result;
        while ((result = await store.ScrubAsync(restart: false)) is null) { }

        Assert.Equal(new ScrubResult(applied, null), result);
        Assert.Equal(new ScrubResult(store.State.Applied, null), await StoreContract.ScrubAsync(store));
    }

    [Theory]
    [InlineData("lost", "entries are missing, or earlier versions replace them")]
    [InlineData("earlier", "entries are missing, or earlier versions replace them")]
    [InlineData("changed", "the entry of key '*' is not the one that was written")]
    [InlineData("changed-long", "the entry of key '*' is not the one that was written")]
    [InlineData("lost-page", "entries are missing, or earlier versions replace them")]
    [InlineData("back", "entries are missing, or earlier versions replace them")]
    public async Task Rows_that_differ_from_what_was_written_are_found(string fault, string expected)
    {
        await (await FillAsync()).DisposeAsync();
        using (RocksDbSharp.RocksDb db = _folder.OpenDatabase())
        {
            ColumnFamilyHandle entries = db.Family(ColumnFamily.Entries);
            ColumnFamilyHandle values = db.Family(ColumnFamily.Values);
            byte[] key = RowFormat.EncodeKey("k005000");
            byte[] row = db.Get(key, entries);
            switch (fault)
            {
                case "lost":
                    db.Remove(key, entries);
                    break;
                case "lost-page":
                    db.Remove(RowFormat.EncodeKey(Page), entries);
                    break;
                case "earlier":
                    var earlier = new Entry("k005000", [1], null, new LogPosition(1, 1));
                    db.Put(
                        key,
                        RowFormat
                            .AppendEntryRow(new RowWriter(), earlier, EntryHash.Of(key, earlier))
                            .Written.ToArray(),
                        entries
                    );
                    break;
                case "changed":
                    row[^1] ^= 1;
                    db.Put(key, row, entries);
                    break;
                case "changed-long":
                    byte[] value = db.Get(RowFormat.EncodeKey("long"), values);
                    value[^1] ^= 1;
                    db.Put(RowFormat.EncodeKey("long"), value, values);
                    break;
                default:
                    var back = new Entry("deleted", [1], null, new LogPosition(1, 1));
                    key = RowFormat.EncodeKey("deleted");
                    db.Put(
                        key,
                        RowFormat.AppendEntryRow(new RowWriter(), back, EntryHash.Of(key, back)).Written.ToArray(),
                        entries
                    );
                    break;
            }
        }

        await using RocksStore store = _folder.Open();
        Assert.Equal(expected, (await StoreContract.ScrubAsync(store)).Difference);
        Assert.Null(store.Failure);

        // A backup of it can be restored, and the new store still says so.
        using var file = new MemoryStream();
        await store.BackupAsync(file);
        file.Position = 0;
        RocksStoreOptions restored = TestFolder.OptionsOf(Path.Combine(_folder.Path, "restored"));
        RocksStore.Restore(file, restored);
        await using RocksStore copy = RocksStore.Open(restored);
        Assert.NotNull((await StoreContract.ScrubAsync(copy)).Difference);
    }

    [Fact]
    public async Task A_missing_long_value_is_damage()
    {
        await (await FillAsync()).DisposeAsync();
        using (RocksDbSharp.RocksDb db = _folder.OpenDatabase())
        {
            db.Remove(RowFormat.EncodeKey("long"), db.Family(ColumnFamily.Values));
        }

        await using RocksStore store = _folder.Open();
        StoreFailedException e = await Assert.ThrowsAsync<StoreFailedException>(() => StoreContract.ScrubAsync(store));
        Assert.Contains("the value of key '*' is missing", e.Message, StringComparison.Ordinal);
        Assert.NotNull(store.Failure);
    }

    [Fact]
    public async Task A_flipped_byte_in_any_family_is_damage()
    {
        await using (RocksStore filled = await FillAsync())
        {
            filled.Flush();
        }

        string[] tables = Directory.GetFiles(_folder.Options.Path, "*.sst");
        int atOpening = 0;
        foreach (string table in tables.Select(static table => Path.GetFileName(table)))
        {
            string copy = Directory.CreateDirectory(Path.Combine(_folder.Path, table)).FullName;
            Array.ForEach(Directory.GetFiles(_folder.Options.Path), file =>
                File.Copy(file, Path.Combine(copy, Path.GetFileName(file)))
            );
            OpeningTests.Flip(Path.Combine(copy, table), 20); // in the first block of rows
            if (await IsFoundAtOpeningAsync(copy))
            {
                atOpening++;
            }
        }

        Assert.InRange(tables.Length - atOpening, 4, int.MaxValue);
    }

    // Otherwise a scrub finds it.
    private static async Task<bool> IsFoundAtOpeningAsync(string path)
    {
        try
        {
            await using RocksStore store = RocksStore.Open(TestFolder.OptionsOf(path));
            await Assert.ThrowsAsync<StoreFailedException>(() => StoreContract.ScrubAsync(store));
            return false;
        }
        catch (StoreOpenException e) when (e.IsDamaged)
        {
            return true;
        }
    }

    private async Task<RocksStore> FillAsync()
    {
        RocksStore store = _folder.Open();
        await store.FillAsync(Count);
        await store.WriteAsync(("long", Long), ("long-2", Long), ("deleted", "1"), (Page, Long));
        await store.WriteAsync(("deleted", null), ("long-2", "short"));
        await store.PutLocalOnlyAsync(new Entry("here", new byte[2000], "text/plain", LogPosition.Zero));
        return store;
    }
}
