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
/// <param name="ping">Pings a node, including this one. Gives <see langword="null"/> without a reply.</param>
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
    private static readonly TimeSpan ReachedLimit = 3 * Period;

    private readonly IsolationCheck _isolation = new(context);
    private volatile Availability _now = Availability.Joined;
    private volatile PingReply? _primary;
    private FrozenDictionary<Guid, MissingMaster> _missing = FrozenDictionary<Guid, MissingMaster>.Empty; // by store id
    private RegistryState _registry;
    private bool _isViewMissing; // the registry replied that it has no view
    private string? _awaited; // the master that must reply before the registry restores a lost view
    private OlderStore? _older; // refused as the primary; may be outdated while there is one
    private long _seenEpoch; // of the newest view at the last update
    private long _checkedEpoch; // a view up to this epoch existed when the registry last replied
    private string? _conflict; // the one that was logged last
    private bool _wasPrimarySilent; // at the last update
    private WriteRefusal _limit; // the limit of the store that was reached last; None since writes are acknowledged
    private int _outageRounds; // rounds in a row without a possible primary, up to RoundsBeforeOutage
    private MasterId[]? _reached; // the nodes that replied in the last round
    private long _reachedAt; // timestamp of that round's start

    /// <summary>The latest result. Thread-safe.</summary>
    public Availability Now => _now;

    /// <summary>The latest reply of the primary; <see langword="null"/> if it did not reply. Thread-safe.</summary>
    public PingReply? Primary => _primary;

    /// <summary>Whether this node reaches no other node, although it needs one. Thread-safe.</summary>
    public bool IsIsolated => _isolation.IsIsolated;

    /// <summary>
    /// The masters that replied in the last round; <see langword="null"/> if it is too long ago. A reply through a
    /// relay does not count, because a registry or a learner on this node would call directly.
    /// </summary>
    public MasterId[]? Reached => context.Time.GetElapsedTime(_reachedAt) < ReachedLimit ? _reached : null;

    /// <summary>Returns whether no master in sync of this view has answered for some rounds.</summary>
    public bool HasLost(MasterView view) =>
        _outageRounds == RoundsBeforeOutage && _now.Refusal == WriteRefusal.MastersMissing && views.Newest == view;

    /// <summary>Runs until the node stops.</summary>
    public async Task RunAsync()
    {
        while (true)
        {
            // After a failed election this loop tries again, so that requests need not.
            MasterView? view = locator.HasFailedToElect ? await locator.CurrentAsync(writer: null) : views.Newest;
            IEnumerable<string> names =
                view is null || _isViewMissing
                    ? context.Transport.Members
                    : view.InSyncSet.Select(static master => master.Name);
            long startedAt = context.Time.GetTimestamp();
            string? relayed = context.Relay?.Primary;
            Task<PingReply?[]> pings = Task.WhenAll(names.Select(ping));
            await CheckRegistryAsync();
            PingReply?[] replies = await pings;
            _reached = [.. replies.Select(static one => one?.Id).OfType<MasterId>().Where(id => id.Name != relayed)];
            _reachedAt = startedAt;

            // If a new view has arrived, its masters were not all pinged. Start again without a pause.
            if (views.Newest == view)
            {
                _isolation.OnRound(view, replies.OfType<PingReply>());
                Update([.. replies.OfType<PingReply>()]);
                LogOutage();
                LogLimit();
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

        // A later view was stored since then.
        bool isViewLost = view?.Epoch <= _checkedEpoch && (_isViewMissing || _awaited is not null);
        LogConflict(conflict);
        _primary = replies.FirstOrDefault(reply => reply.Id == view?.Primary);
        VoterReport[] voters =
        [
            .. replies.Select(static reply => reply.Voters).Append(context.Settings.Voters()).OfType<VoterReport>(),
        ];
        PingReply? damaged = replies
            .Where(static reply => reply.DamagedStores.Any())
            .MaxBy(static reply => reply.LostByDamage is not null);

        // A busy primary may miss one ping. An isolated primary answers itself, but the others replace it.
        bool isPrimarySilent = view is not null && _primary is null;
        bool hasLostPrimary = (isPrimarySilent && _wasPrimarySilent) || (view is not null && IsIsolated);
        _wasPrimarySilent = isPrimarySilent;
        _now = Availability.Of(
            new ClusterObservation
            {
                View = view,
                Registry = _registry,
                Conflict = conflict,
                HasFailedToElect = locator.HasFailedToElect,
                InSync = [.. members.Where(master => replies.Any(reply => reply.Id == master))],
                HasLiveMasterStore = members.Any(master => stores.Contains(master.StoreId)),
                DamagedAt = damaged?.Id.Name,
                LostByDamage = damaged?.LostByDamage,
                IsViewLost = isViewLost,
                MissingMaster = isViewLost ? _awaited : null,
                OlderStore = _older,
                Primary = _primary is { } primary ? primary.Problems ?? PrimaryProblems.Changing : null,
                Voters = VoterReport.Merge(voters).Voters,
                HasLostPrimary = hasLostPrimary,
                PrimaryVoter = _primary?.Voters?.Own,
            }
        );
        _missing = FindMissing(view, stores);
        return view is null ? null : new MastersStatus(view, [.. _missing.Values]);
    }

    private FrozenDictionary<Guid, MissingMaster> FindMissing(MasterView? view, HashSet<Guid> stores)
    {
        IEnumerable<(string Name, Guid StoreId)> expected = view?.InSyncSet.Select(static member =>
            (member.Name, member.StoreId)
        ) ?? [];
        if (view?.Reservation is { } reservation)
        {
            expected = expected.Append((reservation.Name, reservation.StoreId));
        }

        DateTimeOffset now = context.Time.GetUtcNow();
        return expected
            .Where(member => !stores.Contains(member.StoreId))
            .ToFrozenDictionary(
                static member => member.StoreId,
                member => new MissingMaster(
                    member.Name,
                    _missing.GetValueOrDefault(member.StoreId)?.Since ?? now,
                    IsInMaintenance(member.StoreId)
                )
            );

        // Only after an orderly stop. A master that is cut off or killed is a failure, even while its maintenance is
        // announced.
        bool IsInMaintenance(Guid store) =>
            view!.Reservation?.StoreId == store && Maintenance.All(view.Maintenance).Any(one => one.StoreId == store);
    }

    private async Task CheckRegistryAsync()
    {
        // A view that appears during the call may be the first one, which the registry has not lost.
        // But if the registry awaits a master, it has surely lost a view.
        long seenBefore = _seenEpoch;
        StorageReport? report = null;
        await context.CallRegistryAsync(async registry => (report = await registry.CheckStorageAsync()).View);
        _registry = report switch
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
                context.Fail(
                    new InvalidOperationException(
                        $"the registry belongs to another cluster than this node's data ({stored})"
                    )
                );
                return;
            }

            views.Adopt(stored);
        }

        // Without a reply, the view may still be there.
        if (report is not null)
        {
            (_isViewMissing, _awaited, _older) = (report.View is null, report.Awaited, report.Older);
            _checkedEpoch = report.Awaited is null ? seenBefore : views.Newest?.Epoch ?? long.MaxValue;
        }
    }

    // Logs each conflict once.
    private void LogConflict(string? conflict)
    {
        if (conflict is not null && conflict != _conflict)
        {
            context.Log.DifferentClusters(conflict);
        }

        _conflict = conflict;
    }

    // Logs the begin and the end of a full store. Every node follows the state, so a new primary can log the end.
    private void LogLimit()
    {
        // Another problem says nothing about the limits.
        if (_now.Refusal == _limit || !(_now.IsStoreFull || _now.IsWritable))
        {
            return;
        }

        _limit = _now.Refusal;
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

    // Logs the begin and the end of an outage.
    private void LogOutage()
    {
        int before = _outageRounds;
        bool isOutage =
            _now.Refusal == WriteRefusal.MastersMissing
            || (_now.Refusal == WriteRefusal.PrimarySilent && !_now.IsRegistryReachable);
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
