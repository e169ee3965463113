using Diststore.Cluster.Caching;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Tests.Cluster.Caching;

public sealed class RecentChangesTests
{
    private static readonly Guid Timeline = Guid.NewGuid();

    private readonly RecentChanges _changes = new();

    public RecentChangesTests() => _changes.Reset(Timeline, new LogPosition(1, 100));

    [Fact]
    public void Changes_are_returned_from_any_position_within()
    {
        _changes.Add(Batch(101, 103));
        _changes.Add(Batch(104, 104));
        Assert.Equal(new LogPosition(1, 104), _changes.End);
        Assert.True(PageAfter(99).RequiresReset);
        Assert.Equal([101, 102, 103, 104], After(100));
        Assert.Equal([103, 104], After(102));
        Assert.Empty(After(104));
    }

    [Fact]
    public void A_known_batch_is_ignored_and_a_gap_removes_all_changes()
    {
        _changes.Add(Batch(101, 103));
        _changes.Add(Batch(101, 103));
        Assert.Equal([101, 102, 103], After(100));

        _changes.Add(Batch(106, 107));
        Assert.Equal((Timeline, new LogPosition(1, 107)), (_changes.Timeline, _changes.End));
        Assert.True(PageAfter(103).RequiresReset);
        Assert.Empty(After(107));
    }

    [Fact]
    public void Changes_of_an_upstream_can_skip_sequences()
    {
        _changes.Add([Change(104), Change(109)], new LogPosition(1, 112));
        Assert.Equal([104, 109], After(101));
        Assert.Equal([109], After(104));
        Assert.Equal([109], After(108));
        Assert.Empty(After(109));
        Assert.Equal(new LogPosition(1, 112), _changes.End);
    }

    [Fact]
    public void The_number_of_changes_is_limited()
    {
        const int More = RecentChanges.MaxChanges + 10;
        for (int i = 0; i < More; i++)
        {
            _changes.Add([Change(101 + i)], new LogPosition(1, 101 + i));
        }

        Assert.True(PageAfter(109).RequiresReset);
        Assert.Equal(111, After(110)[0]);
    }

    [Fact]
    public void The_length_of_the_keys_is_limited()
    {
        string key = new('k', KeyRules.MaxBytes);
        for (int i = 0; i < (RecentChanges.MaxCharacters / key.Length) + 10; i++)
        {
            _changes.Add([Change(101 + i) with { Key = key }], new LogPosition(1, 101 + i));
        }

        Assert.True(PageAfter(109).RequiresReset);
        Assert.Equal(111, After(110)[0]);
    }

    [Fact]
    public void Pages_continue_until_all_changes_are_known()
    {
        const int Count = 10_000;
        _changes.Add([.. Enumerable.Range(101, Count).Select(static i => Change(i))], new LogPosition(1, 100 + Count));
        var all = new List<ChangedKey>();
        InvalidationPage page = PageAfter(100);
        for (; !page.IsComplete; page = PageAfter(page.Through.Sequence))
        {
            Assert.Equal(page.Changes[^1].Version, page.Through);
            all.AddRange(page.Changes);
        }

        Assert.Equal((Timeline, _changes.End, false), (page.Timeline, page.Through, page.RequiresReset));
        Assert.Equal(Enumerable.Range(101, Count).Select(static i => Change(i)), all.Concat(page.Changes));
    }

    [Fact]
    public void A_position_that_is_ahead_stays()
    {
        InvalidationPage page = PageAfter(105);
        Assert.Equal(new LogPosition(1, 105), page.Through);
        Assert.Empty(page.Changes);
        Assert.False(page.RequiresReset);
        Assert.True(_changes.PageAfter(null, TimeSpan.Zero).RequiresReset);
    }

    private static ChangedKey Change(long sequence) => new($"key-{sequence}", new LogPosition(1, sequence));

    private static Batch Batch(int first, int last) =>
        new(
            new LogPosition(1, first - 1),
            [
                .. Enumerable
                    .Range(first, last - first + 1)
                    .Select(static i => new Entry($"key-{i}", [1], null, new LogPosition(1, i))),
            ],
            default
        );

    private InvalidationPage PageAfter(long since) => _changes.PageAfter(new LogPosition(1, since), TimeSpan.Zero);

    private long[] After(long since)
    {
        InvalidationPage page = PageAfter(since);
        Assert.False(page.RequiresReset);
        return [.. page.Changes.Select(static change => change.Version.Sequence)];
    }
}
