using Diststore.Core.Model.Stores;
using Diststore.Storage.Reads;

namespace Diststore.Storage.Tests.Reads;

/// <summary>Scans of a <see cref="RocksStore"/> skip known tombstones, and never a live key.</summary>
public sealed class TombstoneRangesTests : IDisposable
{
    private const int Keys = 400;

    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Repeated_scans_do_not_pay_for_earlier_deletes()
    {
        await using RocksStore store = _folder.Open();
        await store.WriteAsync([.. Enumerable.Range(0, 20_000).Select(static i => (Key(i), (string?)null))]);
        Assert.Equal(20_000, RowsOfScan([]));

        // As a test suite that flushes before each test.
        for (int i = 1; i < 100; i++)
        {
            string key = Key(i * 199);
            await store.WriteAsync((key, "live"));
            Assert.InRange(RowsOfScan([key]), 1, 50);
            await store.WriteAsync((key, null));
        }

        int RowsOfScan(string[] expected)
        {
            using IKeyReader reader = store.OpenSnapshot();
            return AssertScan(reader, expected, prefix: "", maxKeys: 100);
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Snapshots_of_any_age_list_their_keys_during_random_writes(int seed)
    {
        await using RocksStore store = _folder.Open();
        var random = new Random(seed);
        var live = new SortedSet<string>(StringComparer.Ordinal);
        List<(IKeyReader Reader, string[] Keys)> snapshots = [];
        try
        {
            for (int round = 0; round < 60; round++)
            {
                snapshots.Add((store.OpenSnapshot(), [.. live]));
                string[] deleted = [.. Enumerable.Range(random.Next(Keys), random.Next(Keys / 2)).Select(Key)];
                string[] created = [.. Enumerable.Range(0, random.Next(1, 5)).Select(_ => Key(random.Next(Keys)))];
                live.ExceptWith(deleted);
                live.UnionWith(created);
                Task writing = store.WriteAsync([
                    .. deleted.Union(created).Select(key => (key, live.Contains(key) ? "live" : null)),
                ]);

                for (int scan = 0; scan < 10; scan++)
                {
                    int index = scan % 2 == 0 ? snapshots.Count - 1 : random.Next(snapshots.Count);
                    string prefix = Key(random.Next(Keys))[..random.Next(2, 5)];
                    AssertScan(snapshots[index].Reader, snapshots[index].Keys, prefix, random.Next(1, 9));
                }

                await writing;
                if (round % 40 == 0)
                {
                    await store.CollectTombstonesAsync(DateTimeOffset.MaxValue, keepFrom: long.MaxValue);
                }
            }
        }
        finally
        {
            snapshots.ForEach(static snapshot => snapshot.Reader.Dispose());
        }
    }

    [Theory]
    [InlineData(0, "m")]
    [InlineData(10_000, null)]
    public void A_range_never_covers_a_key_that_was_created_during_its_scan(int laterKeys, string? end)
    {
        var ranges = new TombstoneRanges();
        ranges.OnCreating("m", after: 7);
        for (int i = 0; i < laterKeys; i++)
        {
            ranges.OnCreating($"z{i}", after: 7);
        }

        ranges.Add("a", "y", snapshot: 7);

        Assert.Equal(end, ranges.FindEnd("b", snapshot: 8));
        Assert.Null(ranges.FindEnd("b", snapshot: 6));
    }

    private static string Key(int number) => $"k{number:00000}";

    // Returns the number of rows that were read.
    private static int AssertScan(IKeyReader reader, string[] live, string prefix, int maxKeys)
    {
        List<HeaderPage> pages = [];
        do
        {
            pages.Add(reader.ScanHeaders(new HeaderScan(prefix, pages.LastOrDefault()?.Next, maxKeys, int.MaxValue)));
        } while (pages[^1].Next is not null);

        Assert.Equal(
            live.Where(key => key.StartsWith(prefix, StringComparison.Ordinal)),
            pages.SelectMany(static page => page.Headers).Select(static header => header.Key)
        );
        return pages.Sum(static page => page.ScannedRows);
    }
}
