using System.Globalization;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Redis;
using Diststore.Simulation.Workloads;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging;

namespace Diststore.Simulation.Harness;

/// <summary>
/// A whole cluster in one thread, under random load and random faults. After the run it checks the rules of
/// <c>docs/design/failover.md#invariants</c>, and that the cluster has recovered.
/// </summary>
internal sealed partial class SimCluster
{
    public static readonly string[] RegistryNames = ["registry-0", "registry-1"];

    /// <summary>The nodes' staleness bound.</summary>
    public static readonly TimeSpan MaxStaleness = TimeSpan.FromSeconds(1);

    /// <summary>The quota of a node for local-only entries.</summary>
    public const int LocalMaxBytes = 1 << 10;

    private const int LocalClientCount = 3;
    private const int GatewayClientCount = 2;
    internal const int BankClientCount = 2;
    private static readonly TimeSpan Recovery = TimeSpan.FromSeconds(12);
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(6);

    private readonly Pump _pump;
    private readonly SimNetwork _network;
    private readonly AppliedLog _applied;
    private readonly History _history = new();
    private readonly SimFaults _faults;
    private readonly SimWatcher[] _watchers;
    private readonly SimViewLog _viewLog;

    // The batches that were committed on one disk, and that no secondary has received since.
    private readonly List<(LogPosition Before, LogPosition Last)> _onOneDisk = [];
    private readonly NodeSettings _settings = new()
    {
        Name = "",
        MaxStaleness = MaxStaleness,
        TombstoneRetention = TimeSpan.FromHours(1),
        LocalMaxBytes = LocalMaxBytes,
        IdempotencyRetention = SimBank.Retention,
        ShortIdempotencyRetention = SimBank.ShortRetention,
    };

    private readonly ILogger _log;
    private readonly string[] _registryNames;

    private readonly IReadOnlyCollection<string> _ineligible;

