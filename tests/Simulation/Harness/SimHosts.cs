using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Registry;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging;

namespace Diststore.Simulation.Harness;

/// <summary>The machine of a node. Processes come and go; the disk remains.</summary>
internal sealed class SimNode(
    Pump pump,
    string name,
    int number,
    SimNetwork network,
    AppliedLog applied,
    SimViewLog viewLog,
    ILoggerFactory logs
) : SimHost(pump, name, number)
{
    private bool _hasLostData;
    private SimDisk? _disk;
    private SimStore? _store;
    private SimClock? _clock;
    private readonly SimQuarantine _quarantine = new(pump, applied);

    public Node? Node => Service as Node;

    /// <summary>The endpoint for gateways. The next process tells it to the membership.</summary>
    public string Endpoint { get; set; } = name;

    /// <summary>Changes the replies to the polls of gateways.</summary>
    public Func<MemberList, MemberList> ChangeMemberList { get; set; } = static list => list;

    /// <summary>Raised when the process ends.</summary>
    public event Action? Killed;

    /// <summary>The keys that the current process has refreshed.</summary>
    public long Refreshes => Node?.RefreshQueue.Refreshes ?? 0;

    public bool IsUp => Service is not null;

    /// <summary>The clock of the current process.</summary>
    public SimClock Clock => _clock!;

    /// <summary>The engine of the next incarnations.</summary>
    public ICommandEngine? Commands { get; set; }

    /// <summary>The cluster-wide settings as this host knows them; null if they never change.</summary>
    public FakeNodeConfiguration? Configuration { get; init; }

    public SimCommandThread CommandThread { get; private set; } = null!;

    /// <inheritdoc cref="SimOptions.MaxDrift"/>
    public double MaxDrift { get; init; } = SimClock.MaxDrift;

    /// <summary>True if the process runs and is not paused.</summary>
    public bool IsResponsive => IsUp && !Scheduler.IsPaused;

    /// <summary>Counts the stores of this node. A new store lacks the local-only entries of the previous one.</summary>
    public int StoreGeneration { get; private set; }

    /// <summary>The stores that this node has set aside.</summary>
    public IReadOnlyList<QuarantinedStore> QuarantinedStores => _quarantine.All;

    /// <summary>The disk itself.</summary>
    public SimDisk Drive => _disk!;

    /// <summary>The content of the disk.</summary>
    public MemoryStore Disk => _disk!.Content;

    /// <summary>True if the store has failed a write and accepts no more.</summary>
    public bool HasFailed => _store!.HasFailed;

    /// <summary>The reason why the last process could not join, or <see langword="null"/>.</summary>
    public string? JoinRefusal { get; private set; }

    /// <summary>Called once for each process that fails, with the reason.</summary>
    public Action<SimNode, Exception>? Failed { get; set; }

    /// <summary>Called when this node commits the log through a position, as the primary.</summary>
    public Action<SimNode, LogPosition>? Committing { get; init; }

    /// <summary>Eligible nodes count as these voters, although the simulation runs those on hosts of their own.</summary>
    public required VoterReport Voters { get; init; }

    /// <summary>The names of all nodes.</summary>
    public required string[] Names { get; init; }

    /// <summary>True if the node counts as a voter although it is not eligible.</summary>
    public bool IsSmallVoter { get; init; }

    /// <summary>True if the node has had only one disk, and that has kept all that it has confirmed.</summary>
    public bool IsDiskIntact => _disk is not null && StoreGeneration == 1 && !HasRolledBack && !_hasLostData;

    public void Start(NodeSettings settings, IReadOnlyList<string> registries)
    {
        Scheduler = new SimScheduler(Pump, Name, Number);
        _clock = SimClock.Drifting(Pump, Scheduler, MaxDrift);
        _clock.WallError = viewLog.Time.ErrorAtStart(this) ?? _clock.WallError;

        if (_disk?.Marked is { } marked)
        {
            _quarantine.All.Add(marked);
            _disk = null;
        }

        if (_quarantine.Repaired is { } repaired)
        {
            (_disk, _quarantine.Repaired) = (repaired, null);
            StoreGeneration++;
        }

        if (_disk is null)
        {
            _disk = new SimDisk(Pump, RandomIds.Create(Pump.Random), applied);
            StoreGeneration++;
        }

        _store = new SimStore(_disk, Pump, _clock)
        {
            TimelineStarted = viewLog.OnTimelineStarted,
            Appending = OnAppending,
            Applying = OnApplying,
            Stores = _quarantine,
        };
        SimClock clock = _clock;
        CommandThread = new SimCommandThread(Pump, clock, maxShortDelayMilliseconds: 3);
        var services = new HostServices
        {
            Configuration = Configuration,
            Commands = Commands,
            CommandThread = CommandThread,
            Voters = () => settings.IsEligible || IsSmallVoter ? Voters : VoterReport.None,
            Down = () =>
                [
                    .. Names
                        .Except(network.Membership.KnownTo(Name).Names)
                        .Select(static name => new DownNode(name, default)),
                ],

            // The delay lets several batches be applied while a query holds its snapshot.
            NewQueryThread = () => new SimCommandThread(Pump, clock, maxShortDelayMilliseconds: 60),
        };
        var node = new Node(
            settings with
            {
                Name = Name,
            },
            _store,
            new SimTransport(network, this, registries),
            Scheduler,
            _clock,
            new Random(Pump.Random.Next()),
            logs.CreateLogger<Node>(),
            services: services
        );
        node.Failed += e => Failed?.Invoke(this, e);
        Service = node;
        network.Membership.Join(Name, Endpoint);
        Scheduler.Post(() => JoinAsync(node));
    }

    // Joins and starts as a silo does. If the node is killed meanwhile, it never starts.
    private async Task JoinAsync(Node node)
    {
        try
        {
            JoinRefusal = await node.JoinAsync();
        }
        catch (OperationCanceledException)
        {
            // The node stopped or failed before it had joined.
            return;
        }

        if (JoinRefusal is null)
        {
            node.Start();
        }
    }

    public void Kill()
    {
        KillProcess();
        _disk!.Crash();
    }

    /// <summary>Ends the process, but not the machine. All writes that reached the operating system survive.</summary>
    public void KillProcess()
    {
        Scheduler.Kill();
        Service = null;
        Killed?.Invoke();
    }

    /// <summary>Loses the disk. The next process starts with an empty store.</summary>
    public void LoseDisk() => _disk = null;

    /// <summary>Gives the next process a disk that was thought lost.</summary>
    public void ReturnDisk(SimDisk disk)
    {
        _disk = disk;
        StoreGeneration++;
    }

    /// <summary>Deletes the file with the witness's log. The node must be down.</summary>
    public void LoseWitnessLog()
    {
        _hasLostData = true;
        _disk!.Execute(static store => ((MemoryWitnessLog)store.WitnessLog).Damage(), synced: true, Clock.GetUtcNow());
    }

    /// <summary>Returns whether the store or the witness's log has the batch that ends there.</summary>
    public bool HasOnDisk(LogPosition last) =>
        Disk.State.EpochsWithPending.Contains(last, Disk.State.Last)
        || ((MemoryWitnessLog)Disk.WitnessLog).Contains(last);

    /// <summary>The number of operations that the disk has executed.</summary>
    public int DiskLength => _disk!.Length;

    /// <inheritdoc cref="SimDisk.PickState"/>
    public int? PickDiskState(LogPosition before) => _disk!.PickState(before);

    /// <summary>Returns the disk to an earlier state, without an error. The node must be down.</summary>
    /// <param name="length">The <see cref="DiskLength"/> of that state.</param>
    public void RollBackDisk(int length)
    {
        _disk!.RollBack(length);
        HasRolledBack = true;
    }

    /// <summary>True if a disk of this node was rolled back.</summary>
    public bool HasRolledBack { get; private set; }

    /// <summary>Loses or changes a part of the data, without an error. Only a scrub can find that.</summary>
    public void CorruptDisk(Func<string, bool> mayHit) => _disk!.Corrupt(mayHit);

    /// <summary>
    /// Damages the disk, so that it cannot be read as a whole. The next process finds that, keeps it, and starts with
    /// an empty one.
    /// </summary>
    /// <param name="unreadable">The keys that cannot be read any more.</param>
    /// <param name="opens">False if not even the id and the state can be read without a repair.</param>
    public void DamageDisk(IReadOnlySet<string> unreadable, bool opens = true)
    {
        _quarantine.AddDamaged(Disk, unreadable, opens);
        _disk = null;
    }

    /// <summary>Replaces the disk with a restored backup. The next process starts with it.</summary>
    public void Restore(SimBackup backup)
    {
        _disk = new SimDisk(Pump, RandomIds.Create(Pump.Random), applied, backup);
        StoreGeneration++;
    }

    /// <summary>Assigns the data to a new cluster, as an operator can while the node is stopped.</summary>
    public void StartNewCluster()
    {
        Guid cluster = RandomIds.Create(Pump.Random);
        _disk!.Execute(
            store => _ = store.ForgetViewAsync(long.MaxValue, cluster).AsTask(),
            synced: true,
            _clock!.GetUtcNow()
        );
    }

    public void SetWriteErrorRate(double rate) => _store!.WriteErrorRate = rate;

    public void JumpWallClock(TimeSpan by) => _clock!.WallError += by;

    private void OnApplying(LogPosition commit)
    {
        if (Node is { Role: NodeRole.Primary })
        {
            Committing?.Invoke(this, commit);
        }
    }

    private void OnAppending(Batch batch)
    {
        if (Node is { Role: NodeRole.Primary } primary)
        {
            viewLog.Time.OnOrdered(primary, _clock!, batch);
        }
    }
}

