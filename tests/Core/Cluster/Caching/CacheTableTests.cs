using CsCheck;
using Diststore.Cluster.Caching;
using Diststore.Core.Model.Entries;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Caching;

public sealed class CacheTableTests
{
    private static readonly LogPosition Newest = new(long.MaxValue, long.MaxValue);

    private static readonly TimeSpan TimeToLive = TimeSpan.FromMinutes(5);
    private static readonly int Size = NewEntry("k0", 1).SizeBytes;

    private readonly TestTime _time = new();

    [Fact]
    public void An_added_entry_is_found()
    {
        CacheTable table = Table(10);
        Entry entry = NewEntry("k0", 1);

        Assert.False(table.TryGet("k0", out Entry? none, out _));
        Assert.Null(none);
        Assert.True(table.TryAdd(entry));
        Assert.True(table.TryGet("k0", out Entry? found, out _));
        Assert.Same(entry, found);
        Assert.Equal((1, Size), (table.Count, table.Bytes));
        Assert.Equal(["k0"], table.Keys);
    }

    [Fact]
    public void A_check_for_a_cached_entry_does_not_spare_it_from_eviction()
    {
        CacheTable table = Table(2);
        table.TryAdd(NewEntry("k0", 1));
        table.TryAdd(NewEntry("k1", 1));
        Assert.NotNull(table.Peek("k0"));
        table.TryAdd(NewEntry("k2", 1));
        Assert.Equal((null, "k1", "k2"), (table.Peek("k0")?.Key, table.Peek("k1")?.Key, table.Peek("k2")?.Key));

        _time.Advance(TimeToLive);
        Assert.Null(table.Peek("k1"));
    }

    [Fact]
    public void An_older_version_never_replaces_a_newer_one()
    {
        CacheTable table = Table(10);
        table.TryAdd(NewEntry("k0", 5));

        Assert.False(table.TryAdd(NewEntry("k0", 4)));
        Assert.False(table.TryAdd(NewEntry("k0", 9) with { Version = new LogPosition(0, 9) }));
        Assert.Equal(5, Sequence(table, "k0"));
        Assert.True(table.TryAdd(NewEntry("k0", 6)));
        Assert.Equal(6, Sequence(table, "k0"));
        Assert.Equal((1, Size), (table.Count, table.Bytes));
    }

    [Fact]
    public void An_entry_above_the_limit_is_rejected_and_removes_the_older_one()
    {
        CacheTable table = Table(2);
        table.TryAdd(NewEntry("k0", 1));
        table.TryAdd(NewEntry("k1", 1));

        Assert.False(table.TryAdd(NewEntry("k0", 2, valueBytes: 3 * Size)));
        Assert.Equal(["k1"], table.Keys);
        Assert.True(table.TryAdd(NewEntry("k0", 2, valueBytes: Size + 8)));
        Assert.Equal(["k0"], table.Keys);
        Assert.Equal(2 * Size, table.Bytes);
    }

    [Fact]
    public void An_absence_replaces_the_older_value_and_takes_memory_but_is_no_key()
    {
        CacheTable table = Table(2);
        table.TryAdd(NewEntry("k0", 1));

        Entry absence = NewEntry("k0", 2) with { Value = null };
        Assert.True(table.TryAdd(absence));
        Assert.Empty(table.Keys);
        Assert.Null(table.Peek("k0"));
        Assert.Equal((0, absence.SizeBytes), (table.Count, table.Bytes));
    }

    [Fact]
    public void The_remaining_time_to_live_is_known_without_an_expiry_time()
    {
        CacheTable table = Table(3);
        table.TryAdd(NewEntry("posted", 1), TimeSpan.FromSeconds(10));
        table.TryAdd(NewEntry("for ever", 1));
        _time.Advance(TimeSpan.FromSeconds(4));

        Assert.True(table.TryGet("posted", out _, out TimeSpan? timeToLive));
        Assert.Equal(TimeSpan.FromSeconds(6), timeToLive);
        Assert.True(table.TryGet("for ever", out _, out timeToLive));
        Assert.Null(timeToLive);
        Assert.False(table.TryGet("none", out _, out _));
        _time.Advance(TimeSpan.FromSeconds(6));
        Assert.False(table.TryGet("posted", out _, out _));
    }

    [Fact]
    public void The_remaining_time_to_live_can_exceed_that_of_the_cached_entry()
    {
        CacheTable table = Table(3);
        table.TryAdd(NewEntry("long", 1), 10 * TimeToLive);
        table.TryAdd(NewEntry("untold", 1) with { ExpiresAt = DateTimeOffset.UnixEpoch });
        _time.Advance(TimeToLive - TimeSpan.FromSeconds(1));

        Assert.True(table.TryGet("long", out _, out TimeSpan? timeToLive));
        Assert.Equal((9 * TimeToLive) + TimeSpan.FromSeconds(1), timeToLive);
        Assert.True(table.TryGet("untold", out _, out timeToLive));
        Assert.Equal(TimeSpan.FromSeconds(1), timeToLive);
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.False(table.TryGet("long", out _, out _));
    }

