using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Registry;

/// <summary>
/// Decides about failover: a view and the replies of the nodes give the next view. Pure functions. Three rules protect
/// acknowledged writes:
/// <list type="number">
/// <item>
/// Only a member of the in-sync set becomes the primary, or a former master that has replayed the witness's log.
/// </item>
/// <item>The new primary's log must reach the committed position, because a disk may have lost writes.</item>
/// <item>A member is removed from the in-sync set only after a remaining member has replied to the latest ping.</item>
/// </list>
/// </summary>
internal static class FailoverPolicy
{
    // After an outage of all masters: how long to wait for the stores that are still missing.
    private static readonly TimeSpan StoreWaitLimit = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Decides which view follows the stored one, if any. <paramref name="detector"/> includes the latest round of
    /// pings. <paramref name="random"/> decides how many epochs are skipped after all masters were down.
    /// </summary>
    public static FailoverDecision Decide(
        MasterView view,
        FailureDetector detector,
        RegistrySettings settings,
        Guid random
    )
    {
        if (view.IsSplitBrain)
        {
            return FailoverDecision.KeepView(detector);
        }

        if (ViewRecovery.FindConflict(view, detector.Replies) is { } conflict)
        {
            return new FailoverDecision(conflict, detector);
        }

        // This waits for a healthy primary, so that it delays no failover.
        bool needsTwoDisks = WitnessPolicy.NeedsTwoDisks(view, detector.RecentReplies);
        bool isHealthy = detector.Replies.GetValueOrDefault(view.Primary.Name)?.Id == view.Primary;
        if (needsTwoDisks != view.NeedsTwoDisks && isHealthy && !view.InSyncSet.Any(detector.IsGone))
        {
            MasterView next = view with { Epoch = view.Epoch + 1, NeedsTwoDisks = needsTwoDisks };
            string reason = needsTwoDisks ? "writes now need two disks" : "there are fewer than three voters";
            return new FailoverDecision(new ViewChange(next, reason), detector);
        }

        // Missed pings remove neither of two masters. They only start a comparison, whose loser is then gone.
        if (view.OtherInSync && !view.InSyncSet.Any(detector.IsGone))
        {
            bool hasReplied = detector.Replies.ContainsKey(view.Primary.Name);
            return new FailoverDecision(hasReplied ? RemoveEndedMaintenances(view, detector) : null, detector);
        }

        if (view.Witness is { } witness)
        {
            return DecideWithWitness(view, witness, detector, settings, random);
        }

        // A master counts as alive even if it has missed a ping or two. But a member may be removed from the in-sync
        // set only if the master that stays has replied to the latest ping. So both cases below also check for that
        // reply.
        if (detector.IsAlive(view.Primary))
        {
            return detector.Replies.ContainsKey(view.Primary.Name)
                ? DecideAboutOtherMaster(view, detector, settings)
                : FailoverDecision.KeepView(detector);
        }

        if (view.OtherInSync && view.Other is { } secondary && detector.IsAlive(secondary))
        {
            return detector.FindByStore(secondary) is { } reply
                ? ElectInSync(view, [reply], "the primary is lost", detector)
                : FailoverDecision.KeepView(detector);
        }

        return ElectAfterAllMastersStopped(view, detector, random);
    }

    /// <summary>
    /// Returns the next view with that primary alone in sync, and a witness and a learner if possible.
    /// </summary>
    public static ViewChange NextView(MasterView view, MasterId primary, FailureDetector detector, string reason) =>
        AddBestLearner(WithoutOther(view, primary, detector), detector, reason);

    /// <summary>Returns the next view with that primary as the only master, and a witness if possible.</summary>
    public static MasterView WithoutOther(MasterView view, MasterId primary, FailureDetector detector)
    {
        MasterView next = view with
        {
            Epoch = view.Epoch + 1,
            Primary = primary,
            Other = null,
            OtherInSync = false,
            RestartGrace = null,
            Witness = WitnessPolicy.Next(view, primary, detector),
        };

        // The rule may not be set yet, after an upgrade or with a new third voter. Without a partner, it never would be.
        MasterView withPartner = next.Partner is null ? view : next;
        return next with { NeedsTwoDisks = WitnessPolicy.NeedsTwoDisks(withPartner, detector.RecentReplies) };
    }

