using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Microsoft.Extensions.Logging;

namespace Diststore.Cluster.Registry;

/// <summary>
/// The singleton that decides about failover, like Kafka's controller. It pings the nodes
/// (<see cref="FailureDetector"/>), compares the masters if one is late (<see cref="MasterComparison"/>), decides
/// (<see cref="FailoverPolicy"/>), stores the new view by compare-and-swap, and then announces the view. Only the
/// registry creates views. Two registries on one storage are safe. Not thread-safe.
/// </summary>
public sealed class MasterRegistry : IRegistry
{
    // The pause between two pings of a node that did not reply.
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    // A ping can ask the node to write to its disk before it replies. Each master gets such a ping this often, so that
    // a failed disk is noticed even without writes. A busy master notices and reports a failed disk by itself.
    private static readonly TimeSpan DiskCheckPeriod = TimeSpan.FromSeconds(10);

    // The pause between two ticks differs from TickPeriod by up to this time.
    private static readonly TimeSpan TickJitter = TimeSpan.FromMilliseconds(150);

    private readonly CheckedViewStorage _storage;
    private readonly ITransport _transport;
    private readonly TimeProvider _time;
    private readonly Random _random;
    private readonly MasterRegistryLog _log;
    private readonly Func<RegistrySettings> _settings;
    private readonly LimpDetector _limps;
    private readonly LonePrimaryDelay _lonePrimary;
    private readonly SingleFlight<StoredView> _reads;
    private readonly SingleFlight<MasterView?> _rounds;
    private readonly SingleFlight<MasterView, bool> _checks = new();
    private readonly SingleFlight<MasterView, MasterView?> _replacements = new(); // by the next view
    private readonly FailureTimeouts _timeouts;
    private readonly long _startedAt;

    private readonly AsyncCondition _masterLost = new();
    private MasterComparison? _comparison; // the one that is under way
    private LostMaster? _lost; // set from the end of a comparison until the end of the next round
    private TimeSpan _nextDiskCheck;
    private TimeSpan? _stalledAt; // when a master last recovered from a stall

    private FailureDetector _detector = FailureDetector.None;
    private MasterId? _awaitedMaster; // must reply before a lost view is restored

    // An in-sync store that lacks acknowledged writes, and that the last round therefore did not elect. Only reported
    // to operators.
    private OlderStore? _olderStore;

    private Task _firstElection = Task.CompletedTask;

    /// <summary>Creates a registry.</summary>
    /// <param name="storage">Stores the view.</param>
    /// <param name="transport">Connects to the nodes.</param>
    /// <param name="time">The clock.</param>
    /// <param name="random">The source of timeline ids and cluster identities.</param>
    /// <param name="log">The log.</param>
    /// <param name="settings">Returns the current settings; the defaults if <see langword="null"/>.</param>
    /// <param name="events">Records the registry's events; optional.</param>
    public MasterRegistry(
        IViewStorage storage,
        ITransport transport,
        TimeProvider time,
        Random random,
        ILogger<MasterRegistry> log,
        Func<RegistrySettings>? settings = null,
        EventRecorder? events = null
    )
    {
        _transport = transport;
        _time = time;
        _random = random;
        _log = new MasterRegistryLog(log, events ?? EventRecorder.None);
        _storage = new CheckedViewStorage(storage, () => _detector.Committed, time, _log);
        _settings = settings ?? (static () => new RegistrySettings());
        _timeouts = new FailureTimeouts(_settings().ReplyTimeout);
        _limps = new LimpDetector(_log, _settings);
        _lonePrimary = new LonePrimaryDelay(
            transport,
            name => PingAsync(name, write: false),
            _settings().MaxWaitForVoters,
            time
        );
        _startedAt = time.GetTimestamp();
        _reads = new SingleFlight<StoredView>(storage.ReadAsync);
        _rounds = new SingleFlight<MasterView?>(RunRoundAsync);
    }

    /// <summary>The mean time between two calls of <see cref="TickAsync"/>.</summary>
    public static TimeSpan TickPeriod { get; } = TimeSpan.FromMilliseconds(500);