/// <summary>One of two registry activations that share a storage.</summary>
internal sealed class SimRegistry : SimHost
{
    private readonly SimNetwork _network;
    private readonly SimViewStorage _storage;
    private readonly ILoggerFactory _logs;

    /// <summary>Called after each round that refused a store as the primary because it is older.</summary>
    public Action<OlderStore>? Refused { get; set; }

    /// <summary>The cluster-wide settings as this host knows them; null if they never change.</summary>
    public FakeNodeConfiguration? Configuration { get; init; }

    /// <summary>
    /// False if the nodes do not stand for the voters. Those run on hosts of their own, so a lone node may go on at
    /// once.
    /// </summary>
    public bool WaitsForVoters { get; init; }

    /// <inheritdoc cref="SimOptions.AllowsOneDisk"/>
    public bool AllowsOneDisk { get; init; }

    public SimRegistry(
        Pump pump,
        string name,
        int number,
        SimNetwork network,
        SimViewStorage storage,
        ILoggerFactory logs
    )
        : base(pump, name, number)
    {
        (_network, _storage, _logs) = (network, storage, logs);
        Start();
    }

    /// <summary>Replaces the activation. The new one knows only the stored view.</summary>
    public void Restart()
    {
        Scheduler.Kill();
        Scheduler = new SimScheduler(Pump, Name, Number);
        Start();
    }

