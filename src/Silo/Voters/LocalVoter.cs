using Diststore.Cluster.Paxos;

namespace Diststore.Silo.Voters;

/// <summary>Wraps the voter of this process, and runs each call on the given scheduler. Thread-safe.</summary>
internal sealed class LocalVoter(Voter voter, TaskScheduler scheduler) : IVoter
{
    public Task<VoterInfo> DescribeAsync(Guid askingVoterId) => RunAsync(v => v.DescribeAsync(askingVoterId));

    public Task<VoterInfo> ProbeAsync(Guid id) => RunAsync(v => v.ProbeAsync(id));

    public Task<VoterReply> ReadAcceptedAsync(Guid id) => RunAsync(v => v.ReadAcceptedAsync(id));

    public Task<VoterReply> PrepareAsync(Guid id, Ballot ballot) => RunAsync(v => v.PrepareAsync(id, ballot));

    public Task<VoterReply> AcceptAsync(
        Guid id,
        Ballot ballot,
        MetadataValue value,
        IReadOnlyDictionary<Guid, long> writeCounts
    ) => RunAsync(v => v.AcceptAsync(id, ballot, value, writeCounts));

    public Task<VoterReply> SaveWriteCountsAsync(Guid id, IReadOnlyDictionary<Guid, long> writeCounts) =>
        RunAsync(v => v.SaveWriteCountsAsync(id, writeCounts));

    public Task<MetadataValue> GetAsync() => RunAsync(static v => v.GetAsync());

    public Task<ProposalReply> ChangeAsync(MetadataChange change) => RunAsync(v => v.ChangeAsync(change));

    public Task<IAmAliveTable> ReportAliveAsync(IAmAlive? own) => RunAsync(v => v.ReportAliveAsync(own));

    public Task<VoterInfo> ResetToGenerationAsync(long generation) =>
        RunAsync(v => v.ResetToGenerationAsync(generation));

    public Task<T> RunAsync<T>(Func<Voter, Task<T>> call) =>
        Task.Factory.StartNew(() => call(voter), CancellationToken.None, TaskCreationOptions.None, scheduler).Unwrap();
}
