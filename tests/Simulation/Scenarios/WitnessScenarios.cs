using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>
/// A cluster of three, four or five loses a master, and then something else. Only two nodes are eligible, so a third one
/// stays the witness until the master returns. Each scenario ends with a check of all acknowledged writes.
/// </summary>
internal sealed class WitnessScenarios
{
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan Never = TimeSpan.FromHours(1);

    private readonly SimCluster _cluster;
    private readonly Random _random;
    private readonly List<string> _acknowledged = [];

    public WitnessScenarios(
        int seed,
        int nodes = 3,
        bool allowsOneDisk = false,
        bool hasSpareMaster = false,
        bool hasHistory = false
    )
    {
        _random = new Random(seed);
        _cluster = new SimCluster(
            seed,
            new SimOptions
            {
                Nodes = nodes,
                SmallVoters =
                [
                    .. Enumerable.Range(2, nodes - 2).Select(static i => $"node-{i}").SkipLast(hasSpareMaster ? 1 : 0),
                ],
                AreClocksRight = true,
                AllowsOneDisk = allowsOneDisk,
                HasHistory = hasHistory,
            }
        );
        Write(keys: 3);
        AwaitTwoMasters();
    }

    public static IReadOnlyDictionary<string, Action<WitnessScenarios>> All { get; } =
        new Dictionary<string, Action<WitnessScenarios>>
        {
            ["DiskLostDuringRestart"] = static run => run.LoseDiskDuringRestarts(),
            ["DiskLostDuringReturn"] = static run => run.LoseDiskDuringReturn(),
            ["DiskLostRightAfterMaster"] = static run => run.LoseDiskRightAfterMaster(),
            ["DiskFails"] = static run => run.BreakDisk(static node => node.SetWriteErrorRate(1)),
            ["DiskHangs"] = static run => run.BreakDisk(static node => node.Drive.Slowness = TimeSpan.MaxValue),
            ["AllStop"] = static run => run.StopAllAndStartTwo(),
            ["PrimaryIsCutOff"] = static run => run.CutOffPrimary(),
            ["PrimaryReturns"] = static run => run.ReturnDuringRecovery(),
            ["LogIsMissing"] = static run => run.LoseLog(static witness => witness.LoseWitnessLog()),
            ["WitnessLosesDisk"] = static run => run.LoseLog(static witness => witness.LoseDisk()),
            ["WitnessIsFull"] = static run => run.FillDiskOfWitness(),
            ["WitnessIsFullOnOneDisk"] = static run => run.FillDiskOfWitnessAndGoOn(),
            ["WitnessIsSmall"] = static run => run.KeepHistoriesWithSmallWitness(),
            ["WitnessRestarts"] = static run => run.RestartWitness(),
            ["WitnessIsReplaced"] = static run => run.LoseWitnessAndRestartPrimary(),
            ["FormerReturnsEmpty"] = static run => run.ReturnEmpty(),
            ["MastersStartAlone"] = static run => run.StartWithoutWitness(),
            ["WitnessIsCutOff"] = static run => run.CutOffWitness(),
            ["ForcedElection"] = static run => run.ForceElectionDuringRecovery(),
        };

    private MasterView View => _cluster.Storage.View!;

    private SimNode Primary => _cluster.GetNode(View.Primary.Name);

    private SimNode Third => _cluster.Nodes[2];

    private SimNode Witness => _cluster.GetNode(View.Witness!.Node.Name);

    public static void Run(string name, int seed) =>
        All[name]
            (
                name switch
                {
                    "WitnessIsFullOnOneDisk" => new WitnessScenarios(seed, allowsOneDisk: true),
                    "WitnessRestarts" or "WitnessIsFull" => new WitnessScenarios(seed, nodes: 3 + (seed % 3)),
                    "WitnessIsReplaced" => new WitnessScenarios(seed, nodes: 4 + (seed % 2), hasSpareMaster: true),
                    "WitnessIsSmall" => new WitnessScenarios(seed, hasHistory: true),
                    _ => new WitnessScenarios(seed),
                }
            );

