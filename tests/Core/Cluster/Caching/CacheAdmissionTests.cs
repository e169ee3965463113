using Diststore.Cluster.Caching;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Tests.Cluster.Caching;

/// <summary>The entries that a node may cache.</summary>
public sealed class CacheAdmissionTests
{
    private static readonly Guid Timeline = Guid.NewGuid();

    private readonly CacheTable _cache = new(1 << 20, TimeSpan.FromMinutes(5), TimeProvider.System, static () =>
        TimeSpan.Zero
    );
    private readonly CacheAdmission _admission;

    public CacheAdmissionTests()
    {
        _admission = new CacheAdmission(_cache, new PageTable(maxBytes: 0, TimeProvider.System));
        _admission.Advance(
            new InvalidationPage(
                Timeline,
                [],
                new LogPosition(3, 10),
                IsComplete: true,
                RequiresReset: true,
                TimeSpan.Zero
            )
        );
    }

    [Fact]
    public void An_entry_that_is_current_at_the_known_position_is_kept()
    {
        Assert.True(_admission.TryAdd(Value(3, 7), Timeline, new LogPosition(3, 10), timeToLive: null));
        Assert.True(_cache.TryGet("key", out _, out _));
    }

    [Fact]
    public void An_entry_of_another_timeline_is_never_cached()
    {
        Assert.False(_admission.TryAdd(Value(3, 50), Guid.NewGuid(), new LogPosition(3, 100), timeToLive: null));
        Assert.False(_admission.TryAdd(Value(3, 50), Guid.Empty, new LogPosition(3, 100), timeToLive: null));
        Assert.False(_cache.TryGet("key", out _, out _));
    }

    [Fact]
    public void An_entry_that_is_older_than_a_known_change_is_superseded()
    {
        _admission.OnChanged(new ChangedKey("key", new LogPosition(3, 12)));

        Assert.True(_admission.IsSuperseded(Value(3, 11)));
        Assert.False(_admission.IsSuperseded(Value(3, 12)));
        Assert.False(_admission.TryAdd(Value(3, 11), Timeline, new LogPosition(3, 11), timeToLive: null));
    }

    [Fact]
    public void After_a_write_of_unknown_keys_nothing_older_is_kept_until_a_poll_has_reached_it()
    {
        var write = new LogPosition(3, 20_000);
        Assert.True(_admission.TryAdd(Value(3, 7), Timeline, new LogPosition(3, 10), timeToLive: null));

        _admission.OnUnknownChanges(write);

        Assert.Equal(write, _admission.MinVersion);
        Assert.False(_admission.TryAdd(Value(3, 7), Timeline, new LogPosition(3, 10), timeToLive: null));
        _admission.Advance(
            new InvalidationPage(Timeline, [], write, IsComplete: true, RequiresReset: true, TimeSpan.Zero)
        );
        Assert.False(_admission.TryAdd(Value(3, 7), Timeline, new LogPosition(3, 10), timeToLive: null));
        Assert.True(_admission.TryAdd(Value(3, 7), Timeline, write, timeToLive: null));
    }

    [Fact]
    public void Changes_of_long_keys_are_forgotten_earlier()
    {
        const int Count = (CacheAdmission.MaxCharacters / KeyRules.MaxBytes) + 1;
        ChangedKey[] changes =
        [
            .. Enumerable
                .Range(11, Count)
                .Select(static i => new ChangedKey($"{i}".PadLeft(KeyRules.MaxBytes), new LogPosition(3, i))),
        ];

        _admission.Advance(
            new InvalidationPage(
                Timeline,
                [.. changes],
                changes[^1].Version,
                IsComplete: true,
                RequiresReset: false,
                default
            )
        );

        Assert.False(_admission.TryAdd(Value(3, 7), Timeline, new LogPosition(3, 10), timeToLive: null));
        Assert.True(_admission.TryAdd(Value(3, 7), Timeline, new LogPosition(3, 11), timeToLive: null));
    }

    [Fact]
    public void Nothing_is_kept_before_the_first_response()
    {
        var none = new CacheAdmission(_cache, new PageTable(maxBytes: 0, TimeProvider.System));
        Assert.False(none.TryAdd(Value(3, 50), Guid.Empty, new LogPosition(3, 100), timeToLive: null));
        Assert.False(none.TryAdd(Value(3, 50), Timeline, new LogPosition(3, 100), timeToLive: null));
    }

    private static Entry Value(long epoch, long sequence) => new("key", [1], null, new LogPosition(epoch, sequence));
}
