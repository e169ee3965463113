namespace Diststore.Core.Paxos;

/// <summary>
/// A process that keeps the register, or could keep it. Calls may be lost, late or out of order. A reply is sent only
/// when all that it promises is on disk.
/// </summary>
public interface IVoter
{
    /// <summary>Returns who this process is, and what it knows about the register.</summary>
    /// <param name="asking">The id of the voter that asks.</param>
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
    /// How often each voter has written its state, as far as the proposer knows. It is kept with the value.
    /// </param>
    Task<VoterReply> AcceptAsync(
        Guid voter,
        Ballot ballot,
        MetadataValue value,
        IReadOnlyDictionary<Guid, long> counts
    );

    /// <summary>Reports after a change how often each voter has written its state, for the voter to keep.</summary>
    Task<VoterReply> KeepCountsAsync(Guid voter, IReadOnlyDictionary<Guid, long> counts);

    /// <summary>Returns the current value of the register, for processes that are no voters.</summary>
    /// <exception cref="MetadataUnavailableException">No majority answers.</exception>
    Task<MetadataValue> GetAsync();

    /// <summary>Changes the register, for processes that are no voters.</summary>
    /// <exception cref="MetadataUnavailableException">No majority answers. The outcome is unknown.</exception>
    Task<ChangeReply> ChangeAsync(MetadataChange change);

    /// <summary>
    /// Reports that a member of the cluster is alive, and returns the latest reports of all. They are kept in memory
    /// only: they are not worth a write to disk.
    /// </summary>
    /// <param name="own">The member that reports; <see langword="null"/> to read only.</param>
    Task<SignsOfLife> ReportAliveAsync(SignOfLife? own);

    /// <summary>
    /// Forgets the register and begins anew, for an operator. Does nothing if the generation is not higher than the
    /// present one.
    /// </summary>
    Task<VoterInfo> StartNewClusterAsync(long generation);
}

/// <summary>Connects processes to voters.</summary>
public interface IVoterTransport
{
    /// <summary>Returns the process at an address. Its methods throw if it cannot be reached.</summary>
    IVoter At(string address);
}

/// <summary>Who a process is, and what it knows about the register.</summary>
/// <param name="Id">Its id as a voter.</param>
/// <param name="Incarnation">
/// A random id of the running process. Several addresses can lead to one process, and a copied folder has the same
/// voter.
/// </param>
/// <param name="Listed">The addresses in its settings.</param>
/// <param name="Known">The newest voters that it knows; <see langword="null"/> if it knows no register.</param>
/// <param name="Syncs">How often the voter that asks has written its state, as far as this process knows.</param>
/// <param name="Generation">The generation of the register that it belongs to.</param>
/// <param name="Register">The id of that register; empty if it has not joined any.</param>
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
/// The id of the voter that replied. It differs from the one that was asked if that one is gone.
/// </param>
/// <param name="IsGranted">Whether it did what was asked.</param>
/// <param name="Promised">The highest ballot that it promised.</param>
/// <param name="Accepted">The ballot of the value that it accepted last.</param>
/// <param name="Value">That value; <see langword="null"/> for none, and in replies to Accept.</param>
/// <param name="Syncs">How often it has written its state to disk.</param>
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
/// <param name="Value">The current value of the register.</param>
public sealed record ChangeReply(ChangeOutcome Outcome, MetadataValue Value);

/// <summary>The outcomes of a change of the register.</summary>
public enum ChangeOutcome
{
    /// <summary>The change was done.</summary>
    Done = 0,

    /// <summary>The condition failed, and nothing was changed.</summary>
    Refused = 1,

    /// <summary>The condition fails now, but an earlier attempt may have been done and changed again since.</summary>
    Unknown = 2,
}

/// <summary>No majority of the voters answers, or nobody knows which voters keep the register.</summary>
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