    public SimCluster(int seed, SimOptions? options = null)
    {
        options ??= new SimOptions();
        _registryNames = RegistryNames[..options.Registries];
        _ineligible = [.. options.Ineligible, .. options.SmallVoters];

        _applied = new AppliedLog(versionsAreUnique: options.Restores);
        _pump = new Pump(seed);
        ILoggerFactory logs = TraceLog.Open($"cluster-{seed}", () => _pump.Elapsed, options.OnLogged);
        _log = logs.CreateLogger<SimCluster>();
        _network = new SimNetwork(_pump);
        Storage = options.UsesVoters ? new SimVoters(_pump, _network, logs) : new SimStorageServer(_pump);
        _viewLog = new SimViewLog(_pump, new SimTime(_pump, options), canLoseStores: options.Restores);
        Storage.ViewStored += view => _viewLog.Add(view, SurvivorsOf);
        Storage.ViewStored += view => _onOneDisk.RemoveAll(_ => view.OtherInSync);
        IEnumerable<VoterStatus> voters = Enumerable
            .Range(0, options.Nodes < VoterReport.MinToSpareOne ? 1 : VoterReport.MinToSpareOne)
            .Select(static i => new VoterStatus($"voter-{i}", Answers: true));
        Nodes =
        [
            .. Enumerable
                .Range(0, options.Nodes)
                .Select(i => new SimNode(_pump, $"node-{i}", i, _network, _applied, _viewLog, logs)
                {
                    Failed = OnFailed,
                    Committing = CheckOnTwoDisks,
                    Voters = new VoterReport(Number: 1, [.. voters]),
                    Names = [.. Enumerable.Range(0, options.Nodes).Select(static i => $"node-{i}")],
                    IsSmallVoter = options.SmallVoters.Contains($"node-{i}"),
                    MaxDrift = options.MaxDrift,
                    Configuration = options.ChangesSettings ? new(_settings) : null,
                }),
        ];
        Clients = new SimClients(_pump, Nodes, _applied, _history, _viewLog) { CheckAcknowledged = CheckAcknowledged };
        LocalClients = new SimLocalClients(_pump, Nodes);
        Bank = new SimBank(_pump, Nodes, _history);
        RedisClients = new SimRedisClients(_pump, Nodes, _history);
        CollectionClients = new SimCollectionClients(_pump, Nodes, RedisClients);
        var unackedPops = new SimUnackedPops(new CommandEngine(SimCollectionClients.PageBytes), _applied);
        QueryClients = new SimQueryClients(_pump, Nodes, RedisClients, _history);
        Queries = new SimQueryCounter(unackedPops, _applied);
        _settings = _settings with
        {
            MinInSync = options.MinInSync,
            AllowsOneDisk = options.AllowsOneDisk,
            HistoryKeys = options.HasHistory ? SimHistories.Keys : default,
            LargeLimits = options.HasLargeCommands
                ? CommandLimits.Large(SimRedisClients.MaxCommandTime, bytes: 128 << 20)
                : null,
        };
        QueueClients = new SimQueueClients(_pump, Nodes, unackedPops, _viewLog);

        // Watch all keys, the expiring ones, and the others without their values.
        ChangeFilter[] filters = [default, SimClients.ExpiringKeys, SimClients.LastingKeys with { OmitsValues = true }];
        _watchers =
        [
            .. filters.Select((filter, i) => new SimWatcher(_pump, _viewLog, i, filter, options.WatcherPause)),
        ];
        foreach (SimNode node in Nodes)
        {
            node.Commands = Queries;
            _network.Add(node);
            Start(node);
        }

        Registries =
        [
            .. _registryNames.Select(
                (name, i) =>
                    new SimRegistry(_pump, name, options.Nodes + i, _network, Storage, logs)
                    {
                        Configuration = options.ChangesSettings ? new(_settings) : null,
                        WaitsForVoters = options.SmallVoters.Count > 0 || options.LosesDisksOften,
                        AllowsOneDisk = options.AllowsOneDisk,
                    }
            ),
        ];
        foreach (SimRegistry registry in Registries)
        {
            _network.Add(registry);
            registry.Refused = older =>
                _pump.Require(
                    Nodes.Any(static node => node.HasRolledBack),
                    $"an intact store was refused: {older}; {Storage.View}"
                );
        }

        Gateway = new SimGateway(_pump, "gateway", options.Nodes + RegistryNames.Length, _network, Nodes, logs);
        _network.Add(Gateway);
        _faults = new SimFaults(_pump, _network, Storage, this, options);
    }

    public IReadOnlyList<SimNode> Nodes { get; }

    public IReadOnlyList<SimRegistry> Registries { get; }

    public SimGateway Gateway { get; }

    public SimClients Clients { get; }

    public SimLocalClients LocalClients { get; }

    public SimBank Bank { get; }

    public SimRedisClients RedisClients { get; }

    public SimCollectionClients CollectionClients { get; }

    public SimQueueClients QueueClients { get; }

    public SimQueryClients QueryClients { get; }

    public SimQueryCounter Queries { get; }

    public SimViewStorage Storage { get; }

    public SimNetwork Network => _network;

    public SimTime Time => _viewLog.Time;

    public TimeSpan Elapsed => _pump.Elapsed;

    public ulong Trace => _pump.Trace;

    public int WatchedChanges => _watchers[0].Seen;

    /// <summary>
    /// Changes that watchers with a filter received, and pages that advanced them beyond the last entry.
    /// </summary>
    public (int Seen, int Skipped) WatchedByPrefix =>
        (_watchers[1..].Sum(static watcher => watcher.Seen), _watchers[1..].Sum(static watcher => watcher.Skipped));

    public int Views => Storage.All.Count;

    /// <summary>
    /// For both ranges of idempotency records: those that the masters hold at the end, and the sequence through which
    /// expired ones were purged.
    /// </summary>
    public List<(int Held, long PurgedThrough)> IdempotencyRecords { get; } = [];

    /// <summary>The number of timelines in this run.</summary>
    public int Timelines => _viewLog.Eras.Count;

