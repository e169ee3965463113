using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Secondary;

/// <summary>
/// Syncs this node as the learner of one view. The learner pulls pages of entries from the primary until it has caught
/// up, and then the primary streams new batches to the learner. The next view adds the learner to the in-sync set, or
/// replaces the learner. The former master of a <see cref="Witness"/> replays that log instead of pulling pages, and
/// in a recovery it then becomes the primary. Node scheduler only.
/// </summary>
internal sealed class Learner(NodeContext context, RoleManager roleManager, MasterView view)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(50);

    // An unknown entry or a full disk can stay for long, and each attempt makes the primary read its page again.
    private static readonly TimeSpan LongPause = TimeSpan.FromSeconds(1);

    // Keeps a sync that starts again and again from filling the text log. Each start counts as a failure until the
    // stream begins.
    private readonly RetryLog _syncStarts = new();
    private readonly long _startedAt = context.Timestamp;

    private readonly WitnessReplay? _replay =
        view.Witness?.Base?.StoreId == context.Self.StoreId ? new(context, roleManager.Views, view) : null;

    // The number of the current attempt to sync. It is sent to the primary, so that the primary can ignore a late
    // request of an earlier attempt.
    private long _attempt;

    private long _pagesFetched;
    private long _changesThrough; // the sequence through which changes were pulled
    private bool _hasCaughtUp;
    private bool _isFullSync;

    /// <summary>The progress under this view, across all attempts.</summary>
    public LearnerReport Report =>
        new(_pagesFetched, _hasCaughtUp, _isFullSync, IsStreaming)
        {
            HasFailedReplay = _replay?.HasFailed == true,
            RecoveredEpoch = view.IsRecovering && _hasCaughtUp ? view.Epoch : 0,
        };

    /// <summary>
    /// The progress as it is shown to operators. Thread-safe, but the numbers are not read atomically.
    /// </summary>
    public SyncProgress Progress => new(_isFullSync, EntriesReceived, _changesThrough, Age, _hasCaughtUp);

    /// <summary>True if the learner has caught up and accepts new batches.</summary>
    public bool IsStreaming { get; private set; }

    /// <summary>The time since the first attempt under this view.</summary>
    public TimeSpan Age => context.TimeSince(_startedAt);

    /// <summary>The number of entries and tombstones received from the primary's store.</summary>
    public long EntriesReceived { get; private set; }

    // True while this learner should go on: its view is still the newest, and the node is not stopping.
    private bool ShouldContinue =>
        roleManager.Learner == this && roleManager.Views.IsNewest(view) && !context.Stopping.IsCancellationRequested;

    /// <summary>Runs until a newer view is known.</summary>
    public async Task RunAsync()
    {
        while (ShouldContinue)
        {
            if (view.IsRecovering)
            {
                // The report makes the registry look at once, and not only in its next round.
                if (_hasCaughtUp || await ReplayAsync(_replay!))
                {
                    roleManager.Reporter.Report(view);
                }
            }
            else if (await SyncAsync() is { } applied)
            {
                await StreamAsync(applied);
                IsStreaming = false;
            }

            if (ShouldContinue)
            {
                await context.Delay(RetryPause);
            }
        }
    }

    // Returns the applied position, or null if the sync has to start again.
    private async Task<LogPosition?> SyncAsync()
    {
        // The sync overwrites this store, so first check that the store has no acknowledged writes that the primary
        // lacks.
        if (!await roleManager.LostWrites.CheckAsync(view))
        {
            return null;
        }

        StoreState state = context.State;
        _attempt++;
        var request = new SyncStartRequest(view, context.Self, state.Timeline, state.SyncPosition, _attempt);
        Reply<SyncKind>? reply = await CallPrimaryAsync(primary => primary.StartSyncAsync(request));
        if (!Accept(reply))
        {
            return null;
        }

        if (_replay is not null)
        {
            return await ReplayAsync(_replay) ? context.State.Applied : null;
        }

        SyncKind kind = reply.Value;
        _isFullSync = kind == SyncKind.Full;

        // Nothing has failed here. OnFailure only tells whether this kind of sync has not been logged yet.
        bool shouldLog = _syncStarts.OnFailure($"{kind}");
        if (shouldLog)
        {
            context.Log.Syncing(view.Primary, kind, state.SyncPosition);
            context.Events.Syncing(view.Primary.Name, kind);
        }

        if (!ShouldContinue || !await context.Store.StartSyncAsync(view.Epoch, kind, view.Timeline))
        {
            return null;
        }

        long? since = state.SyncPosition.Sequence;
        if (_isFullSync)
        {
            since = await PullPagesAsync();
        }

        if (since is null || !await PullChangesAsync(since.Value))
        {
            return null;
        }

        return context.State.Applied;
    }

    // Returns true once this node has all batches of the witness.
    private async Task<bool> ReplayAsync(WitnessReplay replay)
    {
        if (_syncStarts.OnFailure(nameof(WitnessReplay)))
        {
            context.Log.Replaying(view.Witness!.Node.Name, context.State.Applied);
            context.Events.Syncing(view.Witness.Node.Name, SyncKind.Changes);
        }

        while (ShouldContinue && await replay.NextAsync() is { } page)
        {
            int entries = page.Batches.Sum(static batch => batch.Entries.Length);
            _pagesFetched++;
            EntriesReceived += entries;
            _changesThrough = context.State.Applied.Sequence;
            context.Instruments.Synced(SyncKind.Changes, entries);
            if (page.IsComplete)
            {
                _hasCaughtUp = true;
                return true;
            }
        }

        return false;
    }

    // Pulls all entries in key order. Returns the sequence after which changes must be pulled next, or null on failure.
    // The next page is requested while the store writes the current one.
    private async Task<long?> PullPagesAsync()
    {
        Task<Reply<KeyPage>?> request = RequestPageAsync(context.State.Cursor);
        var pace = new CopyPace(context.Store.WitnessLog, context.Time, context.Delay);
        while (ShouldContinue)
        {
            await pace.YieldToWritesAsync();
            Reply<KeyPage>? reply = await request;
            if (!Accept(reply) || reply.Value is not { } page)
            {
                return null;
            }

            if (await PauseIfFullAsync())
            {
                return null;
            }

            SyncCursor? cursor = context.State.Cursor;
            if (page.HasMore)
            {
                long firstSequence = cursor?.FirstSequence ?? page.Applied.Sequence;
                request = RequestPageAsync(new SyncCursor(page.Entries[^1].Key, firstSequence));
            }

            if (!await WritePageAsync(cursor?.After, page))
            {
                await PauseIfUnknownAsync(page.Entries);
                return null;
            }

            _pagesFetched++;
            EntriesReceived += page.Entries.Length;
            context.Instruments.Synced(SyncKind.Full, page.Entries.Length);
            if (!page.HasMore)
            {
                return context.State.Cursor?.FirstSequence; // the sequence at which the first page was read
            }
        }

        return null;
    }

    // Writes a page of a full sync. The store also removes those of its keys that lie in the page's range and are not
    // in the page. If there are many such keys, the store returns Partial and must be called again. Task.Yield lets
    // other work of the node run between two calls.
    private async Task<bool> WritePageAsync(string? after, KeyPage page)
    {
        PageOutcome outcome = PageOutcome.Partial;
        while (ShouldContinue && outcome == PageOutcome.Partial)
        {
            outcome = await context.Store.WritePageAsync(view.Epoch, after, page);
            await Task.Yield();
        }

        return outcome == PageOutcome.Written;
    }

    // Pulls the changes after a sequence. Returns true once this node has caught up, and false if the sync must start
    // again.
    private async Task<bool> PullChangesAsync(long since)
    {
        _changesThrough = since;
        Task<Reply<ChangePage>?> request = RequestChangesAsync(since);
        while (ShouldContinue)
        {
            Reply<ChangePage>? reply = await request;
            if (reply is null)
            {
                // The reply was lost or late. Repeat only this page, not the whole sync.
                await context.Delay(RetryPause);
                request = RequestChangesAsync(since);
                continue;
            }

            if (reply.Refusal?.Code == RefusalCode.Gone)
            {
                // The primary has purged tombstones that this node has not received, so only a full sync helps.
                // Starting a full sync in the store now makes the next attempt a full sync.
                await context.Store.StartSyncAsync(view.Epoch, SyncKind.Full, view.Timeline);
                return false;
            }

            if (!Accept(reply) || reply.Value is not { } page || await PauseIfFullAsync())
            {
                return false;
            }

            if (!page.IsComplete)
            {
                request = RequestChangesAsync(page.Through);
            }

            if (!ShouldContinue || !await context.Store.WriteChangesAsync(view.Epoch, page))
            {
                await PauseIfUnknownAsync(page.Entries);
                return false;
            }

            _pagesFetched++;
            EntriesReceived += page.Entries.Length;
            _changesThrough = page.Through;
            context.Instruments.Synced(SyncKind.Changes, page.Entries.Length);
            if (page.IsComplete)
            {
                _hasCaughtUp = true;
                return true;
            }

            since = page.Through;
        }

        return false;
    }

    // Tells the operator if the store has refused a page because of an entry of a newer version, and then pauses.
    private async Task PauseIfUnknownAsync(ImmutableArray<Entry> entries)
    {
        if (UnknownEntries.Find(entries) is not { } unknown)
        {
            return;
        }

        if (_syncStarts.OnFailure(unknown))
        {
            context.Log.UnknownEntryRefused(view.Primary.Name, unknown);
            context.Events.UnknownEntryRefused(view.Primary.Name, unknown);
        }

        await context.Delay(LongPause);
    }

    // Returns true after a wait for room. Otherwise the store would fail, and the node would restart again and again. The
    // registry replaces a learner that stalls. A former master goes on, because its changes may be deletes.
    private async ValueTask<bool> PauseIfFullAsync()
    {
        if (!_isFullSync || context.Store.RecentSpace != DiskSpace.Full)
        {
            return false;
        }

        // The reason must differ from "Full", under which the start of a full sync is logged.
        if (_syncStarts.OnFailure(nameof(DiskSpace)))
        {
            context.Log.NoRoomToSync();
        }

        while (ShouldContinue && context.Store.RecentSpace == DiskSpace.Full)
        {
            await context.Delay(LongPause);
        }

        return true;
    }

    // Asks the primary to stream new batches, which ReplicationHandler receives. Then waits until the primary ends the
    // stream or a newer view is known.
    private async Task StreamAsync(LogPosition applied)
    {
        // IsStreaming is set before the call, because the first batches may arrive before the primary's reply.
        // ReplicationHandler refuses batches while IsStreaming is false.
        IsStreaming = true;
        var request = new StreamRequest(view, context.Self, applied, _attempt);
        if (!Accept(await CallPrimaryAsync(primary => primary.StartStreamAsync(request))))
        {
            return;
        }

        context.Log.Synced(view.Primary, applied);
        roleManager.Scrubber.RequestPass(); // no scrub has checked the synced data yet
        _syncStarts.OnSuccess();
        while (ShouldContinue)
        {
            await context.Delay(context.Settings.ReplyTimeout);
            if (!ShouldContinue)
            {
                return;
            }

            Reply<bool>? check = await CallPrimaryAsync(primary => primary.CheckStreamAsync(request));
            if (check is not null && !Accept(check))
            {
                return;
            }
        }
    }

    private Task<Reply<KeyPage>?> RequestPageAsync(SyncCursor? cursor)
    {
        var request = new SyncPageRequest(view, context.Self, cursor?.After, cursor?.FirstSequence ?? 0);
        return CallPrimaryAsync(primary => primary.ReadPageAsync(request));
    }

    private Task<Reply<ChangePage>?> RequestChangesAsync(long since) =>
        CallPrimaryAsync(primary => primary.ReadSyncChangesAsync(new SyncChangesRequest(view, context.Self, since)));

    // Calls the primary without a relay, because a learner that the primary cannot reach must not join the in-sync set.
    private Task<Reply<T>?> CallPrimaryAsync<T>(Func<ISyncSource, Task<Reply<T>>> call) =>
        context.CallAsync(view.Primary.Name, () => call(context.Transport.Node(view.Primary.Name).SyncSource));

    // Returns whether the primary has answered with a value. Adopts the view of a refusal.
    private bool Accept<T>([NotNullWhen(true)] Reply<T>? reply)
    {
        roleManager.Views.Adopt(reply?.Refusal?.View);
        return reply is { IsRefused: false };
    }
}
