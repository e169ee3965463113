using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Registry;

/// <summary>
/// The singleton that decides about failover, like Kafka's controller. It pings the nodes
/// (<see cref="FailureDetector"/>), decides (<see cref="FailoverPolicy"/>), stores the new view by compare-and-swap,
/// and then announces it. Only the registry creates views. Two registries on one storage are safe. Not thread-safe.
/// </summary>
public sealed class MasterRegistry : IRegistry
{
    // Between two pings of a primary that a node has reported.
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    // An idle master has to prove this often that it can write to its disk. A busy one reports a failed disk sooner.
    private static readonly TimeSpan WriteProofPeriod = TimeSpan.FromSeconds(10);

    private readonly CheckedViewStorage _storage;
    private readonly ITransport _transport;
    private readonly TimeProvider _time;
    private readonly Random _random;
    private readonly MasterRegistryLog _log;
    private readonly RegistrySettings _settings;
    private readonly SingleFlight<StoredView> _reads;
    private readonly SingleFlight<bool> _ticks;
    private readonly long _startedAt;
    private readonly Dictionary<string, TimeSpan> _writeProofs = new(StringComparer.Ordinal); // by node name
    private FailureDetector _detector = FailureDetector.None;
    private MasterId? _awaited; // must reply before a lost view is restored
    private OlderStore? _older; // refused as the primary in the last round
    private Task? _electing;
    private Task? _checking;

    /// <summary>Creates a registry.</summary>
    /// <param name="storage">Stores the view.</param>
    /// <param name="transport">Connects to the nodes.</param>
    /// <param name="time">The clock.</param>
    /// <param name="random">The source of history ids and cluster identities.</param>
    /// <param name="log">The log.</param>
    /// <param name="settings">The registry's settings; the defaults if <see langword="null"/>.</param>
    /// <param name="events">Records the registry's events; optional.</param>
    public MasterRegistry(
        IViewStorage storage,
        ITransport transport,
        TimeProvider time,
        Random random,
        ILogger<MasterRegistry> log,
        RegistrySettings? settings = null,
        EventRecorder? events = null
    )
    {
        _transport = transport;
        _time = time;
        _random = random;
        _log = new MasterRegistryLog(log, events ?? EventRecorder.None);
        _storage = new CheckedViewStorage(storage, () => _detector.Committed, time, _log);
        _settings = settings ?? new RegistrySettings();
        _startedAt = time.GetTimestamp();
        _reads = new SingleFlight<StoredView>(storage.ReadAsync);
        _ticks = new SingleFlight<bool>(DecideAsync);
    }

    /// <summary>The time between two calls of <see cref="TickAsync"/>.</summary>
    public static TimeSpan TickPeriod { get; } = TimeSpan.FromMilliseconds(500);

    private TimeSpan Now => _time.GetElapsedTime(_startedAt);

    /// <summary>
    /// Runs one round: pings the nodes, decides, stores and announces. Concurrent callers share a round. Throws
    /// if the storage cannot be read.
    /// </summary>
    public Task TickAsync() => _ticks.NextAsync();

    /// <summary>Returns the name of the node on which the registry should run, by the latest round.</summary>
    /// <param name="current">The name of the node on which it runs.</param>
    /// <param name="view">The newest view that this node knows, if any.</param>
    public string ChooseNode(string current, MasterView? view) =>
        view is null ? current : RegistryHostSelector.Choose(current, view, _detector);

    /// <inheritdoc/>
    public async Task<MasterView?> ReadAsync() => (await _reads.NextAsync()).View;

    /// <inheritdoc/>
    public async Task<StorageReport> CheckStorageAsync() =>
        await _storage.CheckAsync() with
        {
            Awaited = _awaited?.Name,
            Older = _older,
        };

    /// <inheritdoc/>
    public async Task<MasterView?> ElectAsync(string? writer)
    {
        MasterView? view = await ReadAsync();
        if (view is null)
        {
            await ShareAsync(ref _electing, () => ElectFirstAsync(writer));
            view = await ReadAsync();
        }

        return view;
    }

    /// <inheritdoc/>
    public async Task<MasterView?> RemoveFromInSyncAsync(long epoch, MasterId primary)
    {
        StoredView stored = await _storage.ReadAsync();
        if (stored.View is not { } view || view.Epoch != epoch || view.Primary != primary)
        {
            return stored.View;
        }

        if (view.Other is { } other)
        {
            _detector = _detector.WithBackOff(other, Now);
        }

        return await ReplaceAsync(
            stored,
            view with
            {
                Epoch = epoch + 1,
                Other = null,
                OtherInSync = false,
            },
            EventRecorder.DroppedByPrimary
        );
    }

