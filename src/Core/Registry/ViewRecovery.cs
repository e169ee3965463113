using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Registry;

/// <summary>Restores views that the storage lost, and finds conflicting histories. Pure functions.</summary>
internal static class ViewRecovery
{
    // A lost view may have had successors that no node remembers. Skipping epochs ensures that none is used twice.
    private const int EpochsSkipped = 1000;

    // Two restarts from the same state choose the same epoch once in so many times.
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
    /// Skips a random number of epochs, after all masters were down. Their disks and those of the voters may have gone
    /// back meanwhile. With the next epochs again, new writes would get the versions of lost ones, and no node could
    /// notice the loss.
    /// </summary>
    public static long SkipEpochs(long epoch, Guid random) =>
        epoch + EpochsSkipped + (BitConverter.ToUInt32(random.ToByteArray()) % MaxEpochsAdded);

    /// <summary>Returns a contested view if a node replied that was in sync in another history.</summary>
    public static ViewChange? FindConflict(MasterView view, IReadOnlyDictionary<string, PingReply> replies)
    {
        PingReply? other = replies.Values.FirstOrDefault(reply => reply.View?.ConflictsWith(view, reply.Id) == true);
        return other is null || view.IsContested
            ? null
            : new ViewChange(
                view with
                {
                    Epoch = NextEpoch(view, replies),
                    IsContested = true,
                },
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
    /// <param name="floor">
    /// The newest committed position that was known before the replies. A store without it counts as lost.
    /// </param>
    /// <param name="writers">The replies of nodes whose store accepts writes.</param>
    /// <param name="readers">The replies of all nodes, including those whose disk has failed.</param>
    public static OperatorReply? FindForceProblem(
        string node,
        bool acceptsDataLoss,
        MasterView? stored,
        CommittedLog? floor,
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
        MasterId[] inSync = view is null or { IsContested: true } ? [] : [.. view.InSyncSet];
        PingReply[] alive =
        [
            .. readers.Values.Where(reply =>
                inSync.Any(member => member.StoreId == reply.Id.StoreId) && floor?.IsMissingIn(reply, view!) != true
            ),
        ];

        // The registry restores a lost view once all members reply. If one never does, an operator may choose another.
        bool isStuck = isViewLost && alive.Length < inSync.Length;
        string? problem =
            alive.Length > 0 && !isStuck
                ? $"{alive[0].Id.Name} was in sync and answers; no acknowledged write is lost yet"
            : alive.Length > 0 && !alive.Any(member => member.Id == chosen.Id)
                ? $"{alive[0].Id.Name} was in sync and answers; choose that node"
            : !acceptsDataLoss ? "acknowledged writes may be lost; confirm with accept-data-loss=yes"
            : null;
        return problem is null
            ? null
            : new OperatorReply(RoleOutcome.Refused, $"{problem}. {DescribeStores(readers.Values)}", stored);
    }

    private static string DescribeStores(IEnumerable<PingReply> replies) =>
        string.Join(
            "; ",
            replies
                .OrderBy(static reply => reply.Id.Name, StringComparer.Ordinal)
                .Select(static reply =>
                    $"{reply.Id.Name} holds {reply.Keys} keys up to {reply.Last}, from {reply.View?.ToString() ?? "no view"}"
                )
        );
}
