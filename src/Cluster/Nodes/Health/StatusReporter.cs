using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes.Health;

/// <summary>Answers pings, and describes the cluster from the replies of all nodes. Node scheduler only.</summary>
internal sealed class StatusReporter(
    NodeContext context,
    RoleManager roleManager,
    LocalCache cache,
    ClusterObserver observer,
    RoleChanges roleChanges,
    DatagramMonitor datagramMonitor
)
{
    private const double QuotaShareForWarning = 0.8; // as in the alert DiststoreQuotaNearlyUsed

    private readonly AsyncCondition _viewEntered = new();

    /// <summary>True if the node has started its loops.</summary>
    public bool HasStarted { get; set; }

    /// <inheritdoc cref="Node.SyncProgress"/>
    public SyncEstimate? SyncProgress =>
        roleManager.Learner is { } learner && observer.PrimaryReply is { } primary
            ? learner.Progress.Estimate(primary.Keys, primary.Applied.Sequence)
            : null;

    private string Name => context.Name;

    /// <summary>Returns the Redis ports of the nodes, as their last pings have named them. Thread-safe.</summary>
    public RedisLocations Locate()
    {
        string? primary = roleManager.Views.Newest?.Primary.Name;
        PingReply[] others = [.. observer.LastReplies.Where(reply => reply.Id.Name != Name)];
        bool isRelayed = context.PrimaryCalls.Relay?.Primary == primary;
        return new RedisLocations(
            HasView: primary is not null,
            Primary: isRelayed ? null : Array.Find(others, reply => reply.Id.Name == primary)?.RedisUrl,
            Others: [.. others.Select(static reply => reply.RedisUrl).OfType<string>()]
        );
    }

    public void OnViewEntered() => _viewEntered.NotifyAll();

    /// <inheritdoc cref="Node.WaitForViewAsync"/>
    public async Task<ResponderState> WaitForViewAsync(long knownEpoch, Func<string?> notReadyReason)
    {
        if ((roleManager.Views.Newest?.Epoch ?? 0) <= knownEpoch)
        {
            await _viewEntered.WaitAsync(MemberList.PollWait, context.Time, CancellationToken.None);
        }

        return new ResponderState(
            context.Self,
            HasStarted,
            notReadyReason(),
            roleManager.Views.Newest,
            observer.LatestAvailability
        );
    }

    /// <summary>Pings all nodes, and returns the cluster's status.</summary>
    public async Task<ClusterStatus> CollectAsync()
    {
        string[] members = [.. context.Transport.Members];
        PingReply?[] pings = await Task.WhenAll(members.Select(PingAsync));
        MasterView? newestView = roleManager.Views.Newest;
        PingReply[] replies = [.. pings.OfType<PingReply>()];
        MastersStatus? masters = observer.Update(replies);
        NodeStatus[] nodes = [.. members.Zip(pings, (name, ping) => ToStatus(name, ping, newestView))];
        VoterReport[] voterReports = [.. replies.Select(static reply => reply.Voters).OfType<VoterReport>()];
        VoterStatus[] voters = VoterReport.Merge(voterReports).Voters;
        DownNode[] down = [.. context.Services.Down().ExceptBy(members, static node => node.Name)];

        // The status should name an absent node only once. ClusterStatus already lists the missing masters, so they get
        // no warning as down nodes. A silent voter gets no warning if it is a missing master, is down, or is
        // unreachable.
        IEnumerable<MissingMaster> missingMasters = masters?.Missing ?? [];
        string[] missingMasterNames = [.. missingMasters.Select(static master => master.Name)];
        IEnumerable<string> unreachable = members.Except(replies.Select(static reply => reply.Id.Name));
        string[] alreadyListed = [.. missingMasterNames, .. down.Select(static node => node.Name), .. unreachable];
        IEnumerable<DownNode> downExceptMasters = down.ExceptBy(missingMasterNames, static node => node.Name);
        IEnumerable<VoterStatus> silentVoters = voters.Where(voter =>
            !voter.Answers && !alreadyListed.Contains(voter.Name)
        );

        // A process can vote while its node waits, for example because it disagrees with the cluster's configuration.
        IEnumerable<VoterStatus> votersWithoutNode = voters
            .Where(voter => voter.Answers && !members.Contains(voter.Name) && !alreadyListed.Contains(voter.Name))
            .ExceptBy(voterReports.Select(static report => report.Own), static voter => voter.Address);
        string[] warnings =
        [
            .. NodeComparison.WarningsOf(replies, context.ClusterSettings.DataMaxBytes),
            .. downExceptMasters.Select(node => DownWarning(node, voters)),
            .. silentVoters.Select(static voter => $"{voter}: this voter does not answer"),
            .. votersWithoutNode.Select(static voter => $"{voter}: it votes, but its node has not joined; see its log"),
            .. context.Services.ClusterWarnings(),
        ];
        return new ClusterStatus(masters, nodes, Name, observer.LatestAvailability, warnings, voters, down);
    }

    /// <summary>
    /// Pings a node. A node pings itself without the transport, so that a busy process does not seem unreachable to
    /// itself.
    /// </summary>
    public async Task<PingReply?> PingAsync(string member)
    {
        if (member == Name)
        {
            return await HandlePingAsync(write: false);
        }

        return await context.CallAsync(member, static node => node.Peer.PingAsync(write: false));
    }

    /// <inheritdoc cref="IPeer.PingAsync"/>
    public async Task<PingReply> HandlePingAsync(bool write)
    {
        bool hasWritten = write && await TryWriteAsync();
        bool isInGracePeriod = context.LargeBatchGracePeriod.IsActive && !context.Disk.HasHangingReads;
        IStore store = context.Store;
        StoreState state = store.State;
        IReadOnlyList<QuarantinedStore> quarantined = context.Quarantine.All;
        List<string> warnings = CollectWarnings(quarantined);
        long replicatedKeys = CountsStoreInsteadOfCache() ? state.Entries : cache.Count;
        VoterReport voters = context.Services.Voters();
        DiskNeeds needs = store.RecentNeeds;
        return new PingReply(
            context.Self,
            state.View,
            state.HighestEpoch,
            state.Last,
            state.Applied,
            Keys: replicatedKeys + state.LocalOnlyEntries,
            HasReplicatedData: state.Applied.Sequence > 0,
            state.Candidate,
            roleManager.Role,
            roleChanges.IsStopping,
            roleManager.Learner?.Report,
            state.Timeline,
            state.SyncPosition,
            state.CompactedThrough,
            roleManager.Primary?.Problems,
            roleChanges.StepDownEpoch,
            IsStarting: !HasStarted,
            ClusterIdentity: state.ClusterIdentity,
            Voters: voters is { Voters.Length: > 0 } ? voters : null,
            QuarantinedStores: quarantined.Count > 0 ? [.. quarantined] : null,
            Committed: FindCommitted(state),
            VerifiedThrough: roleManager.Scrubber.VerifiedThrough,
            IsEligible: context.Settings.IsEligible,
            Reached: observer.ReachedNodes,
            RedisUrl: context.Settings.RedisUrl
        )
        {
            IsWarmPrimary = roleManager.Primary?.Age >= context.Settings.Timeouts.WarmUp,
            Disk = new DiskReport(
                hasWritten,
                isInGracePeriod,
                context.Disk.LastFsync,
                store.RecentSpace,
                needs.FileBytes,
                needs.ReserveBytes,
                needs.MaxReserveBytes
            ),
            Details = new NodeDetails(
                context.Settings.Url,
                context.Settings.Version,
                warnings.Count > 0 ? [.. warnings] : null,
                context.Time.GetUtcNow(),
                store.RecentFreeBytes,
                state.LiveBytes,
                state.Entries,
                datagramMonitor.Mode,
                context.Settings.ComparedLimits,
                context.Clock.Certain
            ),
        };
    }

    // Returns true after an fsync. If none is under way, the store adopts the newest view again. So pings add no load
    // to a busy disk, and do not pile up at one that hangs.
    private async Task<bool> TryWriteAsync()
    {
        bool isBehindLargeBatch = context.LargeBatchGracePeriod.IsActive && context.Disk.Writes.Stall > TimeSpan.Zero;
        if (isBehindLargeBatch || context.Disk.HasHangingReads)
        {
            return false;
        }

        if (roleManager.Views.Newest is not { } view)
        {
            return true;
        }

        Task? fsync = roleManager.Witness.ProveDisk() ?? context.Disk.PendingFsync;
        fsync ??= context.Store.AdoptAsync(view, roleManager.Role == NodeRole.Primary).AsTask();
        try
        {
            await fsync.WaitAsync(context.Settings.Timeouts.Disk, context.Time);
            return true;
        }
        catch (Exception exception) when (exception is TimeoutException or StoreFailedException { IsDiskFull: true })
        {
            return false;
        }
    }

    private NodeStatus ToStatus(string name, PingReply? ping, MasterView? newestView)
    {
        if (ping is null)
        {
            NodeRole expectedRole = newestView?.RoleOf(name) ?? NodeRole.Cache;
            return new NodeStatus(
                name,
                expectedRole,
                Reachable: false,
                Keys: 0,
                Applied: default,
                Last: default,
                Epoch: 0
            );
        }

        // A node that does not know the newest view yet will soon take the role that this view gives it.
        NodeRole role = ping.Role;
        if (newestView is not null && ping.HighestEpoch < newestView.Epoch)
        {
            role = newestView.RoleOf(ping.Id);
        }

        // Only the keys on disk show an operator whose data to keep.
        long keys = observer.LatestAvailability.MayNeedChoiceOfData ? ping.Details.StoredKeys : ping.Keys;
        return new NodeStatus(
            name,
            role,
            Reachable: true,
            keys,
            ping.Applied,
            ping.Last,
            ping.HighestEpoch,
            ping.Details.Url,
            ping.Details.Version,
            ping.Details.WhoHas,
            ping.Details.Limits,
            ping.Disk.ReserveBytes
        );
    }

    private static string DownWarning(DownNode node, VoterStatus[] voters)
    {
        // A new machine at a voter's address takes its place by itself.
        const string ForVoter =
            "run 'diststore join' on a new machine with its name and address "
            + "(another address also needs 'diststore voters replace')";
        bool isVoter = voters.Any(voter => voter.Name == node.Name);
        string advice = isVoter ? ForVoter : $"run 'diststore forget {node.Name}'";
        return $"{node.Name}: this node is down since {node.Since.UtcDateTime:s}Z; "
            + $"start it, read its log if it runs already, or {advice}";
    }

    private List<string> CollectWarnings(IReadOnlyList<QuarantinedStore> quarantined)
    {
        List<string> warnings =
        [
            .. context.Services.Warnings(),
            .. quarantined.Select(static store => store.Warning),
            .. roleManager.Scrubber.Warnings,
        ];
        if (context.Disk.HasHangingReads)
        {
            warnings.Add("the disk of this node hangs in reads; check the disk");
        }

        if (context.Disk.Writes.IsHanging && !context.LargeBatchGracePeriod.IsActive)
        {
            warnings.Add("the disk of this node hangs in writes; check the disk");
        }

        if (!context.Settings.IsEligible && roleManager.Role != NodeRole.Cache)
        {
            warnings.Add(
                "this node is a master despite Masters:Eligible=false, because it had the newest data; "
                    + $"run 'diststore step-down {Name}' until it has no role"
            );
        }

        if (observer.OwnLimp is { } limp)
        {
            string description = limp.Describe(roleManager.Views.Newest!, context.ClusterSettings.MinInSync);
            warnings.Add($"this master limps, and slows down all writes: {description}");
        }

        // With evictable databases, a nearly full quota is the normal state.
        long quota = context.ClusterSettings.DataMaxBytes;
        bool isNearlyFull = quota > 0 && context.State.KeyBytes > QuotaShareForWarning * quota;
        if (isNearlyFull && roleManager.Role == NodeRole.Primary && context.ClusterSettings.EvictableDatabases is [])
        {
            warnings.Add(
                $"{100 * context.State.KeyBytes / quota} % of Data:MaxBytes are in use; delete keys, or raise it"
            );
        }

        if (roleManager.Role == NodeRole.Primary && context.Clock.Doubt is { } doubt)
        {
            warnings.Add(doubt);
        }

        string? ofProcessor = roleManager.Role == NodeRole.Cache ? null : context.Services.ProcessorWarning();
        warnings.AddRange(new[] { roleManager.Primary?.Costs.Commands.Warning, ofProcessor }.OfType<string>());
        if (context.PrimaryCalls.Relay is { } relay)
        {
            warnings.Add(
                $"this node does not reach the primary {relay.Primary}, "
                    + $"and calls it through {relay.Name}; check the network"
            );
        }

        return warnings;
    }

    // Returns the latest position that this node knows to be committed: the highest of the store's applied position,
    // that of the witness's log, and the local cache's CompleteThrough. A position counts only if it belongs to the
    // timeline of the store's view.
    private LogPosition FindCommitted(StoreState state)
    {
        Guid? timeline = state.View?.Timeline;
        LogPosition applied = state.Timeline == timeline ? state.Applied : LogPosition.Zero;
        if (roleManager.Views.Active?.Timeline == timeline && roleManager.Witness.Commit > applied)
        {
            applied = roleManager.Witness.Commit;
        }

        LocalCache.CacheState cacheState = cache.CurrentState;
        if (cacheState.Timeline == timeline && cacheState.CompleteThrough is { } through && through > applied)
        {
            return through;
        }

        return applied;
    }

    // True if a ping reply counts the keys in the store; false if it counts the cached entries.
    private bool CountsStoreInsteadOfCache()
    {
        if (roleManager.ReadSource.IsFromStore || roleManager.Role == NodeRole.Learner)
        {
            return true;
        }

        // While no master is left, a former one competes for the role of the learner with the keys on its disk.
        return observer.LatestAvailability.MayNeedChoiceOfData && context.State.Entries > 0;
    }
}