    /// <summary>Adds a learner to a view that has only a primary, unless no node is eligible.</summary>
    public static ViewChange AddBestLearner(MasterView next, FailureDetector detector, string reason)
    {
        IEnumerable<PingReply> others = detector.Replies.Values.Where(reply =>
            reply.Id.StoreId != next.Primary.StoreId
        );
        DiskReport primary = detector.FindByStore(next.Primary)?.Disk ?? new DiskReport();
        PingReply[] ranked = Election.RankLearners(others.Where(detector.CanBecomeLearner), primary);
        if (ranked.Length == 0)
        {
            return new ViewChange(next, reason);
        }

        return new ViewChange(next with { Other = ranked[0].Id }, reason, Election.Explain(ranked));
    }

    /// <summary>Returns a restart grace for a master that stops, or null if it cannot have one.</summary>
    public static RestartGrace? CreateRestartGraceIfPossible(
        MasterView view,
        MasterId master,
        FailureDetector detector,
        RegistrySettings settings
    )
    {
        Maintenance? planned = Maintenance.All(view.Maintenance).FirstOrDefault(one => one.StoreId == master.StoreId);
        TimeSpan maintenance = planned is null ? TimeSpan.Zero : detector.RemainingTime(planned);
        TimeSpan duration = maintenance.AtLeast(settings.RestartGrace);
        if (duration <= TimeSpan.Zero || !view.OtherInSync)
        {
            return null;
        }

        PingReply? reply = detector.Replies.GetValueOrDefault(master.Name);
        if (reply is null || reply.Id != master)
        {
            return null;
        }

        var grace = new RestartGrace(master.Name, master.StoreId, reply.Applied, duration);
        return CanGrantGrace(view, grace, detector, settings) ? grace : null;
    }

    /// <summary>Returns whether a master or the restart grace of the view has that store id.</summary>
    public static bool IsMasterOrInGrace(MasterView view, Guid store) =>
        view.Primary.StoreId == store || view.Other?.StoreId == store || view.RestartGrace?.StoreId == store;

    // As with two masters, missed pings alone remove neither the primary nor the witness.
    private static FailoverDecision DecideWithWitness(
        MasterView view,
        Witness witness,
        FailureDetector detector,
        RegistrySettings settings,
        Guid random
    )
    {
        if (!witness.IsRecovering && !detector.IsGone(view.Primary))
        {
            if (!detector.Replies.ContainsKey(view.Primary.Name))
            {
                return FailoverDecision.KeepView(detector);
            }

            return WitnessPolicy.Review(view, detector, settings) is { } change
                ? new FailoverDecision(change, detector)
                : DecideAboutOtherMaster(view, detector, settings);
        }

        FailoverDecision? byRecovery = null;
        if (WitnessPolicy.FindRecovered(view, detector.Replies.Values) is { } recovered)
        {
            MasterView skipped = view with { Epoch = ViewRecovery.SkipEpochs(view.Epoch, random) };
            byRecovery = ElectInSync(skipped, [recovered], "it has replayed the log of the witness", detector);
        }

        // Until the former master is elected, the lost primary may return and go on.
        FailoverDecision decision = byRecovery?.Change is null
            ? ElectAfterAllMastersStopped(view, detector, random)
            : byRecovery;
        return decision with
        {
            Change = decision.Change ?? WitnessPolicy.StartRecovery(view, detector),
            Older = decision.Older ?? byRecovery?.Older,
        };
    }

    // The primary has replied. Decides about a secondary that is gone, the restart grace or the learner.
    private static FailoverDecision DecideAboutOtherMaster(
        MasterView view,
        FailureDetector detector,
        RegistrySettings settings
    )
    {
        if (view.OtherInSync)
        {
            return new FailoverDecision(NextView(view, view.Primary, detector, "the secondary is lost"), detector);
        }

        if (view.RestartGrace is { } grace && IsStillInGrace(view, grace, detector, settings))
        {
            PingReply? returned = detector.Replies.Values.FirstOrDefault(reply =>
                reply.Id.StoreId == grace.StoreId && !reply.IsLeaving
            );
            if (returned is null)
            {
                return FailoverDecision.KeepView(detector);
            }

            return new FailoverDecision(WithLearner(view, returned.Id, "the stopped master is back"), detector);
        }

        return view.Other is { } learner && detector.IsAlive(learner)
            ? DecideAboutLearner(view, learner, detector)
            : new FailoverDecision(ChooseLearner(view, detector), detector);
    }