    private TimeSpan Now => _time.GetElapsedTime(_startedAt);

    /// <summary>
    /// Runs one round: pings the nodes, decides, stores and announces. Then checks the masters, if one has missed its
    /// ping or their disks are due. Concurrent callers share a round. Throws if the storage cannot be read.
    /// </summary>
    public async Task TickAsync()
    {
        if (await _rounds.NextAsync() is not { } view)
        {
            return;
        }

        bool isOneSilent =
            view.Partner is { } partner
            && !(_detector.Replies.ContainsKey(view.Primary.Name) && _detector.Replies.ContainsKey(partner.Name));
        if (isOneSilent || Now >= _nextDiskCheck)
        {
            await CheckMastersAsync(view, reporter: null);
        }
    }

    /// <summary>
    /// Returns the time to wait before the next <see cref="TickAsync"/>. It varies at random, because otherwise the
    /// pings could keep missing the periodic pauses of a master that limps.
    /// </summary>
    public TimeSpan NextTickPause() => TickPeriod - TickJitter + (2 * TickJitter * _random.NextDouble());

    /// <summary>Returns the name of the node on which the registry should run, judging by the latest round.</summary>
    /// <param name="current">The name of the node on which the registry runs now.</param>
    /// <param name="view">The newest view that this node knows, if any.</param>
    public string ChooseNode(string current, MasterView? view) =>
        view is null ? current : RegistryHostSelector.Choose(current, view, _detector);

    /// <inheritdoc/>
    public async Task<MasterView?> ReadAsync() => (await _reads.NextAsync()).View;

    /// <inheritdoc/>
    public async Task<StorageReport> CheckStorageAsync()
    {
        StorageReport report = await _storage.CheckAsync();
        return report with { AwaitedMaster = _awaitedMaster?.Name, OlderStore = _olderStore, Limping = _limps.Limping };
    }

