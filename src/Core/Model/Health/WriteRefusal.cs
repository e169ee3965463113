namespace Diststore.Core.Model.Health;

/// <summary>The reason why writes cannot be acknowledged now, as <see cref="Availability.Of"/> decides it.</summary>
public enum WriteRefusal
{
    /// <summary>Writes are acknowledged.</summary>
    None = 0,

    /// <summary>There are no masters, and the registry cannot elect any.</summary>
    NoMasters = 1,

    /// <summary>A master of another history has replied. An operator has to force an election.</summary>
    HistoryContested = 2,

    /// <summary>No master in sync answers.</summary>
    MastersMissing = 3,

    /// <summary>The registry has lost the view. It restores it once all masters that were in sync reply.</summary>
    ViewLost = 4,

    /// <summary>The primary does not answer, and the secondary has not taken over yet.</summary>
    PrimarySilent = 5,

    /// <summary>The last master in sync cannot write to its disk.</summary>
    DiskFailed = 6,

    /// <summary>The secondary does not answer the primary, and is still in the in-sync set.</summary>
    SecondaryLost = 7,

    /// <summary>Fewer masters are in sync than <c>Masters:MinInSync</c> requires.</summary>
    TooFewInSync = 8,

    /// <summary>No ordered write has been persisted for too long.</summary>
    Stalled = 9,

    /// <summary>The data has reached <c>Data:MaxBytes</c>. Deletes are still acknowledged.</summary>
    QuotaReached = 10,

    /// <summary>There are too many idempotency records. Writes without a key are still acknowledged.</summary>
    IdempotencyFull = 11,

    /// <summary>The primary is taking over or handing over its role. Writes wait until then.</summary>
    PrimaryChanging = 12,

    /// <summary>The gateway reaches no node of the cluster.</summary>
    NoNode = 13,

    /// <summary>The nodes hold data of different clusters. An operator has to decide which data to keep.</summary>
    ClustersDiffer = 14,

    /// <summary>
    /// The only master in sync that is back has lost acknowledged writes. The other one, or an operator, is needed.
    /// </summary>
    StoreIsOlder = 15,

    /// <summary>The data has 90 % of <c>Data:MaxBytes</c>. Only Redis commands that store more are refused.</summary>
    RedisQuotaReached = 16,
}

/// <summary>The sentences of refused writes and health checks, without a full stop.</summary>
internal static class RefusalText
{
    public const string Contested = "a master of another history has been found; an operator has to force an election";
    public const string DiskFailed =
        "the disk of the last in-sync master is full or has failed: free space, then restart its node; it serves reads meanwhile";
    public const string Abandoned = "the deadline of the write has passed, or its client has gone";
    public const string TooFewInSync = "fewer masters are in sync than Masters:MinInSync requires";
    public const string QuotaReached =
        "the masters hold as much as Data:MaxBytes allows: delete keys, or raise that setting on every node";
    public const string RedisQuotaReached =
        "the masters hold 90 % of Data:MaxBytes, so Redis commands that store more get OOM, while HTTP writes work: "
        + "delete keys, or raise that setting on every node";
    public const string IdempotencyFull =
        "the masters hold too many requests with an Idempotency-Key: write without one, or more slowly; if the requests have no "
        + "Idempotency-Lifetime of up to 30 s, add one, or lower Masters:IdempotencyRetention on every node";

    /// <summary>Returns the reason for a refused write.</summary>
    public static string Of(WriteRefusal refusal, ClusterObservation seen)
    {
        string primary = seen.View is { } view ? $"the primary {view.Primary.Name}" : "the primary";
        string secondary = seen.View?.Other is { } other ? $"the secondary {other.Name}" : "the secondary";
        string inSync = string.Join(", ", (seen.View?.InSyncSet ?? []).Select(static master => master.Name));
        return refusal switch
        {
            WriteRefusal.NoMasters => seen.DamagedAt is { } node
                ? $"there are no masters, and none were elected: {OfDamage(node, seen.LostByDamage)}"
                : $"there are no masters, and none were elected: {OfRegistry(seen)}",
            WriteRefusal.ClustersDiffer => seen.Conflict!,
            WriteRefusal.HistoryContested => Contested,
            WriteRefusal.MastersMissing when seen.DamagedAt is { } node =>
                $"no in-sync master is alive ({inSync}): {OfDamage(node, seen.LostByDamage)}",
            WriteRefusal.MastersMissing => $"no in-sync master is alive ({inSync})",
            WriteRefusal.ViewLost =>
                $"the registry has lost the view of the masters, and needs {seen.MissingMaster} to restore it: start that node",
            WriteRefusal.StoreIsOlder => $"{seen.OlderStore}",
            WriteRefusal.PrimarySilent => seen.Registry != RegistryState.Working
                ? $"{primary} does not answer, and no master can take over: {OfRegistry(seen)}"
            : seen.InSync.Count > 0
                ? $"{primary} does not answer; {secondary} takes over if the registry does not reach the primary either"
            : $"no in-sync master has kept running ({inSync}); one that is back becomes the primary soon",
            WriteRefusal.DiskFailed => DiskFailed,
            WriteRefusal.SecondaryLost => $"{primary} has lost {secondary}"
                + (
                    seen.Registry == RegistryState.Working
                        ? "; it continues alone soon"
                        : $", and it cannot continue alone: {OfRegistry(seen)}"
                ),
            WriteRefusal.TooFewInSync => TooFewInSync,
            WriteRefusal.Stalled => $"{primary} has ordered writes, but cannot persist them",
            WriteRefusal.QuotaReached => QuotaReached,
            WriteRefusal.RedisQuotaReached => RedisQuotaReached,
            WriteRefusal.IdempotencyFull => IdempotencyFull,
            WriteRefusal.PrimaryChanging => $"{primary} is taking over, or handing its role over",
            _ => throw new ArgumentOutOfRangeException(nameof(refusal), refusal, "no reason"),
        };
    }

    // A forced election during the repair would lose data that the repair finds.
    private static string OfDamage(string node, string? lost) =>
        $"the data of {node} is damaged and was set aside; "
        + (
            lost is null
                ? "wait, the nodes try to repair it; if nodes are off, start them"
                : $"it was repaired without {lost}; start the nodes that are off, restore a backup, or force an election to go on without that"
        );

    /// <summary>Names voters that do not answer.</summary>
    public static string OfSilent(string[] voters) =>
        voters.Length == 1
            ? $"the voter {voters[0]} does not answer"
            : $"the voters {string.Join(", ", voters)} do not answer";

    // Names as many silent voters as a majority lacks.
    private static string WhichOf(string[] silent, int voters) =>
        ((voters / 2) + 1 - (voters - silent.Length)) switch
        {
            1 => string.Join(" or ", silent),
            var needed when needed == silent.Length => string.Join(" and ", silent),
            var needed => $"{needed} of them",
        };

    /// <summary>Returns the problem of the registry.</summary>
    public static string OfRegistry(ClusterObservation seen) =>
        seen.Registry switch
        {
            RegistryState.Silent
                when seen.SilentVoters is var silent && !seen.IsMajority(seen.Voters.Count - silent.Length) =>
                $"{OfSilent(silent)}, and a majority has to; start {WhichOf(silent, seen.Voters.Count)}",
            RegistryState.ReadOnly => "the registry's storage accepts no writes",
            RegistryState.Silent =>
                "the registry does not answer: its storage is down, or the node that ran it has failed",
            _ => "the registry answers, so nodes may still be starting; if this lasts, see their logs",
        };
}
