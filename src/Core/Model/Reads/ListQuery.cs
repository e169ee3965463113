using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Reads;

/// <summary>Selects the keys to list.</summary>
/// <param name="Prefix">The prefix of the keys; empty for all.</param>
/// <param name="After">The listing has only the keys that sort after this key.</param>
/// <param name="Limit">The maximum number of keys, 1 to <see cref="MaxLimit"/>.</param>
/// <param name="IsStrong">True if the listing is linearizable, as in <see cref="ReadOptions"/>.</param>
/// <param name="Fields">The fields to return.</param>
[GenerateSerializer, Immutable, Alias("diststore.listquery")]
public sealed record ListQuery(
    [property: Id(0)] string Prefix,
    [property: Id(1)] string? After,
    [property: Id(2)] int Limit,
    [property: Id(3)] bool IsStrong = false,
    [property: Id(4)] ListFields Fields = ListFields.Keys
)
{
    /// <summary>The maximum number of keys in one page.</summary>
    public const int MaxLimit = 1000;

    /// <summary>The approximate maximum size of one page in bytes.</summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>Asks only for <see cref="ListResult.Totals"/>.</summary>
    public static ListQuery OfTotals { get; } =
        new(Prefix: "", After: null, Limit: 1, IsStrong: true, ListFields.Totals);
}

/// <summary>The fields of a listing.</summary>
public enum ListFields
{
    /// <summary>The keys with their metadata.</summary>
    Keys = 0,

    /// <summary>The values too.</summary>
    Values = 1,

    /// <summary>Only the number of keys, and the total size of their values.</summary>
    Count = 2,

    /// <summary>Only the <see cref="KeyTotals"/>, which need no scan.</summary>
    Totals = 3,
}

/// <summary>A key of a listing.</summary>
/// <param name="Key">The key.</param>
/// <param name="Version">Its version.</param>
/// <param name="SizeBytes">The size of its value in bytes.</param>
/// <param name="Format">The format of its value.</param>
/// <param name="ExpiresAt">When it expires, by the primary's clock.</param>
/// <param name="Value">Its value, if requested.</param>
[GenerateSerializer, Immutable, Alias("diststore.listedkey")]
public sealed record ListedKey(
    [property: Id(0)] string Key,
    [property: Id(1)] LogPosition Version,
    [property: Id(2)] int SizeBytes,
    [property: Id(3)] ValueFormat Format,
    [property: Id(4)] DateTimeOffset? ExpiresAt = null,
    [property: Id(5)] byte[]? Value = null
);

/// <summary>A page of a listing.</summary>
/// <param name="Keys">The keys, in order. The page may be empty although more keys follow.</param>
/// <param name="Next">The last scanned key, if more may follow. Pass it as <see cref="ListQuery.After"/>.</param>
/// <param name="Position">The primary's applied position when the page was read.</param>
/// <param name="Count">
/// The number of keys that this page covers, if the query asked for <see cref="ListFields.Count"/>.
/// </param>
/// <param name="ValueBytes">The total size of the values of the counted keys, in bytes.</param>
/// <param name="Totals">The totals, if the query asked for them.</param>
[GenerateSerializer, Immutable, Alias("diststore.listresult")]
public sealed record ListResult(
    [property: Id(0)] ListedKey[] Keys,
    [property: Id(1)] string? Next,
    [property: Id(2)] LogPosition Position,
    [property: Id(3)] long Count = 0,
    [property: Id(4)] long ValueBytes = 0,
    [property: Id(5)] KeyTotals? Totals = null
);