    [Fact]
    public void A_cached_entry_expires_with_its_time_to_live()
    {
        CacheTable table = Table(10);
        table.TryAdd(NewEntry("k0", 1));
        _time.Advance(TimeToLive - TimeSpan.FromTicks(1));
        table.TryAdd(NewEntry("k1", 1));
        Assert.True(table.TryGet("k0", out _, out _));

        _time.Advance(TimeSpan.FromTicks(1));

        Assert.False(table.TryGet("k0", out _, out _));
        Assert.Equal(["k1"], table.Keys);
        Assert.Equal(2, table.Count);
        table.DropExpired();
        Assert.Equal((1, Size), (table.Count, table.Bytes));
    }

    [Fact]
    public void Renewing_a_cached_entry_restarts_its_time_to_live_and_removes_expired_ones()
    {
        CacheTable table = Table(10);
        table.TryAdd(NewEntry("k0", 1));
        table.TryAdd(NewEntry("k1", 1));
        _time.Advance(TimeToLive / 2);
        table.TryAdd(NewEntry("k0", 1));
        _time.Advance(TimeToLive / 2);

        Assert.True(table.TryAdd(NewEntry("k2", 1)));

        Assert.Equal(["k0", "k2"], table.Keys.Order());
        Assert.Equal(2, table.Count);
    }

    [Fact]
    public void An_infinite_time_to_live_does_not_overflow()
    {
        var table = new CacheTable(1000, TimeSpan.MaxValue, _time, static () => TimeSpan.Zero);
        _time.Advance(TimeSpan.FromDays(10_000));
        table.TryAdd(NewEntry("k0", 1));
        Assert.True(table.TryGet("k0", out _, out _));
    }

    [Fact]
    public void A_cached_entry_that_was_read_is_spared_once()
    {
        CacheTable table = Table(3);
        table.TryAdd(NewEntry("k0", 1));
        table.TryAdd(NewEntry("k1", 1));
        table.TryAdd(NewEntry("k2", 1));
        table.TryGet("k0", out _, out _);

        table.TryAdd(NewEntry("k3", 1));
        Assert.Equal(["k0", "k2", "k3"], table.Keys.Order());

        // The hand continues, and returns to k0 later. It has cleared its flag.
        table.TryAdd(NewEntry("k4", 1));
        table.TryAdd(NewEntry("k5", 1));
        table.TryAdd(NewEntry("k6", 1));
        Assert.DoesNotContain("k2", table.Keys);
        Assert.Contains("k0", table.Keys);
    }

    [Fact]
    public void A_hot_key_survives_a_scan_of_cold_ones()
    {
        CacheTable table = Table(10);
        table.TryAdd(NewEntry("k0", 1));
        for (int i = 1; i < 1000; i++)
        {
            Assert.True(table.TryGet("k0", out _, out _));
            table.TryAdd(NewEntry($"k{i % 10}{i}", 1));
        }

        Assert.Contains("k0", table.Keys);
    }

    [Fact]
    public void Only_the_named_cached_entries_are_removed()
    {
        CacheTable table = Table(10);
        table.TryAdd(NewEntry("k0", 5));
        table.TryAdd(NewEntry("k1", 5));
        table.TryAdd(NewEntry("k2", 5));

        Assert.False(table.DropOlderThan("k0", new LogPosition(1, 5)));
        Assert.True(table.DropOlderThan("k0", new LogPosition(1, 6)));
        Assert.False(table.DropOlderThan("k0", new LogPosition(1, 6)));
        Assert.Equal(["k1", "k2"], table.Keys.Order());
        table.Clear();
        Assert.Empty(table.Keys);
        Assert.Equal((0, 0L), (table.Count, table.Bytes));
        Assert.True(table.TryAdd(NewEntry("k2", 1)));
    }

    [Fact]
    public void A_hit_and_a_miss_allocate_nothing()
    {
        CacheTable table = Table(10);
        table.TryAdd(NewEntry("k0", 1));
        int hits = Read(); // compiles the measured code
        long before = GC.GetAllocatedBytesForCurrentThread();
        hits += Read();
        Assert.Equal(before, GC.GetAllocatedBytesForCurrentThread());
        Assert.Equal(2000, hits);

        int Read()
        {
            int found = 0;
            for (int i = 0; i < 1000; i++)
            {
                found += table.TryGet("k0", out _, out _) ? 1 : 0;
                found += table.TryGet("none", out _, out _) ? 1 : 0;
            }

            return found;
        }
    }