    /// <summary>Starts a new activation on a node. From now on the registry moves as the grain does.</summary>
    public void MoveTo(string node)
    {
        _network.Place(Name, node);
        Restart();
    }

    private void MoveIfMisplaced(MasterRegistry registry)
    {
        string current = _network.MachineOf(Name);
        if (_network.HostAt(current) is not SimNode host)
        {
            return;
        }

        string chosen = registry.ChooseNode(current, host.Node?.KnownView);
        if (chosen != current)
        {
            Pump.Schedule(TimeSpan.Zero, () => MoveTo(chosen));
        }
    }

    private void Start()
    {
        var clock = new SimClock(Pump, Scheduler, 1, TimeSpan.Zero);
        RegistrySettings settings = WaitsForVoters ? new() : new() { MaxWaitForVoters = TimeSpan.Zero };
        var registry = new MasterRegistry(
            _storage.For(this, clock),
            new SimTransport(_network, this, [Name]),
            clock,
            new Random(Pump.Random.Next()),
            _logs.CreateLogger<MasterRegistry>(),
            () => settings with { MinInSync = Configuration?.Settings.MinInSync ?? 1, AllowsOneDisk = AllowsOneDisk }
        );
        Service = registry;
        Scheduler.Post(() => TickAsync(registry, clock));
    }

    private async Task TickAsync(MasterRegistry registry, TimeProvider clock)
    {
        while (true)
        {
            try
            {
                await registry.TickAsync();
                if ((await registry.CheckStorageAsync()).OlderStore is { } older)
                {
                    Refused?.Invoke(older);
                }

                MoveIfMisplaced(registry);
            }
            catch (StorageDownException)
            {
                // The next tick tries again.
            }

            await Task.Delay(registry.NextTickPause(), clock);
        }
    }
}

/// <summary>The registry's storage is unavailable.</summary>
internal sealed class StorageDownException() : Exception("the storage is down");
