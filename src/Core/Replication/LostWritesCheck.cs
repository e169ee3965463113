using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Replication;

/// <summary>
/// Finds out whether acknowledged writes were lost in an election, for instance because the new primary's disk has gone
/// back in time. Asks each new primary whether its log has what this store has applied. The end of this store's log
/// does not count, because it may never have been acknowledged. If writes were lost, the store is kept, and the node
/// starts again with an empty one. Node scheduler only.
/// </summary>
internal sealed class LostWritesCheck(NodeContext context, ViewTracker views)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);

    private MasterId? _checked; // the last primary whose log has all that this store has applied

    // What this node had persisted as the secondary when its last process ended. The primary may have acknowledged it
    // or not.
    private ImmutableList<Batch> _unconfirmed =
        context.Store.State is { View: { OtherInSync: true } last } state && last.Other!.StoreId == context.Store.Id
            ? state.Pending
            : [];

    /// <summary>Repeats the check until it succeeds or a newer view is known.</summary>
    public async Task RunAsync(MasterView view)
    {
        while (views.IsNewest(view) && !await CheckAsync(view))
        {
            await context.Delay(RetryPause);
        }
    }

    /// <summary>
    /// Returns whether the node's store has no lost writes. If the primary cannot tell yet, this is also
    /// <see langword="false"/>.
    /// </summary>
    public async Task<bool> CheckAsync(MasterView view)
    {
        if (_checked == view.Primary)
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

        // A log that has the end of this one has all of it.
        bool? hasEnd =
            _unconfirmed.Count > 0 && _unconfirmed[^1].Last > applied
                ? Has(view, await AskAsync(view, _unconfirmed[^1].Last))
                : false;
        bool? hasApplied = hasEnd == false ? Has(view, await AskAsync(view, applied)) : hasEnd;
        if (hasApplied == false)
        {
            context.Log.WritesLost(applied, view.Primary.Name);
            context.Events.WritesLost(applied, view.Primary.Name);
            context.KeepStore(QuarantineReason.LostWrites, LossText(view, applied));
        }
        else if (hasApplied == true)
        {
            Entry[] dropped =
            [
                .. _unconfirmed
                    .Where(batch => hasEnd == false && batch.Last > applied)
                    .SelectMany(static batch => batch.Entries),
            ];
            if (dropped.Length > 0)
            {
                context.Log.DroppingWrites(dropped[0].Version, dropped[^1].Version, view.Primary.Name);
                context.Events.DroppingWrites(dropped[0].Version, dropped[^1].Version, view.Primary.Name);
            }

            (_checked, _unconfirmed) = (view.Primary, []);
        }

        return hasApplied == true;
    }

    private static string LossText(MasterView view, LogPosition applied) =>
        $"it has applied acknowledged writes through {applied}, which the primary {view.Primary.Name} does not have";

    // A damaged store is deleted some time later, unless it has lost writes. Returns false if the primary cannot tell
    // yet.
    private async Task<bool> CheckDamagedAsync(MasterView view)
    {
        IQuarantine kept = context.Quarantine;
        foreach (
            QuarantinedStore damaged in kept
                .All.Where(static store => store.HasDamagedData && store.Applied != LogPosition.Zero)
                .ToArray()
        )
        {
            switch (Has(view, await AskAsync(view, damaged.Applied)))
            {
                case null:
                    return false;
                case false:
                    context.Log.WritesLost(damaged.Applied, view.Primary.Name);
                    context.Events.WritesLost(damaged.Applied, view.Primary.Name);
                    kept.Describe(
                        damaged with
                        {
                            Reason = QuarantineReason.LostWrites,
                            Text = $"{LossText(view, damaged.Applied)}; also {damaged.Text}",
                        }
                    );
                    break;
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

    // Returns whether the primary's log has the position; null if it cannot tell now. Adopts a newer view of the reply.
    private bool? Has(MasterView view, LogReply? reply)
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