    /// <inheritdoc/>
    public async Task<MasterView?> AddToInSyncAsync(long epoch, MasterId primary, MasterId learner, long sequence)
    {
        StoredView stored = await _storage.ReadAsync();
        if (
            stored.View is not { OtherInSync: false, IsContested: false } view
            || view.Epoch != epoch
            || view.Primary != primary
            || view.Other != learner
            || !await HoldsLogAsync(stored, learner, sequence)
        )
        {
            return stored.View;
        }

        return await ReplaceAsync(
            stored,
            view with
            {
                Epoch = epoch + 1,
                OtherInSync = true,
            },
            "the learner is in sync"
        );
    }

    /// <inheritdoc/>
    public async Task<MasterView?> HandOverAsync(long epoch, MasterId primary, long sequence)
    {
        StoredView stored = await _storage.ReadAsync();
        if (
            stored.View is not { OtherInSync: true } view
            || view.Epoch != epoch
            || view.Primary != primary
            || !await HoldsLogAsync(stored, view.Other!, sequence)
        )
        {
            return stored.View;
        }

        return await ReplaceAsync(
            stored,
            view with
            {
                Epoch = epoch + 1,
                Primary = view.Other!,
                Other = primary,
            },
            "the primary hands over"
        );
    }

    /// <inheritdoc/>
    public async Task<MasterView?> LeaveAsync(long epoch, MasterId master, bool stops)
    {
        StoredView stored = await _storage.ReadAsync();
        if (stored.View is not { } view || view.Epoch != epoch || view.Other != master || view.IsContested)
        {
            return stored.View;
        }

        Dictionary<string, PingReply> replies = ClusterIdentity.ExcludeForeign(
            view.ClusterIdentity,
            await PingAsync([.. _transport.Members])
        );
        _detector = _detector.WithBackOff(master, Now);
        if (replies.GetValueOrDefault(view.Primary.Name)?.Id != view.Primary)
        {
            return stored.View;
        }

        FailureDetector detector = _detector.WithReplies(replies, _transport.Members, Now);
        RestartReservation? reservation = stops ? FailoverPolicy.TryReserve(view, master, detector, _settings) : null;
        MasterView next = reservation is null
            ? FailoverPolicy.NextView(view, view.Primary, detector)
            : view with
            {
                Epoch = epoch + 1,
                Other = null,
                OtherInSync = false,
                Reservation = reservation,
            };
        string reason = reservation is null
            ? $"{master.Name} leaves"
            : $"{master.Name} stops, for at most {reservation.Duration}";
        return await ReplaceAsync(stored, next, reason);
    }

    /// <inheritdoc/>
    public async Task<MasterView?> ReportAsync(long epoch)
    {
        StoredView stored = await _reads.NextAsync();
        if (stored.View is { } view && view.Epoch == epoch)
        {
            await ShareAsync(ref _checking, () => CheckPrimaryAsync(view));
            stored = await _reads.NextAsync();
        }

        return stored.View;
    }

    // Lets concurrent callers share one run.
    private static Task ShareAsync(ref Task? running, Func<Task> run)
    {
        return running is { IsCompleted: false } ? running : running = RunAsync(run);

        static async Task RunAsync(Func<Task> run)
        {
            await Task.Yield(); // so that `running` is set before the run can cause further calls
            await run();
        }
    }

    // Pings the primary several times, unless it has left. A dead process refuses at once, so the pings are spread out.
    private async Task CheckPrimaryAsync(MasterView view)
    {
        long sentAt = _time.GetTimestamp();
        PingReply? reply = await PingAsync(view.Primary.Name);
        for (
            int missed = 1;
            reply is null
                && missed < FailureDetector.MissedPingsLimit
                && _transport.Members.Contains(view.Primary.Name);
            missed++
        )
        {
            if (RetryPause - _time.GetElapsedTime(sentAt) is var pause && pause > TimeSpan.Zero)
            {
                await Task.Delay(pause, _time);
            }

            sentAt = _time.GetTimestamp();
            reply = await PingAsync(view.Primary.Name);
        }

        if (reply?.Id == view.Primary)
        {
            return;
        }

        if (reply is null)
        {
            _detector = _detector.WithUnreachable(view.Primary.Name, Now);
        }

        await TickAsync();
    }

