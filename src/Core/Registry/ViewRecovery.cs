using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Registry;

/// <summary>Restores views that the storage lost, and finds conflicting histories. Pure functions.</summary>
internal static class ViewRecovery
{
    // A lost view may have had successors that no node remembers. Skipping epochs ensures that none is used twice.
    private const int EpochsSkipped = 1000;

    // The range of the random part. Two restarts from one state choose the same epoch with a chance of 1 in this
    // number.
    private const int MaxEpochsAdded = 9000;

    // One of the successors that no node remembers may have come from SkipEpochs.
    private const int RecoveryGap = EpochsSkipped + MaxEpochsAdded + EpochsSkipped;

    /// <summary>Returns the newest view that a node remembers, of the same history as the stored one.</summary>
    public static MasterView? HighestRemembered(IEnumerable<PingReply> replies, MasterView? stored) =>
        replies
            .Select(static reply => reply.View)
            .OfType<MasterView>()
            .Where(view => stored is null || view.History == stored.History)
            .MaxBy(static view => view.Epoch);

    /// <summary>Returns an epoch that is higher than any that a lost view may have used.</summary>
    public static long NextEpoch(MasterView? known, IReadOnlyDictionary<string, PingReply> replies) =>
        Math.Max(known?.Epoch ?? 0, replies.Values.Max(static reply => reply.HighestEpoch)) + RecoveryGap;

    /// <summary>
    /// Skips a random number of epochs after all masters were down. Their disks and those of the voters may have been
    /// restored to an older state. If epochs were reused, new writes would get the versions of lost ones, and no node
    /// could notice the loss.
    /// </summary>
    public static long SkipEpochs(long epoch, Guid random) =>
        epoch + EpochsSkipped + (BitConverter.ToUInt32(random.ToByteArray()) % MaxEpochsAdded);

    /// <summary>Returns a contested view if a node replied that was in sync in another history.</summary>
    public static ViewChange? FindConflict(MasterView view, IReadOnlyDictionary<string, PingReply> replies)
    {
        PingReply? other = replies.Values.FirstOrDefault(reply => reply.View?.ConflictsWith(view, reply.Id) == true);
        if (other is null || view.IsContested)
        {
            return null;
        }

        MasterView contested = view with { Epoch = NextEpoch(view, replies), IsContested = true };
        return new ViewChange(
            contested,
            $"{other.Id.Name} was in sync in another history ({other.View}); an operator has to force an election"
        );
    }

    /// <summary>
    /// Returns a master that must still reply before a lost view is restored: a member of its in-sync set, or the
    /// learner that the primary may have added. It may know a newer view.
    /// </summary>
    public static MasterId? MissingForRecovery(MasterView remembered, FailureDetector detector)
    {
        List<MasterId> members = [.. remembered.InSyncSet];
        if (detector.FindByStore(remembered.Primary)?.Candidate is { } candidate)
        {
            members.Add(candidate);
        }

        return members.FirstOrDefault(member => detector.FindByStore(member) is null);
    }

    /// <summary>Returns the reason if a node must not be forced to be the primary.</summary>
    /// <param name="node">The name of the node that the operator chose.</param>
    /// <param name="acceptsDataLoss">Whether the operator accepts that acknowledged writes are lost.</param>
    /// <param name="stored">The stored view.</param>
    /// <param name="committed">
    /// The newest committed position that was known before the replies. A store without it counts as lost.
    /// </param>
    /// <param name="writers">The replies of nodes whose store accepts writes.</param>
    /// <param name="readers">The replies of all nodes, including those whose disk has failed.</param>
    public static OperatorReply? FindForceProblem(
        string node,
        bool acceptsDataLoss,
        MasterView? stored,
        CommittedLog? committed,
        Dictionary<string, PingReply> writers,
        Dictionary<string, PingReply> readers
    )
    {
        if (!writers.TryGetValue(node, out PingReply? chosen))
        {
            return new OperatorReply(RoleOutcome.UnknownNode, $"no live node named {node} answers", stored);
        }

        if (!chosen.IsEligible)
        {
            return new OperatorReply(
                RoleOutcome.Refused,
                $"{node} has Masters:Eligible=false; choose another node, or change that setting",
                stored
            );
        }

        MasterView? remembered = HighestRemembered(readers.Values, stored);
        bool isViewLost = remembered is not null && (stored is null || stored.Epoch < remembered.Epoch);
        MasterView? view = isViewLost ? remembered : stored;
        MasterId[] inSync = view is null || view.IsContested ? [] : [.. view.InSyncSet];
        PingReply[] alive = [.. readers.Values.Where(HasAllAcknowledgedWrites)];

        // The registry restores a lost view once all members reply. If one never does, an operator may choose another.
        bool isStuck = isViewLost && alive.Length < inSync.Length;
        if (alive.Length > 0 && !isStuck)
        {
            return Refuse($"{alive[0].Id.Name} was in sync and answers; no acknowledged write is lost yet");
        }

        if (alive.Length > 0 && !alive.Any(member => member.Id == chosen.Id))
        {
            return Refuse($"{alive[0].Id.Name} was in sync and answers; choose that node");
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

        OperatorReply Refuse(string problem) =>
            new(RoleOutcome.Refused, $"{problem}. {DescribeStores(readers.Values)}", stored);
    }

    private static string DescribeStores(IEnumerable<PingReply> replies)
    {
        IEnumerable<PingReply> byName = replies.OrderBy(static reply => reply.Id.Name, StringComparer.Ordinal);
        return string.Join("; ", byName.Select(DescribeStore));
    }

    private static string DescribeStore(PingReply reply) =>
        $"{reply.Id.Name} holds {reply.Keys} keys up to {reply.Last}, from {reply.View?.ToString() ?? "no view"}";
}
