using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Secondary;

/// <summary>
/// Scrubs this node's store in the background, and compares its digest with the primary's. A pass is one scrub of the
/// whole store, in many short steps. Damaged data is given up only when another master is known to be intact. Then this
/// node quarantines its current store if that store is damaged, and deletes the damaged stores that it quarantined
/// earlier. Node scheduler only, except for members that are marked as thread-safe.
/// </summary>
internal sealed class Scrubber(NodeContext context, RoleManager roleManager)
{
    // The fraction of one core's time that a pass uses. Ten million small entries then take about 15 minutes.
    private const double CpuShare = 0.01;

    // The minimum pause between two steps. Steps in a small store are so short that they would wake the process often.
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(100);

    // Only a step releases the snapshot of a pass for a compaction. In a long pause, deletes could fill the disk.
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(1);

    // The time between two passes. With a longer time, the stores of both masters could be damaged before a pass
    // notices it.
    private static readonly TimeSpan Period = TimeSpan.FromDays(1);

    // The time between two checks for due work. The first pass also waits this long, because a new process needs the
    // disk for other work.
    private static readonly TimeSpan CheckPause = TimeSpan.FromMinutes(1);

    private bool _isPassRequested;

    // The applied position at which this node first found itself in sync while it had a damaged quarantined store.
    private LogPosition? _inSyncSince;
    private volatile Pass? _lastPass;
    private volatile bool _differsFromPrimary;

    /// <summary>
    /// The applied position at which the last complete pass found the store intact. Zero if that pass found damage, or
    /// if no pass has read the current data. Thread-safe.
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

            StoreState state = context.State;
            return state.IsFullySynced && state.Timeline == pass.Timeline ? pass.Result.Applied : LogPosition.Zero;
        }
    }

    /// <summary>
    /// Warnings for operators about a damaged store, or about data that differs from the primary's. Thread-safe.
    /// </summary>
    public IEnumerable<string> Warnings
    {
        get
        {
            if (_lastPass?.Result.Difference is { } difference)
            {
                yield return $"its store is not intact: {difference}; "
                    + "it syncs again as soon as a scrub finds that the store of another in-sync master is intact";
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
            _isPassRequested = false;
            Guid timeline = context.State.Timeline;
            long startedAt = context.Timestamp;
            ScrubResult result = await ScrubAsync(context.Store, context.Time, context.Delay);
            if (result.Difference is { } difference)
            {
                context.Log.NotIntact(result.Applied, difference);
                context.Events.NotIntact(difference);
            }
            else
            {
                context.Log.Intact(result.Applied, context.TimeSince(startedAt));
            }

            _lastPass = new Pass(result, timeline);
            await WaitForNextPassAsync(result.Difference);
        }
    }

    /// <summary>Makes the next pass begin within a minute, or after the current pass.</summary>
    public void RequestPass() => _isPassRequested = true;

    /// <summary>
    /// Compares the primary's digest with this store's, if both digests are of the same log position. If they differ,
    /// both masters scrub their stores.
    /// </summary>
    public void Compare(AppliedDigest primaryDigest, StoreState ownState)
    {
        AppliedDigest ownDigest = ownState.AppliedDigest;
        if (primaryDigest.Position != ownDigest.Position || ownDigest.Position == LogPosition.Zero)
        {
            return;
        }

        bool differedBefore = _differsFromPrimary;
        _differsFromPrimary = primaryDigest.Digest != ownDigest.Digest;
        if (_differsFromPrimary && !differedBefore && roleManager.Views.Active is { } view)
        {
            context.Log.Differs(view.Primary.Name, ownDigest.Position);
            context.Events.Differs(view.Primary.Name);
            RequestPass();
            context.Supervise(context.CallAsync(view.Primary.Name, static node => node.Peer.ScrubAsync()));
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

            // The step takes CpuShare of the time, and the pause the rest: at 1 %, the pause is 99 times as long.
            TimeSpan pause = time.GetElapsedTime(startedAt) * ((1 / CpuShare) - 1);
            await delay(pause.AtLeast(MinPause).AtMost(MaxPause));
        }

        return result;
    }

    // Waits until the next pass is due or requested. Meanwhile deletes damaged quarantined stores that are no longer
    // needed. `difference` describes the damage that the last pass found, if any. With damage, the current store is
    // given up as soon as another master is intact.
    private async Task WaitForNextPassAsync(string? difference)
    {
        long passEndedAt = context.Timestamp;
        while (!_isPassRequested && context.TimeSince(passEndedAt) < Period)
        {
            if (difference is not null && await FindIntactMasterAsync() is { } master)
            {
                await GiveUpStoreAsync(difference, master);
            }

            await DeleteDamagedStoresAsync();
            await context.DelayToNextPeriod(CheckPause);
        }
    }

    // Deletes the damaged quarantined stores once they are no longer needed: this node is in sync again, and since then
    // another master has scrubbed its own store and found it intact. A store of another timeline stays, because after a
    // forced election the masters may lack some of that store's data.
    private async Task DeleteDamagedStoresAsync()
    {
        Guid timeline = context.State.Timeline;
        QuarantinedStore[] damaged = [];
        if (timeline != Guid.Empty)
        {
            IEnumerable<QuarantinedStore> all = context.Quarantine.All;
            damaged = [.. all.Where(store => store.Reason == QuarantineReason.Damaged && store.Timeline == timeline)];
        }

        if (damaged.Length == 0 || !roleManager.Role.IsInSyncMaster())
        {
            _inSyncSince = null;
            return;
        }

        _inSyncSince ??= context.State.Applied;
        if (await FindIntactMasterAsync(_inSyncSince.Value) is { } master)
        {
            foreach (QuarantinedStore store in damaged)
            {
                context.Log.DeletingQuarantinedStore(store.Name, master.Name);
                context.Quarantine.Delete(store);
            }
        }
    }

    // Returns another in-sync master whose last pass found that master's store intact, at a position later than
    // `after`.
    private async Task<MasterId?> FindIntactMasterAsync(LogPosition after = default)
    {
        if (roleManager.Views.Active is not { } view)
        {
            return null;
        }

        foreach (MasterId master in view.InSyncSet)
        {
            if (master.StoreId == context.Self.StoreId)
            {
                continue;
            }

            // A master of another timeline may lack data of this node's store.
            if (view.Timeline != context.State.Timeline)
            {
                continue;
            }

            PingReply? reply = await context.CallAsync(master.Name, static node => node.Peer.PingAsync(write: false));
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

    // Quarantines the store: the node starts again without its data, and syncs from the intact master. A primary hands
    // over its role first.
    private async Task GiveUpStoreAsync(string difference, MasterId intact)
    {
        if (roleManager.Primary is { } primary)
        {
            await primary.Handover.RunAsync();
        }

        if (roleManager.Role != NodeRole.Primary && roleManager.Views.Active?.InSyncSet.Contains(intact) == true)
        {
            context.Log.GivingUpStore(intact.Name, difference);
            context.Events.GivingUpStore(intact.Name);
            context.QuarantineStore(QuarantineReason.Damaged, difference);
        }
    }

    private sealed record Pass(ScrubResult Result, Guid Timeline);
}
