using Diststore.Cluster.Paxos;
using Microsoft.Extensions.Logging;

namespace Diststore.Simulation.Harness;

/// <summary>A machine that can be a voter of the register. Processes come and go; the disk remains.</summary>
internal sealed class SimVoter(
    Pump pump,
    string name,
    int number,
    SimNetwork network,
    string[] listed,
    ILoggerFactory logs
) : SimHost(pump, name, number), IVoterTransport, IVoterStorage
{
    /// <summary>The time for the restore of a disk. It is longer than any message takes.</summary>
    public static readonly TimeSpan RestoreTime = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan SaveTimeStep = TimeSpan.FromMilliseconds(10);

    private Guid? _restored; // the voter whose older state was restored last

    /// <summary>The content of the disk, or null for an empty one.</summary>
    public VoterState? Disk { get; private set; }

    /// <summary>
    /// The time that each save takes in addition to the usual few milliseconds; <see cref="TimeSpan.MaxValue"/> for a
    /// hung disk. A new value also applies to the running save, and outlasts restarts.
    /// </summary>
    public TimeSpan SaveTime { get; set; }

    public VoterTimeouts Timeouts { get; init; } = VoterTimeouts.Default;

    /// <summary>The clock of the process that started last.</summary>
    public SimClock Clock { get; private set; } = null!;

    public Voter? Voter => Service as Voter;

    /// <summary>The counts of other voters that this machine has confirmed to know since it had its disk.</summary>
    public Dictionary<Guid, long> ConfirmedCounts { get; } = [];

    /// <summary>Whether the disk went back and has not become another voter yet.</summary>
    public bool IsBack => _restored is not null && _restored == Disk?.Id;

    public void Start()
    {
        Scheduler = new SimScheduler(Pump, Name, Number);
        Clock = SimClock.Drifting(Pump, Scheduler);
        var voter = new Voter(
            new VoterContext(
                Name,
                listed,
                this,
                this,
                Clock,
                new Random(Pump.Random.Next()),
                logs.CreateLogger<Voter>()
            )
            {
                Timeouts = Timeouts,
            },
            Disk
        );
        Service = voter;
        Scheduler.Post(() => RunAsync(voter));
    }

    public void Kill()
    {
        Scheduler.Kill();
        Service = null;
    }

    /// <summary>Loses the disk. The next process is another voter.</summary>
    public void LoseDisk()
    {
        Kill();
        Disk = null;
        ConfirmedCounts.Clear();
    }

    /// <summary>Returns to an earlier state of the disk, as a restored virtual machine does.</summary>
    public void RollBack(VoterState copy)
    {
        LoseDisk();
        (Disk, _restored) = (copy, copy.Id);
    }

    /// <summary>
    /// Returns whether this machine must find out that another voter has returned to a copy of its state.
    /// </summary>
    public bool Knows(VoterState copy) =>
        ConfirmedCounts.GetValueOrDefault(copy.Id) > copy.WriteCount
        || Disk?.WriteCounts?.GetValueOrDefault(copy.Id) > copy.WriteCount;

    /// <summary>Called after each write to the disk.</summary>
    public Action Saved { get; init; } = static () => { };

    /// <inheritdoc/>
    public IVoter At(string address) => new VoterTransport(network, this).At(address);

    /// <inheritdoc/>
    public async Task SaveAsync(VoterState state)
    {
        // A crash during the write can leave either state.
        bool isEarly = Pump.Random.Next(2) == 0;
        if (isEarly)
        {
            Disk = state;
            Saved();
        }

        TimeSpan began = Pump.Elapsed;
        while (Pump.Elapsed - began < SaveTime)
        {
            await Task.Delay(SaveTimeStep, Clock);
        }

        double milliseconds = Pump.Random.NextDouble() * (Pump.Random.Next(20) == 0 ? 60 : 3);
        await Task.Delay(TimeSpan.FromMilliseconds(milliseconds), Clock);
        Disk = state;
        Saved();
    }

    private async Task RunAsync(Voter voter)
    {
        while (true)
        {
            try
            {
                if (await voter.JoinAsync())
                {
                    return;
                }
            }
            catch (MetadataUnavailableException)
            {
                // The next attempt may find a majority.
            }

            await Task.Delay(Pause, Clock);
        }
    }
}

/// <summary>Calls voters through the simulated network.</summary>
internal sealed class VoterTransport(SimNetwork network, SimHost self) : IVoterTransport
{
    /// <inheritdoc/>
    public IVoter At(string address) => new Proxy(network, self, address);

    private sealed class Proxy(SimNetwork network, SimHost self, string address) : IVoter
    {
        public Task<VoterInfo> DescribeAsync(Guid askingVoterId) => CallAsync(v => v.DescribeAsync(askingVoterId));

        public Task<VoterInfo> ProbeAsync(Guid voter) => CallAsync(v => v.ProbeAsync(voter));

        public Task<VoterReply> ReadAcceptedAsync(Guid voter) => VoteAsync(v => v.ReadAcceptedAsync(voter));

        public Task<VoterReply> PrepareAsync(Guid voter, Ballot ballot) =>
            VoteAsync(v => v.PrepareAsync(voter, ballot));

        public Task<VoterReply> AcceptAsync(
            Guid voter,
            Ballot ballot,
            MetadataValue value,
            IReadOnlyDictionary<Guid, long> writeCounts
        ) => VoteAsync(v => v.AcceptAsync(voter, ballot, value, writeCounts));

        public Task<VoterReply> SaveWriteCountsAsync(Guid voter, IReadOnlyDictionary<Guid, long> writeCounts) =>
            CallAsync(async v =>
            {
                VoterReply reply = await v.SaveWriteCountsAsync(voter, writeCounts);
                if (reply.IsGranted && network.HostAt(address) is SimVoter { ConfirmedCounts: var confirmed })
                {
                    foreach ((Guid other, long writeCount) in writeCounts)
                    {
                        confirmed[other] = Math.Max(writeCount, confirmed.GetValueOrDefault(other));
                    }
                }

                return reply;
            });

        public Task<MetadataValue> GetAsync() => CallAsync(v => v.GetAsync());

        public Task<ProposalReply> ChangeAsync(MetadataChange change) => CallAsync(v => v.ChangeAsync(change));

        public Task<IAmAliveTable> ReportAliveAsync(IAmAlive? own) => CallAsync(v => v.ReportAliveAsync(own));

        public Task<VoterInfo> ResetToGenerationAsync(long generation) =>
            CallAsync(v => v.ResetToGenerationAsync(generation));

        // Checks that the reply describes only saved state.
        private Task<VoterReply> VoteAsync(Func<IVoter, Task<VoterReply>> call) =>
            CallAsync(async voter =>
            {
                VoterReply reply = await call(voter);
                if (network.HostAt(address) is SimVoter { Disk: { } disk } && disk.Id == reply.Voter)
                {
                    bool isSaved = disk.Promised >= reply.Promised && disk.Accepted >= reply.Accepted;
                    self.Pump.Require(isSaved, "a voter has replied before its state was on disk");
                }

                return reply;
            });

        private Task<T> CallAsync<T>(Func<IVoter, Task<T>> call) => network.CallAsync(self, address, call);
    }
}