    /// <summary>
    /// The disks that <see cref="Run"/> has rolled back, and how often a node refused writes for that reason.
    /// </summary>
    public (int Disks, int Refusals) RolledBack => (_faults.RolledBackDisks, _faults.RefusalsSeen);

    /// <summary>Reads whose expiry was checked against the primary's clock.</summary>
    public int ExpiryChecks { get; private set; }

    /// <summary>The nodes of the masters in sync, the primary first.</summary>
    public SimNode[] Masters => [.. Storage.View!.InSyncSet.Select(master => GetNode(master.Name))];

    /// <inheritdoc cref="Pump.Require"/>
    public void Require(bool condition, string problem) => _pump.Require(condition, problem);

    public SimNode GetNode(string name) => Nodes.Single(node => node.Name == name);

    /// <summary>
    /// Returns the current view. Ends the simulation with an error unless it has two masters in sync.
    /// </summary>
    public MasterView RequireTwoMasters()
    {
        _pump.Require(Storage.View!.OtherInSync, $"the cluster does not have two masters in sync; {Storage.View}");
        return Storage.View;
    }

    /// <summary>
    /// Restarts the registries in turn. Each misses one ping of its first round, which must not cause a failover.
    /// </summary>
    public void RunRestartingRegistries(int times)
    {
        Clients.Start(0);
        RunFor(Settling);
        int views = Views;
        for (int i = 0; i < times; i++)
        {
            SimRegistry registry = _pump.Pick(Registries);
            _network.LoseNextCall(registry.Name, _pump.Pick([.. Storage.View!.InSyncSet]).Name);
            registry.Restart();
            RunFor(TimeSpan.FromSeconds(_pump.Pick([1, 3])));
        }

        _pump.Require(Views == views, $"a lost ping caused {Views - views} new views; {Storage.View}");
    }

    /// <summary>Runs random load and faults for a virtual time. Then waits for recovery and checks the rules.</summary>
    public void Run(
        TimeSpan faultDuration,
        int clients = 5,
        int localClients = LocalClientCount,
        int gatewayClients = GatewayClientCount,
        int bankClients = BankClientCount,
        bool randomFaults = true
    )
    {
        for (int i = 0; i < clients; i++)
        {
            Clients.Start(i);
        }

        var longValues = new SimLongValues(_pump, Nodes, RedisClients);
        if (clients > 1)
        {
            longValues.Start();
        }

        if (gatewayClients > 0)
        {
            Gateway.Start();
        }

        for (int i = 0; i < gatewayClients; i++)
        {
            Clients.StartAt(Gateway, clients + i);
        }

        LocalClients.CalmFrom = faultDuration + (Recovery / 2);
        for (int i = 0; i < localClients; i++)
        {
            LocalClients.Start(i);
        }

        for (int i = 0; i < bankClients; i++)
        {
            Bank.Start(i);
        }

        Storage.ViewStored += Clients.OnView;
        foreach (SimWatcher watcher in _watchers)
        {
            watcher.Start(() => [.. Nodes.Where(static node => node.IsResponsive).Select(static node => node.Node!)]);
        }

        if (faultDuration > TimeSpan.Zero && randomFaults)
        {
            _faults.Start(faultDuration);
        }

        _pump.RunUntil(faultDuration);
        _faults.Heal();
        _pump.RunUntil(faultDuration + Recovery);
        Clients.IsStopped = true;
        LocalClients.IsStopped = true;
        Bank.IsStopped = true;
        RedisClients.IsStopped = true;
        CollectionClients.IsStopped = true;
        QueueClients.IsStopped = true;
        longValues.IsStopped = true;
        _pump.RunUntil(faultDuration + Recovery + Settling);

        // A late requeue can still cause a write, which the secondary applies a few milliseconds after the primary.
        for (
            int i = 0;
            i < 10 && Masters is [var one, var other] && one.Disk.State.Applied != other.Disk.State.Applied;
            i++
        )
        {
            RunFor(TimeSpan.FromMilliseconds(5));
        }

        CheckRecovered(faultDuration);
        var checks = new SimChecks(_pump, _applied, _history, _viewLog);
        checks.Run();
        ExpiryChecks = checks.ExpiryChecks;
        if (CollectionClients.IsStarted)
        {
            CheckCollections();
        }
    }

