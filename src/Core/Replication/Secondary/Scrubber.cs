using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Replication.Secondary;

/// <summary>
/// Scrubs this node's store in the background, and compares its digest with the primary's. If another master is whole,
/// gives up a store that is not, and deletes damaged stores that the node has kept. Node scheduler only, except for
/// members that are marked as thread-safe.
/// </summary>
internal sealed class Scrubber(NodeContext context, RoleManager roleManager)
{
    // The part of one core's time that a pass takes. Ten million short entries then take about a quarter of an hour.
    private const double Share = 0.01;

    // Steps take a few milliseconds, and less in a small store. Without this pause, that would wake up the process
    // often.
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(100);

    // From the end of a pass to the next one. A fault is then found before the second master is likely to have one too.
    private static readonly TimeSpan Period = TimeSpan.FromDays(1);

    // Between two looks at what is due. The first pass begins after it, because a new process needs the disk for other
    // work.
    private static readonly TimeSpan CheckPause = TimeSpan.FromMinutes(1);

    private bool _isRequested;
    private LogPosition? _inSyncAt; // where this node first saw that it is in sync, while it keeps a damaged store
    private volatile Pass? _last;
    private volatile bool _differs; // from the primary, at an equal position

    /// <summary>
    /// The applied position at which the last complete pass found the store whole; zero if it did not, or for data that
    /// no pass has read. Thread-safe.
    /// </summary>
    public LogPosition VerifiedThrough =>
        _last is { Result: { Difference: null } whole } pass
        && context.Store.State is { IsFullySynced: true } state
        && state.History == pass.History
            ? whole.Applied
            : LogPosition.Zero;

    /// <summary>The differences that an operator should know about. Thread-safe.</summary>
    public IEnumerable<string> Warnings
    {
        get
        {
            if (_last?.Result.Difference is { } difference)
            {
                yield return $"its store is not whole: {difference}; it syncs again as soon as a scrub finds another master in sync whole";
            }

            if (_differs && roleManager.Role is NodeRole.Secondary or NodeRole.Learner)
            {
                yield return "its data differs from the primary's; a scrub of both shows which one is wrong";
            }
        }
    }

    /// <summary>Scrubs the store until the node stops.</summary>
    public async Task RunAsync()
    {
        while (true)
        {
            await context.DelayToNextPeriod(CheckPause);
            _isRequested = false;
            Guid history = context.Store.State.History;
            long startedAt = context.Time.GetTimestamp();
            ScrubResult result = await ScrubAsync(context.Store, context.Time, context.Delay);
            if (result.Difference is { } difference)
            {
                context.Log.NotIntact(result.Applied, difference);
                context.Events.NotIntact(difference);
            }
            else
            {
                context.Log.Whole(result.Applied, context.Time.GetElapsedTime(startedAt));
            }

            _last = new Pass(result, history);
            await UntilNextAsync(result.Difference);
        }
    }

    /// <summary>Makes the next pass begin within a minute, or after the current one.</summary>
    public void Request() => _isRequested = true;

    /// <summary>
    /// Compares the primary's digest with this store's, if both are of the same position. After a difference, both
    /// masters scrub their stores.
    /// </summary>
    public void Compare(AppliedDigest primary, StoreState own)
    {
        AppliedDigest mine = own.AppliedDigest;
        if (primary.Position != mine.Position || mine.Position == LogPosition.Zero)
        {
            return;
        }

        bool differed = _differs;
        _differs = primary.Digest != mine.Digest;
        if (_differs && !differed && roleManager.Views.Active is { } view)
        {
            context.Log.Differs(view.Primary.Name, mine.Position);
            context.Events.Differs(view.Primary.Name);
            Request();
            context.RunInBackground(
                context.CallAsync(view.Primary.Name, static peer => peer.ScrubAsync(), context.Settings.ReplyTimeout)
            );
        }
    }

    /// <summary>Runs one pass, with pauses.</summary>
    internal static async Task<ScrubResult> ScrubAsync(IStore store, TimeProvider time, Func<TimeSpan, Task> delay)
    {
        ScrubResult? result = null;
        for (bool restart = true; result is null; restart = false)
        {
            long startedAt = time.GetTimestamp();
            result = await store.ScrubAsync(restart);
            TimeSpan pause = time.GetElapsedTime(startedAt) * ((1 / Share) - 1);
            await delay(pause > MinPause ? pause : MinPause);
        }

        return result;
    }

    // Waits for the next pass. Meanwhile a store that is not whole is replaced, if a whole one exists.
    private async Task UntilNextAsync(string? difference)
    {
        long passedAt = context.Time.GetTimestamp();
        while (!_isRequested && context.Time.GetElapsedTime(passedAt) < Period)
        {
            if (difference is not null && await FindIntactMasterAsync() is { } master)
            {
                await GiveUpStoreAsync(difference, master);
            }

            await DeleteDamagedStoresAsync();
            await context.DelayToNextPeriod(CheckPause);
        }
    }

    // A damaged store is needed until this node is in sync again, and a later pass of another master has found all data
    // whole. If an operator has forced an election since then, the data may be incomplete everywhere.
    private async Task DeleteDamagedStoresAsync()
    {
        Guid history = context.Store.State.History;
        QuarantinedStore[] damaged =
            history == Guid.Empty
                ? []
                :
                [
                    .. context.Quarantine.All.Where(store =>
                        store.Reason == QuarantineReason.Damaged && store.History == history
                    ),
                ];
        if (damaged.Length == 0 || roleManager.Role is not (NodeRole.Primary or NodeRole.Secondary))
        {
            _inSyncAt = null;
            return;
        }

        _inSyncAt ??= context.Store.State.Applied;
        if (await FindIntactMasterAsync(_inSyncAt.Value) is { } master)
        {
            foreach (QuarantinedStore store in damaged)
            {
                context.Log.DeletingQuarantinedStore(store.Name, master.Name);
                context.Quarantine.Delete(store);
            }
        }
    }

    // Returns another in-sync master that its own last pass found whole, with writes after that position.
    private async Task<MasterId?> FindIntactMasterAsync(LogPosition after = default)
    {
        MasterView? view = roleManager.Views.Active;
        foreach (MasterId master in view?.InSyncSet ?? [])
        {
            if (
                master.StoreId != context.Self.StoreId
                && view!.History == context.Store.State.History
                && await context.CallAsync(
                    master.Name,
                    static peer => peer.PingAsync(write: false),
                    context.Settings.ReplyTimeout
                )
                    is { } other
                && other.Id == master
                && !other.IsLeaving
                && other.VerifiedThrough > after
            )
            {
                return master;
            }
        }

        return null;
    }

    // The node starts again without this data, and syncs from the other master. A primary hands over its role first.
    private async Task GiveUpStoreAsync(string difference, MasterId whole)
    {
        if (roleManager.Primary is { } primary)
        {
            await primary.HandOverAsync();
        }

        if (roleManager.Role != NodeRole.Primary && roleManager.Views.Active?.InSyncSet.Contains(whole) == true)
        {
            context.Log.GivingUpStore(whole.Name, difference);
            context.Events.GivingUpStore(whole.Name);
            context.KeepStore(QuarantineReason.Damaged, difference);
        }
    }

    private sealed record Pass(ScrubResult Result, Guid History);
}
