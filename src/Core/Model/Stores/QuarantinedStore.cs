using System.Globalization;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Stores;

/// <summary>The reason why a store was quarantined.</summary>
public enum QuarantineReason
{
    /// <summary>Some of its data cannot be read.</summary>
    Damaged = 0,

    /// <summary>It has acknowledged writes that the primary lacks.</summary>
    LostWrites = 1,

    /// <summary>
    /// A repaired or restored store replaces the store. The replaced store is deleted at once, but its local-only
    /// entries are kept.
    /// </summary>
    Replaced = 2,
}

/// <summary>A store that a node no longer uses, but has not deleted.</summary>
/// <param name="Name">The name of its folder: the time at which it was quarantined.</param>
/// <param name="Reason">The reason, for programs.</param>
/// <param name="Text">The reason as a sentence without a full stop.</param>
/// <param name="At">When the node found the reason for the quarantine.</param>
/// <param name="StoreId">
/// The store's id; empty if the store's metadata cannot be read. The timeline, the positions and the number of keys are
/// then unknown too.
/// </param>
/// <param name="Timeline">The timeline of its data.</param>
/// <param name="Applied">Its last applied position.</param>
/// <param name="Last">The end of its log.</param>
/// <param name="Keys">The number of its keys, without local-only entries.</param>
/// <param name="Bytes">The space that it occupies, in bytes.</param>
/// <param name="Repair">The last repair; <see langword="null"/> if there was none.</param>
[GenerateSerializer, Immutable, Alias("diststore.quarantinedstore")]
public sealed record QuarantinedStore(
    [property: Id(0)] string Name,
    [property: Id(1)] QuarantineReason Reason,
    [property: Id(2)] string Text,
    [property: Id(3)] DateTimeOffset At,
    [property: Id(4)] Guid StoreId,
    [property: Id(5)] Guid Timeline,
    [property: Id(6)] LogPosition Applied,
    [property: Id(7)] LogPosition Last,
    [property: Id(8)] long Keys,
    [property: Id(9)] long Bytes,
    [property: Id(10)] RepairAttempt? Repair = null
)
{
    /// <summary>True if the store is damaged and may hold replicated entries, which a repair could recover.</summary>
    public bool HasDamagedData => Reason == QuarantineReason.Damaged && MayHoldEntries;

    /// <summary>The warning for operators.</summary>
    public string Warning
    {
        get
        {
            string store = Reason == QuarantineReason.Damaged ? "a damaged store" : "a store with lost writes";
            string keys = StoreId == Guid.Empty ? "" : Keys.ToString("N0", CultureInfo.InvariantCulture) + " keys, ";
            string mebibytes = Math.Max(1, Bytes >> 20).ToString("N0", CultureInfo.InvariantCulture);
            return $"{store} is quarantined in the folder quarantine/{Name} of the data directory "
                + $"({keys}{mebibytes} MiB): {Text.TrimEnd('.')}{GetAdvice()}";
        }
    }

    // If the id is empty, the store's metadata cannot be read, so its content is unknown.
    private bool MayHoldEntries => StoreId == Guid.Empty || Last != LogPosition.Zero || Keys > 0;

    /// <summary>
    /// Describes a store that is about to be quarantined. <see cref="Name"/> and <see cref="Bytes"/> are placeholders
    /// until the store has been moved to its folder.
    /// </summary>
    public static QuarantinedStore Of(
        QuarantineReason reason,
        string text,
        DateTimeOffset at,
        Guid storeId,
        StoreState state
    )
    {
        return new QuarantinedStore(
            Name: "",
            reason,
            text,
            at,
            storeId,
            state.Timeline,
            state.Applied,
            state.Last,
            state.Entries,
            Bytes: 0
        );
    }

    private string GetAdvice()
    {
        if (Reason != QuarantineReason.Damaged)
        {
            return "; the runbook 'Acknowledged writes were lost' brings them back";
        }

        if (Repair is { IsComplete: false })
        {
            return Repair.Warning;
        }

        if (Timeline == Guid.Empty)
        {
            return "; check the disk; nothing shows whose data it is, "
                + "so delete the folder yourself once two masters are in sync";
        }

        return "; check the disk; unless an election was forced, delete the folder once two masters are in sync, "
            + "or the node does so after a daily scrub";
    }
}
