using Diststore.Core.Model;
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

    /// <summary>
    /// Returns the change that the witness of a view needs, or null. The primary must just have written.
    /// </summary>
    /// <param name="view">A view with a witness that is not recovering.</param>
    /// <param name="detector">The observations.</param>
    /// <param name="settings">The settings.</param>
    /// <param name="trouble">Why the primary cannot write through the witness, if it has said so.</param>
    public static ViewChange? Review(
        MasterView view,
        FailureDetector detector,
        RegistrySettings settings,
        string? trouble = null
    )
    {
        Witness witness = view.Witness!;
        MasterView next = view with { Epoch = view.Epoch + 1 };

        // A witness that has restarted still has its log.
        if (detector.FindByStore(witness.Node) is { IsLeaving: false } back && back.Id != witness.Node)
        {
            return new ViewChange(next with { Witness = witness with { Node = back.Id } }, "the witness is back");
        }

        bool hasLostLog = HasOtherStore(witness.Node, detector);
        if (hasLostLog || !detector.Members.Contains(witness.Node.Name))
        {
            trouble = $"the witness {witness.Node.Name} is lost";
        }

        // Only the witness's log has the second copy of the latest writes. So it stays until a secondary has them.
        bool stays = view.NeedsTwoDisks && !settings.AllowsOneDisk && !hasLostLog;
        if (trouble is not null && !stays)
        {
            return new ViewChange(next with { Witness = null, RestartGrace = null }, trouble);
        }

        // Writes wait now, so a learner must not wait for the stopped master.
        if (trouble is not null && view.RestartGrace is not null)
        {
            return new ViewChange(next with { RestartGrace = null }, $"the restart grace has ended: {trouble}");
        }

        return FindWhyBaseIsLost(witness, detector) is { } reason
            ? new ViewChange(next with { Witness = witness with { LacksBase = true } }, reason)
            : null;
    }

    /// <summary>Returns what <see cref="MasterView.NeedsTwoDisks"/> should be, judging by these replies.</summary>
    public static bool NeedsTwoDisks(MasterView view, IEnumerable<PingReply> replies) =>
        CountVoters(replies) switch
        {
            0 => view.NeedsTwoDisks,
            < VoterReport.MinToSpareOne => false,
            _ => view.NeedsTwoDisks || view.Partner is not null,
        };

    /// <summary>Returns the number of voters; zero if no voter is among the replies.</summary>
    public static int CountVoters(IEnumerable<PingReply> replies) =>
        replies.Select(static reply => reply.Voters).MaxBy(static voters => voters?.Number)?.Voters.Length ?? 0;

    /// <summary>
    /// Returns the view in which the former master replays the log; null if it does so already, or if it or the witness
    /// has not replied. The former master cannot become the primary at once. If the witness failed before the end of
    /// the replay, the only master in sync would then lack writes that the lost primary still has.
    /// </summary>
    public static ViewChange? StartRecovery(MasterView view, FailureDetector detector)
    {
        if (
            view.Witness is not { LacksBase: false } witness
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
        PingReply? former = replies.FirstOrDefault(reply => reply.Id.StoreId == view.Witness?.Base?.StoreId);
        bool lacksWrites = FindRecovered(view, replies) is { } done && committed?.IsMissingIn(done, view) == true;
        bool hasWitness = replies.Any(reply => view.IsWitness(reply.Id));
        return hasWitness && former is { Learner: not { HasFailedReplay: true } } && !lacksWrites;
    }

    private static string? FindWhyBaseIsLost(Witness witness, FailureDetector detector)
    {
        if (witness.Base is not { } former)
        {
            return null;
        }

        if (HasOtherStore(former, detector))
        {
            return $"the former master {former.Name} has lost its store";
        }

        bool hasFailed = detector.FindByStore(former)?.Learner is { HasFailedReplay: true };
        return hasFailed ? $"{former.Name} cannot replay the log of the witness {witness.Node.Name}" : null;
    }

    private static bool HasOtherStore(MasterId node, FailureDetector detector) =>
        detector.Replies.TryGetValue(node.Name, out PingReply? reply) && reply.Id.StoreId != node.StoreId;

    // A failover does not wait for the other nodes, so their earlier replies count too. A cache-only node may vanish at
    // any time. If a voter is the witness, its crash may also end the voters' majority, which a new secondary needs. The
    // last three criteria prefer the node that is least likely to become the learner.
    private static PingReply? Choose(MasterView view, MasterId primary, FailureDetector detector) =>
        detector
            .RecentReplies.Where(node => view.InSyncSet.All(master => master.Name != node.Id.Name))
            .Where(node => view.InSyncSet.All(master => master.StoreId != node.Id.StoreId))
            .Where(static node => !node.IsCacheOnly && node.Disk.Space != DiskSpace.Full)
            .OrderBy(static node => node.Disk.Space)
            .ThenBy(node => !detector.Replies.ContainsKey(node.Id.Name))
            .ThenBy(node => detector.MissedPingsOf(node.Id.Name))
            .ThenBy(static node => node.IsLeaving || node.IsStarting)
            .ThenBy(node => !node.HasContacted(primary))
            .ThenBy(static node => node.StepDownEpoch) // a node that has stepped down may limp
            .ThenBy(static node => node.Details.FreeBytes < node.Disk.ReserveBytes + IWitnessLog.MaxBytes)
            .ThenBy(static node => node.Voters is not null)
            .ThenBy(static node => node.IsEligible)
            .ThenBy(static node => node.Keys)
            .ThenByDescending(static node => node.Id.Name, StringComparer.Ordinal)
            .FirstOrDefault();
}
