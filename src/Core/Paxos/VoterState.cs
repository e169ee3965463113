namespace Diststore.Core.Paxos;

/// <summary>The newest voters that a process has seen.</summary>
/// <param name="Ballot">The ballot at which these voters were seen first.</param>
/// <param name="Voters">The voters.</param>
public sealed record KnownVoters(Ballot Ballot, VoterSet Voters);

/// <summary>What a voter keeps on disk.</summary>
/// <param name="Id">Its id.</param>
/// <param name="Syncs">How often the state was written. A restored older state is recognized by it.</param>
/// <param name="Promised">The highest ballot that it promised.</param>
/// <param name="Accepted">The ballot of the value that it accepted last.</param>
/// <param name="Value">That value.</param>
/// <param name="Known">The newest voters that the process has seen. They outlive the id.</param>
/// <param name="Generation">
/// How often an operator has begun a new register, because the voters of the former one were lost.
/// </param>
/// <param name="Register">
/// The id of the register that the process belongs to. It outlives the voters, so that another cluster is recognized.
/// </param>
/// <param name="Counts">
/// The highest number of <paramref name="Syncs"/> that the process saw of each voter that keeps the register.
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
    /// <summary>Replaces the state. When the task has completed, it is on disk.</summary>
    Task SaveAsync(VoterState state);
}