    /// <summary>Does the same with clients of the Redis protocol, and little other load.</summary>
    public void RunCommands(TimeSpan faultDuration)
    {
        for (int i = 0; i < 4; i++)
        {
            RedisClients.Start(i);
        }

        QueryClients.Start();
        Run(faultDuration, clients: 1, localClients: 0, gatewayClients: 0, bankClients: 0);
    }

    /// <summary>
    /// Runs transfers, half of the time under random faults. Two nodes are paused for longer than idempotency records
    /// live, and clients go on calling them.
    /// </summary>
    public void RunLongPauses(TimeSpan faultDuration)
    {
        Bank.CallsPausedNodes = true;
        for (int i = 0; i < 2; i++)
        {
            _pump.Schedule(TimeSpan.FromMilliseconds(_pump.Random.Next(1000, 6000)), () =>
            {
                SimScheduler paused = _pump.Pick(Nodes).Scheduler;
                paused.Pause();
                _pump.Schedule(1.5 * SimBank.Retention, paused.Resume);
            });
        }

        // Other faults often end a pause early, and each new primary keeps the records for longer.
        bool randomFaults = _pump.Random.Next(2) == 0;
        Run(faultDuration, clients: 1, localClients: 0, gatewayClients: 0, 2 * BankClientCount, randomFaults);
        Bank.CheckDoneOnce();
    }

    /// <summary>Runs load and faults while settings change. Needs <see cref="SimOptions.ChangesSettings"/>.</summary>
    public SimSettingChanges RunSettingChanges(TimeSpan faultDuration)
    {
        var changes = new SimSettingChanges(_pump, this, _settings);
        changes.Start(faultDuration);
        Run(faultDuration, localClients: 0, bankClients: 0);
        return changes;
    }

    /// <summary>Advances virtual time without starting load or faults.</summary>
    public void RunFor(TimeSpan time) => _pump.RunUntil(_pump.Elapsed + time);

    /// <summary>Calls a node and runs the simulation until it replies.</summary>
    public T Call<T>(SimNode node, Func<Node, ValueTask<T>> request) =>
        Call(node.Name, () => request(node.Node!).AsTask());

    /// <summary>Calls the host of that name and runs the simulation until it replies.</summary>
    public T Call<T>(string name, Func<Task<T>> request)
    {
        Task<T>? reply = null;
        new SimScheduler(_pump, "operator", 300).Post(() => reply = request());
        for (int i = 0; i < 300 && reply is not { IsCompleted: true }; i++)
        {
            RunFor(TimeSpan.FromMilliseconds(100));
        }

        return reply is { IsCompleted: true }
            ? reply.GetAwaiter().GetResult()
            : throw new SimulationException($"{name} does not reply");
    }

    public void Kill(SimNode node, TimeSpan backAfter)
    {
        Killed(_log, node.Name, backAfter);
        node.Kill();
        if (backAfter > TimeSpan.FromSeconds(2))
        {
            _pump.Schedule(TimeSpan.FromSeconds(2), () => RemoveIfDown(node));
        }

        _pump.Schedule(backAfter, () => StartIfDown(node));
    }

    /// <summary>Sets <see cref="SimDisk.Slowness"/> for the stores of all running nodes, and for the voters.</summary>
    public void SetSlownessOfAllDisks(TimeSpan slowness)
    {
        foreach (SimNode node in Nodes.Where(static node => node.IsUp))
        {
            node.Drive.Slowness = slowness;
        }

        (Storage as SimVoters)?.SetSaveTime(slowness);
    }

    public void StartIfDown(SimNode node)
    {
        if (!node.IsUp)
        {
            Start(node);
        }
    }

    public void Restart(SimNode node)
    {
        node.Kill();
        StartIfDown(node);
    }

    private void Start(SimNode node) =>
        node.Start(
            _settings with
            {
                IsEligible = !_ineligible.Contains(node.Name),
                RedisUrl = $"redis://{node.Name}:6379",
            },
            _registryNames
        );

