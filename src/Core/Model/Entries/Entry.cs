namespace Diststore.Core.Model.Entries;

/// <summary>
/// A key with its value, or the tombstone of a deleted key. Immutable, including the bytes of the value: threads,
/// caches and messages share entries.
/// </summary>
/// <param name="Key">The key, see <see cref="KeyRules"/>.</param>
/// <param name="Value">The value; <see langword="null"/> for a tombstone.</param>
/// <param name="Format">The format of the value.</param>
/// <param name="Version">The log position of the write; zero for a local-only entry.</param>
/// <param name="ExpiresAt">When the entry expires, by the primary's clock. Never compare it with another clock.</param>
public sealed record Entry(
    string Key,
    byte[]? Value,
    ValueFormat Format,
    LogPosition Version,
    DateTimeOffset? ExpiresAt = null
)
{
    /// <summary>The approximate memory of an entry without key and value, in bytes.</summary>
    internal const int OverheadBytes = 160;

    private string? _etag;

    /// <summary>True if this entry marks a deleted key.</summary>
    public bool IsTombstone => Value is null;

    /// <summary>Returns whether the entry has expired at a time of the primary's clock.</summary>
    public bool HasExpired(DateTimeOffset now) => ExpiresAt is { } expiresAt && expiresAt <= now;

    /// <summary>The approximate memory of this entry, in bytes.</summary>
    public int SizeBytes => SizeOfKey(Key) + (Value?.Length ?? 0);

    /// <summary>Returns the approximate memory of an entry without its value, in bytes.</summary>
    public static int SizeOfKey(string key) => OverheadBytes + (sizeof(char) * key.Length);

    /// <summary>The version as an entity tag (RFC 9110, section 8.8.3), with quotes.</summary>
    public string ETag => _etag ??= $"\"{Version}\"";

    /// <summary>Compares all members, including the bytes of the value.</summary>
    public bool Equals(Entry? other) =>
        other is not null
        && Key == other.Key
        && Version == other.Version
        && Format == other.Format
        && ExpiresAt == other.ExpiresAt
        && IsTombstone == other.IsTombstone
        && Value.AsSpan().SequenceEqual(other.Value);

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(Key, Version);
}
