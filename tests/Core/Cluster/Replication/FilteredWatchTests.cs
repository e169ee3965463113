using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Replication.ChangeFeed;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>The change feed with a filter: matches, scanned positions, and the cost.</summary>
public sealed class FilteredWatchTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private readonly NodeScheduler _scheduler = new();
    private readonly OneNode _transport = new();
    private readonly FailingStore _store = new();
    private TimeProvider _time = AwakeTime.Clock;
    private Node? _node;

    private Node Node => _node!;

    private long Epoch => Node.KnownView!.Epoch;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public ValueTask DisposeAsync()
    {
        _store.Gate?.TrySetResult();
        return new(_node?.StopAsync() ?? Task.CompletedTask);
    }

    [Fact]
    public async Task A_page_has_the_matches_and_the_scanned_position()
    {
        await StartAsync("a/1", "b", "a/2", "a", "c");

        ChangesResult prefix = await ReadAsync(At(0), ChangeFilter.OfPrefix("a/"));
        ChangesResult key = await ReadAsync(At(0), ChangeFilter.OfKey("a"));
        ChangesResult none = await ReadAsync(At(0), ChangeFilter.OfPrefix("z"));

        Assert.Equal(["a/1", "a/2"], Keys(prefix));
        Assert.All(prefix.Entries, static entry => Assert.Equal([7], entry.Value!));
        Assert.Equal(["a"], Keys(key));
        Assert.Empty(Keys(none));
        Assert.All([prefix, key, none], page => Assert.Equal((At(5), At(5)), (page.Through, page.ReadAt)));
        Assert.Equal(At(5), none.TokenAt(none.Through));
        Assert.Equal(new ResumeToken(At(1), SnapshotThrough: At(5)), prefix.TokenAt(prefix.Entries[0].Version));
        ChangesResult later = await ReadAsync(At(1), ChangeFilter.OfPrefix("a/"));
        Assert.Equal(new ResumeToken(At(3), ReadAt: At(5)), later.TokenAt(Assert.Single(later.Entries).Version));
    }

    [Fact]
    public async Task Without_values_there_are_headers()
    {
        await StartAsync("a", "b");
        await Node.WriteAsync(new Write("b", null));

        ChangesResult page = await ReadAsync(At(0), new ChangeFilter(null, OmitsValues: true));
        ChangesResult one = await ReadAsync(At(0), ChangeFilter.OfPrefix("b") with { OmitsValues = true });

        Assert.Empty(page.Entries);
        Assert.Equal(2, page.Count);
        Assert.Equal(
            [("a", 1, false), ("b", 0, true)],
            page.Headers!.Select(static header => (header.Key, header.ValueBytes, header.IsTombstone))
        );
        Assert.Equal(At(3), page.Last);
        Assert.Equal("b", Assert.Single(one.Headers!).Key);
    }

    [Fact]
    public async Task System_keys_are_scanned_but_never_returned()
    {
        await SeedAsync("a", "\0void", "\0r" + new string('f', 64));
        await StartAsync();

        foreach (
            ChangeFilter filter in new[]
            {
                default,
                new ChangeFilter(null, OmitsValues: true),
                ChangeFilter.OfPrefix("a"),
                ChangeFilter.OfPrefix("\0"),
            }
        )
        {
            ChangesResult after = await ReadAsync(new LogPosition(1, 1), filter);
            Assert.Equal((0, 3), (after.Count, after.Through.Sequence));
            ChangesResult all = await ReadAsync(ResumeToken.Start, filter);
            Assert.Equal((filter.Text == "\0" ? 0 : 1, 3), (all.Count, all.Through.Sequence));
        }
    }

    [Fact]
    public async Task Resuming_at_the_scanned_position_returns_later_changes_without_a_new_scan()
    {
        await StartAsync("b", "c", "d");
        ChangesResult nothing = await ReadAsync(At(0), ChangeFilter.OfPrefix("a"));
        await PutAsync("e", "a/1");

        ChangesResult page = await ReadAsync(nothing.TokenAt(nothing.Through), ChangeFilter.OfPrefix("a"));

        Assert.Equal(At(3), nothing.Through);
        Assert.Equal(["a/1"], Keys(page));
        Assert.Equal([0L, 3L], _store.IndexReadsFrom);
    }

    [Fact]
    public async Task A_scanned_position_is_validated_like_any_other()
    {
        await SeedAsync("a", "b", "c");
        await StartAsync("d");
        ChangeFilter filter = ChangeFilter.OfPrefix("z");

        // Beyond the end of a finished epoch.
        Assert.Equal(RefusalCode.Gone, (await WatchAsync(new LogPosition(Epoch - 1, 1000), filter)).Refusal?.Code);
        Assert.Equal(RefusalCode.Gone, (await WatchAsync(new LogPosition(Epoch + 1000, 1), filter)).Refusal?.Code); // no primary had that epoch
        Assert.Equal(RefusalCode.Gone, (await WatchAsync(new LogPosition(Epoch - 1, 4), filter)).Refusal?.Code); // not of this timeline
        Reply<ChangesResult> ahead = await WatchAsync(At(1000), filter);
        Assert.Equal((false, 0), (ahead.IsRefused, ahead.Value!.Count));
        Assert.Equal(ahead.Value.TokenAt(ahead.Value.Through), At(1000));

        // In a first pass, the resume token keeps the end of the snapshot, even on empty pages.
        _store.MaxIndexRows = 2;
        ChangesResult first = await ReadAsync(ResumeToken.Start, filter);
        ResumeToken second = first.TokenAt(first.Through);
        Assert.Equal(new ResumeToken(new LogPosition(1, 2), SnapshotThrough: At(4)), second);
        ChangesResult last = await ReadAsync(second, filter);
        Assert.Equal(At(4), last.TokenAt(last.Through));
    }

    [Fact]
    public async Task A_scan_reads_a_limited_number_of_rows_and_a_waiting_request_continues()
    {
        const int Rows = 3 * ChangeReader.MaxRows;
        await SeedAsync([.. Enumerable.Range(0, Rows).Select(static i => $"b{i}"), "a"]);
        await StartAsync();
        ChangeFilter filter = ChangeFilter.OfPrefix("a");

        ChangesResult look = await ReadAsync(ResumeToken.Start, filter);
        Assert.Equal((0, ChangeReader.MaxRows), (look.Count, look.Through.Sequence));
        Assert.Equal(1, _store.IndexReads);

        ChangesResult waited = await ReadAsync(look.TokenAt(look.Through), filter, ChangesQuery.MaxWait);
        Assert.Equal(["a"], Keys(waited));
        Assert.Equal(4, _store.IndexReads);
        Assert.Equal(0, _store.Reads.Entries);
    }

    [Fact]
    public async Task A_page_of_many_matches_ends_at_its_limits_and_the_next_one_continues()
    {
        await SeedAsync([
            .. Enumerable
                .Range(0, (2 * ChangeReader.MaxValuesPerScan) + 10)
                .Select(static i => $"{(i % 2 == 0 ? 'a' : 'b')}{i}"),
        ]);
        await StartAsync();
        await Node.WriteAsync(new Write("along", new byte[ChangesQuery.MaxBytes]));
        await Node.WriteAsync(new Write("along2", new byte[ChangesQuery.MaxBytes]));
        ChangeFilter filter = ChangeFilter.OfPrefix("a");

        var counts = new List<int>();
        var seen = new List<string>();
        ResumeToken token = ResumeToken.Start;
        while ((await ReadAsync(token, filter)) is { Count: > 0 } page)
        {
            counts.Add(page.Count);
            seen.AddRange(Keys(page));
            token = page.TokenAt(page.Through);
        }

        Assert.Equal(
            [
                .. Enumerable.Range(0, ChangeReader.MaxValuesPerScan + 5).Select(static i => $"a{2 * i}"),
                "along",
                "along2",
            ],
            seen
        );
        Assert.Equal(ChangeReader.MaxValuesPerScan, counts[0]);
        Assert.Equal([5, 1, 1], counts[1..]);
    }

    [Fact]
    public async Task A_key_that_changes_during_the_read_is_returned_once_with_its_later_change()
    {
        await StartAsync("a", "a/b");
        bool isChanged = false;
        _store.AfterIndexRead = async () =>
        {
            if (!isChanged)
            {
                isChanged = true;
                await PutAsync("a");
            }
        };

        ChangesResult first = await ReadAsync(At(0), ChangeFilter.OfPrefix("a"));
        ChangesResult second = await ReadAsync(first.TokenAt(first.Through), ChangeFilter.OfPrefix("a"));

        Assert.Equal([("a/b", 2L)], first.Entries.Select(static entry => (entry.Key, entry.Version.Sequence)));
        // It has seen the change at 3, so a loss of that change must be noticed.
        Assert.Equal((At(2), At(3)), (first.Through, first.ReadAt));
        Assert.Equal([("a", 3L)], second.Entries.Select(static entry => (entry.Key, entry.Version.Sequence)));
    }

    [Fact]
    public async Task A_tombstone_that_is_purged_during_the_scan_ends_watchers_that_need_it()
    {
        await StartAsync("a", "b");
        await Node.WriteAsync(new Write("a", null));
        bool isForgotten = false;
        _store.AfterIndexRead = async () =>
        {
            if (!isForgotten)
            {
                isForgotten = true;
                await _store.CollectTombstonesAsync(DateTimeOffset.MaxValue, long.MaxValue);
            }
        };

        Assert.Equal(RefusalCode.Gone, (await WatchAsync(At(1), ChangeFilter.OfKey("a"))).Refusal?.Code);
    }

    [Fact]
    public async Task Watchers_at_one_position_share_the_scan_and_get_their_own_matches()
    {
        const int Watchers = 300;
        await StartAsync([.. Enumerable.Range(0, Watchers).Select(static i => $"k{i:000}")]);
        _store.CloseGate();
        Task<Reply<ChangesResult>>[] asked =
        [
            .. Enumerable.Range(0, Watchers).Select(i => WatchAsync(At(0), ChangeFilter.OfPrefix($"k{i:000}"))),
        ];
        await _store.UntilAtGateAsync(1, Deadline);
        await DrainSchedulerAsync();
        Assert.Equal(1, _store.AtGate);
        _store.Gate!.SetResult();

        Reply<ChangesResult>[] replies = await Task.WhenAll(asked).WaitAsync(Deadline);
        Assert.Equal(
            Enumerable.Range(0, Watchers).Select(static i => $"k{i:000}"),
            replies.Select(static reply => Assert.Single(Keys(reply.Value!)))
        );
        Assert.Equal(1, _store.IndexReads);
    }

    [Fact]
    public async Task Scans_from_different_positions_are_limited_and_other_requests_continue()
    {
        const int Watchers = 30;
        TimeSpan slotWait = new NodeSettings { Name = OneNode.Name }.ReplyTimeout / 4;
        TestTime time = UseTestTime();
        await StartAsync([.. Enumerable.Range(0, Watchers).Select(static i => $"k{i}")]);
        _store.CloseGate();
        Task<Reply<ChangesResult>>[] asked =
        [
            .. Enumerable.Range(0, Watchers).Select(i => WatchAsync(At(i), ChangeFilter.OfPrefix("z"))),
        ];
        await _store.UntilAtGateAsync(ChangeReader.MaxScans, Deadline);
        await DrainSchedulerAsync();
        Assert.Equal(ChangeReader.MaxScans, _store.AtGate);
        Assert.Equal(
            WriteOutcome.Created,
            (await Node.WriteAsync(new Write("meanwhile", [1])).AsTask().WaitAsync(Deadline)).Outcome
        );
        Reply<ChangesResult>[] busy = await time.FireUntilAsync(
            slotWait,
            Task.WhenAll(asked.Skip(ChangeReader.MaxScans))
        );
        Assert.All(busy, static reply => Assert.Equal(RefusalCode.Busy, reply.Refusal?.Code));
        _store.Gate!.SetResult();
        Assert.All(await Task.WhenAll(asked.Take(ChangeReader.MaxScans)).WaitAsync(Deadline), static reply =>
            Assert.Equal(0, reply.Value!.Count)
        );
    }

    [Fact]
    public async Task Scans_of_filtered_watchers_depend_on_time_and_not_on_the_number_of_batches()
    {
        const int Watchers = 200;
        const int Batches = 400;
        TestTime time = UseTestTime();
        await StartAsync("first");
        Task<Reply<ChangesResult>>[] asked =
        [
            .. Enumerable
                .Range(0, Watchers)
                .Select(i => WatchAsync(At(1), ChangeFilter.OfPrefix($"watched-{i}-"), ChangesQuery.MaxWait)),
        ];
        await DrainSchedulerAsync();
        for (int i = 0; i < Batches; i++)
        {
            await PutAsync($"other-{i % 10}");
            Assert.DoesNotContain(asked, static reply => reply.IsCompleted);
            time.AdvanceAndFire(ChangesQuery.MaxWait / Batches);
        }

        await time.AdvanceUntilAsync(() => Task.FromResult(asked.All(static reply => reply.IsCompleted)));
        Reply<ChangesResult>[] replies = await Task.WhenAll(asked);
        Assert.All(replies, static reply => Assert.Equal(0, reply.Value!.Count));
        Assert.True(
            replies.Min(static reply => reply.Value!.Through.Sequence) > Batches / 4,
            "the scanned point comes with the answer"
        );

        // Watchers that arrive during a pause have had one scan of their own.
        int rounds = 3 + (int)(ChangesQuery.MaxWait / WatchHandler.ScanPause);
        Assert.InRange(_store.IndexReads, 1, rounds);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_match_ends_only_the_wait_of_its_watchers()
    {
        await StartAsync("first");
        Task<Reply<ChangesResult>> hit = WatchAsync(At(1), ChangeFilter.OfKey("a"), ChangesQuery.MaxWait);
        Task<Reply<ChangesResult>> miss = WatchAsync(At(1), ChangeFilter.OfKey("b"), ChangesQuery.MaxWait);
        await PutAsync("x", "y", "a");

        Assert.Equal(["a"], Keys((await hit.WaitAsync(Deadline)).Value!));
        Reply<ChangesResult> missed = await miss.WaitAsync(Deadline);
        Assert.Equal((0, At(4)), (missed.Value!.Count, missed.Value.Through));
    }

    [Theory]
    [InlineData("a", false, "a", true)]
    [InlineData("a", false, "ab", true)]
    [InlineData("ab", false, "a", false)]
    [InlineData("a", false, "b", false)]
    [InlineData("a", true, "a", true)]
    [InlineData("a", true, "ab", false)]
    [InlineData("\uffff", false, "\uffff", true)]
    [InlineData("\ud800\udc00", false, "\ud800\udc00x", true)]
    [InlineData("", false, "x", true)]
    [InlineData("", false, "\0x", false)]
    [InlineData("\0", false, "\0x", false)]
    [InlineData("\0x", true, "\0x", false)]
    public void A_filter_matches_keys_or_prefixes(string text, bool isKey, string key, bool isShown) =>
        Assert.Equal(isShown, (isKey ? ChangeFilter.OfKey(text) : ChangeFilter.OfPrefix(text)).Matches(key));

    [Fact]
    public void A_shared_index_returns_the_same_matches_as_a_scan()
    {
        string[] parts = ["\ud83d\ude00", "\uffee", "\u00e4", "b", "\0", "a"];
        var random = new Random(1);
        string[] keys = [.. Enumerable.Range(0, 500).Select(_ => Key(random.Next(1, 5))).Distinct()];
        var page = new ChangeIndexPage(
            [.. keys.Select(static (key, i) => new IndexedChange(i + 1, key))],
            keys.Length,
            true,
            new LogPosition(1, keys.Length),
            EpochHistory.Empty,
            0
        );
        var index = new IndexPageSearch(page);
        for (int i = 0; i < 1000; i++)
        {
            string text = Key(random.Next(1, 4));
            ChangeFilter filter = i % 2 == 0 ? ChangeFilter.OfPrefix(text) : ChangeFilter.OfKey(text);
            Assert.Equal(page.Rows.Where(row => filter.Matches(row.Key)), index.Find(filter));
        }

        string Key(int length) => string.Concat(Enumerable.Range(0, length).Select(_ => random.GetItems(parts, 1)[0]));
    }

    private static IEnumerable<string> Keys(ChangesResult page) => page.Entries.Select(static entry => entry.Key);

    private LogPosition At(long sequence) => new(sequence == 0 ? 0 : Epoch, sequence);

    private async Task<ChangesResult> ReadAsync(ResumeToken since, ChangeFilter filter, TimeSpan wait = default) =>
        (await WatchAsync(since, filter, wait)).Value!;

    private Task<Reply<ChangesResult>> WatchAsync(ResumeToken since, ChangeFilter filter, TimeSpan wait = default) =>
        Node.Calls.Primary.ReadChangesAsync(new ChangesQuery(since, wait, filter)).WaitAsync(Deadline);

    // Written before the node started, in epoch 1.
    private async Task SeedAsync(params string[] keys)
    {
        foreach (string[] part in keys.Chunk(500))
        {
            LogPosition last = _store.State.Last;
            var batch = new Batch(
                last,
                [.. part.Select((key, i) => new Entry(key, [7], null, new LogPosition(1, last.Sequence + 1 + i)))],
                DateTimeOffset.UnixEpoch
            );
            await _store.AppendAsync(1, batch);
            await _store.ApplyAsync(batch.Last);
        }
    }

    // Gives the node that starts next a clock that only the test moves.
    private TestTime UseTestTime()
    {
        var time = new TestTime();
        _time = time;
        return time;
    }

    private async Task StartAsync(params string[] keys)
    {
        _node = new NodeBuilder(_store, _transport) { Scheduler = _scheduler, Time = _time }.Build();
        _node.Start();
        await PutAsync(keys);
        if (keys.Length == 0)
        {
            // Wait until the node is the primary.
            Assert.Null((await _node.ReadChangesAsync(new ChangesQuery(ResumeToken.Start, TimeSpan.Zero))).Refusal);
        }
    }

    private async Task PutAsync(params string[] keys)
    {
        foreach (string key in keys)
        {
            Assert.True(
                (await Node.WriteAsync(new Write(key, [7])).AsTask().WaitAsync(Deadline)).Outcome
                    is WriteOutcome.Created
                        or WriteOutcome.Replaced
            );
        }
    }

    // Everything that was queued on the node's scheduler before has run.
    private async Task DrainSchedulerAsync()
    {
        for (int i = 0; i < 100; i++)
        {
            await Task.Factory.StartNew(static () => { }, CancellationToken.None, TaskCreationOptions.None, _scheduler);
        }
    }
}