    /// <inheritdoc/>
    public async Task<MasterView?> ElectAsync(string? writer)
    {
        MasterView? view = await ReadAsync();
        if (view is null)
        {
            // Concurrent callers share one election.
            if (_firstElection.IsCompleted)
            {
                _firstElection = ElectFirstAsync(writer);
            }

            await _firstElection;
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

        if (view.OtherInSync && !await HasWrittenAsync(primary))
        {
            return view;
        }

        await AwaitFirstRoundAsync();
        if (view.Other is { } other)
        {
            _detector = _detector.WithBackOff(other, Now);
        }

        MasterView next = FailoverPolicy.WithoutOther(view, primary, _detector);
        return await ReplaceAsync(stored, new ViewChange(next, "the primary lost the other master", HasEvent: false));
    }

    /// <inheritdoc/>
    public async Task<MasterView?> DropWitnessAsync(long epoch, string reason)
    {
        StoredView stored = await _storage.ReadAsync();
        if (stored.View is not { Witness.IsRecovering: false } view || view.Epoch != epoch)
        {
            return stored.View;
        }

        await AwaitFirstRoundAsync();
        ViewChange? change = WitnessPolicy.Review(view, _detector, _settings(), reason);
        return change is not null && await HasWrittenAsync(view.Primary) ? await ReplaceAsync(stored, change) : view;
    }

    /// <inheritdoc/>
    public async Task<MasterView?> AddToInSyncAsync(long epoch, MasterId primary, MasterId learner, long sequence)
    {
        StoredView stored = await _storage.ReadAsync();
        if (stored.View is not { } view || view.Epoch != epoch || view.Primary != primary)
        {
            return stored.View;
        }

        bool isLearner = view.Other == learner && !view.OtherInSync;
        if (!isLearner || view.IsSplitBrain || !await HasLogThroughAsync(stored, learner, sequence))
        {
            return view;
        }

        MasterView next = view with { Epoch = epoch + 1, OtherInSync = true, Witness = null };
        next = next with { NeedsTwoDisks = WitnessPolicy.NeedsTwoDisks(next, _detector.RecentReplies) };
        return await ReplaceAsync(stored, new ViewChange(next, "the learner is in sync"));
    }

    /// <inheritdoc/>
    public async Task<MasterView?> HandOverAsync(long epoch, MasterId primary, long sequence)
    {
        StoredView stored = await _storage.ReadAsync();
        if (stored.View is not { } view || view.Epoch != epoch || view.Primary != primary)
        {
            return stored.View;
        }

        if (!view.OtherInSync || !await HasLogThroughAsync(stored, view.Other!, sequence))
        {
            return view;
        }

        MasterView next = view with { Epoch = epoch + 1, Primary = view.Other!, Other = primary };
        return await ReplaceAsync(stored, new ViewChange(next, "the primary hands over"));
    }

    /// <inheritdoc/>
    public async Task<MasterView?> LeaveAsync(long epoch, MasterId master, bool stops)
    {
        StoredView stored = await _storage.ReadAsync();
        if (
            stored.View is not { } view
            || view.Epoch != epoch
            || view.Other != master
            || view.IsSplitBrain
            || view.IsRecovering
        )
        {
            return stored.View;
        }

        // Only a restart grace needs the reply of the leaving master. If that master limps, its request could time out
        // while the registry waits for its disk.
        string[] names = [.. _transport.Members.Where(name => stops || name != master.Name)];
        Dictionary<string, PingReply> replies = await PingAsync(names);
        replies = ClusterIdentity.ExcludeForeign(view.ClusterIdentity, replies);
        _detector = _detector.WithBackOff(master, Now);

        // The other master may leave only if the primary, which stays, has just replied.
        if (replies.GetValueOrDefault(view.Primary.Name)?.Id != view.Primary)
        {
            return stored.View;
        }

        FailureDetector detector = _detector.WithReplies(replies, _transport.Members, Now);
        RestartGrace? grace = stops
            ? FailoverPolicy.CreateRestartGraceIfPossible(view, master, detector, _settings())
            : null;
        if (grace is null)
        {
            ViewChange replaced = FailoverPolicy.NextView(view, view.Primary, detector, $"{master.Name} leaves");
            return await ReplaceAsync(stored, replaced);
        }

        MasterView withGrace = FailoverPolicy.WithoutOther(view, view.Primary, detector) with { RestartGrace = grace };
        string duration = EventRecorder.FormatDuration(grace.Duration);
        var change = new ViewChange(withGrace, $"{master.Name} stops, for at most {duration}");
        return await ReplaceAsync(stored, change);
    }

    /// <inheritdoc/>
    public async Task<ReportReply> ReportAsync(long epoch, string? reporter)
    {
        MasterView? view = await ReadAsync();
        if (view?.Epoch != epoch)
        {
            return new ReportReply(view, HaveBothWritten: false);
        }

        bool haveBothWritten = await CheckMastersAsync(view, reporter);
        return new ReportReply(haveBothWritten ? view : await ReadAsync(), haveBothWritten);
    }

    // A registry that has just started knows no node that could be the witness.
    private Task AwaitFirstRoundAsync() => _detector.Members.Count == 0 ? _rounds.NextAsync() : Task.CompletedTask;

    // Joins or starts a check of the primary and its partner. Returns true if there is one, and both have written.
    private Task<bool> CheckMastersAsync(MasterView view, string? reporter)
    {
        _nextDiskCheck = Now + DiskCheckPeriod;
        if (view.Partner is null || view.IsSplitBrain)
        {
            return _checks.JoinAsync(view, () => CheckOnlyMasterAsync(view), out _);
        }

        if (_comparison?.View != view)
        {
            bool isPrimaryNew = !_detector.IsWarmPrimary(view.Primary.Name);
            bool followsStall = Now - _stalledAt < _timeouts.AfterStall;
            _comparison = new MasterComparison(view, isPrimaryNew, followsStall, _transport, _timeouts, _time, _log);
        }

        MasterComparison comparison = _comparison;
        comparison.OnReport(reporter);
        return _checks.JoinAsync(view, () => CompareAsync(comparison), out _);
    }

    // No other node can replace this primary. But if it has restarted, a round elects its new incarnation. A round also
    // ends a recovery.
    private async Task<bool> CheckOnlyMasterAsync(MasterView view)
    {
        if (view.IsRecovering || (await PingAsync(view.Primary.Name) is { } reply && reply.Id != view.Primary))
        {
            await _rounds.NextAsync();
        }

        return false;
    }

    private async Task<bool> CompareAsync(MasterComparison comparison)
    {
        try
        {
            if (await comparison.RunAsync() is not { } lost)
            {
                _stalledAt = comparison.HasSeenStall ? Now : _stalledAt;
                return comparison.HaveBothWritten;
            }

            if (_lost?.View.Epoch > lost.View.Epoch)
            {
                return false;
            }

            _lost = lost;
            _masterLost.NotifyAll();
            await _rounds.NextAsync();
            return false;
        }
        finally
        {
            // A result serves for one round. If that round cannot replace the master, it may recover until the next.
            if (LostIn(comparison.View) is not null)
            {
                _lost = null;
            }

            if (_comparison == comparison)
            {
                _comparison = null;
            }
        }
    }

    private LostMaster? LostIn(MasterView? view) => _lost?.View == view ? _lost : null;

    // Returns the stored view if the round has kept it, and otherwise null.
    private async Task<MasterView?> RunRoundAsync()
    {
        StoredView stored = await _storage.ReadAsync();
        Dictionary<string, PingReply> replies = await PingAsync([.. _transport.Members], write: false, stored.View);
        IReadOnlyCollection<string> members = _transport.Members;
        LostMaster? lost = LostIn(stored.View);
        if (lost is not null)
        {
            members = [.. members.Except([lost.Id.Name])];
            replies = replies.Where(reply => reply.Value.Id != lost.Id).ToDictionary();
        }

        // Without a stored view, the cluster identity comes from the replies, and they may name different identities.
        string? identityConflict = null;
        Guid cluster;
        if (stored.View is null)
        {
            cluster = ClusterIdentity.Find(replies.Values, out identityConflict);
        }
        else
        {
            cluster = stored.View.ClusterIdentity;
        }

        replies = ClusterIdentity.ExcludeForeign(cluster, replies);
        _detector = _detector.After(stored, replies, members, Now, _time.GetUtcNow());
        _limps.OnRound(stored.View, replies, Now);
        MasterView? remembered = ViewRecovery.HighestRemembered(replies.Values, stored.View);
        bool isViewLost = identityConflict is null && remembered?.Epoch > (stored.View?.Epoch ?? 0);
        if (!isViewLost)
        {
            _awaitedMaster = null;
        }

        if (stored.View is null || isViewLost)
        {
            _olderStore = null;
        }

        if (identityConflict is not null)
        {
            _log.NotElected(identityConflict);
        }
        else if (isViewLost)
        {
            await RestoreViewAsync(stored, remembered!, await PingWithWriteAsync(lost: null));
        }
        else if (stored.View is { } view)
        {
            if (await DecideAsync(view, lost) is not { } change)
            {
                return view;
            }

            await ReplaceAsync(stored, change);
        }

        return null;
    }

    private async Task<ViewChange?> DecideAsync(MasterView view, LostMaster? lost)
    {
        IReadOnlyDictionary<string, PingReply> replies = _detector.Replies;
        FailoverDecision decision = FailoverPolicy.Decide(view, _detector, _settings(), NewId());
        if (decision.Change is not null)
        {
            // Decide again with only the nodes that can write: the others must not get a role.
            // A recovery needs two of them, so it waits for all.
            FailureDetector writable = await PingWithWriteAsync(decision.Change.Next.IsRecovering ? null : lost);
            decision = FailoverPolicy.Decide(view, writable, _settings(), NewId());
        }

        _detector = decision.Detector;
        UpdateOlderStore(decision.Older, replies);
        if (decision.Change is { } change && change.Next.Primary == lost?.Remaining)
        {
            _detector = _detector.WithBackOff(lost.Id, Now);
            return change with { Reason = $"{change.Reason}: {lost.Reason}" };
        }

        return decision.Change;
    }

    private void UpdateOlderStore(OlderStore? older, IReadOnlyDictionary<string, PingReply> replies)
    {
        if (older is not null)
        {
            _olderStore = older;
            _log.NotElected(older.ToString());
        }
        else if (_olderStore is not null)
        {
            // Keep _olderStore if its node has only missed a ping, because operators must still see why there is no
            // primary.
            bool hasOnlyMissedPing = !replies.ContainsKey(_olderStore.Name) && _detector.IsResponsive(_olderStore.Name);
            if (!hasOnlyMissedPing)
            {
                _olderStore = null;
            }
        }
    }

    // Pings the nodes that have just replied again, with a disk write. Returns observations with only the replies of
    // the nodes that could write.
    private async Task<FailureDetector> PingWithWriteAsync(LostMaster? lost)
    {
        Dictionary<string, PingReply> replies = await PingAsync([.. _detector.Replies.Keys], write: true, lost?.View);
        PingReply? remaining = replies.Values.FirstOrDefault(reply => reply.Id == lost?.Remaining);
        if (remaining is not null && !_detector.Members.All(replies.ContainsKey))
        {
            // The failover has not waited for all candidates, so the next round chooses the learner.
            replies = new Dictionary<string, PingReply> { [remaining.Id.Name] = remaining };
        }

        return _detector.WithReplies(replies, _detector.Members, Now);
    }

    // Elects the first masters, if no node has a view in its store. Only cache-only nodes may be silent, because any
    // other node could have data.
    private async Task ElectFirstAsync(string? writer)
    {
        await Task.Yield(); // so that _firstElection is set before the election can cause further calls
        StoredView stored = await _storage.ReadAsync();
        if (stored.View is not null)
        {
            return;
        }

        string[] members = [.. _transport.Members];
        Dictionary<string, PingReply> replies = await PingAsync(members);
        Guid cluster = ClusterIdentity.Find(replies.Values, out string? identityConflict);
        bool haveAllReplied = members.Except(replies.Keys).All(name => _settings().IsCacheOnly(name));
        replies = ClusterIdentity.ExcludeForeign(cluster, replies);
        if (!haveAllReplied || identityConflict is not null)
        {
            _log.NotElected(identityConflict ?? "a live node does not answer");
            return;
        }

        if (ViewRecovery.HighestRemembered(replies.Values, stored: null) is { } remembered)
        {
            await RestoreViewAsync(stored, remembered, _detector.WithReplies(replies, members, Now));
            return;
        }

        // No node remembers a view or has data, as in a new cluster. But a damaged quarantined store shows that the
        // cluster had data, and that the view was lost with that store. An election would silently start the cluster
        // without its data.
        int storesWithData = replies.Values.Count(static reply => reply.HasReplicatedData);
        PingReply? damaged = replies.Values.FirstOrDefault(static reply => reply.DamagedStores.Any());
        if (storesWithData == 0 && damaged is not null)
        {
            _log.NotElected(
                $"{damaged.Id.Name} has quarantined a damaged store, and no other node has its data; "
                    + "an operator has to force an election"
            );
            return;
        }

        Guid timeline = NewId();
        if (cluster == Guid.Empty)
        {
            cluster = NewId();
        }

        if (Election.CreateFirstView(replies.Values, writer, timeline, cluster) is { } first)
        {
            await ReplaceAsync(stored, first);
        }
        else if (storesWithData > 1)
        {
            _log.NotElected("more than one store holds replicated entries; an operator has to force an election");
        }
        else
        {
            _log.NotElected("the node with the data, or every node, has Masters:Eligible=false");
        }
    }

    // Called if the storage has lost the view, or has returned to an older view. Stores the remembered view with a much
    // higher epoch, once all masters that may know a newer view have replied.
    private async Task RestoreViewAsync(StoredView stored, MasterView remembered, FailureDetector detector)
    {
        _awaitedMaster = ViewRecovery.MissingForRecovery(remembered, detector);
        if (_awaitedMaster is null)
        {
            long epoch = ViewRecovery.NextEpoch(remembered, detector.Replies);
            const string Reason = "the registry had no current record of the masters, and took the one on their disks";

            // A lost view may have dropped the witness, which has then deleted its log.
            await ReplaceAsync(stored, new ViewChange(remembered with { Epoch = epoch, Witness = null }, Reason));
        }
        else
        {
            _log.WaitingForMaster(remembered, _awaitedMaster);
        }
    }

    private Guid NewId() => RandomIds.Create(_random);

    // A primary repeats its request while slow voters still store the view. A second write could reach another voter,
    // and the two would undo each other's promises.
    private Task<MasterView?> ReplaceAsync(StoredView stored, ViewChange change) =>
        _replacements.JoinAsync(change.Next, () => ReplaceOnceAsync(stored, change), out _);

    // Stores the next view and announces it. Returns the view that the storage holds afterwards. If the write failed,
    // that may be another one.
    private async Task<MasterView?> ReplaceOnceAsync(StoredView stored, ViewChange change)
    {
        MasterView next = change.Next;
        if (await _lonePrimary.DelaysAsync(stored.View, next, _detector))
        {
            return stored.View;
        }

        bool isReplaced = false;
        try
        {
            isReplaced = await _storage.TryReplaceAsync(stored, next);
        }
        catch (Exception e)
        {
            // The outcome is unknown, so the view is read again. The caller decides again.
            _log.StorageFailed(e);
        }

        if (!isReplaced)
        {
            return (await _storage.ReadAsync()).View;
        }

        _awaitedMaster = null;
        _olderStore = null;
        _log.NewView(stored.View, change);
        foreach (string member in _transport.Members)
        {
            _ = AnnounceAsync(member, next);
        }

        return next;
    }

    // A lost announcement does no harm, because each node also reads the view every second.
    private async Task AnnounceAsync(string member, MasterView view)
    {
        try
        {
            await _transport.Node(member).Peer.AnnounceAsync(view).WaitAsync(_timeouts.Ping, _time);
        }
        catch (Exception e)
        {
            _log.CallFailed(member, ExceptionText.ReasonOf(e));
        }
    }

    // The primary repeats its request, so its disk has no deadline.
    private async Task<bool> HasWrittenAsync(MasterId primary) =>
        await PingAsync(primary.Name) is { Disk.HasWritten: true } reply && reply.Id == primary;

    // True if the master replies, and its log reaches both the sequence and the committed position.
    private async Task<bool> HasLogThroughAsync(StoredView stored, MasterId master, long sequence)
    {
        // The committed position is read before the ping. A position that was read after the ping could be ahead of the
        // reply, even if the master's log is intact.
        CommittedLog? committed = FindCommittedPosition(stored);
        PingReply? reply = await PingAsync(master.Name);
        if (reply is null || reply.Id != master || reply.Last.Sequence < sequence)
        {
            return false;
        }

        return committed is null || !committed.IsMissingIn(reply, stored.View!);
    }

    private CommittedLog? FindCommittedPosition(StoredView stored) =>
        stored.View is { } view
            ? CommittedLog.Newest(view.Timeline, stored.Committed, _detector.Committed)
            : stored.Committed;

    // Waits for all pings, unless a master of the view is or becomes lost. A failover needs only the reply of the
    // remaining master, so the other nodes then get just a moment more.
    private async Task<Dictionary<string, PingReply>> PingAsync(
        string[] names,
        bool write = true,
        MasterView? view = null
    )
    {
        Dictionary<string, Task<PingReply?>> pings = names.ToDictionary(name => name, name => PingAsync(name, write));
        Task all = Task.WhenAll(pings.Values);
        if (LostIn(view) is null)
        {
            await Task.WhenAny(all, _masterLost.WaitAsync());
        }

        if (LostIn(view) is { } lost && await RepliesAsync(lost.Remaining))
        {
            var awaited = pings.Where(ping => ping.Key != lost.Id.Name || lost.HasRestarted);
            await Task.WhenAll(awaited.Select(static ping => ping.Value))
                .WaitAsync(_timeouts.Late, _time)
                .IgnoreFailure();
        }
        else
        {
            await all;
        }

        PingReply?[] replies = await Task.WhenAll(pings.Values.Where(static ping => ping.IsCompleted));
        return replies.OfType<PingReply>().ToDictionary(static reply => reply.Id.Name);

        async Task<bool> RepliesAsync(MasterId master) =>
            pings.TryGetValue(master.Name, out Task<PingReply?>? ping) && (await ping)?.Id == master;
    }

    // Returns null if the node does not reply in time, or if it should write and its disk hangs.
    private async Task<PingReply?> PingAsync(string name, bool write = true)
    {
        try
        {
            TimeSpan timeout = write ? _timeouts.Disk : _timeouts.Ping;
            TimeSpan sentAt = Now;
            PingReply reply = await _transport.Node(name).Peer.PingAsync(write).WaitAsync(timeout, _time);
            if (!write)
            {
                _limps.OnPlainPing(reply.Id, Now - sentAt);
            }

            bool hasHangingDisk = write && reply.Disk is { HasWritten: false, IsInGracePeriod: false };
            return hasHangingDisk ? null : reply;
        }
        catch (Exception e)
        {
            _log.CallFailed(name, ExceptionText.ReasonOf(e));
            return null;
        }
    }

    /// <inheritdoc/>
    public async Task<RoleResult> StartMaintenanceAsync(string node, TimeSpan time)
    {
        if (time < TimeSpan.Zero || time > Maintenance.MaxDuration)
        {
            throw new ArgumentOutOfRangeException(nameof(time), time, "must be between zero and one day");
        }

        StoredView stored = await _storage.ReadAsync();
        if (time > TimeSpan.Zero && _settings().MinInSync > 1)
        {
            string detail =
                $"there is no restart grace with Masters:MinInSync={_settings().MinInSync}, "
                + "because writes need another master at once";
            return RoleResult.Refused(RefusalCode.NotAllowed, detail, stored.View);
        }

        // A master that has returned keeps its maintenance while it syncs.
        bool endsMaintenance = time == TimeSpan.Zero;
        MasterId? master =
            endsMaintenance && stored.View?.Other?.Name == node
                ? stored.View.Other
                : stored.View?.InSyncSet.FirstOrDefault(member => member.Name == node);
        RestartGrace? grace = stored.View?.RestartGrace?.Name == node ? stored.View.RestartGrace : null;
        bool isMasterOrInGrace = master is not null || grace is not null;
        if (stored.View is not { } view || view.IsSplitBrain || !isMasterOrInGrace)
        {
            if (!_transport.Members.Contains(node))
            {
                return RoleResult.Refused(RefusalCode.UnknownNode, $"no live node has the name {node}", stored.View);
            }

            // A maintenance ends by itself when its master is replaced.
            return endsMaintenance && !isMasterOrInGrace
                ? new RoleResult(View: stored.View)
                : RoleResult.Refused(RefusalCode.NotAllowed, $"{node} is not a master in sync", stored.View);
        }

        Guid store = master?.StoreId ?? grace!.StoreId;
        bool hasMaintenance = Maintenance.All(view.Maintenance).Any(one => one.StoreId == store);
        if (endsMaintenance && grace is null && !hasMaintenance)
        {
            return new RoleResult(View: view);
        }

        _detector = _detector.WithMaintenanceReset(store);

        // Keep the maintenances of the other masters. The maintenance of this store is replaced or ended.
        Maintenance? others = Maintenance.Where(view.Maintenance, one =>
            one.StoreId != store && FailoverPolicy.IsMasterOrInGrace(view, one.StoreId)
        );
        MasterView next = view with
        {
            Epoch = view.Epoch + 1,
            Maintenance = endsMaintenance ? others : new Maintenance(store, time, others),
        };
        if (grace is not null)
        {
            RestartGrace? changed = endsMaintenance ? null : grace with { Duration = time };
            next = next with { RestartGrace = changed };
        }

        string reason = endsMaintenance ? $"the maintenance of {node} has ended" : $"{node} is maintained for {time}";
        return await ReplaceForOperatorAsync(stored, new ViewChange(next, reason));
    }

    /// <inheritdoc/>
    public async Task<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss)
    {
        StoredView stored = await _storage.ReadAsync();
        CommittedLog? committed = FindCommittedPosition(stored);
        ForcedElectionReplies replies = await PingForForcedElectionAsync();

        // Without a stored view, the cluster is that of the chosen node.
        Guid clusterOfNode = replies.AllNodes.GetValueOrDefault(node)?.ClusterIdentity ?? Guid.Empty;
        Guid cluster = stored.View?.ClusterIdentity ?? clusterOfNode;
        Dictionary<string, PingReply> writableNodes = ClusterIdentity.ExcludeForeign(cluster, replies.WritableNodes);
        Dictionary<string, PingReply> allNodes = ClusterIdentity.ExcludeForeign(cluster, replies.AllNodes);
        RoleResult? refusal = ViewRecovery.FindForcedElectionRefusal(
            node,
            acceptsDataLoss,
            stored.View,
            committed,
            writableNodes,
            allNodes
        );
        if (refusal is not null)
        {
            return refusal;
        }

        FailureDetector detector = _detector.WithReplies(writableNodes, _transport.Members, Now);
        MasterId primary = writableNodes[node].Id;
        var forced = new MasterView(
            ViewRecovery.NextEpoch(stored.View, writableNodes),
            NewId(),
            primary,
            Other: null,
            OtherInSync: false,
            IsForced: true,
            ClusterIdentity: cluster == Guid.Empty ? NewId() : cluster
        );
        ViewChange change = FailoverPolicy.AddBestLearner(forced, detector, "an operator forced it");
        return await ReplaceForOperatorAsync(stored, change);
    }

