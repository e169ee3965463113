using System.Collections.Frozen;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes.Health;

/// <summary>
/// Computes this node's <see cref="Availability"/>. Once a second, in a <em>round</em>, this class pings the in-sync
/// masters and asks the registry for its view. The node adopts that view, in case an announcement was lost.
/// <see cref="StatusReporter"/> also updates the availability, with the replies to its own pings. Node scheduler only,
/// except for the members that are marked as thread-safe.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="views">The views that this node knows.</param>
/// <param name="locator">Requests the election of the first masters.</param>
internal sealed class ClusterObserver(NodeContext context, ViewTracker views, PrimaryLocator locator)
{
    // An outage means that no node can act as the primary: no in-sync master answers, or both the primary and the
    // registry are silent. An outage counts only after this many rounds in a row, because a busy master may miss one
    // ping.
    private const int RoundsBeforeOutage = 2;

    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    // _reachedNodes is used for this long after the start of its round. Every round renews the list, so the list
    // usually reaches this age only if this process was paused.
    private static readonly TimeSpan MaxAgeOfReachedNodes = 3 * Period;

    private readonly IsolationCheck _isolation = new(context);
    private volatile Availability _availability = Availability.Joined;
    private volatile PingReply? _primaryReply;
    private volatile PingReply[] _lastReplies = [];
    private volatile LimpingMaster? _limping; // as the registry last reported it
    private long _primaryRepliedAt; // a timestamp; volatile

    // The missing masters at the last update, by store id.
    private FrozenDictionary<Guid, MissingMaster> _missingMasters = FrozenDictionary<Guid, MissingMaster>.Empty;
    private RegistryState _registryState;
    private bool _registryHasNoView; // the registry replied that it has no view
    private string? _awaitedMaster; // the master that must reply before the registry restores a lost view

    // The store that the registry has refused to make the primary, because the store lacks acknowledged writes. The
    // registry may still report this store after another one has become the primary.
    private OlderStore? _refusedOlderStore;
    private long _epochAtLastUpdate; // the epoch of the newest view at the last update

    // All views up to this epoch existed before the registry's last reply. So if the reply had no view, the registry
    // has lost them. A view with a higher epoch is not lost: the registry may have stored it after the reply.
    private long _maxEpochBeforeRegistryReply;
    private string? _loggedConflict;
    private volatile bool _wasPrimarySilent; // at the last update

    // Which limit the full store has reached. Becomes None when the cluster accepts writes again.
    private WriteRefusal _storeFullRefusal;

    // The rounds in a row with an outage, up to RoundsBeforeOutage.
    private int _outageRounds;
    private long? _outageEpoch; // the epoch of the outage whose start is logged, until its end is logged
    private MasterId[]? _reachedNodes; // the nodes that replied in the last round
    private long _lastRoundStartedAt; // a timestamp

    /// <summary>Raised after each round.</summary>
    public event Action? RoundEnded;

    /// <summary>The latest result: whether the cluster accepts writes and can fail over. Thread-safe.</summary>
    public Availability LatestAvailability => _availability;

    /// <summary>
    /// The primary's reply to the latest ping; <see langword="null"/> if it did not reply. Thread-safe.
    /// </summary>
    public PingReply? PrimaryReply => _primaryReply;

    /// <summary>The last reply of the primary, and of each other member that has ever replied. Thread-safe.</summary>
    public IReadOnlyList<PingReply> LastReplies => _lastReplies;

    /// <summary>
    /// The registry's finding that this node limps, for as long as the node is one of two masters in sync; otherwise
    /// <see langword="null"/>. Thread-safe.
    /// </summary>
    public LimpingMaster? OwnLimp
    {
        get
        {
            LimpingMaster? limping = _limping;
            bool isOneOfTwo = views.Newest?.IsOneOfTwoMasters(context.Self) == true;
            return isOneOfTwo && limping?.Id == context.Self ? limping : null;
        }
    }

    /// <summary>True if this node reaches no other node, although it needs one. Thread-safe.</summary>
    public bool IsIsolated => _isolation.IsIsolated;

    /// <summary>
    /// The nodes that replied in the last round; <see langword="null"/> if that round is too long ago. The registry
    /// uses this list when it chooses its own host or a learner. The chosen node must reach the primary directly, so a
    /// reply through a relay does not count.
    /// </summary>
    public MasterId[]? ReachedNodes =>
        context.TimeSince(_lastRoundStartedAt) < MaxAgeOfReachedNodes ? _reachedNodes : null;

