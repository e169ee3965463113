using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Health;

/// <summary>The reason why writes cannot be acknowledged now, as <see cref="Availability.Of"/> decides it.</summary>
public enum WriteRefusal
{
    /// <summary>Writes are acknowledged.</summary>
    None = 0,

    /// <summary>There are no masters, and the registry cannot elect any.</summary>
    NoMasters = 1,

    /// <summary>A master of another timeline has replied. An operator has to force an election.</summary>
    SplitBrainDetected = 2,

    /// <summary>No master in sync answers.</summary>
    MastersMissing = 3,

    /// <summary>
    /// The registry has lost the view. The view is restored once all masters that were in sync reply.
    /// </summary>
    ViewLost = 4,

    /// <summary>The primary does not answer, and the secondary has not taken over yet.</summary>
    PrimarySilent = 5,

    /// <summary>The primary cannot write to its disk, and no other master can take over.</summary>
    DiskFailed = 6,

    /// <summary>The secondary or the witness does not answer the primary, and the view still names it.</summary>
    SecondaryLost = 7,

    /// <summary>Fewer masters are in sync than <c>Masters:MinInSync</c> requires.</summary>
    TooFewInSync = 8,

    /// <summary>An ordered write has waited too long to be persisted.</summary>
    Stalled = 9,

    /// <summary>The data has reached <c>Data:MaxBytes</c>. Deletes are still acknowledged.</summary>
    QuotaReached = 10,

    /// <summary>
    /// There are too many idempotency records. Writes without an idempotency key are still acknowledged.
    /// </summary>
    IdempotencyFull = 11,

    /// <summary>The primary is taking over or handing over its role. Writes wait until the role has changed.</summary>
    PrimaryChanging = 12,

    /// <summary>The gateway reaches no node of the cluster.</summary>
    NoNode = 13,

    /// <summary>The nodes hold data of different clusters. An operator has to decide which data to keep.</summary>
    ClustersDiffer = 14,

    /// <summary>
    /// Only one of the in-sync masters is back after a restart, and its store has lost acknowledged writes. The other
    /// master has to return, or an operator has to decide.
    /// </summary>
    StoreIsOlder = 15,

    /// <summary>The free space of a master's disk is below its reserve. Deletes are still acknowledged.</summary>
    DiskLow = 16,

    /// <summary>There is neither a secondary nor a witness that works, and <c>Masters:AllowOneDisk</c> is off.</summary>
    NoSecondDisk = 17,
}

/// <summary>Builds the messages for refused writes and health checks, without a full stop.</summary>
public static class RefusalText
{
    /// <summary>The beginning of the warning about a process that waits for a processor.</summary>
    public const string LacksProcessorTime = "this process lacks processor time";

#pragma warning disable CS1591 // Each text describes itself.
    public const string SplitBrain =
        "a master of another timeline has been found; an operator has to force an election";
    public const string DiskFailed =
        "the primary's disk is full or has failed, and no master can take over: if it is full, free space, and "
        + "writes resume by themselves; otherwise repair it, and restart that node; it serves reads meanwhile";
    public const string Isolated =
        "this node reaches no other node; check the network, and start the nodes that are off";

    public const string Abandoned = "the deadline of the write has passed, or its client has gone";
    public const string TooFewInSync = "fewer masters are in sync than Masters:MinInSync requires";
    public const string ExpiryPending = "some of these keys have expired, but their deletes are pending; try again";
    public const string TooManySnapshots = "too many strong multi-key reads are in progress; try again later";
    public const string LargeIsOff = "this command has too many keys or bytes, and large commands are turned off";

    public const string TimeIsOpen = "writes with an expiry wait";

    public const string BacklogFull = "the subscribers lag too far behind; publish more slowly";
    public const string LargeWriteRuns = "a large command is running; try again";

    public const string LargeMustWait =
        "large commands pause after the previous one; try again later, or send smaller ones";