    [Fact]
    public void A_random_run_stays_within_the_budget_and_serves_only_the_last_version_kept()
    {
        Gen.Select(Gen.Int[0, 9], Gen.Int[0, 19], Gen.Int[0, 600], Gen.Int[0, 30])
            .Array[1, 200]
            .Sample(
                steps =>
                {
                    var time = new TestTime();
                    const long MaxBytes = 1500;
                    var table = new CacheTable(MaxBytes, TimeSpan.FromSeconds(100), time, static () => TimeSpan.Zero);
                    var kept = new Dictionary<string, (Entry Entry, DateTimeOffset Until)>();
                    foreach ((int what, int number, int bytes, int version) in steps)
                    {
                        string key = $"k{number}";
                        switch (what)
                        {
                            case < 5:
                                Entry entry = NewEntry(key, version, bytes);
                                if (table.TryAdd(entry))
                                {
                                    kept[key] = (entry, time.GetUtcNow().AddSeconds(100));
                                }
                                else if (entry.SizeBytes > MaxBytes)
                                {
                                    Assert.False(
                                        table.TryGet(key, out Entry? held, out _) && held.Version <= entry.Version
                                    );
                                }

                                break;
                            case 5:
                                table.DropOlderThan(key, Newest);
                                kept.Remove(key);
                                break;
                            case 6:
                                bool isOlder =
                                    kept.TryGetValue(key, out var older)
                                    && older.Entry.Version < new LogPosition(1, version);
                                table.DropOlderThan(key, new LogPosition(1, version));
                                _ = isOlder && kept.Remove(key);
                                break;
                            case 7:
                                time.Advance(TimeSpan.FromSeconds(version));
                                break;
                            default:
                                table.TryGet(key, out _, out _);
                                break;
                        }

                        Compare(table, kept, time.GetUtcNow(), key, MaxBytes);
                    }

                    time.Advance(TimeSpan.FromSeconds(100));
                    table.DropExpired();
                    Assert.Equal((0, 0L), (table.Count, table.Bytes));
                },
                iter: 2000,
                threads: 1
            );
    }

    [Fact]
    public async Task Readers_see_whole_cached_entries_that_never_go_back_while_one_writes()
    {
        const int Readers = 3;
        CacheTable table = Table(12);
        using var stop = new CancellationTokenSource();
        using var reading = new CountdownEvent(Readers);
        Task[] readers =
        [
            .. Enumerable.Range(0, Readers).Select(_ => Task.Factory.StartNew(Read, TaskCreationOptions.LongRunning)),
        ];
        reading.Wait();

        var random = new Random(1);
        for (long version = 1; version <= 100_000; version++)
        {
            string key = $"k{random.Next(20)}";
            _ = random.Next(20) switch
            {
                0 => table.DropOlderThan(key, Newest),
                1 => table.DropOlderThan(key, new LogPosition(1, version)),
                _ => table.TryAdd(NewEntry(key, version)),
            };
        }

        await stop.CancelAsync();
        await Task.WhenAll(readers);
        Assert.Equal(table.Count, table.Keys.Count());

        void Read()
        {
            long[] seen = new long[20];
            reading.Signal();
            while (!stop.IsCancellationRequested)
            {
                for (int i = 0; i < seen.Length; i++)
                {
                    if (table.TryGet($"k{i}", out Entry? entry, out _))
                    {
                        Assert.Equal($"k{i}", entry.Key);
                        Assert.Equal(entry.Version.Sequence, BitConverter.ToInt64(entry.Value));
                        Assert.True(entry.Version.Sequence >= seen[i]);
                        seen[i] = entry.Version.Sequence;
                    }
                }

                Assert.InRange(table.Bytes, 0, 12 * Size);
                Assert.All(table.Keys, key => Assert.StartsWith("k", key, StringComparison.Ordinal));
            }
        }
    }

    private static void Compare(
        CacheTable table,
        Dictionary<string, (Entry Entry, DateTimeOffset Until)> kept,
        DateTimeOffset now,
        string probe,
        long maxBytes
    )
    {
        List<string> keys = [.. table.Keys];
        Assert.InRange(table.Bytes, 0, maxBytes);
        Assert.True(table.Count >= keys.Count);
        Assert.True(table.Bytes >= keys.Sum(key => (long)kept[key].Entry.SizeBytes));
        Assert.All(keys, key => Assert.True(kept[key].Until > now));

        // Reads one key only: otherwise all entries would be spared.
        Assert.Equal(keys.Contains(probe), table.TryGet(probe, out Entry? entry, out _));
        Assert.True(entry is null || entry == kept[probe].Entry);
    }

    private static long Sequence(CacheTable table, string key) =>
        table.TryGet(key, out Entry? entry, out _) ? entry.Version.Sequence : 0;

    /// <summary>An entry whose value begins with its sequence.</summary>
    private static Entry NewEntry(string key, long sequence, int valueBytes = 8)
    {
        byte[] value = new byte[Math.Max(8, valueBytes)];
        BitConverter.TryWriteBytes(value, sequence);
        return new Entry(key, value, null, new LogPosition(1, sequence));
    }

    private CacheTable Table(int entries) => new((long)entries * Size, TimeToLive, _time, static () => TimeSpan.Zero);
}