    /// <summary>
    /// Returns whether this view is the newest, and none of its in-sync masters has answered in the last
    /// <see cref="RoundsBeforeOutage"/> rounds.
    /// </summary>
    public bool HasLostAllMastersOf(MasterView view) =>
        _outageRounds == RoundsBeforeOutage
        && _availability.Refusal == WriteRefusal.MastersMissing
        && views.Newest == view;

    /// <summary>
    /// The time for which the primary has answered no ping. It is zero unless the last ping has failed, so a pause of
    /// this process alone does not count. Thread-safe.
    /// </summary>
    public TimeSpan PrimarySilence =>
        _wasPrimarySilent ? context.TimeSince(Volatile.Read(ref _primaryRepliedAt)) : TimeSpan.Zero;

    /// <summary>When masters fell silent. Thread-safe.</summary>
    public SilentMasters SilentMasters { get; } = new(context.Time);

    /// <summary>Runs until the node stops.</summary>
    /// <param name="ping">Pings a node, including this one. Returns <see langword="null"/> without a reply.</param>
    public async Task RunAsync(Func<string, Task<PingReply?>> ping)
    {
        while (true)
        {
            // After a failed election this loop requests the next one, without waiting for a client's request.
            MasterView? view = views.Newest;
            if (locator.HasFailedToElect)
            {
                view = await locator.FindViewAsync(writer: null);
            }

            IEnumerable<string> names = NodesToPing(view);
            long startedAt = context.Timestamp;
            string? relayedPrimary = context.PrimaryCalls.Relay?.Primary;
            Task<PingReply?[]> pings = Task.WhenAll(names.Select(ping));
            await CheckRegistryAsync();
            PingReply?[] results = await pings;
            PingReply[] replies = [.. results.OfType<PingReply>()];
            _reachedNodes = [.. replies.Select(static reply => reply.Id).Where(id => id.Name != relayedPrimary)];
            _lastRoundStartedAt = startedAt;

            // If a new view has arrived meanwhile, its masters were not all pinged. The replies are then not evaluated,
            // and the next round starts without a pause.
            if (views.Newest == view)
            {
                _isolation.OnRound(view, replies);
                Update(replies);
                CountAndLogOutage();
                TrackAndLogFullStore();
                RoundEnded?.Invoke();
                await context.DelayToNextPeriod(Period);
            }
        }
    }

    /// <summary>
    /// Updates the availability from the replies to pings. The caller must have pinged every in-sync master, because a
    /// master without a reply counts as missing. Returns the status of the masters; <see langword="null"/> if no view
    /// is known.
    /// </summary>
    public MastersStatus? Update(IReadOnlyCollection<PingReply> replies)
    {
        string? conflict = null;
        if (_registryHasNoView)
        {
            // A conflict means that nodes have data of different clusters. The registry then elects no masters. This
            // node applies the registry's rule to the same replies, so that it can report the reason.
            ClusterIdentity.Find(replies, out conflict);
        }

        // If the registry has lost the view, a new node learns it only from other nodes.
        MasterView? view = views.Newest;
        view ??= replies.Select(static reply => reply.View).MaxBy(static reported => reported?.Epoch);
        _epochAtLastUpdate = view?.Epoch ?? 0;
        HashSet<Guid> repliedStoreIds = [.. replies.Select(static reply => reply.Id.StoreId)];
        MasterId[] inSyncSet = [.. view?.InSyncSet ?? []];

        // The registry's last reply may have had no view, or may have named a master that the registry needs to restore
        // the view. In both cases the registry has lost this node's view, if that view existed before the reply.
        bool registryLacksUsableView = _registryHasNoView || _awaitedMaster is not null;
        bool isViewLost = registryLacksUsableView && view?.Epoch <= _maxEpochBeforeRegistryReply;
        LogConflict(conflict);
        _primaryReply = replies.FirstOrDefault(reply => reply.Id == view?.Primary);
        RecordReplies(replies, view);
        VoterReport[] voters =
        [
            .. replies.Select(static reply => reply.Voters).Append(context.Services.Voters()).OfType<VoterReport>(),
        ];

        // Of the nodes with a damaged store, prefer one that knows what a repair could not restore.
        PingReply? replyWithDamagedStore = replies
            .Where(static reply => reply.DamagedStores.Any())
            .MaxBy(static reply => reply.LostByDamage is not null);

        // The primary counts as lost only after two missed pings, because a busy primary may miss one. An isolated node
        // also counts the primary as lost, even if this node is the primary: the other nodes will replace it.
        bool isPrimarySilent = view is not null && _primaryReply is null;
        bool isPrimarySilentAgain = isPrimarySilent && _wasPrimarySilent;
        bool isCutOff = view is not null && IsIsolated;
        _wasPrimarySilent = isPrimarySilent;
        PrimaryProblems? primaryProblems = null;
        if (_primaryReply is { } primary)
        {
            // Problems is null if the view names the node as the primary, but the node does not act in that role now.
            primaryProblems = primary.Problems ?? PrimaryProblems.Changing;
        }

        _availability = Availability.Of(
            new ClusterObservation
            {
                View = view,
                Registry = _registryState,
                Conflict = conflict,
                HasFailedToElect = locator.HasFailedToElect,
                InSync = [.. inSyncSet.Where(master => replies.Any(reply => reply.Id == master))],
                HasLiveMasterStore = inSyncSet.Any(master => repliedStoreIds.Contains(master.StoreId)),
                DamagedNode = replyWithDamagedStore?.Id.Name,
                LostByDamage = replyWithDamagedStore?.LostByDamage,
                IsViewLost = isViewLost,
                AwaitedMaster = isViewLost ? _awaitedMaster : null,
                OlderStore = _refusedOlderStore,
                HasFailedReplay = replies.Any(static reply => reply.Learner?.HasFailedReplay == true),
                Primary = primaryProblems,
                Voters = VoterReport.Merge(voters).Voters,
                HasLostPrimary = isPrimarySilentAgain || isCutOff,
                IsIsolated = IsIsolated,
                PrimaryVoter = _primaryReply?.Voters?.Own,
            }
        );
        bool hasMajority = _registryState == RegistryState.Working;
        SilentMasters.Update(inSyncSet, [.. replies.Select(static reply => reply.Id)], hasMajority);
        _missingMasters = FindMissing(view, repliedStoreIds);
        return view is null ? null : new MastersStatus(view, [.. _missingMasters.Values]);
    }