    private static FailoverDecision DecideAboutLearner(MasterView view, MasterId learner, FailureDetector detector)
    {
        // The learner is stuck, or was expected to need only changes and now needs a full sync. Replace it if another
        // node can become the learner.
        if (detector.HasStalled(learner) || detector.NeedsFullSyncAfterAll(learner))
        {
            FailureDetector next = detector.WithBackOff(learner, detector.Now);
            return new FailoverDecision(ChooseLearner(view, next), next);
        }

        LearnerReport? report = detector.Replies.GetValueOrDefault(learner.Name)?.Learner;
        bool isInFullSync = report is { IsFullSync: true, IsStreaming: false };
        if (!isInFullSync)
        {
            return new FailoverDecision(RemoveEndedMaintenances(view, detector), detector);
        }

        MasterId? returned = FindReturnedMaster(view, learner, detector);
        ViewChange? change = returned is null
            ? RemoveEndedMaintenances(view, detector)
            : WithLearner(view, returned, "a returned master needs only changes, the learner a full sync");
        return new FailoverDecision(change, detector with { ReturnedMaster = returned });
    }

    // Returns a view with a new learner. If no node can become the learner, only removes an ended restart grace or
    // maintenance.
    private static ViewChange? ChooseLearner(MasterView view, FailureDetector detector)
    {
        ViewChange change = NextView(view, view.Primary, detector, "a second master is needed");
        if (change.Next.Other is not null)
        {
            return change;
        }

        if (view.RestartGrace is not null)
        {
            return new ViewChange(
                view with
                {
                    Epoch = view.Epoch + 1,
                    RestartGrace = null,
                },
                "the restart grace has ended"
            );
        }

        return RemoveEndedMaintenances(view, detector);
    }

    private static ViewChange WithLearner(MasterView view, MasterId learner, string reason) =>
        new(
            view with
            {
                Epoch = view.Epoch + 1,
                Other = learner,
                OtherInSync = false,
                RestartGrace = null,
            },
            reason,
            LearnerReason: reason
        );

    // Each member of the in-sync set has stopped or restarted. A restarted one is recognized by its store.
    private static FailoverDecision ElectAfterAllMastersStopped(MasterView view, FailureDetector detector, Guid random)
    {
        List<MasterId> members = [.. view.InSyncSet];
        List<PingReply> returned = [.. members.Select(detector.FindByStore).OfType<PingReply>()];
        bool areAllBack = returned.Count == members.Count;
        bool lacksWitness = view.Witness is { } witness && detector.FindByStore(witness.Node) is null;
        bool waitsForOther = (!areAllBack || lacksWitness) && detector.OutageDuration < StoreWaitLimit;
        if (returned.Count == 0 || waitsForOther)
        {
            return FailoverDecision.KeepView(detector);
        }

        string reason = areAllBack ? "the masters restarted" : "all masters had stopped, and only this one is back";
        MasterView viewWithSkippedEpochs = view with { Epoch = ViewRecovery.SkipEpochs(view.Epoch, random) };
        return ElectInSync(viewWithSkippedEpochs, returned, reason, detector);
    }

    // Elects the in-sync master with the longest log. If each of the logs lacks acknowledged writes, elects no master,
    // and describes the store with the longest log for operators.
    private static FailoverDecision ElectInSync(
        MasterView view,
        IReadOnlyCollection<PingReply> inSync,
        string reason,
        FailureDetector detector
    )
    {
        PingReply[] candidates = [.. inSync.Where(reply => !detector.LacksCommittedWrites(reply, view))];
        if (candidates.Length > 0)
        {
            MasterId elected = Election.LongestLog(candidates).Id;
            return new FailoverDecision(NextView(view, elected, detector, reason), detector);
        }

        PingReply longest = Election.LongestLog(inSync);
        string? missingMaster = view.InSyncSet.FirstOrDefault(member => detector.FindByStore(member) is null)?.Name;

        // No node has replied with the store of missingMaster. But a node of that name may have replied with a new
        // store, because it has quarantined the old store as damaged.
        QuarantinedStore? damaged = missingMaster is null
            ? null
            : detector.Replies.GetValueOrDefault(missingMaster)?.DamagedStores.LastOrDefault();

        // If a repair of the missing master's store was tried already, waiting for that master does not help.
        bool wasRepairTried = damaged?.Repair is not null;

        // A former master can still have the writes. Only an operator may choose it, because it can lack later ones.
        PingReply best = Election.LongestLog([
            longest,
            .. detector.Replies.Values.Where(node => node.Timeline == view.Timeline),
        ]);
        var older = new OlderStore(
            longest.Id.Name,
            longest.Last,
            detector.Committed!.Position,
            Missing: wasRepairTried ? null : missingMaster,
            IsBeingRepaired: damaged is not null && !wasRepairTried,
            Longer: best.Last > longest.Last ? best.Id.Name : null
        );
        return new FailoverDecision(Change: null, detector, older);
    }

