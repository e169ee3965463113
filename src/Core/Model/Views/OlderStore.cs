using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Views;

/// <summary>
/// A store that has lost acknowledged writes, although its node is in the in-sync set. That node cannot become the
/// primary.
/// </summary>
/// <param name="Name">The name of its node.</param>
/// <param name="Last">The end of its log.</param>
/// <param name="Committed">The newest committed position.</param>
/// <param name="Missing">
/// The name of the other member of the in-sync set, if any. That member does not answer, and may have the lost writes.
/// </param>
/// <param name="IsBeingRepaired">
/// True if the store of <paramref name="Missing"/> is damaged, so that the nodes try to repair it.
/// </param>
/// <param name="Longer">
/// The node outside the in-sync set that has the longest log, if that is longer than this one.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.olderstore")]
public sealed record OlderStore(
    [property: Id(0)] string Name,
    [property: Id(1)] LogPosition Last,
    [property: Id(2)] LogPosition Committed,
    [property: Id(3)] string? Missing,
    [property: Id(4)] bool IsBeingRepaired = false,
    [property: Id(5)] string? Longer = null
)
{
    /// <summary>Returns a sentence for operators, without a full stop.</summary>
    public override string ToString() =>
        $"the data of {Name} ends at {Last}, but writes up to {Committed} were acknowledged; {GetAdvice()}";

    private string GetAdvice()
    {
        if (IsBeingRepaired)
        {
            return $"wait, the nodes try to repair the data of {Missing}, which may have the rest";
        }

        if (Longer is not null)
        {
            string first = Missing is null ? "" : $"start {Missing}, which may have the rest, or ";
            string command = $"diststore force-election {Longer}";
            return $"{Longer} has later writes, so {first}run '{command}', which shows any loss";
        }

        string remedy = Missing is null ? "restore a backup" : $"start {Missing}, which may have the rest";
        return $"{remedy}, or accept the loss with 'diststore force-election {Name}'";
    }
}
