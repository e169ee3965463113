using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Tests.Rows;

/// <summary>Long values have rows of their own, which scans of headers do not read.</summary>
public sealed class ValueRowTests : IDisposable
{
    private static readonly string Long = new('v', 2000);

    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Listings_and_writes_read_no_long_values()
    {
        await using (RocksStore store = _folder.Open())
        {
            await store.WriteAsync(("a", Long), ("b", "short"));
        }

        RemoveValues("a");
        await using RocksStore without = _folder.Open();

        HeaderPage listed = await without.ScanHeadersAsync(new HeaderScan("", null, 10, 1 << 20));
        Assert.Equal([("a", 2000), ("b", 5)], listed.Headers.Select(static header => (header.Key, header.ValueBytes)));
        Assert.Equal(2000, (await without.ReadHeadersAsync(["a"]))[0]!.ValueBytes);

        // A read that needs the value fails, and so does the store.
        StoreFailedException e = await Assert.ThrowsAsync<StoreFailedException>(async () =>
            await without.ReadAsync("a")
        );
        Assert.Contains("the value of key '*' is missing", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Replaced_and_deleted_long_values_leave_no_rows()
    {
        await using (RocksStore store = _folder.Open())
        {
            await store.WriteAsync(("a", Long), ("b", Long), ("c", Long), ("d", Long));
            await store.WriteAsync(("a", "short"), ("b", null));
            await store.WriteAsync(("d", Long + "x"));
        }

        using RocksDbSharp.RocksDb db = _folder.OpenDatabase();
        Assert.Equal(["c", "d"], ValueKeys(db));
    }

    [Fact]
    public async Task Readers_never_see_a_value_of_another_version()
    {
        await using RocksStore store = _folder.Open();
        await store.WriteAsync(("a", new string('0', 5000)));
        using var end = new CancellationTokenSource();
        Task[] readers =
        [
            .. Enumerable
                .Range(0, 3)
                .Select(_ =>
                    Task.Run(async () =>
                    {
                        for (LogPosition last = default; !end.IsCancellationRequested; )
                        {
                            await Task.Yield(); // otherwise synchronous reads would block all pool threads
                            Entry entry = (await store.ReadManyAsync(["a"], 1)).Entries[0]!;
                            string text = entry.Text()!;
                            Assert.True(entry.Version >= last, $"{entry.Version} after {last}");
                            Assert.Equal(new string(text[0], 5000), text);
                            Assert.Equal((char)('0' + ((entry.Version.Sequence - 1) % 10)), text[0]);
                            last = entry.Version;
                        }
                    })
                ),
        ];
        for (int i = 1; i < 100; i++)
        {
            await store.WriteAsync(("a", new string((char)('0' + (i % 10)), 5000)));
        }

        await end.CancelAsync();
        await Task.WhenAll(readers);
    }

    [Fact]
    public async Task A_scan_finds_expiries_below_those_found_before()
    {
        var noon = new DateTimeOffset(2030, 1, 1, 12, 0, 0, TimeSpan.Zero);
        await using RocksStore store = _folder.Open();
        foreach (int seconds in (int[])[60, 30, 90, 10, 20])
        {
            LogPosition last = store.State.Last;
            var version = new LogPosition(1, last.Sequence + 1);
            var entry = new Entry(
                $"in-{seconds}",
                Encoding.UTF8.GetBytes(Long),
                null,
                version,
                noon.AddSeconds(seconds)
            );
            var batch = new Batch(last, [entry], noon);
            await store.AppendAsync(1, batch);
            await store.ApplyAsync(batch.Last);
            EntryHeader first = (await store.ReadExpiredAsync(noon.AddSeconds(100), 1))[0];
            int limit = seconds switch
            {
                60 => 60,
                30 or 90 => 30,
                _ => 10,
            };
            Assert.Equal(Math.Min(seconds, limit), (int)(first.ExpiresAt!.Value - noon).TotalSeconds);
            Assert.Empty(await store.ReadExpiredAsync(noon, 1));
        }

        await store.WriteAsync(("in-10", null), ("in-20", null));
        Assert.Equal("in-30", (await store.ReadExpiredAsync(noon.AddSeconds(100), 1))[0].Key);
    }

    private static List<string> ValueKeys(RocksDbSharp.RocksDb db)
    {
        var keys = new List<string>();
        using RocksDbSharp.Iterator rows = db.NewIterator(db.Family(ColumnFamily.Values));
        for (rows.SeekToFirst(); rows.Valid(); rows.Next())
        {
            keys.Add(rows.StringKey());
        }

        return keys;
    }

    private void RemoveValues(string key)
    {
        using RocksDbSharp.RocksDb db = _folder.OpenDatabase();
        db.Remove(RowFormat.EncodeKey(key), db.Family(ColumnFamily.Values));
    }
}
