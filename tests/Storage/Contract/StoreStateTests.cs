using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Storage.Tests.Contract;

/// <summary>The rules that all stores share. <see cref="StoreContract"/> tests the stores themselves.</summary>
public sealed class StoreStateTests
{
    private static readonly Guid Timeline = Guid.NewGuid();
    private static readonly MasterId A = new("a", Guid.NewGuid(), Guid.NewGuid());
    private static readonly Batch First = Of(3, 1, 2),
        Second = Of(3, 3, 3),
        Third = Of(4, 4, 5);

    // Up to 3-2 applied, 3-3 and 4-4..4-5 pending.
    private static readonly StoreState Some = StoreState.Empty with
    {
        HighestEpoch = 4,
        Timeline = Timeline,
        Applied = First.Last,
        Epochs = EpochHistory.Empty.With(3, 1),
        Pending = [Second, Third],
    };

    private static readonly StoreState Partly = Some with
    {
        IsFullySynced = false,
        Cursor = new SyncCursor("k", 10),
        Pending = [],
    };

    [Theory]
    [InlineData(4, 6, true, AppendStatus.Persisted, 3)] // it goes on
    [InlineData(4, 4, true, AppendStatus.Persisted, 2)] // it is pending
    [InlineData(4, 1, true, AppendStatus.Persisted, 2)] // it is applied
    [InlineData(4, 8, true, AppendStatus.Gap, 2)]
    [InlineData(3, 6, true, AppendStatus.StaleEpoch, 2)]
    [InlineData(4, 6, false, AppendStatus.Gap, 2)] // a sync is under way
    public void A_batch_is_persisted_once_and_only_if_it_continues_the_log(
        long epoch,
        long first,
        bool isWhole,
        AppendStatus expected,
        int pending
    )
    {
        StoreState state = Some with { IsFullySynced = isWhole };
        Batch batch = first switch
        {
            1 => First,
            4 => Third,
            _ => new Batch(new LogPosition(4, first - 1), [Entry(4, first)], default),
        };
        AppendStatus status = state.EvaluateAppend(epoch, batch);
        Assert.Equal(expected, status);
        Assert.Equal(pending, (status == AppendStatus.Persisted ? state.WithAppended(batch) : state).Pending.Count);
    }

    [Fact]
    public void A_batch_belongs_to_the_log_by_its_epoch_and_not_by_that_of_its_message()
    {
        Assert.Equal(
            AppendStatus.Persisted,
            (Some with { HighestEpoch = 7 }).EvaluateAppend(7, new Batch(Third.Last, [Entry(5, 6)], default))
        );

        // Other logs have the same sequences in other epochs.
        Assert.Equal(
            AppendStatus.Gap,
            Some.EvaluateAppend(4, new Batch(new LogPosition(2, 1), [Entry(2, 2)], default))
        );
        Assert.Equal(
            AppendStatus.Gap,
            Some.EvaluateAppend(4, new Batch(Second.Last, [Entry(3, 4), Entry(3, 5)], default))
        );
    }

    [Fact]
    public void Align_drops_batches_that_the_primary_lacks_unless_the_epoch_is_lower()
    {
        EpochHistory without = EpochHistory.Empty.With(3, 1).With(5, 4); // its epoch 5 began where epoch 4 did here
        Assert.Equal([Second], Some.ReconciledWith(5, without, new LogPosition(5, 9))!.Pending);
        Assert.Null(Some.ReconciledWith(3, without, new LogPosition(5, 9)));
        Assert.Same(Some, Some.ReconciledWith(4, Some.EpochsWithPending, Some.Last));
        Assert.Equal([Second], Some.ReconciledWith(4, Some.EpochsWithPending, Second.Last)!.Pending); // it ends before
    }

    [Fact]
    public void Committed_batches_of_the_same_log_are_applied_in_order()
    {
        (ImmutableList<Batch> applied, StoreState next) = Some.ApplyThrough(Third.Last);
        Assert.Equal([Second, Third], applied);
        Assert.Equal((Third.Last, 0), (next.Applied, next.Pending.Count));
        Assert.Equal(Some.EpochsWithPending.Starts.ToArray(), next.Epochs.Starts.ToArray());

        Assert.Equal([Second], Some.ApplyThrough(Second.Last).Applied);
        Assert.Same(Some, Some.ApplyThrough(new LogPosition(5, 3)).Next);
        Assert.Same(Some, Some.ApplyThrough(First.Last).Next);
        Assert.Same(Some, Some.ApplyThrough(new LogPosition(4, 4)).Next); // inside a batch
        Assert.Same(Some, Some.ApplyThrough(new LogPosition(4, 6)).Next); // beyond the log
    }

