using System.Text;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Tests.Rows;

/// <summary>The cache of entry rows may lack a row, but must never return a wrong or a replaced one.</summary>
public sealed class RowCacheTests : IDisposable
{
    private const int CacheBytes = 16 << 10;

    private readonly RowCache _cache = new(CacheBytes);

    public void Dispose() => _cache.Dispose();

    [Fact]
    public void It_returns_the_last_written_row_or_none()
    {
        var random = new Random(1);
        var rows = new Dictionary<int, byte[]>();
        int hits = 0;
        for (int i = 0; i < 100_000; i++)
        {
            int key = random.Next(200);
            int length = random.GetItems([0, 1, 50, 100, 300, RowCache.MaxRecordBytes], 1)[0]; // 0 deletes
            rows[key] = new byte[length];
            random.NextBytes(rows[key]);
            Write(key, rows[key]);

            int other = random.Next(200);
            if (Find(other) is { } found)
            {
                Assert.Equal(rows[other], found);
                hits++;
            }
        }

        Assert.InRange(hits, 10_000, 90_000); // the ring has room for about half of the rows
    }

    [Fact]
    public void A_row_that_was_read_before_a_write_is_refused()
    {
        long before = _cache.Generation;
        _cache.Offer(Key(1), [1], before);
        Assert.Equal([1], Find(1));

        Write(1, []);
        _cache.Offer(Key(1), [1], before);

        Assert.Equal([], Find(1)!); // the cache knows that the key is absent
    }

    [Fact]
    public void Overwrites_evict_no_other_row()
    {
        Write(1, [1]);
        for (int i = 0; i < CacheBytes; i++)
        {
            Write(2, [(byte)i, 2]);
        }

        Assert.Equal([1], Find(1));
    }

    [Fact, Trait("Category", "long")]
    public async Task A_reader_never_gets_a_row_that_is_being_overwritten()
    {
        int reads = 0;
        Task writer = Task.Run(() =>
        {
            // The writer also waits for the reader, which may begin late.
            for (int i = 0; i < 500_000 || Volatile.Read(ref reads) < 1000; i++)
            {
                Write(i % 8, [.. Enumerable.Repeat((byte)i, 2000 - (i / 8 % 2))]); // in place, or at the end
            }
        });
        for (int i = 0; !writer.IsCompleted; i++)
        {
            Volatile.Write(ref reads, i);
            if (Find(i % 8) is { } row)
            {
                Assert.Equal(
                    (2000 - (row[0] / 8 % 2), i % 8, -1),
                    (row.Length, row[0] % 8, row.AsSpan().IndexOfAnyExcept(row[0]))
                );
            }
        }

        await writer;
    }

    private static byte[] Key(int number) => Encoding.UTF8.GetBytes($"key-{number}");

    private void Write(int key, byte[] row)
    {
        _cache.OnWritten();
        _cache.Replace(Key(key), row);
    }

    private byte[]? Find(int key) =>
        _cache.TryGet(Key(key), new byte[RowCache.MaxRecordBytes], out ReadOnlySpan<byte> row) ? row.ToArray() : null;
}