    private static bool IsStillInGrace(
        MasterView view,
        RestartGrace grace,
        FailureDetector detector,
        RegistrySettings settings
    )
    {
        // The stopped master will not return in two cases: the node with its store is no longer eligible, or the node
        // with its name has another store.
        bool willNotReturn = detector.Replies.Values.Any(reply =>
            reply.Id.StoreId == grace.StoreId ? !reply.IsEligible : reply.Id.Name == grace.Name
        );
        return !willNotReturn
            && detector.RestartGraceAge(grace) < grace.Duration
            && CanGrantGrace(view, grace, detector, settings);
    }

    // A restart grace needs a primary that can accept writes alone and is not leaving. The primary must also still have
    // all tombstones that the stopped master has not applied. Otherwise that master would need a full sync anyway.
    private static bool CanGrantGrace(
        MasterView view,
        RestartGrace grace,
        FailureDetector detector,
        RegistrySettings settings
    ) =>
        settings.MinInSync <= 1
        && detector.Replies.GetValueOrDefault(view.Primary.Name) is { IsLeaving: false } primary
        && primary.Id == view.Primary
        && primary.CompactedThrough <= grace.AppliedThrough.Sequence;

    // Returns a view without the maintenances that have ended, or null if no maintenance has ended. A maintenance is a
    // time for which an operator has announced that a master may be away. If an ended maintenance stayed in the view, a
    // restarted registry would let it begin again.
    private static ViewChange? RemoveEndedMaintenances(MasterView view, FailureDetector detector)
    {
        Maintenance? current = Maintenance.Where(view.Maintenance, one =>
            IsMasterOrInGrace(view, one.StoreId) && detector.RemainingTime(one) > TimeSpan.Zero
        );
        return current == view.Maintenance
            ? null
            : new ViewChange(view with { Epoch = view.Epoch + 1, Maintenance = current }, "a maintenance has ended");
    }

    // Called while the learner is doing a full sync. Finds a node that would be in sync sooner, because its store has
    // the view's timeline and needs only changes. That node must reach the primary. Otherwise it would stall, be
    // replaced and be chosen again, and so interrupt each new full sync. Its disk must not be low, because the cluster
    // would then refuse writes.
    private static MasterId? FindReturnedMaster(MasterView view, MasterId learner, FailureDetector detector)
    {
        long compactedThrough = detector.Replies[view.Primary.Name].CompactedThrough;
        return detector.Replies.Values.Where(CanReplaceLearner).MaxBy(static reply => reply.SyncPosition)?.Id;

        bool CanReplaceLearner(PingReply node)
        {
            bool isMaster = node.Id.StoreId == view.Primary.StoreId || node.Id.StoreId == learner.StoreId;
            bool isAvailable =
                detector.CanBecomeLearner(node) && node.StepDownEpoch == 0 && node.HasContacted(view.Primary);
            bool needsOnlyChanges =
                node.Timeline == view.Timeline
                && node.SyncPosition != LogPosition.Zero
                && node.SyncPosition.Sequence >= compactedThrough;
            return !isMaster && isAvailable && needsOnlyChanges && node.Disk.Space == DiskSpace.Enough;
        }
    }
}

/// <summary>
/// A view to store, with texts for operators. <paramref name="LearnerReason"/> is null if the view has no new learner.
/// <paramref name="HasEvent"/> is false if the primary records the event instead, because it knows the details.
/// </summary>
internal sealed record ViewChange(MasterView Next, string Reason, string? LearnerReason = null, bool HasEvent = true);

/// <summary>The result of <see cref="FailoverPolicy.Decide"/>.</summary>
/// <param name="Change">The next view; <see langword="null"/> if the stored view stays.</param>
/// <param name="Detector">The observations to continue with.</param>
/// <param name="Older">
/// The in-sync store with the longest log, for operators. Set only if no primary can be elected because each in-sync
/// store lacks acknowledged writes.
/// </param>
internal sealed record FailoverDecision(ViewChange? Change, FailureDetector Detector, OlderStore? Older = null)
{
    public static FailoverDecision KeepView(FailureDetector detector) => new(Change: null, detector);
}
