namespace Diststore.Core.Model.Views;

/// <summary>
/// The node that stores each batch while one master is away, as in Harp (Liskov et al. 1991). It applies nothing, so it
/// needs no copy of the data. The store of the former master plus the witness's log have every acknowledged write.
/// </summary>
/// <param name="Node">The witness. Only its store identifies it, because its log survives a restart.</param>
/// <param name="Former">The master that has left the in-sync set. Only its store identifies it too.</param>
/// <param name="LogId">The id of the log: the epoch of the first view that has named it.</param>
/// <param name="IsRecovering">
/// True if the primary is lost, and the former master replays the log as the learner. No node serves in such a view.
/// </param>
/// <param name="LacksBase">
/// True if the former master has lost its store, or cannot replay the log. It then syncs from the primary like any other
/// learner, and no recovery is possible.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.witness")]
public sealed record Witness(
    [property: Id(0)] MasterId Node,
    [property: Id(1)] MasterId Former,
    [property: Id(2)] long LogId,
    [property: Id(3)] bool IsRecovering = false,
    [property: Id(4)] bool LacksBase = false
)
{
    /// <summary>The former master, unless the log <see cref="LacksBase"/>.</summary>
    internal MasterId? Base => LacksBase ? null : Former;
}
