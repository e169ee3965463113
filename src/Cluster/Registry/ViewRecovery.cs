using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Registry;

/// <summary>Restores views that the storage lost, and finds conflicting timelines. Pure functions.</summary>
internal static class ViewRecovery
{
    // A lost view may have had successors that no node remembers. Skipping epochs ensures that none is used twice.
    private const int MinEpochsSkipped = 1000;

    // SkipEpochs skips MinEpochsSkipped epochs, plus a random number of epochs that is less than this constant. So two
    // starts from the same restored state choose the same epoch with a chance of only 1 in 9,000.
    private const int RandomEpochsRange = 9000;

    // The number of epochs that NextEpoch skips. A lost view may have had successors, and SkipEpochs may have chosen
    // the epoch of one of them. MinEpochsSkipped + RandomEpochsRange covers the longest such skip. The second
    // MinEpochsSkipped covers successors that raised the epoch by one.
    private const int RecoveryGap = MinEpochsSkipped + RandomEpochsRange + MinEpochsSkipped;

    /// <summary>
    /// Returns the newest view that a node's store has persisted, among the views of the same timeline as
    /// <paramref name="stored"/>.
    /// </summary>
    public static MasterView? HighestRemembered(IEnumerable<PingReply> replies, MasterView? stored) =>
        replies
            .Select(static reply => reply.View)
            .OfType<MasterView>()
            .Where(view => stored is null || view.Timeline == stored.Timeline)
            .MaxBy(static view => view.Epoch);

    /// <summary>
    /// Returns an epoch far beyond all known ones, and so beyond any epoch that a lost view may have had.
    /// </summary>
    public static long NextEpoch(MasterView? known, IReadOnlyDictionary<string, PingReply> replies) =>
        Math.Max(known?.Epoch ?? 0, replies.Values.Max(static reply => reply.HighestEpoch)) + RecoveryGap;

    /// <summary>
    /// Skips a random number of epochs after all masters were down. The disks of the masters and the voters may have
    /// been restored to an older state. If epochs were reused, new writes would get the versions of lost ones, and no
    /// node could notice the loss.
    /// </summary>
    public static long SkipEpochs(long epoch, Guid random) =>
        epoch + MinEpochsSkipped + (BitConverter.ToUInt32(random.ToByteArray()) % RandomEpochsRange);

    /// <summary>
    /// Returns a split-brain view if one of the replies is from a node that was in sync on another timeline.
    /// </summary>
    public static ViewChange? FindConflict(MasterView view, IReadOnlyDictionary<string, PingReply> replies)
    {
        PingReply? other = replies.Values.FirstOrDefault(reply => reply.View?.ConflictsWith(view, reply.Id) == true);
        if (other is null || view.IsSplitBrain)
        {
            return null;
        }

        MasterView splitBrain = view with { Epoch = NextEpoch(view, replies), IsSplitBrain = true };
        return new ViewChange(
            splitBrain,
            $"{other.Id.Name} was in sync on another timeline ({other.View}); an operator has to force an election"
        );
    }

    /// <summary>
    /// Returns a master that must still reply before a lost view is restored, because that master may know a newer
    /// view; null if all have replied. The members of the in-sync set must reply. So must the candidate, which is a
    /// learner that the primary has asked the registry to add to that set. The former master may have taken over. If
    /// the recovery is not known to have begun, the witness can tell instead.
    /// </summary>
    public static MasterId? MissingForRecovery(MasterView remembered, FailureDetector detector)
    {
        List<MasterId> members = [.. remembered.InSyncSet];
        if (detector.FindByStore(remembered.Primary)?.Candidate is { } candidate)
        {
            members.Add(candidate);
        }

        if (remembered.Witness is { } witness && (witness.IsRecovering || detector.FindByStore(witness.Node) is null))
        {
            members.Add(witness.Former);
        }

        return members.FirstOrDefault(member => detector.FindByStore(member) is null);
    }