    // Like the supervisor of a real node: starts a new process, which reopens the store.
    private void OnFailed(SimNode node, Exception reason)
    {
        _pump.Require(
            reason is StoreFailedException { Message: SimStore.WriteError } or StoreQuarantinedException,
            $"{node.Name} failed unexpectedly: {reason}"
        );
        Node? failed = node.Node;
        _pump.Schedule(TimeSpan.FromMilliseconds(500), () =>
        {
            if (node.Node == failed && failed is not null)
            {
                Restart(node);
            }
        });
    }

    private void CheckOnTwoDisks(SimNode primary, LogPosition commit)
    {
        if (
            !Nodes.All(static node => node.IsDiskIntact) || Nodes.Any(node => node != primary && node.HasOnDisk(commit))
        )
        {
            return;
        }

        bool promisesTwoDisks = Storage.View is { OtherInSync: true } or { Witness: not null };
        _pump.Require(!promisesTwoDisks, $"{primary.Name} commits {commit}, which no other disk has; {Storage.View}");

        // Only a restore or a forced election begins on one disk. A fault can have emptied the registry's storage.
        if (
            Nodes.Count >= VoterReport.MinToSpareOne
            && !_settings.AllowsOneDisk
            && (Storage.View ?? primary.Disk.State.View)!.Timeline == Storage.All[0].Timeline
        )
        {
            _onOneDisk.Add((primary.Disk.State.Applied, commit));
        }
    }

    /// <summary>Requires that a write which a client has just seen acknowledged has reached two disks.</summary>
    public void CheckAcknowledged(LogPosition version) =>
        _pump.Require(
            !_onOneDisk.Exists(batch => batch.Before < version && version <= batch.Last),
            $"the write {version} was acknowledged on one disk; {Storage.View}"
        );

    private void RemoveIfDown(SimNode node)
    {
        if (!node.IsUp)
        {
            _network.Membership.Remove(node.Name);
        }
    }

    private IEnumerable<MasterId> SurvivorsOf(MasterView view) =>
        view.InSyncSet.Where(master => GetNode(master.Name) is { IsUp: true } node && node.Node!.Id == master);

    private void CheckRecovered(TimeSpan faultDuration)
    {
        MasterView view = Storage.View!;
        var lastWrite = TimeSpan.FromTicks(Clients.LastAcknowledgedAt);
        string context = string.Create(CultureInfo.InvariantCulture, $"{view}, last acknowledged write at {lastWrite}");
        _pump.Require(
            lastWrite > faultDuration + Recovery - TimeSpan.FromSeconds(2),
            $"no write succeeds after the faults; {context}"
        );
        _pump.Require(
            view.OtherInSync && !view.IsSplitBrain,
            $"the cluster does not have two masters in sync; {context}"
        );
        _pump.Require(
            Nodes.All(static node =>
                node.QuarantinedStores.All(static store => store.Reason == QuarantineReason.Damaged)
            ),
            $"a node reports lost writes, but none were lost: {Nodes.SelectMany(static node => node.QuarantinedStores).FirstOrDefault()}; {context}"
        );
        SimNode[] masters = Masters;
        CheckIdempotencyRecords(
            masters[0].Disk,
            masters[1].Disk,
            static state => state.Idempotency,
            SystemKeys.IsIdempotencyRecord,
            context
        );
        CheckIdempotencyRecords(
            masters[0].Disk,
            masters[1].Disk,
            static state => state.ShortIdempotency,
            SystemKeys.IsShortIdempotencyRecord,
            context
        );
        CheckDigests(masters, context);
        foreach (string key in Clients.Keys)
        {
            Entry? stored = Stored(masters[0], key),
                other = Stored(masters[1], key),
                live = Live(stored);
            _pump.Require(Equals(live, Live(other)), $"the masters differ in {key}: {stored} and {other}; {context}");
            CheckWatchers(key, live, context);
            CheckNotLost(key, stored, context);
            foreach (SimNode node in Nodes)
            {
                // Only a hit completes at once.
                Task<ReadResult> read = node.Node!.GetAsync(key, new ReadOptions(OnlyIfCached: true)).AsTask();
                CheckCached(key, read.IsCompleted ? read.Result : null, live, context);
            }

            CheckCached(key, Gateway.Find(key).ToResult(default, MaxStaleness, Gateway.Name), live, context);
        }
    }

