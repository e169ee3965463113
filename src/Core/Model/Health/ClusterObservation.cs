using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Health;

/// <summary>The state of the registry, as a node last observed it.</summary>
public enum RegistryState
{
    /// <summary>The registry can store a new view.</summary>
    Working = 0,

    /// <summary>The registry can read the view, but cannot store a new one.</summary>
    ReadOnly = 1,

    /// <summary>The registry or its storage does not answer.</summary>
    Silent = 2,
}

/// <summary>
/// The problems that a primary reports. Each problem prevents the primary from acknowledging some or all writes.
/// </summary>
[Flags]
public enum PrimaryProblems
{
    /// <summary>No problems.</summary>
    None = 0,

    /// <summary>
    /// The role is changing: a new primary is still applying its log, the primary is handing over its role, or the
    /// primary knows a newer view.
    /// </summary>
    Changing = 1,

    /// <summary>
    /// The primary's store accepts no writes. No other master can take over, so the primary still serves reads.
    /// </summary>
    DiskFailed = 2,

    /// <summary>The secondary does not answer. Writes wait until the registry has removed it.</summary>
    SecondaryLost = 4,

    /// <summary>The in-sync set is smaller than <c>Masters:MinInSync</c>.</summary>
    TooFewInSync = 8,

    /// <summary>An ordered write has waited too long to be applied.</summary>
    Stalled = 16,

    /// <summary>The primary's store has reached <c>Data:MaxBytes</c>.</summary>
    QuotaReached = 32,

    /// <summary>The primary's store has reached the limit of idempotency records.</summary>
    IdempotencyFull = 64,

    /// <summary>The free space of a master's disk is below its reserve.</summary>
    DiskLow = 128,

    /// <summary>Writes wait, because the view has neither a secondary nor a witness that works.</summary>
    NoSecondDisk = 256,

    /// <summary>The witness has no room for further batches.</summary>
    WitnessFull = 512,
}

/// <summary>The latest observation of the registry and the masters by one node.</summary>
public sealed record ClusterObservation
{
    /// <summary>The newest view; <see langword="null"/> before the first election.</summary>
    public MasterView? View { get; init; }

    /// <summary>The state of the registry.</summary>
    public RegistryState Registry { get; init; }

    /// <summary>The conflict that prevents an election: the nodes hold data of different clusters.</summary>
    public string? Conflict { get; init; }

    /// <summary>True if the registry failed to elect the first masters.</summary>
    public bool HasFailedToElect { get; init; }

    /// <summary>The masters in sync that replied and have not restarted since the view was made.</summary>
    public IReadOnlyCollection<MasterId> InSync { get; init; } = [];

    /// <summary>True if a node with the store of an in-sync master replied, even if that node has restarted.</summary>
    public bool HasLiveMasterStore { get; init; }

    /// <summary>The name of a node that has quarantined a damaged store, if any.</summary>
    public string? DamagedNode { get; init; }

    /// <summary>
    /// A description of the data that the damaged store still lacks after its repair; <see langword="null"/> if no
    /// repair has left data missing so far.
    /// </summary>
    public string? LostByDamage { get; init; }

    /// <summary>True if the registry's storage has lost the view that the masters use.</summary>
    public bool IsViewLost { get; init; }

    /// <summary>The name of the master that must reply before the registry restores a lost view.</summary>
    public string? AwaitedMaster { get; init; }

    /// <summary>
    /// The store whose node may not become the primary, because the store lacks acknowledged writes;
    /// <see langword="null"/> if there is none.
    /// </summary>
    public OlderStore? OlderStore { get; init; }

    /// <summary>True if the former master has replied that it cannot replay the log of the witness.</summary>
    public bool HasFailedReplay { get; init; }

    /// <summary>The problems that the primary reports; <see langword="null"/> if it did not reply.</summary>
    public PrimaryProblems? Primary { get; init; }

    /// <summary>True if the node knows a view, and has not reached its primary for some time.</summary>
    public bool HasLostPrimary { get; init; }

    /// <summary>True if the node reaches no other node. The cluster may work without it.</summary>
    public bool IsIsolated { get; init; }

    /// <summary>
    /// The voters, which store the view for the registry. Empty if the registry has another storage, or if no voter
    /// replied.
    /// </summary>
    public IReadOnlyCollection<VoterStatus> Voters { get; init; } = [];

    /// <summary>
    /// The address of the primary's node as a voter; <see langword="null"/> if that node is not a voter.
    /// </summary>
    public string? PrimaryVoter { get; init; }

    /// <summary>
    /// The names of the voters that do not answer. A voter whose name is unknown is listed by its address.
    /// </summary>
    internal string[] SilentVoters =>
        [.. Voters.Where(static voter => !voter.Answers).Select(static voter => voter.ToString())];

    /// <summary>Returns true if this many voters are a majority, or if no voters are known.</summary>
    internal bool IsMajority(int voterCount) => Voters.Count == 0 || voterCount > Voters.Count / 2;
}
