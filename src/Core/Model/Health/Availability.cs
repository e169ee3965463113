using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Health;

/// <summary>
/// The cluster's ability to acknowledge writes now, and to replace a lost primary. Health checks, metrics and commands
/// all use this decision.
/// </summary>
/// <param name="Refusal">The reason why no write can be acknowledged, for programs.</param>
/// <param name="Reason">
/// The same reason as a sentence without a full stop; <see langword="null"/> if writes can be acknowledged.
/// </param>
/// <param name="Registry">The state of the registry.</param>
/// <param name="InSync">The names of the masters in sync that reply, the primary first.</param>
/// <param name="NoFailoverReason">The reason why no master could replace the primary now, if any.</param>
/// <param name="HasLostPrimary">True if the process reaches no primary. False before the first election.</param>
/// <param name="WriteDisks">
/// The number of disks that have a write before it is acknowledged: 2 with a secondary or a witness, and otherwise 1.
/// It is 0 before the first election, and while writes are refused.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.availability")]
public sealed record Availability(
    [property: Id(0)] WriteRefusal Refusal,
    [property: Id(1)] string? Reason,
    [property: Id(2)] RegistryState Registry,
    [property: Id(3)] string[] InSync,
    [property: Id(4)] string? NoFailoverReason,
    [property: Id(5)] bool HasLostPrimary = false,
    [property: Id(6)] int WriteDisks = 0
)
{
    private const string DefaultNoAnswerReason = "no master answered in time";

    /// <summary>The availability of a new node: it has reached the registry, but knows no masters yet.</summary>
    public static Availability Joined { get; } = Of(new ClusterObservation());

    /// <summary>True if a write can be acknowledged now.</summary>
    public bool IsWritable => Refusal == WriteRefusal.None;

    /// <summary>True if the registry can store a new view.</summary>
    public bool IsRegistryReachable => Registry == RegistryState.Working;

    /// <summary>
    /// The reason why the masters gave no answer in time, for the error of a request. Some refusals, such as a full
    /// store, cannot explain a timeout, because the primary reports such a refusal at once.
    /// </summary>
    internal string NoAnswerReason
    {
        get
        {
            bool refusesAtOnce = IsStoreFull || Refusal is WriteRefusal.DiskFailed or WriteRefusal.TooFewInSync;
            if (refusesAtOnce || Reason is null)
            {
                return DefaultNoAnswerReason;
            }

            return Reason;
        }
    }

    /// <summary>True if a limit of the store is the reason for refused writes.</summary>
    internal bool IsStoreFull =>
        Refusal is WriteRefusal.QuotaReached or WriteRefusal.DiskLow or WriteRefusal.IdempotencyFull;

    /// <summary>True if an operator may have to choose the node whose data replaces that of the others.</summary>
    internal bool MayNeedChoiceOfData =>
        Refusal
            is WriteRefusal.SplitBrainDetected
                or WriteRefusal.MastersMissing
                or WriteRefusal.ViewLost
                or WriteRefusal.StoreIsOlder
                or WriteRefusal.ClustersDiffer;

    /// <summary>Returns the availability that a gateway reports while it reaches no node.</summary>
    public static Availability Unreachable(string reason) =>
        new(
            WriteRefusal.NoNode,
            reason,
            RegistryState.Silent,
            InSync: [],
            NoFailoverReason: reason,
            HasLostPrimary: true
        );

    /// <summary>Computes the availability from the latest observation.</summary>
    public static Availability Of(ClusterObservation observation)
    {
        WriteRefusal refusal = FindRefusal(observation);
        string[] inSync = FindInSync(observation);
        string? reason = refusal == WriteRefusal.None ? null : RefusalText.Of(refusal, observation);
        string? noFailoverReason = FindNoFailoverReason(observation, refusal, inSync);
        int writeDisks = refusal == WriteRefusal.None && observation.View is { } view ? view.WriteDisks : 0;
        return new Availability(
            refusal,
            reason,
            observation.Registry,
            inSync,
            noFailoverReason,
            observation.HasLostPrimary,
            writeDisks
        );
    }

    // The checks are in the order in which an operator has to solve the problems.
    private static WriteRefusal FindRefusal(ClusterObservation observation)
    {
        if (observation.Conflict is not null)
        {
            return WriteRefusal.ClustersDiffer;
        }

        if (observation.View is null)
        {
            // The first write will elect the masters.
            bool canElect = observation.Registry == RegistryState.Working && !observation.HasFailedToElect;
            return canElect ? WriteRefusal.None : WriteRefusal.NoMasters;
        }

        if (observation.View.IsSplitBrain)
        {
            return WriteRefusal.SplitBrainDetected;
        }

        if (!observation.HasLiveMasterStore)
        {
            return WriteRefusal.MastersMissing;
        }

        if (observation.AwaitedMaster is not null)
        {
            return WriteRefusal.ViewLost;
        }

        // observation.Primary holds the problems that the primary reports. It is null if the primary did not reply.
        if (observation.Primary is { } problems)
        {
            return FindRefusal(problems, observation.Registry);
        }

        return observation.OlderStore is null ? WriteRefusal.PrimarySilent : WriteRefusal.StoreIsOlder;
    }

    // Without the registry, neither a new secondary nor Masters:AllowOneDisk can replace a lost witness.
    private static WriteRefusal FindRefusal(PrimaryProblems problems, RegistryState registry) =>
        problems switch
        {
            _ when problems.HasFlag(PrimaryProblems.DiskFailed) => WriteRefusal.DiskFailed,
            _ when problems.HasFlag(PrimaryProblems.NoSecondDisk) && registry == RegistryState.Working =>
                WriteRefusal.NoSecondDisk,
            _ when problems.HasFlag(PrimaryProblems.SecondaryLost) => WriteRefusal.SecondaryLost,
            _ when problems.HasFlag(PrimaryProblems.NoSecondDisk) => WriteRefusal.NoSecondDisk,
            _ when problems.HasFlag(PrimaryProblems.TooFewInSync) => WriteRefusal.TooFewInSync,
            _ when problems.HasFlag(PrimaryProblems.Changing) => WriteRefusal.PrimaryChanging,
            _ when problems.HasFlag(PrimaryProblems.Stalled) => WriteRefusal.Stalled,
            _ when problems.HasFlag(PrimaryProblems.QuotaReached) => WriteRefusal.QuotaReached,
            _ when problems.HasFlag(PrimaryProblems.DiskLow) => WriteRefusal.DiskLow,
            _ when problems.HasFlag(PrimaryProblems.IdempotencyFull) => WriteRefusal.IdempotencyFull,
            _ => WriteRefusal.None,
        };

    // A secondary counts only if both the primary and this node reach it. observation.InSync has the masters that this
    // node reaches, and observation.Primary has the problems that the primary reports.
    private static string[] FindInSync(ClusterObservation observation)
    {
        IEnumerable<MasterId> masters = observation.InSync;
        if (observation.Primary is { } problems && problems.HasFlag(PrimaryProblems.SecondaryLost))
        {
            masters = masters.Where(master => master == observation.View?.Primary);
        }

        return [.. masters.Select(static master => master.Name)];
    }

    private static string? FindNoFailoverReason(ClusterObservation observation, WriteRefusal refusal, string[] inSync)
    {
        if (observation.Registry != RegistryState.Working)
        {
            return RefusalText.OfRegistry(observation);
        }

        if (refusal is WriteRefusal.ClustersDiffer or WriteRefusal.SplitBrainDetected or WriteRefusal.ViewLost)
        {
            return RefusalText.Of(refusal, observation);
        }

        if (observation.IsViewLost)
        {
            return "the registry has lost the view of the masters";
        }

        return inSync.Length switch
        {
            0 => "no master is in sync",
            1 => $"only {inSync[0]} is in sync",
            _ => FindNoMajorityReason(observation),
        };
    }

    // If the primary's machine fails, the voter on that machine fails too. So a failover needs a majority without that
    // voter.
    private static string? FindNoMajorityReason(ClusterObservation observation)
    {
        int remainingVoters = observation.Voters.Count(voter =>
            voter.Answers && voter.Address != observation.PrimaryVoter
        );
        if (observation.IsMajority(remainingVoters))
        {
            return null;
        }

        string? primary = observation.View?.Primary.Name;
        string[] silentVoters = observation.SilentVoters;
        // All voters answer, and yet there is no majority without the primary's voter. So the cluster has only one or
        // two voters.
        if (silentVoters.Length == 0)
        {
            return $"the primary {primary} is the only voter; run 'diststore step-down {primary}'";
        }

        return $"{RefusalText.OfSilent(silentVoters)}, so the loss of {primary} would leave no majority of the voters";
    }
}