    /// <summary>Returns the refusal of a forced election of a node, or null if the election may go ahead.</summary>
    /// <param name="node">The name of the node that the operator chose.</param>
    /// <param name="acceptsDataLoss">Whether the operator accepts that acknowledged writes are lost.</param>
    /// <param name="stored">The stored view.</param>
    /// <param name="committed">
    /// The newest committed position that was known before the nodes were pinged. A store whose log does not reach this
    /// position has lost acknowledged writes.
    /// </param>
    /// <param name="writableNodes">The replies of nodes whose store accepts writes.</param>
    /// <param name="allNodes">The replies of all nodes, including those whose disk has failed.</param>
    public static RoleResult? FindForcedElectionRefusal(
        string node,
        bool acceptsDataLoss,
        MasterView? stored,
        CommittedLog? committed,
        Dictionary<string, PingReply> writableNodes,
        Dictionary<string, PingReply> allNodes
    )
    {
        if (!writableNodes.TryGetValue(node, out PingReply? chosen))
        {
            return RoleResult.Refused(RefusalCode.UnknownNode, $"no live node named {node} answers", stored);
        }

        if (!chosen.IsEligible)
        {
            return RoleResult.Refused(
                RefusalCode.NotAllowed,
                $"{node} has Masters:Eligible=false; choose another node, or change that setting",
                stored
            );
        }

        MasterView? remembered = HighestRemembered(allNodes.Values, stored);
        bool isViewLost = remembered is not null && (stored is null || stored.Epoch < remembered.Epoch);
        MasterView? view = isViewLost ? remembered : stored;
        MasterId[] inSync = view is null || view.IsSplitBrain ? [] : [.. view.InSyncSet];
        PingReply[] intactMembers = [.. allNodes.Values.Where(HasAllAcknowledgedWrites)];

        // The registry restores a lost view only after all members of its in-sync set have replied. If one of them
        // never does, the recovery is stuck. An operator may then force the election of a member that did reply.
        bool awaitsFormer = view?.Witness is { } witness && !HasReplied(witness.Former);
        bool isStuck = isViewLost && (intactMembers.Length < inSync.Length || awaitsFormer);
        if (intactMembers.Length > 0 && !isStuck)
        {
            return Refuse($"{intactMembers[0].Id.Name} was in sync and answers; no acknowledged write is lost yet");
        }

        if (intactMembers.Length > 0 && !intactMembers.Any(member => member.Id == chosen.Id))
        {
            return Refuse($"{intactMembers[0].Id.Name} was in sync and answers; choose that node");
        }

        if (
            !isViewLost
            && view is { IsSplitBrain: false }
            && WitnessPolicy.MayRecover(view, writableNodes.Values, committed)
        )
        {
            return Refuse(
                $"{view.Witness!.Former.Name} and the witness have all acknowledged writes; wait for their recovery"
            );
        }

        if (!acceptsDataLoss)
        {
            return Refuse("acknowledged writes may be lost; confirm with accept-data-loss=yes");
        }

        return null;

        bool HasAllAcknowledgedWrites(PingReply reply)
        {
            bool wasInSync = inSync.Any(member => member.StoreId == reply.Id.StoreId);
            return wasInSync && (committed is null || !committed.IsMissingIn(reply, view!));
        }

        bool HasReplied(MasterId master) => allNodes.Values.Any(reply => reply.Id.StoreId == master.StoreId);

        RoleResult Refuse(string problem) =>
            RoleResult.Refused(RefusalCode.NotAllowed, $"{problem}. {DescribeStores(allNodes.Values)}", stored);
    }

    private static string DescribeStores(IEnumerable<PingReply> replies)
    {
        IEnumerable<PingReply> byName = replies.OrderBy(static reply => reply.Id.Name, StringComparer.Ordinal);
        return string.Join("; ", byName.Select(DescribeStore));
    }

    private static string DescribeStore(PingReply reply) =>
        $"{reply.Id.Name} holds {KeyCountText.Of(reply.Details.StoredKeys)} on disk, up to {reply.Last}, "
        + $"from {reply.View?.ToString() ?? "no view"}";
}