    public const string QuotaReached =
        "the masters hold as much as Data:MaxBytes allows: delete keys, or raise it with 'diststore config set'";
    public const string DiskLow =
        "the disk of a master is nearly full: delete keys, or free space on the node that 'diststore check' names";
    public const string IdempotencyFull =
        "the masters hold too many requests with an Idempotency-Key: write without one, or more slowly; "
        + "if the requests have no Idempotency-Lifetime of up to 30 s, add one, "
        + "or lower Masters:IdempotencyRetention with 'diststore config set'";
#pragma warning restore CS1591

    /// <summary>Explains a refusal with the names of the nodes that cause it.</summary>
    public static string Of(WriteRefusal refusal, ClusterObservation observation)
    {
        string primary = observation.View is { } view ? $"the primary {view.Primary.Name}" : "the primary";
        string secondary = observation.View?.Other is { } other ? $"the secondary {other.Name}" : "the secondary";
        Witness? witness = observation.View?.Witness;
        string partner = witness is null ? secondary : $"the witness {witness.Node.Name}";
        IEnumerable<MasterId> inSyncSet = observation.View?.InSyncSet ?? [];
        string inSync = string.Join(", ", inSyncSet.Select(static master => master.Name));
        return refusal switch
        {
            WriteRefusal.NoMasters when observation.DamagedNode is { } node =>
                $"there are no masters, and none were elected: {OfDamage(node, observation.LostByDamage)}",
            WriteRefusal.NoMasters => $"there are no masters, and none were elected: {OfRegistry(observation)}",
            WriteRefusal.ClustersDiffer => observation.Conflict!,
            WriteRefusal.SplitBrainDetected => SplitBrain,
            WriteRefusal.MastersMissing
            or WriteRefusal.PrimarySilent
            or WriteRefusal.PrimaryChanging when witness is { IsRecovering: true } => observation.HasFailedReplay
                ? $"{primary} is lost, and {witness.Former.Name} cannot recover its writes from {partner}: "
                    + $"start {observation.View!.Primary.Name}, or force an election"
                : $"{primary} is lost, and {witness.Former.Name} recovers its writes from {partner}",
            WriteRefusal.MastersMissing when witness is { LacksBase: false } && observation.DamagedNode is null =>
                $"no in-sync master is alive ({inSync}): start it, or both {witness.Former.Name} and {partner}",
            WriteRefusal.MastersMissing when observation.DamagedNode is { } node =>
                $"no in-sync master is alive ({inSync}): {OfDamage(node, observation.LostByDamage)}",
            WriteRefusal.MastersMissing => $"no in-sync master is alive ({inSync})",
            WriteRefusal.ViewLost => "the registry has lost the view of the masters, "
                + $"and needs {observation.AwaitedMaster} to restore it: start that node",
            WriteRefusal.StoreIsOlder => $"{observation.OlderStore}",
            WriteRefusal.PrimarySilent when observation.IsIsolated => Isolated,
            WriteRefusal.PrimarySilent when observation.Registry != RegistryState.Working =>
                $"{primary} does not answer, and no master can take over: {OfRegistry(observation)}",
            WriteRefusal.PrimarySilent when observation.InSync.Count > 0 =>
                $"{primary} does not answer; {secondary} takes over if the registry does not reach the primary either",
            WriteRefusal.PrimarySilent =>
                $"no in-sync master has kept running ({inSync}); one that is back becomes the primary soon",
            WriteRefusal.DiskFailed => DiskFailed,
            WriteRefusal.SecondaryLost when observation.Registry == RegistryState.Working =>
                $"{primary} has lost {partner}; it continues without it soon",
            WriteRefusal.SecondaryLost =>
                $"{primary} has lost {partner}, and it cannot continue without it: {OfRegistry(observation)}",
            WriteRefusal.TooFewInSync => TooFewInSync,
            WriteRefusal.NoSecondDisk => OfSecondDisk(observation.View!, observation.Primary!.Value),
            WriteRefusal.Stalled => $"{primary} has ordered writes, but cannot persist them",
            WriteRefusal.QuotaReached => QuotaReached,
            WriteRefusal.DiskLow => DiskLow,
            WriteRefusal.IdempotencyFull => IdempotencyFull,
            WriteRefusal.PrimaryChanging => $"{primary} is taking over, or handing its role over",
            _ => throw new ArgumentOutOfRangeException(nameof(refusal), refusal, "no reason"),
        };
    }

