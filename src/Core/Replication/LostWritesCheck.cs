using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Replication;

/// <summary>
/// Finds out whether acknowledged writes were lost in an election, for instance because the new primary's disk was
/// restored to an older state. Asks each new primary whether its log has what this store has applied. Pending batches
/// do not count, because they may never have been acknowledged. If writes were lost, the store is quarantined, and the
/// node starts again with an empty one. Node scheduler only.
/// </summary>
internal sealed class LostWritesCheck(NodeContext context, ViewTracker views)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);

    private MasterId? _checkedPrimary; // the last primary whose log has all that this store has applied

    // The pending batches that this node had as the secondary when its last process ended. The primary may or may not
    // have acknowledged them.
    private ImmutableList<Batch> _unconfirmed = PendingAsSecondary(context.Store);

    /// <summary>Repeats the check until it succeeds or a newer view is known.</summary>
    public async Task RunAsync(MasterView view)
    {
        while (views.IsNewest(view) && !await CheckAsync(view))
        {
            await context.Delay(RetryPause);
        }
    }

    /// <summary>
    /// Returns true if the primary has all writes that this store has applied. Returns false if it lacks some, or
    /// cannot tell yet.
    /// </summary>
    public async Task<bool> CheckAsync(MasterView view)
    {
        if (_checkedPrimary == view.Primary)
        {
            return true;
        }

        LogPosition applied = context.Store.State.Applied;
        if (!await CheckDamagedAsync(view))
        {
            return false;
        }

        if (applied == LogPosition.Zero)
        {
            return true;
        }

        // If the primary has the last unconfirmed batch, it also has everything before that batch.
        bool? hasUnconfirmed = false;
        if (_unconfirmed.Count > 0 && _unconfirmed[^1].Last > applied)
        {
            hasUnconfirmed = PrimaryHasPosition(view, await AskAsync(view, _unconfirmed[^1].Last));
        }

        if (hasUnconfirmed is null)
        {
            return false;
        }

        if (hasUnconfirmed == false)
        {
            bool? hasApplied = PrimaryHasPosition(view, await AskAsync(view, applied));
            if (hasApplied is null)
            {
                return false;
            }

            if (hasApplied == false)
            {
                ReportLoss(view, applied);
                context.QuarantineStore(QuarantineReason.LostWrites, LossText(view, applied));
                return false;
            }

            ReportDroppedBatches(view, applied);
        }

        _checkedPrimary = view.Primary;
        _unconfirmed = [];
        return true;
    }

    private static ImmutableList<Batch> PendingAsSecondary(IStore store)
    {
        StoreState state = store.State;
        bool wasSecondary = state.View is { } view && view.OtherInSync && view.Other!.StoreId == store.Id;
        return wasSecondary ? state.Pending : [];
    }

    private static string LossText(MasterView view, LogPosition applied) =>
        $"it has applied acknowledged writes through {applied}, which the primary {view.Primary.Name} does not have";

    private void ReportLoss(MasterView view, LogPosition applied)
    {
        context.Log.WritesLost(applied, view.Primary.Name);
        context.Events.WritesLost(applied, view.Primary.Name);
    }

    private void ReportDroppedBatches(MasterView view, LogPosition applied)
    {
        Entry[] dropped =
        [
            .. _unconfirmed.Where(batch => batch.Last > applied).SelectMany(static batch => batch.Entries),
        ];
        if (dropped.Length > 0)
        {
            context.Log.DroppingWrites(dropped[0].Version, dropped[^1].Version, view.Primary.Name);
            context.Events.DroppingWrites(dropped[0].Version, dropped[^1].Version, view.Primary.Name);
        }
    }

    // Marks each damaged quarantined store that has writes which the primary lacks. Otherwise the scrubber would delete
    // it later. Returns false if the primary cannot tell yet.
    private async Task<bool> CheckDamagedAsync(MasterView view)
    {
        IQuarantine quarantine = context.Quarantine;
        QuarantinedStore[] damagedStores =
        [
            .. quarantine.All.Where(static store => store.HasDamagedData && store.Applied != LogPosition.Zero),
        ];
        foreach (QuarantinedStore damaged in damagedStores)
        {
            bool? hasApplied = PrimaryHasPosition(view, await AskAsync(view, damaged.Applied));
            if (hasApplied is null)
            {
                return false;
            }

            if (hasApplied == false)
            {
                ReportLoss(view, damaged.Applied);
                string text = $"{LossText(view, damaged.Applied)}; also {damaged.Text}";
                quarantine.UpdateDescription(damaged with { Reason = QuarantineReason.LostWrites, Text = text });
            }
        }

        return true;
    }

    private Task<LogReply?> AskAsync(MasterView view, LogPosition position) =>
        context.CallAsync(
            view.Primary.Name,
            peer => peer.FindInLogAsync(new LogRequest(view, position)),
            context.Settings.ReplyTimeout
        );

    // Returns whether the primary's log has the position, or null if it cannot tell now. Adopts the reply's view.
    private bool? PrimaryHasPosition(MasterView view, LogReply? reply)
    {
        if (reply?.View is { } newer)
        {
            views.Adopt(newer);
        }

        return reply?.Presence switch
        {
            LogPresence.Contained or LogPresence.TooOld => true,
            LogPresence.Missing when views.IsNewest(view) => false,
            _ => null,
        };
    }
}
