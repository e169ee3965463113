using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Reads;

/// <summary>Selects the keys to list.</summary>
/// <param name="Prefix">The prefix of the keys; empty for all.</param>
/// <param name="After">The listing has only the keys that sort after this key.</param>
/// <param name="Limit">The maximum number of keys, 1 to <see cref="MaxLimit"/>.</param>
/// <param name="IsStrong">True if the listing is linearizable, as in <see cref="ReadOptions"/>.</param>
/// <param name="Fields">The fields to return.</param>
/// <param name="Options">The options of a bounded listing that loosen its rules, or that concern the local cache.</param>
[GenerateSerializer, Immutable, Alias("diststore.listquery")]
public sealed record ListQuery(
    [property: Id(0)] string Prefix,
    [property: Id(1)] string? After,
    [property: Id(2)] int Limit,
    [property: Id(3)] bool IsStrong = false,
    [property: Id(4)] ListFields Fields = ListFields.Keys,
    [property: Id(5)] ReadOptions Options = default
)
{
    /// <summary>The maximum number of keys in one page.</summary>
    public const int MaxLimit = 1000;

    /// <summary>The approximate maximum size of one page in bytes.</summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>Asks only for <see cref="ListResult.Totals"/>.</summary>
    public static ListQuery OfTotals { get; } =
        new(Prefix: "", After: null, Limit: 1, IsStrong: true, ListFields.Totals);

    /// <summary>Returns whether a change of a key could change a page of this query.</summary>
    public bool Covers(string key, ListResult page) =>
        key.StartsWith(Prefix, StringComparison.Ordinal)
        && (After is null || KeyOrder.Instance.Compare(key, After) > 0)
        && (page.Next is null || KeyOrder.Instance.Compare(key, page.Next) <= 0);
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
/// <param name="Position">A position at which the page was current.</param>
/// <param name="Count">
/// The number of keys that this page covers, if the query asked for <see cref="ListFields.Count"/>.
/// </param>
/// <param name="ValueBytes">The total size of the values of the counted keys, in bytes.</param>
/// <param name="Totals">The totals, if the query asked for them.</param>
/// <param name="Timeline">The timeline id of the position.</param>
/// <param name="TimeToLive">A lower bound of the time until the first of its keys expires, if any does.</param>
/// <param name="Age">The time since the page was last known to be current.</param>
/// <param name="ForwardReason">The reason for which a bounded listing was forwarded, if it was.</param>
/// <param name="IsStored">True if the fetched page was cached.</param>
[GenerateSerializer, Immutable, Alias("diststore.listresult")]
public sealed record ListResult(
    [property: Id(0)] ListedKey[] Keys,
    [property: Id(1)] string? Next,
    [property: Id(2)] LogPosition Position,
    [property: Id(3)] long Count = 0,
    [property: Id(4)] long ValueBytes = 0,
    [property: Id(5)] KeyTotals? Totals = null,
    [property: Id(6)] Guid Timeline = default,
    [property: Id(7)] TimeSpan? TimeToLive = null,
    [property: Id(8)] TimeSpan Age = default,
    [property: Id(9)] ForwardReason ForwardReason = ForwardReason.None,
    [property: Id(10)] bool IsStored = false
);
