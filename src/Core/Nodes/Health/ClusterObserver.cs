using System.Collections.Frozen;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Health;

/// <summary>
/// Observes the registry and the masters once a second, and for each request for the cluster's status. The result is
/// this node's <see cref="Availability"/>. It also reads the newest view, in case an announcement was lost. Node
/// scheduler only, except for <see cref="Now"/> and <see cref="Primary"/>.
/// </summary>
/// <param name="context">The node's services.</param>
/// <param name="views">The views that this node knows.</param>
/// <param name="locator">Requests the election of the first masters.</param>
/// <param name="ping">Pings a node, including this one. Returns <see langword="null"/> without a reply.</param>
internal sealed class ClusterObserver(
    NodeContext context,
    ViewTracker views,
    PrimaryLocator locator,
    Func<string, Task<PingReply?>> ping
)
{
    // Rounds without a possible primary before an outage is logged. A busy master may miss one ping.
    private const int RoundsBeforeOutage = 2;

    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    // Longer than two rounds. Replies are older only if this process was paused.
    private static readonly TimeSpan MaxReachedAge = 3 * Period;

    private readonly IsolationCheck _isolation = new(context);
    private volatile Availability _now = Availability.Joined;
    private volatile PingReply? _primary;
    private FrozenDictionary<Guid, MissingMaster> _missing = FrozenDictionary<Guid, MissingMaster>.Empty; // by store id
    private RegistryState _registryState;
    private bool _isViewMissing; // the registry replied that it has no view
    private string? _awaitedMaster; // the master that must reply before the registry restores a lost view

    // The store that the registry refused as the primary. It can be out of date while a primary exists.
    private OlderStore? _olderStore;
    private long _seenEpoch; // the epoch of the newest view at the last update
    private long _checkedEpoch; // a view up to this epoch existed when the registry last replied
    private string? _loggedConflict;
    private bool _wasPrimarySilent; // at the last update

    // The refusal of a full store. It is None again as soon as the cluster accepts writes.
    private WriteRefusal _storeLimit;
    private int _outageRounds; // rounds in a row without a possible primary, up to RoundsBeforeOutage
    private MasterId[]? _reached; // the nodes that replied in the last round
    private long _reachedAt; // timestamp of that round's start

    /// <summary>The latest result. Thread-safe.</summary>
    public Availability Now => _now;

    /// <summary>The latest reply of the primary; <see langword="null"/> if it did not reply. Thread-safe.</summary>
    public PingReply? Primary => _primary;

    /// <summary>True if this node reaches no other node, although it needs one. Thread-safe.</summary>
    public bool IsIsolated => _isolation.IsIsolated;

    /// <summary>
    /// The masters that replied in the last round; <see langword="null"/> if it is too long ago. A reply through a
    /// relay does not count, because a registry or a learner on this node would call directly.
    /// </summary>
    public MasterId[]? Reached => context.Time.GetElapsedTime(_reachedAt) < MaxReachedAge ? _reached : null;

    /// <summary>Returns whether no master in sync of this view has answered for some rounds.</summary>
    public bool HasLost(MasterView view) =>
        _outageRounds == RoundsBeforeOutage && _now.Refusal == WriteRefusal.MastersMissing && views.Newest == view;

    /// <summary>Runs until the node stops.</summary>
    public async Task RunAsync()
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
            long startedAt = context.Time.GetTimestamp();
            string? relayedPrimary = context.Relay?.Primary;
            Task<PingReply?[]> pings = Task.WhenAll(names.Select(ping));
            await CheckRegistryAsync();
            PingReply?[] results = await pings;
            PingReply[] replies = [.. results.OfType<PingReply>()];
            _reached = [.. replies.Select(static reply => reply.Id).Where(id => id.Name != relayedPrimary)];
            _reachedAt = startedAt;

            // If a new view has arrived, its masters were not all pinged. Start again without a pause.
            if (views.Newest == view)
            {
                _isolation.OnRound(view, replies);
                Update(replies);
                LogOutage();
                LogStoreLimit();
                await context.DelayToNextPeriod(Period);
            }
        }
    }

    /// <summary>Updates the availability from the replies of all masters in sync. Returns their status.</summary>
    public MastersStatus? Update(IReadOnlyCollection<PingReply> replies)
    {
        string? conflict = null;
        if (_isViewMissing)
        {
            // The registry elects no masters during a conflict. Each node finds the reason by the same rule.
            ClusterIdentity.Find(replies, out conflict);
        }

        // If the registry has lost the view, a new node learns it only from other nodes.
        MasterView? view = views.Newest ?? replies.Select(static reply => reply.View).MaxBy(static view => view?.Epoch);
        _seenEpoch = view?.Epoch ?? 0;
        HashSet<Guid> stores = [.. replies.Select(static reply => reply.Id.StoreId)];
        MasterId[] members = [.. view?.InSyncSet ?? []];

        // A view above _checkedEpoch was stored after the registry's last reply, so that reply says nothing about it.
        bool hasRegistryNoView = _isViewMissing || _awaitedMaster is not null;
        bool isViewLost = hasRegistryNoView && view?.Epoch <= _checkedEpoch;
        LogConflict(conflict);
        _primary = replies.FirstOrDefault(reply => reply.Id == view?.Primary);
        VoterReport[] voters =
        [
            .. replies.Select(static reply => reply.Voters).Append(context.Settings.Voters()).OfType<VoterReport>(),
        ];

        // Of the nodes with a damaged store, prefer one that knows what a repair could not restore.
        PingReply? damaged = replies
            .Where(static reply => reply.DamagedStores.Any())
            .MaxBy(static reply => reply.LostByDamage is not null);

        // A busy primary may miss one ping. An isolated primary answers itself, but the others replace it.
        bool isPrimarySilent = view is not null && _primary is null;
        bool isPrimarySilentAgain = isPrimarySilent && _wasPrimarySilent;
        bool isCutOff = view is not null && IsIsolated;
        _wasPrimarySilent = isPrimarySilent;
        PrimaryProblems? primaryProblems = null;
        if (_primary is { } primary)
        {
            primaryProblems = primary.Problems ?? PrimaryProblems.Changing;
        }

        _now = Availability.Of(
            new ClusterObservation
            {
                View = view,
                Registry = _registryState,
                Conflict = conflict,
                HasFailedToElect = locator.HasFailedToElect,
                InSync = [.. members.Where(master => replies.Any(reply => reply.Id == master))],
                HasLiveMasterStore = members.Any(master => stores.Contains(master.StoreId)),
                DamagedNode = damaged?.Id.Name,
                LostByDamage = damaged?.LostByDamage,
                IsViewLost = isViewLost,
                MissingMaster = isViewLost ? _awaitedMaster : null,
                OlderStore = _olderStore,
                Primary = primaryProblems,
                Voters = VoterReport.Merge(voters).Voters,
                HasLostPrimary = isPrimarySilentAgain || isCutOff,
                PrimaryVoter = _primary?.Voters?.Own,
            }
        );
        _missing = FindMissing(view, stores);
        return view is null ? null : new MastersStatus(view, [.. _missing.Values]);
    }

    private IEnumerable<string> NodesToPing(MasterView? view)
    {
        if (view is null || _isViewMissing)
        {
            return context.Transport.Members;
        }

        return view.InSyncSet.Select(static master => master.Name);
    }

    // Returns the in-sync masters whose stores have not replied, and a stopped master that has a reservation.
    private FrozenDictionary<Guid, MissingMaster> FindMissing(MasterView? view, HashSet<Guid> liveStores)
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

        if (view.Reservation is { } reservation)
        {
            AddIfMissing(reservation.Name, reservation.StoreId);
        }

        return missing.ToFrozenDictionary();

        void AddIfMissing(string name, Guid storeId)
        {
            if (!liveStores.Contains(storeId))
            {
                DateTimeOffset since = _missing.GetValueOrDefault(storeId)?.Since ?? now;
                missing.Add(storeId, new MissingMaster(name, since, IsInMaintenance(view, storeId)));
            }
        }
    }

    // Only an orderly stop leaves a reservation. A master that is cut off or killed counts as failed, even if its
    // maintenance was announced.
    private static bool IsInMaintenance(MasterView view, Guid storeId) =>
        view.Reservation?.StoreId == storeId
        && Maintenance.All(view.Maintenance).Any(maintenance => maintenance.StoreId == storeId);

    private async Task CheckRegistryAsync()
    {
        long epochBeforeCall = _seenEpoch;
        StorageReport? report = null;
        await context.CallRegistryAsync(async registry =>
        {
            report = await registry.CheckStorageAsync();
            return report.View;
        });
        _registryState = report switch
        {
            null => RegistryState.Silent,
            { IsWritable: false } => RegistryState.ReadOnly,
            _ => RegistryState.Working,
        };
        if (report?.View is { } stored)
        {
            if (ClusterIdentity.Differ(context.Store.State.ClusterIdentity, stored.ClusterIdentity))
            {
                // After a restart the node checks its cluster again before it joins.
                string message = $"the registry belongs to another cluster than this node's data ({stored})";
                context.Fail(new InvalidOperationException(message));
                return;
            }

            views.Adopt(stored);
        }

        // Without a reply, the registry may still have the view.
        if (report is null)
        {
            return;
        }

        _isViewMissing = report.View is null;
        _awaitedMaster = report.AwaitedMaster;
        _olderStore = report.OlderStore;
        if (report.AwaitedMaster is null)
        {
            // A view that appeared during the call may be the first one, which the registry has not lost.
            _checkedEpoch = epochBeforeCall;
        }
        else
        {
            // A registry that awaits a master has certainly lost a view.
            _checkedEpoch = views.Newest?.Epoch ?? long.MaxValue;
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

    // Logs the start and the end of a full store. Every node follows the state, so a new primary can log the end.
    private void LogStoreLimit()
    {
        // If writes are refused for another reason, it is unknown whether the store is full.
        bool isKnown = _now.IsStoreFull || _now.IsWritable;
        if (!isKnown || _now.Refusal == _storeLimit)
        {
            return;
        }

        _storeLimit = _now.Refusal;
        if (_primary?.Id != context.Self)
        {
            return;
        }

        if (_now.IsStoreFull)
        {
            context.Log.StoreIsFull(_now.Reason!);
            context.Events.StoreIsFull(_now.Reason!);
        }
        else
        {
            context.Log.StoreHasRoom();
            context.Events.StoreHasRoom();
        }
    }

    // Logs the start and the end of an outage.
    private void LogOutage()
    {
        int before = _outageRounds;
        bool cannotReplacePrimary = _now.Refusal == WriteRefusal.PrimarySilent && !_now.IsRegistryReachable;
        bool isOutage = _now.Refusal == WriteRefusal.MastersMissing || cannotReplacePrimary;
        _outageRounds = isOutage ? Math.Min(before + 1, RoundsBeforeOutage) : 0;
        if (_outageRounds == RoundsBeforeOutage && before < RoundsBeforeOutage && views.Newest is { } view)
        {
            context.Log.WritesRefused(view.Epoch, view.Primary.Name, _now.Reason!);
            context.Events.WritesRefused(view.Epoch, view.Primary.Name, _now.Reason!);
        }
        else if (_outageRounds == 0 && before == RoundsBeforeOutage)
        {
            context.Log.MasterReturned();
        }
    }
}
