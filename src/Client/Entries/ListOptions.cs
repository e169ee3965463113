namespace Diststore.Client;

/// <summary>Options of a listing of keys.</summary>
public sealed record ListOptions : CallOptions
{
    /// <summary>The maximum page size.</summary>
    public const int MaxPageSize = 1_000;

    /// <summary>Begins after this key, which need not exist.</summary>
    public string? After { get; init; }

    /// <summary>
    /// Lists only the keys that match this pattern of Redis, such as <c>bull:*:wait</c>; at most 256 bytes. The server
    /// reads all keys that begin like the pattern.
    /// </summary>
    public string? Match { get; init; }

    /// <summary>The number of keys per request, 1 to <see cref="MaxPageSize"/>.</summary>
    public int PageSize { get; init; } = MaxPageSize;

    /// <summary>The consistency of each page. Pages do not share a snapshot.</summary>
    public Consistency Consistency { get; init; }

    /// <inheritdoc cref="ReadOptions.MaxStale"/>
    public TimeSpan? MaxStale { get; init; }
}
