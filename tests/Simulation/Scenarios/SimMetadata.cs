using System.Runtime.InteropServices;
using Diststore.Cluster.Paxos;
using Diststore.Core.Model;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>
/// Five machines, three of which are the first voters, under random faults: lost, late and reordered messages, cut
/// links, restarts, slow, hung, lost and restored disks and changes of the voters. Clients append numbers to a
/// document. All that they see must be one history, and no number that was appended may be missing or doubled.
/// </summary>
internal sealed class SimMetadata
{
    private static readonly string[] JoinAddresses = ["a", "b", "c"];
    private static readonly TimeSpan Recovery = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan SlowDiskTime = TimeSpan.FromSeconds(3); // the mean
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(2); // all replies and writeCounts have arrived

    private readonly Pump _pump;
    private readonly SimNetwork _network;
    private readonly SimVoter[] _machines;

    // The length of the longest history that was seen until then.
    private readonly List<(long Ended, int Length)> _seen = [];
    private int[] _longest = [];
    private readonly Dictionary<int, ProposalOutcome> _outcomes = [];
    private int _appended;
    private int _changes; // of the voters, under way
    private string? _lastError;
    private bool _isHealed;
    private bool _isQuiet; // no random faults, and no clients

    public SimMetadata(int seed)
    {
        _pump = new Pump(seed);
        _network = new SimNetwork(_pump);
        var logs = TraceLog.Open($"register-{seed}", () => _pump.Elapsed);
        _machines = [.. "abcde".Select((name, i) => new SimVoter(_pump, $"{name}", i, _network, JoinAddresses, logs))];
        foreach (SimVoter machine in _machines)
        {
            _network.Add(machine);
            machine.Start();
        }
    }

    /// <summary>Appends that were acknowledged.</summary>
    public int Done => _outcomes.Values.Count(static outcome => outcome == ProposalOutcome.Done);

    /// <summary>Changes of the voters that were acknowledged.</summary>
    public int VoterChanges { get; private set; }

    /// <summary>Disks that were lost.</summary>
    public int LostDisks { get; private set; }

    /// <summary>Disks that returned to an earlier state.</summary>
    public int RestoredDisks { get; private set; }

    public void Run(TimeSpan faults)
    {
        _network.LossRate = _pump.Random.NextDouble() * 0.1;
        _network.SlowRate = 0.01;
        for (int i = 0; i < 4; i++)
        {
            StartClient(i);
        }

        _pump.Schedule(_pump.Exponential(TimeSpan.FromMilliseconds(300)), InjectNext);
        _pump.Schedule(faults * (_pump.Random.NextDouble() / 2), LosePower);
        _pump.Schedule(faults * _pump.Random.NextDouble(), SlowDownDisks);
        _pump.RunUntil(faults);
        Heal();
        _pump.RunUntil(faults + Recovery);
        CheckRecovered(faults);
    }

    private void StartClient(int number)
    {
        RunClient(number, async clock =>
        {
            while (true)
            {
                if (!_isQuiet)
                {
                    await OnceAsync(_pump.Pick(_machines), clock);
                }

                await Task.Delay(_pump.Exponential(TimeSpan.FromMilliseconds(100)), clock);
            }
        });
    }

    private void RunClient(int number, Func<TimeProvider, Task> run)
    {
        var scheduler = new SimScheduler(_pump, $"client-{number}", 100 + number);
        scheduler.Post(() => run(new SimClock(_pump, scheduler, 1, TimeSpan.Zero)));
    }

    private async Task OnceAsync(SimVoter machine, TimeProvider clock)
    {
        try
        {
            long began = _pump.Now;
            MetadataValue read = await CallAsync(machine, clock, static voter => voter.GetAsync());
            See(began, read);
            if (_pump.Random.Next(4) == 0 && !_isHealed && !_isQuiet)
            {
                await ChangeVotersAsync(machine, clock, read);
                return;
            }

            int number = ++_appended;
            _outcomes[number] = ProposalOutcome.Unknown;
            began = _pump.Now;
            byte[] content = [.. read.View.Content, .. BitConverter.GetBytes(number)];
            var change = new DocumentChange(RandomIds.Create(_pump.Random), DocumentKind.View, read.View.Tag, content);
            ProposalReply reply = await CallAsync(machine, clock, voter => voter.ChangeAsync(change));
            _outcomes[number] = reply.Outcome;
            See(began, reply.Value);
        }
        catch (Exception exception) when (exception is MetadataUnavailableException or TimeoutException)
        {
            _lastError = exception.Message; // the outcome is unknown
        }
    }

