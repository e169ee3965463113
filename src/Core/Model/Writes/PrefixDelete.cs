using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Writes;

/// <summary>Selects the keys to delete.</summary>
/// <param name="Prefix">The prefix of the keys; empty for all. See <see cref="DatabasePrefixes.AreSparedBy"/>.</param>
/// <param name="Limit">The maximum number of keys, 1 to <see cref="MaxLimit"/>.</param>
[GenerateSerializer, Immutable, Alias("diststore.prefixdelete")]
public sealed record PrefixDelete([property: Id(0)] string Prefix, [property: Id(1)] int Limit)
{
    /// <summary>The maximum number of keys that one request may delete.</summary>
    public const int MaxLimit = 100_000;
}

/// <summary>The result of a delete by prefix.</summary>
/// <param name="Outcome"><see cref="WriteOutcome.Done"/>, or why it failed.</param>
/// <param name="Deleted">The number of keys that were surely deleted.</param>
/// <param name="HasMore">True if matching keys may remain.</param>
/// <param name="Node">The node that answered the caller.</param>
/// <param name="Detail">A text for the caller, if it failed.</param>
/// <param name="DeletedRange">The range of keys that were deleted, if it succeeded.</param>
/// <param name="Last">The log position that includes all deletes, if it succeeded.</param>
[GenerateSerializer, Immutable, Alias("diststore.prefixdeleteresult")]
public sealed record PrefixDeleteResult(
    [property: Id(0)] WriteOutcome Outcome,
    [property: Id(1)] long Deleted,
    [property: Id(2)] bool HasMore,
    [property: Id(3)] string Node,
    [property: Id(4)] string? Detail = null,
    [property: Id(5)] DeletedKeys? DeletedRange = null,
    [property: Id(6)] LogPosition Last = default
);

/// <summary>A range of keys that were deleted together.</summary>
/// <param name="Prefix">The prefix of the keys.</param>
/// <param name="Through">The last key of the range; <see langword="null"/> for all with the prefix.</param>
/// <param name="DeletedThrough">All entries of the range with a version up to this position are deleted.</param>
[GenerateSerializer, Immutable, Alias("diststore.deletedkeys")]
public sealed record DeletedKeys(
    [property: Id(0)] string Prefix,
    [property: Id(1)] string? Through,
    [property: Id(2)] LogPosition DeletedThrough
)
{
    /// <summary>Returns true if the range includes the key.</summary>
    public bool Contains(string key)
    {
        if (!key.StartsWith(Prefix, StringComparison.Ordinal))
        {
            return false;
        }

        if (DatabasePrefixes.AreSparedBy(Prefix) && DatabasePrefixes.IsReserved(key))
        {
            return false;
        }

        return Through is null || KeyOrder.Instance.Compare(key, Through) <= 0;
    }
}