    private void RecordReplies(IReadOnlyCollection<PingReply> replies, MasterView? view)
    {
        IEnumerable<PingReply> all = replies.UnionBy(_lastReplies, static reply => reply.Id.Name);
        IReadOnlyList<string> members = context.Transport.Members;
        _lastReplies = [.. all.Where(reply => reply.Id == view?.Primary || members.Contains(reply.Id.Name))];
        if (_primaryReply is not null)
        {
            Volatile.Write(ref _primaryRepliedAt, context.Timestamp);
        }
    }

    private IEnumerable<string> NodesToPing(MasterView? view)
    {
        if (view is null || _registryHasNoView)
        {
            return context.Transport.Members;
        }

        // In a recovery, only the former master knows whether its replay has failed.
        MasterId?[] nodes = [view.Primary, view.Partner, view.IsRecovering ? view.Other : null];
        return nodes.OfType<MasterId>().Select(static node => node.Name).Distinct();
    }

    // Returns the in-sync masters whose stores have not replied, and a master with a restart grace.
    private FrozenDictionary<Guid, MissingMaster> FindMissing(MasterView? view, HashSet<Guid> repliedStoreIds)
    {
        DateTimeOffset now = context.Time.GetUtcNow();
        if (view is null)
        {
            return FrozenDictionary<Guid, MissingMaster>.Empty;
        }

        var missing = new Dictionary<Guid, MissingMaster>();
        foreach (MasterId master in view.InSyncSet)
        {
            AddIfMissing(master.Name, master.StoreId);
        }

        if (view.RestartGrace is { } grace)
        {
            AddIfMissing(grace.Name, grace.StoreId);
        }

        return missing.ToFrozenDictionary();

        void AddIfMissing(string name, Guid storeId)
        {
            if (!repliedStoreIds.Contains(storeId))
            {
                DateTimeOffset since = _missingMasters.GetValueOrDefault(storeId)?.Since ?? now;
                missing.Add(storeId, new MissingMaster(name, since, IsInMaintenance(view, storeId)));
            }
        }
    }

    // True if an operator has announced maintenance for this master, and the master has then stopped in an orderly way.
    // Only such a stop leaves a restart grace in the view. A master that is cut off or killed counts as failed.
    private static bool IsInMaintenance(MasterView view, Guid storeId) =>
        view.RestartGrace?.StoreId == storeId
        && Maintenance.All(view.Maintenance).Any(maintenance => maintenance.StoreId == storeId);