    // Each master restarts once. The second round shows that the witness begins a new log.
    private void LoseDiskDuringRestarts()
    {
        foreach (int index in Shuffled([0, 1]))
        {
            SimNode away = _cluster.Masters[index];
            Stop(away);
            Write(keys: 20);
            SimNode lost = Primary;
            ListResult page = _cluster.Call(lost, static node => node.ListAsync(ListQuery.OfTotals)).Value!;
            Require(page.Totals!.Disks == 2, "writes are not on two disks");
            LoseDisk(lost);
            _cluster.StartIfDown(away);
            Write(keys: 2);
            _cluster.StartIfDown(lost);
            AwaitTwoMasters();
            Write(keys: 5);
        }

        CheckAcknowledged();
    }

    private void LoseDiskDuringReturn()
    {
        SimNode away = TakeSecondaryAway();
        Write(keys: 60);
        _cluster.StartIfDown(away);
        Await("the former master catches up", () => away.Disk.State.Entries > 10);
        LoseDisk(Primary);
        CheckAcknowledged();
    }

    // The secondary has the last write only as a pending batch, and the witness's log begins after it.
    private void LoseDiskRightAfterMaster()
    {
        SimNode away = _cluster.Masters[1];
        Write(keys: 1, then: () => _cluster.Kill(away, Never));
        Await("there is a witness", () => View.Witness is not null);
        _cluster.RunFor(TimeSpan.FromMilliseconds(_random.Next(100)));
        LoseDisk(Primary);
        _cluster.StartIfDown(away);
        CheckAcknowledged();
    }

    private void BreakDisk(Action<SimNode> breakDisk)
    {
        SimNode away = TakeSecondaryAway();
        SimNode broken = Primary;
        breakDisk(broken);
        _cluster.Call(broken, static node => node.WriteAsync(new Write("unknown", [1])));
        _cluster.RunFor(Settling);
        _cluster.StartIfDown(away);
        Await("the former master takes over", () => Primary == away);
        CheckAcknowledged();
    }

    private void StopAllAndStartTwo()
    {
        bool isAtOnce = _random.Next(3) == 0;
        List<Task> stops = [];
        foreach (SimNode node in Shuffled([.. _cluster.Nodes]))
        {
            stops.Add(BeginStop(node));
            if (!isAtOnce)
            {
                Await($"{node.Name} stops", () => !node.IsUp);
                _cluster.RunFor(Settling);
                TryWrite();
            }
        }

        Await("all stop", () => stops.TrueForAll(static stop => stop.IsCompleted));
        Array.ForEach([.. _cluster.Registries], static registry => registry.Restart());
        _cluster.Storage.IsDown = false;
        Array.ForEach(Shuffled([.. _cluster.Nodes])[..2], _cluster.StartIfDown);
        CheckAcknowledged();
    }

    // The primary reaches the witness until the recovery begins, and perhaps longer. So it holds a read lease.
    private void CutOffPrimary()
    {
        SimNode away = TakeSecondaryAway();
        SimNode deposed = Primary;
        _cluster.Network.Separate(deposed.Name, [away.Name, .. SimCluster.RegistryNames]);
        _cluster.StartIfDown(away);
        bool keepsWitness = _random.Next(2) == 0;
        _cluster.Network.RejectsCalls = _random.Next(2) == 0; // otherwise each ping's timeout outlasts the lease
        _cluster.Storage.ViewStored += view =>
        {
            if (view.IsRecovering && !keepsWitness)
            {
                _cluster.Network.Separate(deposed.Name, [Third.Name]);
            }
        };
        _cluster.Call(deposed.Name, async () =>
        {
            Task writing = WriteUntilReplacedAsync(deposed);
            for (int i = 0; i < 15_000 && away.Node!.Role != NodeRole.Primary; i++)
            {
                if (i % 20 == 0)
                {
                    _ = deposed.Node!.GetAsync("new", new ReadOptions(IsStrong: true)).AsTask(); // renews the lease
                }

                await Task.Delay(TimeSpan.FromMilliseconds(1), away.Clock);
            }

            WriteResult result = await away.Node!.WriteAsync(new Write("new", [1]));
            ReadResult read = await deposed.Node!.GetAsync("new", new ReadOptions(IsStrong: true));
            Require(!result.IsAcknowledged || read.Outcome != ReadOutcome.NotFound, "a strong read was stale");
            await writing;
            return true;
        });
        Require(Primary == away, "the former master has not taken over");
        _cluster.Network.HealLinks();
        CheckAcknowledged();
    }