    [Fact]
    public void Only_a_newer_view_is_stored_and_it_drops_the_candidate()
    {
        MasterView view = new(6, Timeline, A, null, false);
        StoreState adopted = Some.WithCandidate(5, A).WithView(view, asPrimary: false, Never);
        Assert.Equal((6, view, null), (adopted.HighestEpoch, adopted.View, adopted.Candidate));
        Assert.Equal(adopted, adopted.WithView(view with { Epoch = 5 }, asPrimary: false, Never));
        Assert.Equal(A, Some.WithCandidate(6, A).WithView(view, asPrimary: false, Never).Candidate);
        Assert.Same(Some, Some.WithCandidate(3, A));
    }

    [Fact]
    public void The_primary_starts_a_new_timeline_with_its_data()
    {
        MasterView view = new(6, Guid.NewGuid(), A, null, false);
        Assert.Equal(Timeline, Some.WithView(view, asPrimary: false, Never).Timeline);

        StoreState begun = Some.WithView(view, asPrimary: true, static () => First.Last);
        Assert.Equal((view.Timeline, Some.Applied, 2), (begun.Timeline, begun.Applied, begun.Pending.Count));

        // After an unfinished sync the store holds entries beyond its applied position.
        begun = Partly.WithView(view, asPrimary: true, static () => new LogPosition(4, 77));
        Assert.Equal(
            (true, new LogPosition(6, 78), 78, null),
            (begun.IsFullySynced, begun.Applied, begun.CompactedThrough, begun.Cursor)
        );
    }

    [Fact]
    public void A_sync_of_changes_drops_only_the_pending_batches_and_needs_a_whole_store()
    {
        StoreState started = Some.StartSync(4, SyncKind.Changes, Timeline)!;
        Assert.Equal((Some.Applied, true, 0), (started.Applied, started.IsFullySynced, started.Pending.Count));
        Assert.Null(Partly.StartSync(4, SyncKind.Changes, Timeline));
    }

    [Theory]
    [InlineData(4, null, 0, true, "k")] // the first one
    [InlineData(4, "k", 10, true, "k")] // goes on where the cursor stands
    [InlineData(4, "j", 0, false, "k")]
    [InlineData(3, "k", 0, false, "k")]
    [InlineData(4, "k", 11, false, null)] // what changed since the first page was forgotten
    public void A_page_is_written_only_at_the_cursor(
        long epoch,
        string? after,
        long floor,
        bool isTaken,
        string? cursor
    )
    {
        var page = new KeyPage([Entry(3, 2)], true, new LogPosition(4, 20), floor);
        (bool taken, StoreState otherwise) = Partly.EvaluatePage(epoch, after, page);
        Assert.Equal((isTaken, cursor), (taken, otherwise.Cursor?.After));
        Assert.False(Some.EvaluatePage(4, null, page).IsAccepted); // no full sync is under way
    }

    [Fact]
    public void A_page_moves_the_cursor_and_the_last_one_the_compacted_sequence()
    {
        var page = new KeyPage([Entry(3, 2)], true, new LogPosition(4, 20), 7);
        Assert.Equal((new SyncCursor("key-2", 20), 0), Moved(null, page));
        Assert.Equal((new SyncCursor("key-2", 10), 7), Moved("k", page with { HasMore = false }));
        Assert.Equal((new SyncCursor("k", 10), 7), Moved("k", new KeyPage([], false, new LogPosition(4, 20), 7)));

        static (SyncCursor?, long) Moved(string? after, KeyPage page) =>
            Partly.AfterPage(after, page) is var next ? (next.Cursor, next.CompactedThrough) : default;
    }

    [Fact]
    public void Only_the_last_page_of_changes_moves_the_applied_position()
    {
        EpochHistory epochs = EpochHistory.Empty.With(3, 1).With(4, 4);
        var page = new ChangePage([], 3, false, Third.Last, epochs, 2);
        StoreState pulled = Partly.AfterChanges(4, page)!;
        Assert.Equal(
            (false, new LogPosition(3, 3), Partly.Applied),
            (pulled.IsFullySynced, pulled.SyncedThrough, pulled.Applied)
        );

        StoreState whole = (Partly with { Pending = [Of(4, 6, 6)] }).AfterChanges(
            4,
            page with
            {
                Through = 5,
                IsComplete = true,
            }
        )!;
        Assert.Equal(
            (true, null, Third.Last, 2, 1),
            (whole.IsFullySynced, whole.SyncedThrough, whole.Applied, whole.CompactedThrough, whole.Pending.Count)
        );
        Assert.Null(whole.Cursor);
        Assert.Equal(
            3,
            (Partly with { CompactedThrough = 3 })
                .AfterChanges(4, page with { Through = 5, IsComplete = true })!
                .CompactedThrough
        );
        Assert.Null(Partly.AfterChanges(3, page));
    }

    [Fact]
    public void Tombstones_after_the_applied_position_are_kept()
    {
        Assert.Equal((2, 0), (Some.CompactableThrough(9), Some.CompactableThrough(1)));
        Assert.Equal(
            (5, 5),
            (
                Some.WithCompactedThrough(5).CompactedThrough,
                Some.WithCompactedThrough(5).WithCompactedThrough(4).CompactedThrough
            )
        );
    }