    private async Task<RoleResult> ReplaceForOperatorAsync(StoredView stored, ViewChange change)
    {
        MasterView? current = await ReplaceAsync(stored, change);
        if (current == change.Next)
        {
            return new RoleResult(View: current);
        }

        return new RoleResult(
            Doubt: "the storage did not answer, or stored another view; check the cluster before you try again",
            View: current
        );
    }

    // Pings each node both with and without a disk write, because a node with a failed disk answers only a ping without
    // a write. Tries up to MissedPingsLimit times, so that one missed ping does not exclude a node.
    private async Task<ForcedElectionReplies> PingForForcedElectionAsync()
    {
        var writableNodes = new Dictionary<string, PingReply>();
        var allNodes = new Dictionary<string, PingReply>();
        for (int round = 0; round < FailureDetector.MissedPingsLimit; round++)
        {
            string[] notYetWritable = [.. _transport.Members.Where(name => !writableNodes.ContainsKey(name))];
            Task<Dictionary<string, PingReply>> pingsWithoutWrite = PingAsync(
                [.. notYetWritable.Where(name => !allNodes.ContainsKey(name))],
                write: false
            );
            Dictionary<string, PingReply> repliesWithWrite = await PingAsync(notYetWritable, write: true);
            foreach (PingReply reply in repliesWithWrite.Values)
            {
                writableNodes[reply.Id.Name] = reply;
                allNodes[reply.Id.Name] = reply;
            }

            Dictionary<string, PingReply> repliesWithoutWrite = await pingsWithoutWrite;
            foreach (PingReply reply in repliesWithoutWrite.Values)
            {
                allNodes.TryAdd(reply.Id.Name, reply);
            }

            if (writableNodes.Count < _transport.Members.Count && round + 1 < FailureDetector.MissedPingsLimit)
            {
                await Task.Delay(RetryPause, _time);
            }
        }

        return new ForcedElectionReplies(writableNodes, allNodes);
    }

    /// <param name="WritableNodes">
    /// The nodes whose store accepts writes, by name. Only these can become the primary.
    /// </param>
    /// <param name="AllNodes">
    /// All nodes that replied. This includes nodes with a failed disk, which may still hold acknowledged writes.
    /// </param>
    private sealed record ForcedElectionReplies(
        Dictionary<string, PingReply> WritableNodes,
        Dictionary<string, PingReply> AllNodes
    );
}