    private async Task<bool> DecideAsync()
    {
        StoredView stored = await _storage.ReadAsync();
        string[] names = [.. _transport.Members.Where(name => !_detector.IsUnreachable(name, Now))];
        Dictionary<string, PingReply> replies = await PingAsync(names, name => NeedsWriteProof(name, stored.View));
        string? conflict = null;
        Guid cluster = stored.View?.ClusterIdentity ?? ClusterIdentity.Find(replies.Values, out conflict);
        replies = ClusterIdentity.ExcludeForeign(cluster, replies);
        _detector = _detector.After(stored, replies, _transport.Members, Now, _time.GetUtcNow());
        foreach (string gone in _writeProofs.Keys.Except(_transport.Members).ToArray())
        {
            _writeProofs.Remove(gone);
        }

        MasterView? remembered = ViewRecovery.HighestRemembered(replies.Values, stored.View);
        bool isViewLost = conflict is null && remembered?.Epoch > (stored.View?.Epoch ?? 0);
        _awaited = isViewLost ? _awaited : null;
        _older = stored.View is null || isViewLost ? null : _older;
        if (conflict is not null)
        {
            _log.NotElected(conflict);
        }
        else if (isViewLost)
        {
            await RestoreViewAsync(stored, remembered!, await PingWritableAsync(replies.Keys));
        }
        else if (stored.View is { } view)
        {
            FailoverDecision decision = FailoverPolicy.Decide(view, _detector, _settings, NewId());
            if (decision.Change is not null)
            {
                // Decide again with only the nodes that can write: the others must not get a role.
                decision = FailoverPolicy.Decide(view, await PingWritableAsync(replies.Keys), _settings, NewId());
            }

            // One lost ping of the refused node must not hide the reason.
            bool isStillRefused =
                _older is { Name: var refused }
                && !replies.ContainsKey(refused)
                && decision.Detector.IsResponsive(refused);
            (_detector, _older) = (decision.Detector, decision.Older ?? (isStillRefused ? _older : null));
            if (decision.Older is { } older)
            {
                _log.NotElected(older.ToString());
            }

            if (decision.Change is { } change)
            {
                await ReplaceAsync(stored, change.Next, change.Reason);
            }
        }

        return true;
    }

    // A ping with a write syncs the disk, so an idle master gets one only once per period.
    private bool NeedsWriteProof(string name, MasterView? view) =>
        (name == view?.Primary.Name || name == view?.Other?.Name)
        && !(_writeProofs.TryGetValue(name, out TimeSpan at) && Now - at < WriteProofPeriod);

    // Only nodes whose store accepts a write reply to this ping.
    private async Task<FailureDetector> PingWritableAsync(IEnumerable<string> names)
    {
        Dictionary<string, PingReply> replies = await PingAsync([.. names]);
        return _detector.WithReplies(replies, _transport.Members, Now);
    }

    // Elects the first masters, if all live nodes reply and none remembers a view.
    private async Task ElectFirstAsync(string? writer)
    {
        StoredView stored = await _storage.ReadAsync();
        if (stored.View is not null)
        {
            return;
        }

        string[] members = [.. _transport.Members];
        Dictionary<string, PingReply> replies = await PingAsync(members);
        Guid cluster = ClusterIdentity.Find(replies.Values, out string? conflict);
        bool isComplete = replies.Count == members.Length;
        replies = ClusterIdentity.ExcludeForeign(cluster, replies);
        if (!isComplete || conflict is not null)
        {
            _log.NotElected(conflict ?? "a live node does not answer");
        }
        else if (ViewRecovery.HighestRemembered(replies.Values, null) is { } remembered)
        {
            await RestoreViewAsync(stored, remembered, _detector.WithReplies(replies, members, Now));
        }
        else if (
            !replies.Values.Any(static reply => reply.HasReplicatedData)
            && replies.Values.FirstOrDefault(static reply => reply.DamagedStores.Any()) is { } keeper
        )
        {
            // The registry may have lost its view together with the process whose store is damaged.
            _log.NotElected(
                $"{keeper.Id.Name} keeps a damaged store, and no other node has its data; an operator has to force an election"
            );
        }
        else if (
            Election.CreateFirstView(replies.Values, writer, NewId(), cluster == Guid.Empty ? NewId() : cluster) is
            { } first
        )
        {
            await ReplaceAsync(stored, first, "the cluster had no masters");
        }
        else
        {
            _log.NotElected(
                replies.Values.Count(static reply => reply.HasReplicatedData) > 1
                    ? "more than one store holds replicated entries; an operator has to force an election"
                    : "the node with the data, or every node, has Masters:Eligible=false"
            );
        }
    }

