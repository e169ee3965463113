using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Replication.Secondary;

/// <summary>
/// Scrubs this node's store in the background, and compares its digest with the primary's. Once another master is known
/// to be intact, this node gives up its store if that is damaged, and deletes its damaged quarantined stores. Node
/// scheduler only, except for members that are marked as thread-safe.
/// </summary>
internal sealed class Scrubber(NodeContext context, RoleManager roleManager)
{
    // The fraction of one core's time that a pass uses. Ten million short entries then take about 15 minutes.
    private const double CpuShare = 0.01;

    // The minimum pause between two steps. Steps in a small store are so short that they would wake the process often.
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(100);

    // The time between two passes. It is short enough to find damage before the other master is likely damaged too.
    private static readonly TimeSpan Period = TimeSpan.FromDays(1);

    // The time between two checks for due work. The first pass also waits this long, because a new process needs the
    // disk for other work.
    private static readonly TimeSpan CheckPause = TimeSpan.FromMinutes(1);

    private bool _isRequested;

    // The applied position at which this node first found itself in sync while it had a damaged quarantined store.
    private LogPosition? _inSyncAt;
    private volatile Pass? _lastPass;
    private volatile bool _differsFromPrimary;

    /// <summary>
    /// The applied position at which the last complete pass found the store intact. Zero if it found damage, or if no
    /// pass has read the current data. Thread-safe.
    /// </summary>
    public LogPosition VerifiedThrough
    {
        get
        {
            Pass? pass = _lastPass;
            if (pass is null || pass.Result.Difference is not null)
            {
                return LogPosition.Zero;
            }

            StoreState state = context.Store.State;
            return state.IsFullySynced && state.History == pass.History ? pass.Result.Applied : LogPosition.Zero;
        }
    }

    /// <summary>The differences that an operator should know about. Thread-safe.</summary>
    public IEnumerable<string> Warnings
    {
        get
        {
            if (_lastPass?.Result.Difference is { } difference)
            {
                yield return $"its store is not intact: {difference}; "
                    + "it syncs again as soon as a scrub finds another master in sync intact";
            }

            if (_differsFromPrimary && roleManager.Role is (NodeRole.Secondary or NodeRole.Learner))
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
                context.Log.Intact(result.Applied, context.Time.GetElapsedTime(startedAt));
            }

            _lastPass = new Pass(result, history);
            await WaitForNextPassAsync(result.Difference);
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

        bool differedBefore = _differsFromPrimary;
        _differsFromPrimary = primary.Digest != mine.Digest;
        if (_differsFromPrimary && !differedBefore && roleManager.Views.Active is { } view)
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
        bool isFirstStep = true;
        while (result is null)
        {
            long startedAt = time.GetTimestamp();
            result = await store.ScrubAsync(isFirstStep);
            isFirstStep = false;
            TimeSpan pause = time.GetElapsedTime(startedAt) * ((1 / CpuShare) - 1);
            await delay(pause > MinPause ? pause : MinPause);
        }

        return result;
    }

    // If the last pass found a difference, this node gives up its store as soon as another master is intact.
    private async Task WaitForNextPassAsync(string? difference)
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

    // A damaged quarantined store is needed until this node is in sync again, and a later pass has found another master
    // intact. A store of another history stays: after a forced election, the masters may lack some of its data.
    private async Task DeleteDamagedStoresAsync()
    {
        Guid history = context.Store.State.History;
        QuarantinedStore[] damaged = [];
        if (history != Guid.Empty)
        {
            IEnumerable<QuarantinedStore> all = context.Quarantine.All;
            damaged = [.. all.Where(store => store.Reason == QuarantineReason.Damaged && store.History == history)];
        }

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

    // Returns another in-sync master whose last pass found its store intact at a position beyond the given one.
    private async Task<MasterId?> FindIntactMasterAsync(LogPosition after = default)
    {
        MasterView? view = roleManager.Views.Active;
        foreach (MasterId master in view?.InSyncSet ?? [])
        {
            if (master.StoreId == context.Self.StoreId || view!.History != context.Store.State.History)
            {
                continue;
            }

            PingReply? reply = await context.CallAsync(
                master.Name,
                static peer => peer.PingAsync(write: false),
                context.Settings.ReplyTimeout
            );
            if (reply is null || reply.Id != master || reply.IsLeaving)
            {
                continue;
            }

            if (reply.VerifiedThrough > after)
            {
                return master;
            }
        }

        return null;
    }

    // The node starts again without this data, and syncs from the other master. A primary hands over its role first.
    private async Task GiveUpStoreAsync(string difference, MasterId intact)
    {
        if (roleManager.Primary is { } primary)
        {
            await primary.HandOverAsync();
        }

        if (roleManager.Role != NodeRole.Primary && roleManager.Views.Active?.InSyncSet.Contains(intact) == true)
        {
            context.Log.GivingUpStore(intact.Name, difference);
            context.Events.GivingUpStore(intact.Name);
            context.QuarantineStore(QuarantineReason.Damaged, difference);
        }
    }

    private sealed record Pass(ScrubResult Result, Guid History);
}
