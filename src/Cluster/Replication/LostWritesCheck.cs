using System.Collections.Immutable;
using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication;

/// <summary>
/// Finds out whether acknowledged writes were lost in an election, for instance because the new primary's disk was
/// restored to an older state. Asks each new primary whether the primary's log has all that this node has applied.
/// Pending batches do not count, because they may never have been acknowledged. If writes were lost, the store is
/// quarantined, and the node starts again with an empty one. Node scheduler only.
/// </summary>
internal sealed class LostWritesCheck(NodeContext context, ViewTracker views)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);

    private MasterId? _checkedPrimary; // the last primary whose log has all that this store has applied

    // The pending batches that this node had as the secondary before its last restart. The primary may or may not have
    // acknowledged their writes.
    private ImmutableList<Batch> _pendingAtStart = PendingAsSecondary(context.Store);

    /// <summary>Repeats the check until it succeeds or a newer view is known.</summary>
    public async Task RunAsync(MasterView view)
    {
        while (views.IsNewest(view) && !await CheckAsync(view))
        {
            await context.Delay(RetryPause);
        }
    }

    /// <summary>
    /// Returns true if the primary has all writes that this store has applied. Returns false if the primary lacks some
    /// of them, or cannot tell yet.
    /// </summary>
    public async Task<bool> CheckAsync(MasterView view)
    {
        if (_checkedPrimary == view.Primary)
        {
            return true;
        }

        LogPosition applied = context.State.Applied;
        if (!await CheckDamagedStoresAsync(view))
        {
            return false;
        }

        if (applied == LogPosition.Zero)
        {
            return true;
        }

        // First ask for the last batch that was pending at the start. A primary that has this batch also has all
        // earlier ones, so the applied position need not be checked. Null means that the primary cannot tell yet.
        bool? primaryHasPending = false;
        if (_pendingAtStart.Count > 0 && _pendingAtStart[^1].Last > applied)
        {
            primaryHasPending = PrimaryHasPosition(view, await FindInPrimaryLogAsync(view, _pendingAtStart[^1].Last));
        }

        if (primaryHasPending is null)
        {
            return false;
        }

        if (primaryHasPending == false)
        {
            bool? primaryHasApplied = PrimaryHasPosition(view, await FindInPrimaryLogAsync(view, applied));
            if (primaryHasApplied is null)
            {
                return false;
            }

            if (primaryHasApplied == false)
            {
                ReportLoss(view, applied);
                context.QuarantineStore(QuarantineReason.LostWrites, LossText(view, applied));
                return false;
            }

            // The primary has all applied writes, but lacks at least the last pending batch, if there is one.
            ReportDroppedBatches(view, applied);
        }

        _checkedPrimary = view.Primary;
        _pendingAtStart = [];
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
        LoggedEntry[] dropped =
        [
            .. _pendingAtStart.Where(batch => batch.Last > applied).SelectMany(static batch => batch.Entries),
        ];
        if (dropped.Length > 0)
        {
            context.Log.DroppingWrites(dropped[0].Version, dropped[^1].Version, view.Primary.Name);
            context.Events.DroppingWrites(dropped[0].Version, dropped[^1].Version, view.Primary.Name);
        }
    }

    // Finds the damaged quarantined stores that have writes which the primary lacks, and changes their reason to
    // LostWrites. Otherwise the scrubber would later delete them as merely damaged. Returns false if the primary cannot
    // tell yet.
    private async Task<bool> CheckDamagedStoresAsync(MasterView view)
    {
        IQuarantine quarantine = context.Quarantine;
        QuarantinedStore[] damagedStores =
        [
            .. quarantine.All.Where(static store => store.HasDamagedData && store.Applied != LogPosition.Zero),
        ];
        foreach (QuarantinedStore damaged in damagedStores)
        {
            bool? primaryHasApplied = PrimaryHasPosition(view, await FindInPrimaryLogAsync(view, damaged.Applied));
            if (primaryHasApplied is null)
            {
                return false;
            }

            if (primaryHasApplied == false)
            {
                ReportLoss(view, damaged.Applied);
                string text = $"{LossText(view, damaged.Applied)}; also {damaged.Text}";
                quarantine.UpdateDescription(damaged with { Reason = QuarantineReason.LostWrites, Text = text });
            }
        }

        return true;
    }

    private Task<Reply<LogPresence>?> FindInPrimaryLogAsync(MasterView view, LogPosition position) =>
        context.CallAsync(view.Primary.Name, node => node.Primary.FindInLogAsync(new LogRequest(view, position)));

    // Returns whether the primary's log has the position, or null if the primary cannot tell yet. Adopts the reply's
    // view.
    private bool? PrimaryHasPosition(MasterView view, Reply<LogPresence>? reply)
    {
        if (reply is null or { IsRefused: true })
        {
            views.Adopt(reply?.Refusal?.View);
            return null;
        }

        // TooOld means that the primary no longer knows the epochs of such old positions. This is no evidence of a
        // loss.
        return reply.Value switch
        {
            LogPresence.Contained or LogPresence.TooOld => true,
            LogPresence.Missing when views.IsNewest(view) => false,
            _ => null,
        };
    }
}
