using System.Text.Json.Serialization;

namespace Diststore.Cluster.Paxos;

/// <summary>
/// A voter, or a process that could become one. A voter's write count is the number of times that the voter has written
/// its state to disk. The voters remember each other's write counts. If a voter's own count is lower than the count
/// that another voter remembers for it, its disk was restored. Calls may be lost, late or out of order. A voter replies
/// only when the state that the reply reports is on disk. A call with the parameter <c>voter</c> is granted only if the
/// called process still has that voter id.
/// </summary>
public interface IVoter
{
    /// <summary>Returns the ids of this process, and the voters that it knows.</summary>
    /// <param name="askingVoterId">
    /// The id of the voter that asks. The reply has the write count that this process remembers for that voter. Pass an
    /// empty id if that count is not needed.
    /// </param>
    Task<VoterInfo> DescribeAsync(Guid askingVoterId);

    /// <summary>Calls <see cref="DescribeAsync"/> at another voter, at the address that this process knows.</summary>
    /// <exception cref="MetadataUnavailableException">That voter is unknown, or does not answer.</exception>
    Task<VoterInfo> ProbeAsync(Guid voter);

    /// <summary>Returns the value that the voter accepted last.</summary>
    Task<VoterReply> ReadAcceptedAsync(Guid voter);

    /// <summary>Asks for the promise to accept nothing below a ballot.</summary>
    Task<VoterReply> PrepareAsync(Guid voter, Ballot ballot);

    /// <summary>Asks the voter to accept a value. It refuses if it has promised a higher ballot.</summary>
    /// <param name="voter">The voter that is asked.</param>
    /// <param name="ballot">The ballot of the attempt.</param>
    /// <param name="value">The value.</param>
    /// <param name="writeCounts">
    /// The write count of each voter, as far as the proposer knows. The voter stores the counts with the value.
    /// </param>
    Task<VoterReply> AcceptAsync(
        Guid voter,
        Ballot ballot,
        MetadataValue value,
        IReadOnlyDictionary<Guid, long> writeCounts
    );

    /// <summary>Asks the voter to store the write counts that all voters have reached after a change.</summary>
    Task<VoterReply> SaveWriteCountsAsync(Guid voter, IReadOnlyDictionary<Guid, long> writeCounts);

    /// <summary>Returns the current cluster metadata, for processes that are not voters.</summary>
    /// <exception cref="MetadataUnavailableException">No majority answers.</exception>
    Task<MetadataValue> GetAsync();

    /// <summary>Changes the cluster metadata, for processes that are not voters.</summary>
    /// <exception cref="MetadataUnavailableException">No majority answers. The outcome is unknown.</exception>
    Task<ProposalReply> ChangeAsync(MetadataChange change);

    /// <summary>
    /// Reports that a member of the cluster is alive, and returns the latest report of each member. The voter keeps
    /// these reports in memory only.
    /// </summary>
    /// <param name="own">The caller's report; <see langword="null"/> to read only.</param>
    Task<IAmAliveTable> ReportAliveAsync(IAmAlive? own);

    /// <summary>
    /// Discards the cluster metadata and starts new metadata, on an operator's request. The generation counts such
    /// starts. Does nothing unless <paramref name="generation"/> is higher than this process' generation.
    /// </summary>
    Task<VoterInfo> ResetToGenerationAsync(long generation);
}

/// <summary>Connects processes to voters.</summary>
public interface IVoterTransport
{
    /// <summary>Returns the process at an address. Its methods throw if it cannot be reached.</summary>
    IVoter At(string address);
}

