using Diststore.Cluster.Paxos;
using Diststore.Core.Model;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>
/// Three voters whose disks are slow, hung or lost, or of which one is frozen, and a fourth machine that is not a
/// voter. No message is lost, so each read and each change must succeed.
/// </summary>
internal sealed class SickVoters
{
    private static readonly string[] Voters = ["a", "b", "c"];
    private static readonly TimeSpan SettleTime = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Deadline = TimeSpan.FromMinutes(10);

    private readonly Pump _pump;
    private readonly VoterTimeouts _timeouts;
    private readonly SimVoter _a;
    private readonly SimVoter _b;
    private readonly SimVoter _c;
    private readonly SimVoter _nonVoter;
    private readonly Dictionary<SimVoter, MetadataClient> _clients = [];

    public SickVoters(int seed, VoterTimeouts? timeouts = null)
    {
        _pump = new Pump(seed);
        _timeouts = timeouts ?? VoterTimeouts.Default;
        var network = new SimNetwork(_pump);
        var logs = TraceLog.Open($"sick-voters-{seed}", () => _pump.Elapsed);
        _a = Start("a");
        _b = Start("b");
        _c = Start("c");
        _nonVoter = Start("d");
        _pump.RunUntil(SettleTime);

        SimVoter Start(string name)
        {
            var machine = new SimVoter(_pump, name, _clients.Count, network, Voters, logs) { Timeouts = _timeouts };
            network.Add(machine);
            machine.Start();
            _clients[machine] = new MetadataClient(machine, static () => Voters, machine.Clock)
            {
                Timeouts = _timeouts,
                OwnAddress = name,
            };
            return machine;
        }
    }

    /// <summary>
    /// One voter is dead, and the other disks are slow. The view changes, while all machines read, and another proposer
    /// changes the membership. Returns the time of each change of the view, with the read before it.
    /// </summary>
    public List<TimeSpan> RunSlowDisksWithRival()
    {
        SlowDownDisks();
        _a.Kill();
        foreach ((SimVoter machine, MetadataClient client) in _clients)
        {
            Repeat(machine, _timeouts.ReplyTimeout / 4, client.GetAsync);
        }

        Repeat(_c, 3 * _timeouts.ReplyTimeout, () => ReadAndChangeAsync(_c, DocumentKind.Membership));
        SimVoter registry = _pump.Pick([_b, _nonVoter]);
        var times = new List<TimeSpan>();
        for (int i = 0; i < 10; i++)
        {
            _pump.RunUntil(_pump.Elapsed + _pump.Exponential(3 * _timeouts.ReplyTimeout));
            times.Add(Run(registry, () => ReadAndChangeAsync(registry, DocumentKind.View)));
        }

        return times;
    }

    /// <summary>A change on slow disks needs one ballot, and reads add no write to those of the change.</summary>
    public void RunOneSlowChange()
    {
        Run(_nonVoter, () => ReadAndChangeAsync(_nonVoter, DocumentKind.View));
        _pump.RunUntil(_pump.Elapsed + SettleTime);
        VoterState before = _b.Disk!;
        SlowDownDisks();
        Repeat(_b, _timeouts.ReplyTimeout / 10, async () =>
        {
            VoterReply reply = await _b.Voter!.ReadAcceptedAsync(before.Id);
            _pump.Require(reply.IsGranted, "a read was refused");
        });
        Run(_nonVoter, () => ReadAndChangeAsync(_nonVoter, DocumentKind.View));
        _pump.RunUntil(_pump.Elapsed + SettleTime);

        long ballots = _b.Disk!.Promised.Number - before.Promised.Number;
        _pump.Require(ballots == 1, $"one change took {ballots} ballots");
        long writes = _b.Disk.WriteCount - before.WriteCount;
        _pump.Require(writes == 3, $"a promise, a value and the write counts took {writes} writes");
    }

    /// <summary>A read that times out at all voters, behind their slow fsyncs, begins no ballot.</summary>
    public void RunReadBehindSlowFsyncs()
    {
        var ballot = new Ballot(_a.Disk!.Promised.Number + 100, RandomIds.Create(_pump.Random));
        foreach (SimVoter machine in new[] { _a, _b, _c })
        {
            machine.SaveTime = 1.2 * _timeouts.Call;
            machine.Scheduler.Post(() => machine.Voter!.PrepareAsync(machine.Disk!.Id, ballot));
        }

        _pump.RunUntil(_pump.Elapsed + (_timeouts.Call / 10));
        Run(_a, () => _a.Voter!.GetAsync());

        _pump.Require(_b.Disk!.Promised == ballot, "a read has undone the promises of a change");
    }