    // Only the witness has the last batch. The former master replays it, but the primary returns, and goes on without
    // it.
    private void ReturnDuringRecovery()
    {
        SimNode away = TakeSecondaryAway();
        SimNode lost = Primary;
        lost.Drive.Slowness = TimeSpan.MaxValue;
        _cluster.Call(lost, static node => node.WriteAsync(new Write("unknown", [1])));
        _cluster.Kill(lost, Never);
        _cluster.StartIfDown(away);
        Await("the former master has the last batch", () => away.Disk.State.Last > lost.Disk.State.Last);
        _cluster.Network.Separate(away.Name, SimCluster.RegistryNames);
        _cluster.RunFor(Settling);
        _cluster.StartIfDown(lost);
        Write(keys: 3);
        _cluster.Network.HealLinks();
        AwaitTwoMasters();
        CheckAcknowledged();
    }

    // No registry has seen the last write, so only the witness can tell that its log is gone.
    private void LoseLog(Action<SimNode> lose)
    {
        SimNode away = _cluster.Masters[1];
        Stop(away);
        SimNode primary = Primary;
        Write(keys: 1, then: () => Array.ForEach([primary, Third], node => _cluster.Kill(node, Never)));
        Array.ForEach([.. _cluster.Registries], static registry => registry.Restart());
        lose(Third);
        Array.ForEach([away, Third], _cluster.StartIfDown);
        _cluster.RunFor(3 * Settling);
        Require(Primary == primary, "the former master has taken over without the log");

        _cluster.StartIfDown(primary);
        AwaitTwoMasters();
        CheckAcknowledged();
    }

    // The witness stops in order. The primary's disk is lost after the witness is back.
    private void RestartWitness()
    {
        SimNode away = TakeSecondaryAway();
        SimNode witness = Witness;
        Stop(witness);
        RequireWritesWait($"the witness {witness.Name}", serves: !_cluster.Storage.IsDown);

        _cluster.StartIfDown(witness);
        _cluster.Storage.IsDown = false;
        Write(keys: 3);
        LoseDisk(Primary);
        _cluster.StartIfDown(away);
        CheckAcknowledged();
    }

    // The restarted primary has a pending batch, so it is not ready until a new secondary has that too.
    private void LoseWitnessAndRestartPrimary()
    {
        SimNode spare = _cluster.Nodes[^1];
        _cluster.Kill(spare, Never);
        _cluster.RunFor(Settling);
        TakeSecondaryAway();
        _cluster.Kill(Witness, Never);
        Require(!TryWrite(), "a write was acknowledged without the witness");
        _cluster.Restart(Primary);
        _cluster.RunFor(Settling);

        _cluster.StartIfDown(spare);
        AwaitTwoMasters();
        CheckAcknowledged();
    }

    private void ReturnEmpty()
    {
        SimNode away = TakeSecondaryAway();
        Write(keys: 60);
        away.LoseDisk();
        _cluster.StartIfDown(away);
        _cluster.Storage.ViewStored += view => Require(view.Partner is not null, "the witness has left too early");
        AwaitTwoMasters();
        CheckAcknowledged();
    }

