using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Writes;

/// <summary>The kind of a write.</summary>
public enum WriteKind
{
    /// <summary>Stores the value, or deletes the key if there is no value.</summary>
    PutOrDelete = 0,

    /// <summary>Changes only the expiry. The key must exist.</summary>
    Touch = 1,

    /// <summary>
    /// Adds to a number. A key that does not exist counts as 0. An existing key keeps its media type and expiry.
    /// </summary>
    Add = 2,
}

/// <summary>A request to write a key.</summary>
/// <param name="Key">The key.</param>
/// <param name="Value">The value; <see langword="null"/> to delete the key.</param>
/// <param name="ContentType">The media type of the value.</param>
/// <param name="TimeToLive">The time to live from when the primary evaluates the write; null for no expiry.</param>
/// <param name="Condition">The condition for the write.</param>
/// <param name="ExpiresAt">When the entry expires, by the primary's clock; instead of a time to live.</param>
/// <param name="Kind">The kind of the write.</param>
/// <param name="Increment">
/// The number that a <see cref="WriteKind.Add"/> adds. Such a write sets the key's expiry only if it creates the key.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.write")]
public sealed record Write(
    [property: Id(0)] string Key,
    [property: Id(1)] byte[]? Value,
    [property: Id(2)] string? ContentType = null,
    [property: Id(3)] TimeSpan? TimeToLive = null,
    [property: Id(4)] Condition? Condition = null,
    [property: Id(5)] DateTimeOffset? ExpiresAt = null,
    [property: Id(6)] WriteKind Kind = WriteKind.PutOrDelete,
    [property: Id(7)] long Increment = 0
)
{
    /// <summary>
    /// The size in bytes above which a write counts as large. Large writes wait in their own queue, so that they do not
    /// delay small ones.
    /// </summary>
    public const int LargeWriteBytes = 64 << 10;

    /// <summary>The approximate memory of this write, in bytes.</summary>
    public int SizeBytes => Entry.SizeOfKey(Key) + (Value?.Length ?? 0);

    /// <summary>The maximum <see cref="TimeToLive"/>.</summary>
    public static TimeSpan MaxTimeToLive { get; } = TimeSpan.FromDays(36_500);

    /// <summary>Returns when the entry expires if the primary evaluates the write at <paramref name="now"/>.</summary>
    public DateTimeOffset? ExpiryFrom(DateTimeOffset now) => ExpiresAt ?? (now + TimeToLive);
}

/// <summary>
/// The value of the header <c>If-Match</c> or <c>If-None-Match</c> (RFC 9110, sections 13.1.1 and 13.1.2).
/// </summary>
/// <param name="Any">True if all versions match: the <c>*</c>.</param>
/// <param name="Versions">Otherwise, the versions that match.</param>
[GenerateSerializer, Immutable, Alias("diststore.versionmatch")]
public sealed record VersionMatch([property: Id(0)] bool Any, [property: Id(1)] LogPosition[] Versions)
{
    /// <summary>The maximum number of versions.</summary>
    public const int MaxVersions = 32;

    /// <summary>
    /// Returns whether a key's version matches. <see langword="null"/> stands for a key that does not exist, and never
    /// matches.
    /// </summary>
    public bool Matches(LogPosition? version)
    {
        if (version is null)
        {
            return false;
        }

        return Any || Array.IndexOf(Versions, version.Value) >= 0;
    }
}

/// <summary>A condition for the current version of a key.</summary>
/// <param name="IfMatch">The version must match this.</param>
/// <param name="IfNoneMatch">The version must not match this.</param>
[GenerateSerializer, Immutable, Alias("diststore.condition")]
public sealed record Condition([property: Id(0)] VersionMatch? IfMatch, [property: Id(1)] VersionMatch? IfNoneMatch)
{
    /// <summary>The key exists.</summary>
    public static Condition Exists { get; } = new(IfMatch: new VersionMatch(Any: true, []), IfNoneMatch: null);

    /// <summary>The key does not exist.</summary>
    public static Condition Absent { get; } = new(IfMatch: null, IfNoneMatch: new VersionMatch(Any: true, []));

    /// <summary>The key has the given version.</summary>
    public static Condition Is(LogPosition version) =>
        new(IfMatch: new VersionMatch(Any: false, [version]), IfNoneMatch: null);

    /// <summary>
    /// Returns whether a key's version satisfies the condition. Pass <see langword="null"/> for a key that does not
    /// exist.
    /// </summary>
    public bool Holds(LogPosition? version)
    {
        if (IfMatch is not null && !IfMatch.Matches(version))
        {
            return false;
        }

        return IfNoneMatch is null || !IfNoneMatch.Matches(version);
    }
}