    // The storage has lost the view, or returned to an older one.
    private async Task RestoreViewAsync(StoredView stored, MasterView remembered, FailureDetector detector)
    {
        _awaited = ViewRecovery.MissingForRecovery(remembered, detector);
        if (_awaited is null)
        {
            long epoch = ViewRecovery.NextEpoch(remembered, detector.Replies);
            await ReplaceAsync(stored, remembered with { Epoch = epoch }, "the storage had lost the view");
        }
        else
        {
            _log.WaitingForMaster(remembered, _awaited);
        }
    }

    private Guid NewId() => RandomIds.Create(_random);

    // Stores the view, then announces it. Returns the view that is stored afterwards, which may be another one.
    private async Task<MasterView?> ReplaceAsync(StoredView stored, MasterView next, string reason)
    {
        bool isReplaced = false;
        try
        {
            isReplaced = await _storage.TryReplaceAsync(stored, next);
        }
        catch (Exception e)
        {
            // The outcome is unknown, so the view is read again. The caller decides again.
            _log.StorageFailed(e.Message);
        }

        if (!isReplaced)
        {
            return (await _storage.ReadAsync()).View;
        }

        (_awaited, _older) = (null, null);
        _log.NewView(stored.View, next, reason);
        foreach (string member in _transport.Members)
        {
            _ = AnnounceAsync(member, next);
        }

        return next;
    }

    // An announcement may get lost: each node also reads the view every second.
    private async Task AnnounceAsync(string member, MasterView view)
    {
        try
        {
            await _transport.Peer(member).AnnounceAsync(view).WaitAsync(FailureDetector.PingTimeout, _time);
        }
        catch (Exception e)
        {
            _log.CallFailed(member, e.Message);
        }
    }

    // The committed position has to be read before the log.
    private async Task<bool> HoldsLogAsync(StoredView stored, MasterId master, long sequence)
    {
        CommittedLog? floor = FindCommittedPosition(stored);
        return await PingAsync(master.Name) is { } reply
            && reply.Id == master
            && reply.Last.Sequence >= sequence
            && floor?.IsMissingIn(reply, stored.View!) != true;
    }

    private CommittedLog? FindCommittedPosition(StoredView stored) =>
        stored.View is { } view
            ? CommittedLog.Newest(view.History, stored.Committed, _detector.Committed)
            : stored.Committed;

    private Task<Dictionary<string, PingReply>> PingAsync(string[] names, bool write = true) =>
        PingAsync(names, _ => write);

    private async Task<Dictionary<string, PingReply>> PingAsync(string[] names, Func<string, bool> write)
    {
        PingReply?[] replies = await Task.WhenAll(names.Select(name => PingAsync(name, write(name))));
        return replies.OfType<PingReply>().ToDictionary(static reply => reply.Id.Name, StringComparer.Ordinal);
    }

    private async Task<PingReply?> PingAsync(string name, bool write = true)
    {
        TimeSpan sentAt = Now;
        try
        {
            PingReply reply = await _transport
                .Peer(name)
                .PingAsync(write)
                .WaitAsync(FailureDetector.PingTimeout, _time);
            if (write)
            {
                _writeProofs[name] = sentAt;
            }

            return reply;
        }
        catch (Exception e)
        {
            _log.CallFailed(name, e.Message);
            return null;
        }
    }

    /// <summary>The longest maintenance.</summary>
    public static TimeSpan MaxMaintenance { get; } = TimeSpan.FromDays(1);