    private async Task CheckRegistryAsync()
    {
        long epochBeforeCall = _epochAtLastUpdate;

        // The check can wait for the fsyncs of a change at the voters, whose disks may be as slow as the primary's.
        TimeSpan fsync = _primaryReply?.Disk.LastFsync ?? TimeSpan.Zero;
        TimeSpan timeout = context.Settings.ReplyTimeout * (fsync > context.Settings.Timeouts.Late ? 3 : 1);
        StorageReport? report = await context.CallRegistryAsync(
            static registry => registry.CheckStorageAsync(),
            timeout
        );
        _registryState = report switch
        {
            null => RegistryState.Silent,
            { IsWritable: false } => RegistryState.ReadOnly,
            _ => RegistryState.Working,
        };
        if (report?.View is { } stored)
        {
            if (ClusterIdentity.Differ(context.State.ClusterIdentity, stored.ClusterIdentity))
            {
                // After a restart the node checks its cluster again before it joins.
                string message = $"the registry belongs to another cluster than this node's data ({stored})";
                context.Fail(new InvalidOperationException(message));
                return;
            }

            views.Adopt(stored);
        }

        // Without a reply it is unknown whether the registry has the view, so the fields below keep their values.
        if (report is null)
        {
            return;
        }

        context.Services.Configuration?.CatchUp(report.Configuration);
        _limping = report.Limping;
        _registryHasNoView = report.View is null;
        _awaitedMaster = report.AwaitedMaster;
        _refusedOlderStore = report.OlderStore;
        if (report.AwaitedMaster is null)
        {
            // Only the views from before the call are certainly older than the reply. A view that appeared during the
            // call may be the cluster's first view, which the registry stored after its reply.
            _maxEpochBeforeRegistryReply = epochBeforeCall;
        }
        else
        {
            // The registry waits for a master only while it restores a lost view. So every known view counts as older
            // than the reply.
            _maxEpochBeforeRegistryReply = views.Newest?.Epoch ?? long.MaxValue;
        }
    }

    // Logs each conflict once.
    private void LogConflict(string? conflict)
    {
        if (conflict is not null && conflict != _loggedConflict)
        {
            context.Log.DifferentClusters(conflict);
        }

        _loggedConflict = conflict;
    }

    // Logs when the store becomes full, and when it has room again. Only the primary logs. But every node tracks the
    // state, so that a new primary can log "has room" after its predecessor has logged "is full".
    private void TrackAndLogFullStore()
    {
        // If writes are refused for another reason, it is unknown whether the store is full.
        bool isKnown = _availability.IsStoreFull || _availability.IsWritable;
        if (!isKnown || _availability.Refusal == _storeFullRefusal)
        {
            return;
        }

        _storeFullRefusal = _availability.Refusal;
        if (_primaryReply?.Id != context.Self)
        {
            return;
        }

        if (_availability.IsStoreFull)
        {
            context.Log.StoreIsFull(_availability.Reason!);
            context.Events.StoreIsFull(_availability.Reason!);
        }
        else
        {
            context.Log.StoreHasRoom();
            context.Events.StoreHasRoom();
        }
    }

    // Counts the rounds of an outage, and logs its start and its end.
    private void CountAndLogOutage()
    {
        int before = _outageRounds;

        // An isolated secondary cannot tell whether the rest of the cluster still works. IsolationCheck logs its state.
        bool cannotReplacePrimary =
            _availability.Refusal == WriteRefusal.PrimarySilent && !_availability.IsRegistryReachable && !IsIsolated;
        bool isOutage = _availability.Refusal == WriteRefusal.MastersMissing || cannotReplacePrimary;
        _outageRounds = isOutage ? Math.Min(before + 1, RoundsBeforeOutage) : 0;
        if (views.Newest is not { } view)
        {
            return;
        }

        if (_outageRounds == RoundsBeforeOutage && before < RoundsBeforeOutage)
        {
            _outageEpoch = view.Epoch;
            context.Log.WritesRefused(view.Epoch, view.Primary.Name, _availability.Reason!);
            context.Events.WritesRefused(view.Epoch, view.Primary.Name, _availability.Reason!);
        }
        else if (_outageEpoch is { } epoch && _primaryReply is not null && !isOutage && !IsIsolated)
        {
            _outageEpoch = null;
            context.Log.MasterReturned();
            context.Events.MasterReturned(epoch, view.Primary.Name);
        }
    }
}