    /// <summary>The first voter of the list freezes, or its disk hangs. No client waits for a timeout.</summary>
    public void RunSilentVoter(bool hasHungDisk)
    {
        MetadataValue value = null!;
        Run(_nonVoter, async () => value = await _clients[_nonVoter].GetAsync());
        if (hasHungDisk)
        {
            _a.SaveTime = TimeSpan.MaxValue;
        }
        else
        {
            _a.Scheduler.Pause();
        }

        // These proposers do not read first. So each misses the ballots of the one before it, and is refused once.
        SimVoter[] proposers = hasHungDisk ? [_b, _b, _c, _c, _a, _a, _b] : [_b, _b, _c, _c, _b];
        foreach (SimVoter proposer in proposers)
        {
            RequireNoTimeout(proposer, async () => value = await ChangeAsync(proposer, DocumentKind.View, value));
        }

        foreach (SimVoter machine in proposers.Distinct().Append(_nonVoter))
        {
            RequireNoTimeout(machine, () => ReadAndChangeAsync(machine, DocumentKind.View));
        }
    }

    /// <summary>A voter freezes between a client's read and its change. Another voter then makes the change.</summary>
    public void RunFrozenProposer() => Run(_nonVoter, async () =>
        {
            MetadataValue read = await _clients[_nonVoter].GetAsync();
            _a.Scheduler.Pause();
            await ChangeAsync(_nonVoter, DocumentKind.View, read);
        });

    /// <summary>A call to a voter ends although its disk hangs. The voter votes again when the disk works.</summary>
    public void RunCallToHungDisk() => Run(_a, async () =>
        {
            _a.SaveTime = TimeSpan.MaxValue;
            await ReadAndChangeAsync(_a, DocumentKind.View);
            await Assert.ThrowsAsync<MetadataUnavailableException>(() => _a.Voter!.ReadAcceptedAsync(_a.Disk!.Id));
            _a.SaveTime = TimeSpan.Zero;
            _b.Kill();
            await ReadAndChangeAsync(_a, DocumentKind.View);
        });

    /// <summary>The first voters leave, and then lose their disks one by one. They begin no second cluster.</summary>
    public void RunFormerVotersLosingDisks()
    {
        VoterId[] next = [new VoterId(_nonVoter.Name, _nonVoter.Disk!.Id)];
        Run(_a, () => _clients[_a].ChangeAsync(new VotersChange(RandomIds.Create(_pump.Random), Expected: 1, next)));
        foreach (SimVoter former in new[] { _a, _b, _c })
        {
            former.LoseDisk();
            former.Start();
            _pump.RunUntil(_pump.Elapsed + SettleTime);
        }

        Run(_c, async () =>
        {
            MetadataValue value = await _c.Voter!.GetAsync();
            _pump.Require(value.Voters.Members.SequenceEqual(next), "the former voters have begun a second cluster");
        });
    }

    private void SlowDownDisks()
    {
        foreach (SimVoter machine in _clients.Keys)
        {
            machine.SaveTime = 0.4 * _timeouts.ReplyTimeout;
        }
    }

    private void RequireNoTimeout(SimVoter machine, Func<Task> action)
    {
        TimeSpan time = Run(machine, action);
        _pump.Require(time < _timeouts.Call / 2, $"{machine.Name} has waited for the silent voter: {time}");
    }

    private async Task ReadAndChangeAsync(SimVoter machine, DocumentKind kind) =>
        await ChangeAsync(machine, kind, await _clients[machine].GetAsync());

    private async Task<MetadataValue> ChangeAsync(SimVoter machine, DocumentKind kind, MetadataValue read)
    {
        var change = new DocumentChange(RandomIds.Create(_pump.Random), kind, read.Get(kind).Tag, [1]);
        ProposalReply reply = await _clients[machine].ChangeAsync(change);
        _pump.Require(reply.Outcome == ProposalOutcome.Done, $"the change of {machine.Name} is {reply.Outcome}");
        return reply.Value;
    }

    private void Repeat(SimVoter machine, TimeSpan meanPause, Func<Task> action) =>
        machine.Scheduler.Post(async () =>
        {
            while (true)
            {
                await Task.Delay(_pump.Exponential(meanPause), machine.Clock);
                await action();
            }
        });

    // Runs the simulation until the action has ended, and returns the action's virtual time.
    private TimeSpan Run(SimVoter machine, Func<Task> action)
    {
        TimeSpan began = _pump.Elapsed;
        TimeSpan? time = null;
        machine.Scheduler.Post(async () =>
        {
            await action();
            time = _pump.Elapsed - began;
        });
        while (time is null)
        {
            _pump.Require(_pump.Elapsed - began < Deadline, $"a call of {machine.Name} does not end");
            _pump.RunUntil(_pump.Elapsed + TimeSpan.FromMilliseconds(100));
        }

        return time.Value;
    }
}