    private async Task ChangeVotersAsync(SimVoter machine, TimeProvider clock, MetadataValue read)
    {
        SimVoter[] next = [.. _machines.OrderBy(_ => _pump.Random.Next()).Take(_pump.Pick([1, 3, 3, 3, 5]))];
        _changes++;
        try
        {
            var members = new List<VoterId>();
            foreach (SimVoter one in next)
            {
                members.Add(
                    new VoterId(
                        one.Name,
                        (await CallAsync(one, clock, static voter => voter.DescribeAsync(Guid.Empty))).Id
                    )
                );
            }

            var change = new VotersChange(RandomIds.Create(_pump.Random), read.Voters.Number, [.. members]);
            ProposalReply reply = await CallAsync(machine, clock, voter => voter.ChangeAsync(change));
            VoterChanges += reply.Outcome == ProposalOutcome.Done ? 1 : 0;
        }
        finally
        {
            _changes--;
        }
    }

    // A process that is killed never answers.
    private static async Task<T> CallAsync<T>(SimVoter machine, TimeProvider clock, Func<Voter, Task<T>> call)
    {
        var reply = new TaskCompletionSource<T>();
        if (machine.Voter is { } voter)
        {
            machine.Scheduler.Post(async () =>
            {
                try
                {
                    reply.TrySetResult(await call(voter));
                }
                catch (MetadataUnavailableException exception)
                {
                    reply.TrySetException(exception);
                }
            });
        }

        return await reply.Task.WaitAsync(machine.Timeouts.Attempt, clock);
    }

    // What was read must be an older or newer state of the same history, and not older than what was seen before.
    private void See(long began, MetadataValue value)
    {
        int[] history = [.. MemoryMarshal.Cast<byte, int>(value.View.Content)];
        int common = Math.Min(history.Length, _longest.Length);
        _pump.Require(
            history.AsSpan(0, common).SequenceEqual(_longest.AsSpan(0, common)),
            $"two histories: {Text(_longest)} and {Text(history)}"
        );
        int seen = _seen.FindLast(seen => seen.Ended < began).Length;
        _pump.Require(seen <= history.Length, $"{seen} appends were seen before {Text(history)}");
        _longest = history.Length > common ? history : _longest;
        _seen.Add((_pump.Now, _longest.Length));
    }

    private void InjectNext()
    {
        if (_isHealed)
        {
            return;
        }

        _pump.Schedule(_pump.Exponential(TimeSpan.FromMilliseconds(300)), InjectNext);
        if (_isQuiet)
        {
            return;
        }

        SimVoter machine = _pump.Pick(_machines);
        switch (_pump.Random.NextDouble())
        {
            case < 0.4 when machine.Voter is not null:
                machine.Kill();
                Restart(machine);
                break;
            case < 0.6:
                _network.Cut(machine.Name, _pump.Pick(_machines).Name);
                break;
            case < 0.75:
                _network.HealLinks();
                break;
            case < 0.85:
                SimScheduler paused = machine.Scheduler;
                paused.Pause();
                _pump.Schedule(_pump.Exponential(TimeSpan.FromSeconds(1)), paused.Resume);
                break;
            case < 0.9 when machine.Voter is not null && CanLoseDisk(machine):
                LostDisks++;
                machine.LoseDisk();
                Restart(machine);
                break;
            case >= 0.9 when machine.Disk is { } copy:
                _pump.Schedule(_pump.Exponential(TimeSpan.FromMilliseconds(500)), () => RollBack(machine, copy));
                break;
        }
    }

    // One disk or all disks are slow, or hang, for a while.
    private void SlowDownDisks()
    {
        if (_isHealed)
        {
            return;
        }

        SimVoter[] machines = _pump.Random.Next(3) == 0 ? _machines : [_pump.Pick(_machines)];
        foreach (SimVoter machine in machines)
        {
            bool hangs = _pump.Random.Next(4) == 0;
            machine.SaveTime = hangs ? TimeSpan.MaxValue : TimeSpan.FromMilliseconds(_pump.Random.Next(100, 600));
        }

        _pump.Schedule(_pump.Exponential(SlowDiskTime), () =>
        {
            Array.ForEach(machines, static machine => machine.SaveTime = TimeSpan.Zero);
            _pump.Schedule(_pump.Exponential(SlowDiskTime), SlowDownDisks);
        });
    }

    // Only if the others know: a change that only this machine and a silent one have accepted is lost.
    private void RollBack(SimVoter machine, VoterState copy)
    {
        if (
            !_isHealed
            && machine.Disk?.Id == copy.Id
            && CanLoseDisk(machine)
            && _machines.All(other => other == machine || other.Knows(copy) || !Decides(other))
        )
        {
            RestoredDisks++;
            machine.RollBack(copy);
            _pump.Schedule(SimVoter.RestoreTime, () => Restart(machine));
        }

        bool Decides(SimVoter other) =>
            _machines.Any(one => one.Disk?.Value?.Voters.All.Any(voter => voter.Id == other.Disk?.Id) == true);
    }

