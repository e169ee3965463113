using Diststore.Core.Model.Entries;
using Diststore.Storage.Reads;

namespace Diststore.Storage.Tests.Reads;

public sealed class EntryCacheTests
{
    private static readonly int Size = E("k0000", 1).SizeBytes;

    [Fact]
    public void What_was_read_lately_stays_and_the_budget_holds()
    {
        const int Room = 100;
        var cache = new EntryCache(Room * Size);
        for (int i = 0; i < 1000; i++)
        {
            Entry entry = E($"k{i:0000}", i);
            cache.Offer(entry, cache.GenerationOf(entry.Key));
            Assert.True(cache.TryGet("k0000", out _) && cache.Bytes <= Room * Size);
        }

        Assert.Equal(Room * Size, cache.Bytes);
        Assert.True(cache.TryGet("k0999", out _));
        Assert.False(cache.TryGet("k0500", out _));
    }

    [Fact]
    public void What_was_read_before_a_change_is_not_kept_after_it()
    {
        var cache = new EntryCache(100 * Size);
        int before = cache.GenerationOf("a");
        cache.Offer(E("a", 1), before);
        cache.Replace("a", entry: null);
        cache.Offer(E("a", 1), before);
        Assert.False(cache.TryGet("a", out _));
        Assert.Equal(0, cache.Bytes);

        cache.Offer(E("a", 2), cache.GenerationOf("a"));
        Assert.True(cache.TryGet("a", out Entry? kept) && kept.Version.Sequence == 2);
        cache.Replace("a", E("a", 3));
        Assert.True(cache.TryGet("a", out kept) && kept.Version.Sequence == 3);
    }

    [Fact]
    public void A_value_that_is_too_long_removes_the_former_one()
    {
        var cache = new EntryCache(100 * Size);
        cache.Replace("a", E("a", 1));
        cache.Replace("a", E("a", 2) with { Value = new byte[100 * Size] });
        Assert.False(cache.TryGet("a", out _));
    }

    private static Entry E(string key, long sequence) => new(key, [1], null, new LogPosition(1, sequence));
}