    [Fact]
    public void Expired_records_are_purged_up_to_the_applied_position_and_not_in_a_full_sync()
    {
        StoreState state = Some with { Idempotency = new(Count: 3, ExpiredThrough: 1) };
        IdempotencyPurge purge = state.NextPurge!.Value;
        Assert.Equal(new IdempotencyPurge(IsShort: false, After: 0, End: 1, IsEmpty: false), purge);
        Assert.Equal(
            (1, null),
            state.WithPurged(purge, 9) is var done ? (done.Idempotency.PurgedThrough, done.NextPurge) : default
        );
        Assert.Equal(1, state.WithPurged(purge, 1).WithPurged(purge, 0).Idempotency.PurgedThrough);
        Assert.Equal(
            Some.Applied.Sequence,
            (state with { Idempotency = new(ExpiredThrough: 77) }).NextPurge!.Value.End
        );
        Assert.Null((Partly with { Idempotency = new(Count: 3, ExpiredThrough: 1) }).NextPurge);

        // Pages may bring records that are older than the purged ones.
        state = state.WithPurged(purge, 1);
        Assert.Equal(0, state.StartSync(4, SyncKind.Full, Timeline)!.Idempotency.PurgedThrough);
        Assert.Equal(1, state.StartSync(4, SyncKind.Changes, Timeline)!.Idempotency.PurgedThrough);
        Assert.Equal(state.Idempotency, state.Restored(Guid.NewGuid(), default, 0, Guid.NewGuid()).Idempotency);
    }

    [Fact]
    public void Short_lived_records_are_purged_first_and_apart()
    {
        StoreState state = Some with
        {
            Idempotency = new(Count: 1, ExpiredThrough: 1),
            ShortIdempotency = new(ExpiredThrough: 2),
        };
        IdempotencyPurge purge = state.NextPurge!.Value;
        Assert.Equal(new IdempotencyPurge(IsShort: true, After: 0, End: 2, IsEmpty: true), purge);

        state = state.WithPurged(purge, 2);
        Assert.Equal(
            (2, 0, false),
            (state.ShortIdempotency.PurgedThrough, state.Idempotency.PurgedThrough, state.NextPurge!.Value.IsShort)
        );
        Assert.Equal(0, state.StartSync(4, SyncKind.Full, Timeline)!.ShortIdempotency.PurgedThrough);
        Assert.Equal(
            state.ShortIdempotency,
            state.Restored(Guid.NewGuid(), default, 0, Guid.NewGuid()).ShortIdempotency
        );
    }

    [Fact]
    public void A_timeline_that_starts_with_incomplete_data_expires_all_records_and_ends_all_watches()
    {
        var view = new MasterView(
            9,
            Guid.NewGuid(),
            new MasterId("a", Guid.NewGuid(), Guid.NewGuid()),
            null,
            OtherInSync: false
        );
        var highest = new LogPosition(4, 77);
        StoreState started = Partly.StartTimeline(view, highest);
        Assert.Equal((78, 78), ExpiredIn(started));
        Assert.Equal((new LogPosition(9, 78), 78), (started.Applied, started.CompactedThrough));
        Assert.False(
            started.Epochs.Contains(highest, started.Applied)
                || started.Epochs.Contains(new LogPosition(4, 78), started.Applied)
        );
        StoreState whole = Some with
        {
            Idempotency = new(ExpiredThrough: 1),
            ShortIdempotency = new(ExpiredThrough: 2),
        };
        Assert.Equal((1, 2), ExpiredIn(whole.StartTimeline(view, First.Last)));

        // During a sync of changes some of them are missing. Records from later batches expire too.
        StoreState pulling = Some with { SyncedThrough = highest, Pending = [] };
        Assert.Equal((78, 78), ExpiredIn(pulling.StartTimeline(view, highest)));
        var streamed = new Batch(highest, [new Entry("k", [1], null, new LogPosition(4, 78))], default);
        Assert.Equal((78, 78), ExpiredIn((pulling with { Pending = [streamed] }).StartTimeline(view, highest)));
    }

    private static (long, long) ExpiredIn(StoreState state) =>
        (state.Idempotency.ExpiredThrough, state.ShortIdempotency.ExpiredThrough);

    private static LogPosition Never() => throw new InvalidOperationException("no timeline begins");

    private static Entry Entry(long epoch, long sequence) =>
        new($"key-{sequence}", [1], null, new LogPosition(epoch, sequence));

    private static Batch Of(long epoch, int first, int last) =>
        new(
            first == 1 ? LogPosition.Zero : new LogPosition(first == 4 ? 3 : epoch, first - 1),
            [.. Enumerable.Range(first, last - first + 1).Select(sequence => Entry(epoch, sequence))],
            default
        );
}
