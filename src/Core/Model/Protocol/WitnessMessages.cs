using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>Asks the witness of a view for a page of its log. See <see cref="Stores.IWitnessLog.ReadAsync"/>.</summary>
[GenerateSerializer, Immutable, Alias("diststore.witnessread")]
public sealed record WitnessRead(
    [property: Id(0)] MasterView View,
    [property: Id(1)] long Offset,
    [property: Id(2)] long After
);

/// <summary>A part of a witness's log.</summary>
/// <param name="Batches">The batches, in the order of their arrival.</param>
/// <param name="NextOffset">The offset at which the next page begins.</param>
/// <param name="Commit">
/// A committed position. The log up to <paramref name="NextOffset"/> has all batches through it.
/// </param>
/// <param name="IsComplete">True if the page reaches the end of the log.</param>
[GenerateSerializer, Immutable, Alias("diststore.witnesspage")]
public sealed record WitnessPage(
    [property: Id(0)] Batch[] Batches,
    [property: Id(1)] long NextOffset,
    [property: Id(2)] LogPosition Commit,
    [property: Id(3)] bool IsComplete
);
