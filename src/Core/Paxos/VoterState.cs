namespace Diststore.Core.Paxos;

/// <summary>The newest voters that a process has seen.</summary>
/// <param name="Ballot">The ballot at which these voters were seen first.</param>
/// <param name="Voters">The voters.</param>
public sealed record KnownVoters(Ballot Ballot, VoterSet Voters);

/// <summary>The state that a voter keeps on disk.</summary>
/// <param name="Id">The voter's id.</param>
/// <param name="Syncs">
/// The voter's write count: how often this state was written (fsynced). If another voter remembers a higher count for
/// this voter, this voter's disk was restored.
/// </param>
/// <param name="Promised">The highest ballot that it promised.</param>
/// <param name="Accepted">The ballot of the value that it accepted last.</param>
/// <param name="Value">The value that it accepted last.</param>
/// <param name="Known">
/// The newest voters that the process has seen. This field is kept if the process becomes a new voter.
/// </param>
/// <param name="Generation">
/// How often an operator has started new cluster metadata, because the former voters were lost.
/// </param>
/// <param name="Register">
/// The id of the cluster metadata (<see cref="MetadataValue.Register"/>). The id is kept if the voters change, so that
/// the process can recognize another cluster.
/// </param>
/// <param name="Counts">
/// The highest write count that the process has seen of each voter.
/// </param>
public sealed record VoterState(
    Guid Id,
    long Syncs = 0,
    Ballot Promised = default,
    Ballot Accepted = default,
    MetadataValue? Value = null,
    KnownVoters? Known = null,
    long Generation = 0,
    Guid Register = default,
    IReadOnlyDictionary<Guid, long>? Counts = null
);

/// <summary>Keeps the state of a voter.</summary>
public interface IVoterStorage
{
    /// <summary>Replaces the state. When the task has completed, the state is on disk.</summary>
    Task SaveAsync(VoterState state);
}
