namespace Diststore.Core.Model.Health;

/// <summary>
/// The cluster's ability to acknowledge writes now, and to replace a lost primary. Health checks, metrics and commands
/// all use this decision.
/// </summary>
/// <param name="Refusal">The reason why no write can be acknowledged, for programs.</param>
/// <param name="Reason">The reason as a sentence without a full stop; <see langword="null"/> if there is none.</param>
/// <param name="Registry">The state of the registry.</param>
/// <param name="InSync">The names of the masters in sync that reply, the primary first.</param>
/// <param name="NoFailoverReason">The reason why no master could replace the primary now, if any.</param>
/// <param name="HasLostPrimary">Whether the process reaches no primary. False before the first election.</param>
[GenerateSerializer, Immutable, Alias("diststore.availability")]
public sealed record Availability(
    [property: Id(0)] WriteRefusal Refusal,
    [property: Id(1)] string? Reason,
    [property: Id(2)] RegistryState Registry,
    [property: Id(3)] string[] InSync,
    [property: Id(4)] string? NoFailoverReason,
    [property: Id(5)] bool HasLostPrimary = false
)
{
    private const string NoAnswer = "no master answered in time";

    /// <summary>The availability of a new node: it has reached the registry, but knows no masters yet.</summary>
    public static Availability Joined { get; } = Of(new ClusterObservation());

    /// <summary>Whether a write can be acknowledged now.</summary>
    public bool IsWritable => Refusal == WriteRefusal.None;

    /// <summary>Whether the registry can store a new view.</summary>
    public bool IsRegistryReachable => Registry == RegistryState.Working;

    /// <summary>
    /// The reason why the masters gave no answer in time, for the error of a request. Beyond a limit the primary
    /// answers at once, so a limit is no reason.
    /// </summary>
    internal string NoAnswerReason =>
        IsStoreFull || Refusal is WriteRefusal.DiskFailed or WriteRefusal.TooFewInSync ? NoAnswer : Reason ?? NoAnswer;

    /// <summary>Whether a limit of the store is the reason for refused writes.</summary>
    internal bool IsStoreFull =>
        Refusal is WriteRefusal.QuotaReached or WriteRefusal.RedisQuotaReached or WriteRefusal.IdempotencyFull;

    /// <summary>Whether writes may need a forced election before they are acknowledged again.</summary>
    internal bool MayNeedForce =>
        Refusal
            is WriteRefusal.HistoryContested
                or WriteRefusal.MastersMissing
                or WriteRefusal.ViewLost
                or WriteRefusal.StoreIsOlder;

    /// <summary>Returns the availability that a gateway reports while it reaches no node.</summary>
    public static Availability Unreachable(string because) =>
        new(WriteRefusal.NoNode, because, RegistryState.Silent, [], because, HasLostPrimary: true);

    /// <summary>Decides from the latest observation.</summary>
    public static Availability Of(ClusterObservation seen)
    {
        ArgumentNullException.ThrowIfNull(seen);
        WriteRefusal refusal = FindRefusal(seen);
        string[] inSync = FindInSync(seen);
        string? because = refusal == WriteRefusal.None ? null : RefusalText.Of(refusal, seen);
        string? noFailover = WhyNoFailover(seen, refusal, inSync);
        return new Availability(refusal, because, seen.Registry, inSync, noFailover, seen.HasLostPrimary);
    }

    // In the order in which an operator has to solve the problems.
    private static WriteRefusal FindRefusal(ClusterObservation seen) =>
        seen switch
        {
            { Conflict: not null } => WriteRefusal.ClustersDiffer,
            { View: null } => seen is { Registry: RegistryState.Working, HasFailedToElect: false }
                ? WriteRefusal.None
                : WriteRefusal.NoMasters,
            { View.IsContested: true } => WriteRefusal.HistoryContested,
            { HasLiveMasterStore: false } => WriteRefusal.MastersMissing,
            { MissingMaster: not null } => WriteRefusal.ViewLost,
            { Primary: { } problems } => FindRefusal(problems),
            { OlderStore: not null } => WriteRefusal.StoreIsOlder,
            _ => WriteRefusal.PrimarySilent,
        };

    private static WriteRefusal FindRefusal(PrimaryProblems problems)
    {
        return Has(PrimaryProblems.DiskFailed) ? WriteRefusal.DiskFailed
            : Has(PrimaryProblems.SecondaryLost) ? WriteRefusal.SecondaryLost
            : Has(PrimaryProblems.TooFewInSync) ? WriteRefusal.TooFewInSync
            : Has(PrimaryProblems.Changing) ? WriteRefusal.PrimaryChanging
            : Has(PrimaryProblems.Stalled) ? WriteRefusal.Stalled
            : Has(PrimaryProblems.QuotaReached) ? WriteRefusal.QuotaReached
            : Has(PrimaryProblems.IdempotencyFull) ? WriteRefusal.IdempotencyFull
            : Has(PrimaryProblems.RedisQuotaReached) ? WriteRefusal.RedisQuotaReached
            : WriteRefusal.None;

        bool Has(PrimaryProblems problem) => (problems & problem) != 0;
    }

    // A secondary counts only if both the primary and this node reach it.
    private static string[] FindInSync(ClusterObservation seen)
    {
        bool isSecondaryLost = seen.Primary is { } problems && (problems & PrimaryProblems.SecondaryLost) != 0;
        return
        [
            .. seen
                .InSync.Where(master => !isSecondaryLost || master == seen.View?.Primary)
                .Select(static master => master.Name),
        ];
    }

    private static string? WhyNoFailover(ClusterObservation seen, WriteRefusal refusal, string[] inSync) =>
        seen.Registry != RegistryState.Working ? RefusalText.OfRegistry(seen)
        : refusal is WriteRefusal.ClustersDiffer or WriteRefusal.HistoryContested or WriteRefusal.ViewLost
            ? RefusalText.Of(refusal, seen)
        : seen.IsViewLost ? "the registry has lost the view of the masters"
        : inSync.Length switch
        {
            0 => "no master is in sync",
            1 => $"only {inSync[0]} is in sync",
            _ => WhyNoMajority(seen),
        };

    // The primary's machine may be lost together with its voter.
    private static string? WhyNoMajority(ClusterObservation seen)
    {
        string[] silent = seen.SilentVoters;
        return seen.IsMajority(seen.Voters.Count(voter => voter.Answers && voter.Address != seen.PrimaryVoter)) ? null
            : silent.Length > 0
                ? $"{RefusalText.OfSilent(silent)}, so the loss of {seen.View?.Primary.Name} would leave no majority of the voters"
            : $"the only voter runs on the machine of {seen.View?.Primary.Name}";
    }
}
