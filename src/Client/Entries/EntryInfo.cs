namespace Diststore.Client;

/// <summary>The metadata of a key.</summary>
public sealed record EntryInfo
{
    /// <summary>The key.</summary>
    public required string Key { get; init; }

    /// <summary>The version, or null for a local-only entry.</summary>
    public EntryVersion? Version { get; init; }

    /// <summary>
    /// The sequence of the write that stored this version, for <see cref="ReadOptions.MinSequence"/>, or null if
    /// unknown.
    /// </summary>
    public long? Sequence => Version?.Position?.Sequence;

    /// <summary>The media type of the value. The default is <c>application/octet-stream</c>.</summary>
    public string ContentType { get; init; } = MediaTypes.Bytes;

    /// <summary>The size of the value in bytes, or null if the response does not include it.</summary>
    public long? Size { get; init; }

    /// <summary>
    /// The time of expiry. Null if the entry does not expire, or if only <see cref="ExpiresIn"/> is known.
    /// </summary>
    public DateTimeOffset? ExpiresAt { get; init; }

    /// <summary>The time until expiry, rounded up to seconds. Only set by reads of a single key.</summary>
    public TimeSpan? ExpiresIn { get; init; }

    /// <summary>
    /// The time since the data was last known to be current, rounded down to seconds, or null if unknown.
    /// </summary>
    public TimeSpan? Age { get; init; }

    /// <summary>The name of the node that responded.</summary>
    public string? Node { get; init; }
}