    // Ignores expired records: one master may have purged more of them, and may know a later expiry.
    private void CheckIdempotencyRecords(
        MemoryStore first,
        MemoryStore second,
        Func<StoreState, IdempotencyRange> rangeOf,
        Func<string, bool> isRecord,
        string context
    )
    {
        IdempotencyRange range = rangeOf(first.State),
            other = rangeOf(second.State);
        long expiredThrough = Math.Max(range.ExpiredThrough, other.ExpiredThrough);
        Entry[] records = ReadRecords(first),
            others = ReadRecords(second);
        _pump.Require(
            records.SequenceEqual(others),
            $"the masters hold different idempotency records ({records.Length} and {others.Length}), expired through {expiredThrough}, at {first.State.Applied} and {second.State.Applied}; {context}"
        );
        IdempotencyRecords.Add((records.Length, Math.Max(range.PurgedThrough, other.PurgedThrough)));

        // Does not use the scan of a full sync: a mutation in that scan must show by its effect.
        Entry[] ReadRecords(MemoryStore store)
        {
            ChangePage changes = store.ReadChangesAsync(0, int.MaxValue).AsTask().Result;
            Entry[] all = [.. changes.Entries.Where(entry => isRecord(entry.Key))];
            long counted = rangeOf(store.State).Count;
            _pump.Require(
                all.Length == counted,
                $"a master holds {all.Length} idempotency records, but counts {counted}; {context}"
            );
            return [.. all.Where(record => record.Version.Sequence > expiredThrough)];
        }
    }

    private void CheckWatchers(string key, Entry? stored, string context)
    {
        bool expires = _history.ExpiringKeys.Contains(key);
        for (int i = 0; i < _watchers.Length; i++)
        {
            SimWatcher watcher = _watchers[i];
            _pump.Require(
                watcher.AgreesOn(key, stored, expires),
                $"watcher {i} at {watcher.Position} has {watcher.Find(key)}, the masters have {stored}; {context}"
            );
        }
    }

    // Checks only writes of the current timeline.
    private void CheckNotLost(string key, Entry? stored, string context)
    {
        LogPosition version = _history.NewestVersion(key, _viewLog.Current);
        if (version == LogPosition.Zero)
        {
            return;
        }

        // The tombstone of a deleted key may have been purged.
        Entry newest = _history.Writes[key].Find(write => write.Entry.Version == version)!.Entry;
        bool isKept = stored is null
            ? _applied.EntriesOf(key).Exists(entry => entry.IsTombstone && entry.Version >= newest.Version)
            : stored.Version > newest.Version
                || (stored.Version == newest.Version && stored.Value.AsSpan().SequenceEqual(newest.Value));
        _pump.Require(
            isKept,
            $"the acknowledged write {newest} is lost, the masters have {stored?.ToString() ?? "nothing"}; {context}"
        );
    }

    // Every stale cached entry or absence must be dropped by now. Otherwise it would be served forever.
    private void CheckCached(string key, ReadResult? hit, Entry? stored, string context) =>
        _pump.Require(
            hit is null || Equals(hit.Value.Entry, stored),
            $"{hit?.Node} serves {hit?.Entry?.ToString() ?? "an absence"} for {key}, the masters have {stored}; {context}"
        );

    [LoggerMessage(1, LogLevel.Information, "Killed {Node} for {Time}")]
    private static partial void Killed(ILogger log, string node, TimeSpan time);

    private static Entry? Stored(SimNode node, string key) => node.Disk.ReadAsync(key).AsTask().Result;

    private static Entry? Live(Entry? entry) => entry is { IsTombstone: false } ? entry : null;
}