/// <summary>The ids of a process, and the voters that it knows.</summary>
/// <param name="Id">The voter id of the process.</param>
/// <param name="Incarnation">
/// A random id of the running process. If two addresses answer with the same voter id, the incarnations tell whether
/// both addresses lead to one process, or to two processes with copies of one voter's folder.
/// </param>
/// <param name="JoinAddresses">The addresses of the first voters, from the settings of the process.</param>
/// <param name="NewestVoters">
/// The newest set of voters that the process knows; <see langword="null"/> if it knows none.
/// </param>
/// <param name="CallerWriteCount">
/// The write count of the asking voter (see <see cref="IVoter"/>), as far as the replying process knows.
/// </param>
/// <param name="Generation">How often an operator has started the cluster metadata anew.</param>
/// <param name="MetadataId">
/// The id of the cluster metadata (<see cref="MetadataValue.MetadataId"/>); empty if the process has not joined a
/// cluster.
/// </param>
public sealed record VoterInfo(
    [property: JsonPropertyName("id")] Guid Id,
    [property: JsonPropertyName("incarnation")] Guid Incarnation,
    [property: JsonPropertyName("joinAddresses"), JsonRequired] string[] JoinAddresses,
    [property: JsonPropertyName("newestVoters")] KnownVoters? NewestVoters,
    [property: JsonPropertyName("callerWriteCount")] long CallerWriteCount,
    [property: JsonPropertyName("generation")] long Generation,
    [property: JsonPropertyName("metadataId")] Guid MetadataId = default
);

/// <summary>The reply of a voter.</summary>
/// <param name="Voter">
/// The id of the voter that replied. The id differs from the requested one if the process at that address has become
/// another voter. The id is empty while the process may not vote yet.
/// </param>
/// <param name="IsGranted">True if the voter did what was asked.</param>
/// <param name="Promised">The highest ballot that it promised.</param>
/// <param name="Accepted">The ballot of the value that it accepted last.</param>
/// <param name="Value">
/// The value that the voter accepted last; <see langword="null"/> for none. Replies to <see cref="IVoter.AcceptAsync"/>
/// and <see cref="IVoter.SaveWriteCountsAsync"/> always leave the value out.
/// </param>
/// <param name="WriteCount">The voter's write count: how often it has written (fsynced) its state to disk.</param>
public sealed record VoterReply(
    [property: JsonPropertyName("voter")] Guid Voter,
    [property: JsonPropertyName("isGranted")] bool IsGranted,
    [property: JsonPropertyName("promised")] Ballot Promised,
    [property: JsonPropertyName("accepted")] Ballot Accepted,
    [property: JsonPropertyName("value")] MetadataValue? Value,
    [property: JsonPropertyName("writeCount")] long WriteCount
);

/// <summary>A member's heartbeat, as in Orleans.</summary>
/// <param name="Member">The member.</param>
/// <param name="Time">The time of the report, by the member's clock.</param>
/// <param name="StoreId">The id of its store; empty if it has none yet.</param>
public sealed record IAmAlive(
    [property: JsonPropertyName("member")] string Member,
    [property: JsonPropertyName("time")] DateTime Time,
    [property: JsonPropertyName("storeId")] Guid StoreId = default
);

/// <summary>The reports that a voter has received since it started.</summary>
/// <param name="Since">
/// When the voter started, in UTC. A member without a report here may have reported before that start.
/// </param>
/// <param name="Latest">The latest report of each member.</param>
public sealed record IAmAliveTable(
    [property: JsonPropertyName("since")] DateTime Since,
    [property: JsonPropertyName("latest")] IAmAlive[] Latest
);

/// <summary>The outcome of a change.</summary>
/// <param name="Outcome">The outcome.</param>
/// <param name="Value">The current value of the cluster metadata.</param>
public sealed record ProposalReply(
    [property: JsonPropertyName("outcome")] ProposalOutcome Outcome,
    [property: JsonPropertyName("value")] MetadataValue Value
);

/// <summary>The outcomes of a change of the cluster metadata.</summary>
public enum ProposalOutcome
{
    /// <summary>The change was done.</summary>
    Done = 0,

    /// <summary>The metadata was not in the state that the change expects, and nothing was changed.</summary>
    Refused = 1,

    /// <summary>
    /// The metadata is not in the expected state now. But an earlier attempt of this change may have succeeded, and
    /// another change may have overwritten it since.
    /// </summary>
    Unknown = 2,
}

/// <summary>No majority of the voters answers, or no reachable process knows the voters.</summary>
public sealed class MetadataUnavailableException(string message) : Exception(message);