    private void StartWithoutWitness()
    {
        SimNode away = _cluster.Masters[1];
        _cluster.Kill(Third, Never);
        _cluster.RunFor(Settling);
        _cluster.Kill(away, Never);
        Await("the primary is alone", () => !TryWrite() && View.Partner is null, 3 * Limit);
        RequireWritesWait("another node with Masters:Eligible=true");

        _cluster.StartIfDown(away);
        CheckAcknowledged();
    }

    private void FillDiskOfWitness()
    {
        SimNode away = TakeSecondaryAway();
        Witness.Drive.RoomBytes = 0;
        TryWrite();
        RequireWritesWait($"the witness {Witness.Name} is full");

        Witness.Drive.RoomBytes = null;
        Write(keys: 3);
        LoseDisk(Primary);
        _cluster.StartIfDown(away);
        CheckAcknowledged();
    }

    private void KeepHistoriesWithSmallWitness()
    {
        string[] earlier = [.. _acknowledged];
        Third.Drive.RoomBytes = SimDisk.ReserveBytes + 1;
        TakeSecondaryAway();
        foreach (string key in earlier)
        {
            string record = HistoryIndex.Decode(key, bytes: null).RecordKeyOf(0);
            Require(
                Primary.Disk.TryRead(record, out var entry) && entry?.Value is not null,
                $"{key} has lost its history"
            );
        }
    }

    private void RequireWritesWait(string awaited, bool serves = true)
    {
        Require(!TryWrite(), "a write was acknowledged on one disk");
        _cluster.RunFor(Settling);
        WriteResult refused = _cluster.Call(Primary, static node => node.WriteAsync(new Write("refused", [1])));
        Require(
            refused.Outcome == WriteOutcome.Unavailable && refused.Detail!.Contains(awaited),
            $"a write got {refused}"
        );
        ReadResult read = _cluster.Call(Primary, node =>
            node.GetAsync(_acknowledged[^1], new ReadOptions(IsStrong: true))
        );
        Require(read.Outcome == ReadOutcome.Found || !serves, $"a strong read got {read}");
    }

    private void FillDiskOfWitnessAndGoOn()
    {
        SimNode away = TakeSecondaryAway();
        MasterId witness = Third.Node!.Id;
        Third.Drive.RoomBytes = 0;
        Write(keys: 3);
        _cluster.RunFor(Settling);
        Require(View.Witness is null, "the full witness has not been dropped");
        Require(Third.Disk.WitnessLog.State.Bytes == 0, "the log of a dropped witness takes room");
        Require(Third.Node!.Id == witness, "the full witness has restarted");

        _cluster.StartIfDown(away);
        AwaitTwoMasters();
        CheckAcknowledged();
    }

    // One master cannot reach the witness. Either way, the cluster gets its second master back.
    private void CutOffWitness()
    {
        SimNode away = TakeSecondaryAway();
        _cluster.Network.Separate(Third.Name, [_random.Next(2) == 0 ? away.Name : Primary.Name]);
        TryWrite();
        _cluster.StartIfDown(away);
        AwaitTwoMasters();
        CheckAcknowledged();
    }

    private void ForceElectionDuringRecovery()
    {
        SimNode away = TakeSecondaryAway();
        LoseDisk(Primary);
        _cluster.Network.Separate(away.Name, [Third.Name]);
        _cluster.StartIfDown(away);
        Await("the recovery begins", () => View.IsRecovering);

        RoleResult forced = _cluster.Call(away, node =>
            node.Admin.ForceElectionAsync(away.Name, acceptsDataLoss: true)
        );
        Require(forced.Refusal?.Code == RefusalCode.NotAllowed, $"the election was not refused: {forced}");
        _cluster.Network.HealLinks();
        CheckAcknowledged();
    }