    // All machines fail after a quiet time. One is restored to a state before the last change, one is back later, and
    // the third has missed that change, but not the counts that followed.
    private void LosePower()
    {
        if (_isHealed)
        {
            return;
        }

        double lossRate = _network.LossRate;
        (_isQuiet, _network.LossRate) = (true, 0);
        _network.HealLinks();
        _pump.Schedule(QuietTime, () =>
        {
            SimVoter[] voters =
            [
                .. _machines
                    .Where(machine =>
                        machine.Disk?.Value?.Voters is { Leaving: [] } set
                        && set.Members.Any(voter => voter.Id == machine.Disk.Id)
                    )
                    .OrderBy(_ => _pump.Random.Next()),
            ];
            if (_isHealed)
            {
                return;
            }

            if (
                voters is not [var restored, var late, var other]
                || voters.Any(static voter => voter.Voter is null)
                || !CanLoseDisk(restored)
            )
            {
                (_isQuiet, _network.LossRate) = (false, lossRate);
                _pump.Schedule(_pump.Exponential(QuietTime), LosePower);
                return;
            }

            VoterState copy = restored.Disk!;
            Array.ForEach(_machines, machine => _network.Cut(machine.Name, other.Name));
            RunClient(_appended + 4, clock => OnceAsync(late, clock));
            _pump.Schedule(TimeSpan.FromMilliseconds(200), _network.HealLinks);
            _pump.Schedule(QuietTime, () =>
            {
                if (!_isHealed)
                {
                    // Another disk may have been restored meanwhile. Two would be a majority.
                    bool mayRestore = other.Knows(copy) && CanLoseDisk(restored);
                    Array.ForEach(_machines, static machine => machine.Kill());
                    if (mayRestore)
                    {
                        RestoredDisks++;
                        restored.RollBack(copy);
                    }

                    foreach (SimVoter machine in _machines)
                    {
                        _pump.Schedule((machine == late ? 3 : 1) * SimVoter.RestoreTime, () => Restart(machine));
                    }

                    (_isQuiet, _network.LossRate) = (false, lossRate);
                }
            });
        });
    }

    private void Restart(SimVoter machine) => _pump.Schedule(_pump.Exponential(TimeSpan.FromMilliseconds(500)), () =>
        {
            if (machine.Voter is null)
            {
                machine.Start();
            }
        });

    // A majority that has a value must keep it without this machine, in every set of voters that somebody may still
    // use.
    private bool CanLoseDisk(SimVoter machine)
    {
        VoterSet[] sets =
        [
            .. _machines
                .SelectMany(static one => new[] { one.Disk?.Value?.Voters, one.Disk?.ChosenVoters?.Voters })
                .OfType<VoterSet>()
                .Distinct(),
        ];
        bool isRemembered = _machines.Any(one =>
            one != machine && JoinAddresses.Contains(one.Name) && one.Disk?.ChosenVoters is not null
        );

        // The first set may be under way, with the id of a disk that is lost already.
        return _changes == 0
            && (sets.Length == 0 ? LostDisks == 0 : isRemembered)
            && !_machines.Any(static one => one.IsBack)
            && sets.SelectMany(static set => new[] { set.Members, set.Leaving })
                .Where(group => group.Any(voter => voter.Id == machine.Disk?.Id))
                .All(group => group.Length >= 3 && group.All(voter => _machines.Any(one => one.Disk?.Id == voter.Id)));
    }

    private void Heal()
    {
        (_isHealed, _isQuiet) = (true, false);
        (_network.LossRate, _network.SlowRate) = (0, 0);
        _network.HealLinks();
        foreach (SimVoter machine in _machines)
        {
            machine.SaveTime = TimeSpan.Zero;
            machine.Scheduler.Resume();
            if (machine.Voter is null)
            {
                machine.Start();
            }
        }
    }

    private void CheckRecovered(TimeSpan faults)
    {
        TimeSpan last = TimeSpan.FromTicks(_seen.LastOrDefault().Ended);
        _pump.Require(
            last > faults + (Recovery / 2),
            $"nothing answers after the faults; last at {last}: {_lastError}"
        );
        _pump.Require(_longest.Distinct().Count() == _longest.Length, $"an append was done twice: {Text(_longest)}");
        foreach ((int number, ProposalOutcome outcome) in _outcomes)
        {
            _pump.Require(
                outcome != ProposalOutcome.Done || _longest.Contains(number),
                $"{number} was appended, but is lost: {Text(_longest)}"
            );
            _pump.Require(
                outcome != ProposalOutcome.Refused || !_longest.Contains(number),
                $"{number} was refused, but is there: {Text(_longest)}"
            );
        }
    }

    private static string Text(int[] history) =>
        history.Length > 12 ? $"... {string.Join(' ', history[^12..])} ({history.Length})" : string.Join(' ', history);
}