    /// <summary>Says that writes wait for a second disk, and what to do.</summary>
    public static string OfSecondDisk(MasterView view, PrimaryProblems problems) =>
        $"writes wait for a second disk: {AdviseOnSecondDisk(view, problems)}";

    /// <summary>Says how an operator lets the writes of a primary without a second disk go on.</summary>
    public static string AdviseOnSecondDisk(MasterView view, PrimaryProblems problems)
    {
        const string EligibleNode = "another node with Masters:Eligible=true that has room";
        string? missingMaster = view.Witness?.Former.Name ?? view.RestartGrace?.Name;
        string advice = (view.Other, missingMaster) switch
        {
            ({ } learner, _) => $"wait until {learner.Name} has copied the data",
            (null, { } name) => $"start the master {name} or {EligibleNode}",
            _ => $"start {EligibleNode}",
        };
        if (view.Witness?.Node.Name is { } witness)
        {
            advice = problems.HasFlag(PrimaryProblems.WitnessFull)
                ? $"the disk or the log of the witness {witness} is full; free disk space there, or {advice}"
                : $"start or repair the witness {witness}, or {advice}";
        }

        return $"{advice}; if a majority of the voters runs, "
            + "'diststore config set Masters:AllowOneDisk true' lets writes go on with one disk";
    }

    // Suggests a forced election only after the repair. An election before the repair would lose the data that the
    // repair can recover.
    private static string OfDamage(string node, string? lostData)
    {
        string damage = $"the data of {node} is damaged and was quarantined";
        if (lostData is null)
        {
            return $"{damage}; wait, the nodes try to repair it; if nodes are off, start them";
        }

        return $"{damage}; it was repaired without {lostData}; "
            + "start the nodes that are off, restore a backup, or force an election to go on without that";
    }

    /// <summary>Says that these voters do not answer.</summary>
    public static string OfSilent(string[] voters) =>
        voters.Length == 1
            ? $"the voter {voters[0]} does not answer"
            : $"the voters {string.Join(", ", voters)} do not answer";

    // Describes which of the silent voters an operator has to start to get a majority.
    private static string VotersToStart(string[] silent, int voterCount)
    {
        int majority = (voterCount / 2) + 1;
        int answering = voterCount - silent.Length;
        int needed = majority - answering;
        if (needed == 1)
        {
            return string.Join(" or ", silent);
        }

        return needed == silent.Length ? string.Join(" and ", silent) : $"{needed} of them";
    }

    /// <summary>
    /// Returns a text that explains why the registry has created no new view. The text depends on
    /// <see cref="ClusterObservation.Registry"/>.
    /// </summary>
    public static string OfRegistry(ClusterObservation observation)
    {
        if (observation.Registry == RegistryState.ReadOnly)
        {
            return "the registry's storage accepts no writes";
        }

        if (observation.Registry != RegistryState.Silent)
        {
            return "the registry answers, so nodes may still be starting; if this lasts, see their logs";
        }

        string[] silent = observation.SilentVoters;
        int voterCount = observation.Voters.Count;
        if (observation.IsMajority(voterCount - silent.Length))
        {
            return observation.IsIsolated
                ? Isolated
                : "the registry does not answer: its storage is down, or the node that ran it has failed";
        }

        if (observation.InSync.FirstOrDefault(master => silent.Contains(master.Name)) is { } running)
        {
            return $"{OfSilent(silent)}, although {running.Name} runs; check the voters' disks and ports";
        }

        return $"{OfSilent(silent)}, and a majority has to; start {VotersToStart(silent, voterCount)}";
    }
}
