using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Views;

/// <summary>A store in sync that cannot become the primary: acknowledged writes are missing in it.</summary>
/// <param name="Name">The name of its node.</param>
/// <param name="Last">The end of its log.</param>
/// <param name="Committed">The newest committed position.</param>
/// <param name="Missing">The other master in sync, which may have the missing writes, if any.</param>
/// <param name="IsBeingRepaired">
/// Whether the store of that master is damaged, so that the nodes try to repair it.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.olderstore")]
public sealed record OlderStore(
    [property: Id(0)] string Name,
    [property: Id(1)] LogPosition Last,
    [property: Id(2)] LogPosition Committed,
    [property: Id(3)] string? Missing,
    [property: Id(4)] bool IsBeingRepaired = false
)
{
    /// <summary>Returns a sentence for operators, without a full stop.</summary>
    public override string ToString()
    {
        string accept = $"or accept the loss with 'diststore force-election {Name}'";
        string advice =
            IsBeingRepaired ? $"wait, the nodes try to repair the data of {Missing}, which may have the rest"
            : Missing is null ? $"restore a backup, {accept}"
            : $"start {Missing}, which may have the rest, {accept}";
        return $"the data of {Name} ends at {Last}, but writes up to {Committed} were acknowledged; {advice}";
    }
}
