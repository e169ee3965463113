using CsCheck;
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

    [Theory, Trait("Category", "long")]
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

    [Fact]
    public void A_busy_lock_with_a_fixed_name_leaves_the_halves_to_running_scans()
    {
        var ranges = new TombstoneRanges();
        ranges.Add("a", "z", snapshot: 1);
        for (int sequence = 1; sequence < 20_000; sequence += 2)
        {
            ranges.OnCreating("m", after: sequence);
            ranges.OnDeleting("m", after: sequence + 1);
        }

        Assert.Equal("m", ranges.FindEnd("b", snapshot: 19_990));
        Assert.Equal("z", ranges.FindEnd("m", snapshot: 19_990));
    }

    [Theory, Trait("Category", "long")]
    [InlineData(100)]
    [InlineData(10_000)]
    public async Task Scans_stay_short_while_locks_with_new_names_come_and_go(int heldAtOnce)
    {
        await using RocksStore store = _folder.Open();
        var random = new Random(1);
        string[] live = [.. NewNames(21).Order(StringComparer.Ordinal)];
        await store.WriteAsync([.. live.Select(static key => (key, (string?)"live"))]);
        await store.WriteAsync([.. NewNames(40_000).Select(static key => (key, (string?)null))]);
        using (IKeyReader first = store.OpenSnapshot())
        {
            AssertScan(first, live, prefix: "", maxKeys: 1000);
        }

        for (int round = 0; round < 4; round++)
        {
            for (int locks = 0; locks < 10_000; locks += heldAtOnce)
            {
                await LockAndUnlockAsync(heldAtOnce);
            }

            // The scan's snapshot is older than the latest deletes.
            using IKeyReader reader = store.OpenSnapshot();
            await LockAndUnlockAsync(100);
            Assert.InRange(AssertScan(reader, live, prefix: "", maxKeys: 1000), live.Length, HeaderScan.MaxRows);
        }

        string[] NewNames(int count) => [.. Enumerable.Range(0, count).Select(_ => $"lock:{random.NextInt64():x16}")];

        async Task LockAndUnlockAsync(int count)
        {
            string[] names = NewNames(count);
            await store.WriteAsync([.. names.Select(static key => (key, (string?)"held"))]);
            await store.WriteAsync([.. names.Select(static key => (key, (string?)null))]);
        }
    }

    [Fact, Trait("Category", "long")]
    public void No_range_hides_a_key_that_is_live_in_a_snapshot_of_any_age()
    {
        Gen.Select(Gen.Enum<Step>(), Gen.Int[0, Model.KeyCount - 1], Gen.Int[0, 5])
            .Array[1, 40]
            .Sample(
                static steps =>
                {
                    var model = new Model();
                    foreach ((Step step, int key, int age) in steps)
                    {
                        model.Run(step, key, age);
                        model.AssertNothingIsHidden();
                    }
                },
                iter: 300,
                threads: 1
            );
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

    private enum Step
    {
        Toggle,
        ToggleInSameWrite,
        Scan,
        ManyLocks,
    }

    // Keeps the live keys of every snapshot. A snapshot's sequence is its index.
    private sealed class Model
    {
        public const int KeyCount = 6;

        private readonly TombstoneRanges _ranges = new();
        private readonly List<HashSet<int>> _snapshots =
        [
            [],
            [],
        ];

        private int Newest => _snapshots.Count - 1;

        public void Run(Step step, int key, int age)
        {
            switch (step)
            {
                case Step.Toggle:
                    _snapshots.Add([.. _snapshots[^1]]);
                    Toggle(key);
                    break;
                case Step.ToggleInSameWrite:
                    Toggle(key);
                    break;
                case Step.Scan:
                    // The newest write may be unfinished, so no scan has its snapshot yet.
                    Scan(key, snapshot: Math.Max(0, Newest - 1 - age));
                    break;
                case Step.ManyLocks:
                    // Enough to run the waiting joins. The higher counts also overflow the list of created keys.
                    _ranges.Add("x", "z", Newest - 1);
                    for (int i = 0; i < 2100 + (age * 500); i++)
                    {
                        _ranges.OnCreating("y", after: Newest - 1);
                        _ranges.OnDeleting("y", after: Newest - 1);
                    }

                    _snapshots.Add([.. _snapshots[^1]]);
                    _snapshots.Add([.. _snapshots[^1]]);
                    break;
            }
        }

        public void AssertNothingIsHidden()
        {
            for (int snapshot = 0; snapshot <= Newest; snapshot++)
            {
                for (int key = 0; key < KeyCount; key++)
                {
                    if (_ranges.FindEnd(Key(key), snapshot) is { } end)
                    {
                        Assert.DoesNotContain(_snapshots[snapshot], live =>
                            live > key && string.CompareOrdinal(Key(live), end) < 0
                        );
                    }
                }
            }
        }

        private void Toggle(int key)
        {
            if (_snapshots[^1].Remove(key))
            {
                _ranges.OnDeleting(Key(key), after: Newest - 1);
            }
            else
            {
                _snapshots[^1].Add(key);
                _ranges.OnCreating(Key(key), after: Newest - 1);
            }
        }

        private void Scan(int start, int snapshot)
        {
            int end = _snapshots[snapshot].Where(live => live > start).DefaultIfEmpty(KeyCount).Min();
            _ranges.Add(Key(start), Key(end), snapshot);
        }
    }
}