    private SimNode TakeSecondaryAway()
    {
        SimNode away = _cluster.Masters[1];
        _cluster.Kill(away, Never);
        Write(keys: 5);
        Require(View.Witness is not null, "there is no witness");
        return away;
    }

    private void LoseDisk(SimNode node)
    {
        _cluster.Kill(node, Never);
        node.LoseDisk();
    }

    private void Stop(SimNode node)
    {
        _ = BeginStop(node);
        Await($"{node.Name} stops", () => !node.IsUp);
        _cluster.RunFor(Settling);
    }

    private Task BeginStop(SimNode node)
    {
        var stopped = new TaskCompletionSource();
        node.Scheduler.Post(async () =>
        {
            await node.Node!.StopAsync();
            stopped.SetResult();
            _cluster.Kill(node, Never);
            _cluster.Storage.IsDown = _cluster.Nodes.Count(static other => other.IsUp) < 2; // the nodes are the voters
        });
        return stopped.Task;
    }

    // Writes new keys. The action runs at the moment at which the last one is acknowledged.
    private void Write(int keys, Action? then = null)
    {
        for (int i = 1; i <= keys; i++)
        {
            Action? afterwards = i == keys ? then : null;
            Await("a write is acknowledged", () => TryWrite(afterwards));
        }
    }

    private bool TryWrite(Action? then = null)
    {
        SimNode? node = _cluster
            .Nodes.Where(static node => node.IsResponsive)
            .MaxBy(node => node.Name == _cluster.Storage.View?.Primary.Name);
        return node is not null && _cluster.Call(node.Name, () => TryWriteAsync(node.Node!, then));
    }

    private async Task<bool> TryWriteAsync(Node node, Action? then = null)
    {
        string key = $"key-{_random.Next()}";
        List<Write> writes = [new(key, new byte[512])];
        if (_acknowledged is [.., var last])
        {
            // The batch has a patch, whose base may be in an earlier part of the witness's log or only in a store.
            writes.Add(new Write(last, Value: null, TimeToLive: TimeSpan.FromDays(1000), Kind: WriteKind.Touch));
        }

        WriteResult result = await node.WriteAsync(new Transaction([.. writes], Conditions: []));
        if (!result.IsAcknowledged)
        {
            return false;
        }

        _cluster.CheckAcknowledged(result.Version);

        _acknowledged.Add(key);
        then?.Invoke();
        return true;
    }

    private async Task WriteUntilReplacedAsync(SimNode node)
    {
        // Only the replay of a short log ends while the read lease lasts.
        var pause = TimeSpan.FromMilliseconds(_random.Next(2) == 0 ? 10 : 1000);
        for (int i = 0; i < 1000 && await TryWriteAsync(node.Node!); i++)
        {
            await Task.Delay(pause, node.Clock);
        }
    }

    private void CheckAcknowledged()
    {
        Write(keys: 1);
        string? lost = _acknowledged.Find(key => Primary.Disk.ReadAsync(key).AsTask().Result is null);
        Require(lost is null, $"the acknowledged write of {lost} is lost");
    }

    private void AwaitTwoMasters()
    {
        Await("two masters are in sync", () => View.OtherInSync);
        _cluster.RunFor(Settling);
        Require(!Third.IsUp || Third.Disk.WitnessLog.State.Bytes == 0, "the log of the former witness takes room");
    }

    private void Await(string what, Func<bool> condition, TimeSpan? limit = null)
    {
        TimeSpan deadline = _cluster.Elapsed + (limit ?? Limit);
        while (!condition())
        {
            Require(_cluster.Elapsed < deadline, $"not within {limit ?? Limit}: {what}");
            _cluster.RunFor(TimeSpan.FromMilliseconds(0.5));
        }
    }

    private T[] Shuffled<T>(T[] items)
    {
        _random.Shuffle(items);
        return items;
    }

    private void Require(bool condition, string problem) =>
        _cluster.Require(condition, $"{problem}; {_cluster.Storage.View}");
}
