using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Registry;

/// <summary>
/// The part of the <see cref="FailoverPolicy"/> that concerns the <see cref="Witness"/>. Pure functions.
/// </summary>
internal static class WitnessPolicy
{
    /// <summary>
    /// Returns the witness for the view after <paramref name="view"/>, in which that primary is alone in sync. If a
    /// master leaves the in-sync set, a new log begins. Otherwise the log goes on, also after a recovery.
    /// </summary>
    public static Witness? Next(MasterView view, MasterId primary, FailureDetector detector)
    {
        bool staysPrimary = primary.StoreId == view.Primary.StoreId;
        if (view.Witness is { } witness)
        {
            return witness with { Former = staysPrimary ? witness.Former : view.Primary, IsRecovering = false };
        }

        if (!view.OtherInSync || Choose(view, primary, detector) is not { } node)
        {
            return null;
        }

        return new Witness(node.Id, Former: staysPrimary ? view.Other! : view.Primary, LogId: view.Epoch + 1);
    }

    /// <summary>Returns the view without its witness. The primary must just have written.</summary>
    public static ViewChange Drop(MasterView view, string reason) =>
        new(view with { Epoch = view.Epoch + 1, Witness = null, RestartGrace = null }, reason);

    /// <summary>
    /// Answers a primary that has lost the witness. If that has restarted and is back, it still has its log, so the
    /// primary tries again in a new view.
    /// </summary>
    public static ViewChange RenewOrDrop(MasterView view, string reason, FailureDetector detector) =>
        detector.FindByStore(view.Witness!.Node) is { IsLeaving: false } back && back.Id != view.Witness.Node
            ? new(
                view with
                {
                    Epoch = view.Epoch + 1,
                    Witness = view.Witness with { Node = back.Id },
                },
                "the witness is back"
            )
            : Drop(view, reason);

    /// <summary>Returns why the witness of a view whose primary works is of no use, or null.</summary>
    public static string? FindReasonToDrop(Witness witness, FailureDetector detector)
    {
        if (!detector.Members.Contains(witness.Node.Name) || HasOtherStore(witness.Node))
        {
            return $"the witness {witness.Node.Name} is lost";
        }

        if (HasOtherStore(witness.Former))
        {
            return $"the former master {witness.Former.Name} has lost its store";
        }

        bool hasFailed = detector.FindByStore(witness.Former)?.Learner is { HasFailedReplay: true };
        return hasFailed ? $"{witness.Former.Name} cannot replay the log of the witness {witness.Node.Name}" : null;

        bool HasOtherStore(MasterId node) =>
            detector.Replies.TryGetValue(node.Name, out PingReply? reply) && reply.Id.StoreId != node.StoreId;
    }

    /// <summary>
    /// Returns the view in which the former master replays the log; null if it does so already, or if it or the witness
    /// has not replied. The former master cannot become the primary at once. If the witness failed before the end of
    /// the replay, the only master in sync would then lack writes that the lost primary still has.
    /// </summary>
    public static ViewChange? StartRecovery(MasterView view, FailureDetector detector)
    {
        if (
            view.Witness is not { } witness
            || detector.FindByStore(witness.Former) is not { } former
            || detector.FindByStore(witness.Node) is not { } node
        )
        {
            return null;
        }

        Witness recovering = witness with { Node = node.Id, IsRecovering = true };
        if (view.Witness == recovering && view.Other == former.Id)
        {
            return null;
        }

        MasterView next = view with
        {
            Epoch = view.Epoch + 1,
            Other = former.Id,
            RestartGrace = null,
            Witness = recovering,
        };
        return new ViewChange(next, "the primary is lost");
    }

    /// <summary>Returns the former master, if it has replayed the whole log under this view.</summary>
    public static PingReply? FindRecovered(MasterView view, IEnumerable<PingReply> replies) =>
        replies.FirstOrDefault(reply => reply.Id == view.Other && reply.Learner?.RecoveredEpoch == view.Epoch);

    /// <summary>
    /// Returns whether the former master and the witness have replied, and may still recover the data.
    /// </summary>
    public static bool MayRecover(MasterView view, IReadOnlyCollection<PingReply> replies, CommittedLog? committed)
    {
        PingReply? former = replies.FirstOrDefault(reply => reply.Id.StoreId == view.Witness?.Former.StoreId);
        bool lacksWrites = FindRecovered(view, replies) is { } done && committed?.IsMissingIn(done, view) == true;
        bool hasWitness = replies.Any(reply => view.IsWitness(reply.Id));
        return hasWitness && former is { Learner: not { HasFailedReplay: true } } && !lacksWrites;
    }

    // A failover does not wait for the other nodes, so their earlier replies count too. A cache-only node may vanish at
    // any time. The last three criteria prefer the node that is least likely to become the learner.
    private static PingReply? Choose(MasterView view, MasterId primary, FailureDetector detector) =>
        detector
            .RecentReplies.Where(node => view.InSyncSet.All(master => master.Name != node.Id.Name))
            .Where(node => view.InSyncSet.All(master => master.StoreId != node.Id.StoreId))
            .Where(static node => !node.IsCacheOnly && node.Disk.Space == DiskSpace.Enough)
            .OrderBy(node => !detector.Replies.ContainsKey(node.Id.Name))
            .ThenBy(node => detector.MissedPingsOf(node.Id.Name))
            .ThenBy(static node => node.IsLeaving || node.IsStarting)
            .ThenBy(node => !node.HasContacted(primary))
            .ThenBy(static node => node.StepDownEpoch) // a node that has stepped down may limp
            .ThenBy(static node => node.IsEligible)
            .ThenBy(static node => node.Keys)
            .ThenByDescending(static node => node.Id.Name, StringComparer.Ordinal)
            .FirstOrDefault();
}
