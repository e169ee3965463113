namespace Diststore.Core.Paxos;

/// <summary>
/// A process that keeps the cluster metadata, or could keep it. Its write count is the number of times that it has
/// written its state to disk. The voters remember each other's write counts: a voter whose own count is lower than the
/// remembered one has a restored disk. Calls may be lost, late or out of order. A reply is sent only when all that it
/// promises is on disk. A call that has a <c>voter</c> id is granted only if the process still has that id.
/// </summary>
public interface IVoter
{
    /// <summary>Returns the ids of this process, and the voters that it knows.</summary>
    /// <param name="asking">
    /// The id of the voter that asks. The reply has the write count that this process remembers for it. Empty if the
    /// caller does not need that.
    /// </param>
    Task<VoterInfo> DescribeAsync(Guid asking);

    /// <summary>Returns the value that the voter accepted last.</summary>
    Task<VoterReply> ReadAcceptedAsync(Guid voter);

    /// <summary>Asks for the promise to accept nothing below a ballot.</summary>
    Task<VoterReply> PrepareAsync(Guid voter, Ballot ballot);

    /// <summary>Asks to accept a value, unless a higher ballot was promised.</summary>
    /// <param name="voter">The voter that is asked.</param>
    /// <param name="ballot">The ballot of the attempt.</param>
    /// <param name="value">The value.</param>
    /// <param name="counts">
    /// The write count of each voter, as far as the proposer knows. The voter stores the counts with the value.
    /// </param>
    Task<VoterReply> AcceptAsync(
        Guid voter,
        Ballot ballot,
        MetadataValue value,
        IReadOnlyDictionary<Guid, long> counts
    );

    /// <summary>Asks the voter to store the write count of each voter after a change.</summary>
    Task<VoterReply> KeepCountsAsync(Guid voter, IReadOnlyDictionary<Guid, long> counts);

    /// <summary>Returns the current cluster metadata, for processes that are not voters.</summary>
    /// <exception cref="MetadataUnavailableException">No majority answers.</exception>
    Task<MetadataValue> GetAsync();

    /// <summary>Changes the cluster metadata, for processes that are not voters.</summary>
    /// <exception cref="MetadataUnavailableException">No majority answers. The outcome is unknown.</exception>
    Task<ChangeReply> ChangeAsync(MetadataChange change);

    /// <summary>
    /// Reports that a member of the cluster is alive, and returns the latest report of each member. The voter keeps
    /// these reports in memory only.
    /// </summary>
    /// <param name="own">The caller's report; <see langword="null"/> to read only.</param>
    Task<SignsOfLife> ReportAliveAsync(SignOfLife? own);

    /// <summary>
    /// Discards the cluster metadata and starts it anew, on an operator's request. The generation counts such starts.
    /// Does nothing unless <paramref name="generation"/> is higher than the current one.
    /// </summary>
    Task<VoterInfo> StartNewClusterAsync(long generation);
}

/// <summary>Connects processes to voters.</summary>
public interface IVoterTransport
{
    /// <summary>Returns the process at an address. Its methods throw if it cannot be reached.</summary>
    IVoter At(string address);
}

/// <summary>The ids of a process, and the voters that it knows.</summary>
/// <param name="Id">Its id as a voter.</param>
/// <param name="Incarnation">
/// A random id of the running process. If two addresses answer with the same voter id, this tells whether both lead to
/// one process, or to two processes with copies of one voter's folder.
/// </param>
/// <param name="Listed">The addresses of voters that its settings list.</param>
/// <param name="Known">The newest voters that it knows; <see langword="null"/> if it knows none.</param>
/// <param name="Syncs">The write count of the asking voter, as far as this process knows.</param>
/// <param name="Generation">How often an operator has started its cluster metadata anew.</param>
/// <param name="Register">The id of its cluster metadata; empty if it has not joined a cluster.</param>
public sealed record VoterInfo(
    Guid Id,
    Guid Incarnation,
    string[] Listed,
    KnownVoters? Known,
    long Syncs,
    long Generation,
    Guid Register = default
);

/// <summary>The reply of a voter.</summary>
/// <param name="Voter">
/// The id of the voter that replied. It differs from the id in the request if the process at that address has become
/// another voter. It is empty while the process may not vote yet.
/// </param>
/// <param name="IsGranted">True if it did what was asked.</param>
/// <param name="Promised">The highest ballot that it promised.</param>
/// <param name="Accepted">The ballot of the value that it accepted last.</param>
/// <param name="Value">
/// The value that it accepted last; <see langword="null"/> for none, and in replies to Accept.
/// </param>
/// <param name="Syncs">Its write count: how often it has written its state to disk.</param>
public sealed record VoterReply(
    Guid Voter,
    bool IsGranted,
    Ballot Promised,
    Ballot Accepted,
    MetadataValue? Value,
    long Syncs
);

/// <summary>A member's report that it is alive.</summary>
/// <param name="Member">The member.</param>
/// <param name="Time">The time at the member.</param>
/// <param name="StoreId">The id of its store; empty if it has none yet.</param>
public sealed record SignOfLife(string Member, DateTime Time, Guid StoreId = default);

/// <summary>The reports that a voter has received since it started.</summary>
/// <param name="Since">When it started, UTC. Members without a report may have reported before.</param>
/// <param name="Latest">The latest report of each member.</param>
public sealed record SignsOfLife(DateTime Since, SignOfLife[] Latest);

/// <summary>The outcome of a change.</summary>
/// <param name="Outcome">The outcome.</param>
/// <param name="Value">The current value of the cluster metadata.</param>
public sealed record ChangeReply(ChangeOutcome Outcome, MetadataValue Value);

/// <summary>The outcomes of a change of the cluster metadata.</summary>
public enum ChangeOutcome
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
public sealed class MetadataUnavailableException : Exception
{
    /// <summary>Creates an exception without a message, for serializers.</summary>
    public MetadataUnavailableException() { }

    /// <summary>Creates an exception with a message.</summary>
    public MetadataUnavailableException(string message)
        : base(message) { }

    /// <summary>Creates an exception with a message and a cause.</summary>
    public MetadataUnavailableException(string message, Exception inner)
        : base(message, inner) { }
}