    /// <inheritdoc/>
    public async Task<OperatorReply> StartMaintenanceAsync(string node, TimeSpan time)
    {
        if (time < TimeSpan.Zero || time > MaxMaintenance)
        {
            throw new ArgumentOutOfRangeException(nameof(time), time, "must be between zero and one day");
        }

        StoredView stored = await _storage.ReadAsync();
        if (time > TimeSpan.Zero && _settings.MinInSync > 1)
        {
            return new OperatorReply(
                RoleOutcome.Refused,
                $"no place is kept with Masters:MinInSync={_settings.MinInSync}, because writes need another master at once",
                stored.View
            );
        }

        MasterId? master = stored.View?.InSyncSet.FirstOrDefault(member => member.Name == node);
        RestartReservation? reservation = stored.View?.Reservation?.Name == node ? stored.View.Reservation : null;
        if (stored.View is not { IsContested: false } view || (master is null && reservation is null))
        {
            return _transport.Members.Contains(node)
                ? new OperatorReply(RoleOutcome.Refused, $"{node} is not a master in sync", stored.View)
                : new OperatorReply(RoleOutcome.UnknownNode, $"no live node has the name {node}", stored.View);
        }

        Guid store = master?.StoreId ?? reservation!.StoreId;
        if (
            time == TimeSpan.Zero
            && reservation is null
            && Maintenance.All(view.Maintenance).All(one => one.StoreId != store)
        )
        {
            return new OperatorReply(RoleOutcome.Done, null, view);
        }

        _detector = _detector.WithMaintenanceReset(store);
        Maintenance? others = Maintenance.Where(view.Maintenance, one =>
            one.StoreId != store && FailoverPolicy.IsMaster(view, one.StoreId)
        );
        MasterView next = view with
        {
            Epoch = view.Epoch + 1,
            Reservation =
                reservation is null ? view.Reservation
                : time == TimeSpan.Zero ? null
                : reservation with { Duration = time },
            Maintenance = time == TimeSpan.Zero ? others : new Maintenance(store, time, others),
        };
        return await StoreAsync(
            stored,
            next,
            time == TimeSpan.Zero ? $"the maintenance of {node} has ended" : $"{node} is maintained for {time}"
        );
    }

    /// <inheritdoc/>
    public async Task<OperatorReply> ForceElectionAsync(string node, bool acceptsDataLoss)
    {
        StoredView stored = await _storage.ReadAsync();
        CommittedLog? floor = FindCommittedPosition(stored);
        (Dictionary<string, PingReply> writers, Dictionary<string, PingReply> readers) =
            await PingForForcedElectionAsync();

        // Without a stored view, the chosen node decides the cluster.
        Guid cluster = stored.View?.ClusterIdentity ?? readers.GetValueOrDefault(node)?.ClusterIdentity ?? Guid.Empty;
        (writers, readers) = (
            ClusterIdentity.ExcludeForeign(cluster, writers),
            ClusterIdentity.ExcludeForeign(cluster, readers)
        );
        if (ViewRecovery.FindForceProblem(node, acceptsDataLoss, stored.View, floor, writers, readers) is { } problem)
        {
            return problem;
        }

        FailureDetector detector = _detector.WithReplies(writers, _transport.Members, Now);
        MasterId primary = writers[node].Id;
        var forced = new MasterView(
            ViewRecovery.NextEpoch(stored.View, writers),
            NewId(),
            primary,
            FailoverPolicy.PickLearner(primary, detector),
            OtherInSync: false,
            IsForced: true,
            ClusterIdentity: cluster == Guid.Empty ? NewId() : cluster
        );
        return await StoreAsync(stored, forced, "an operator forced it");
    }

    private async Task<OperatorReply> StoreAsync(StoredView stored, MasterView next, string reason)
    {
        MasterView? current = await ReplaceAsync(stored, next, reason);
        return current == next
            ? new OperatorReply(RoleOutcome.Done, null, current)
            : new OperatorReply(
                RoleOutcome.Unavailable,
                "the storage did not answer, or stored another view; check the cluster before you try again",
                current
            );
    }

    // Writers can become the primary. Readers may have a failed disk, but still hold acknowledged writes.
    // A node counts as silent only after it has missed as many pings as a lost node.
    private async Task<(
        Dictionary<string, PingReply> Writers,
        Dictionary<string, PingReply> Readers
    )> PingForForcedElectionAsync()
    {
        var writers = new Dictionary<string, PingReply>(StringComparer.Ordinal);
        var readers = new Dictionary<string, PingReply>(StringComparer.Ordinal);
        for (int round = 0; round < FailureDetector.MissedPingsLimit; round++)
        {
            string[] silent = [.. _transport.Members.Where(name => !writers.ContainsKey(name))];
            Task<Dictionary<string, PingReply>> reading = PingAsync(
                [.. silent.Where(name => !readers.ContainsKey(name))],
                write: false
            );
            foreach (PingReply reply in (await PingAsync(silent)).Values)
            {
                writers[reply.Id.Name] = readers[reply.Id.Name] = reply;
            }

            foreach (PingReply reply in (await reading).Values)
            {
                readers.TryAdd(reply.Id.Name, reply);
            }

            if (writers.Count < _transport.Members.Count && round + 1 < FailureDetector.MissedPingsLimit)
            {
                await Task.Delay(RetryPause, _time);
            }
        }

        return (writers, readers);
    }
}
