namespace Diststore.Core.Model.Entries;

/// <summary>An entry without its value. It is enough for conditions, listings and expiry.</summary>
/// <param name="Key">The key.</param>
/// <param name="Version">The log position of the write.</param>
/// <param name="IsTombstone">True if this marks a deleted key.</param>
/// <param name="ValueBytes">The length of the value in bytes; 0 for a tombstone.</param>
/// <param name="Format">The format of the value.</param>
/// <param name="ExpiresAt">When the entry expires, by the primary's clock.</param>
[GenerateSerializer, Immutable, Alias("diststore.entryheader")]
public sealed record EntryHeader(
    [property: Id(0)] string Key,
    [property: Id(1)] LogPosition Version,
    [property: Id(2)] bool IsTombstone,
    [property: Id(3)] int ValueBytes,
    [property: Id(4)] ValueFormat Format,
    [property: Id(5)] DateTimeOffset? ExpiresAt
)
{
    /// <summary>Returns the header of an entry.</summary>
    public static EntryHeader Of(Entry entry)
    {
        return new EntryHeader(
            entry.Key,
            entry.Version,
            entry.IsTombstone,
            entry.Value?.Length ?? 0,
            entry.Format,
            entry.ExpiresAt
        );
    }

    /// <summary>Returns whether the entry has expired at a time of the primary's clock.</summary>
    public bool HasExpired(DateTimeOffset now) => ExpiresAt is { } expiresAt && expiresAt <= now;

    /// <summary>The approximate size of this header in memory and in a listing, in bytes.</summary>
    public int SizeBytes => Entry.SizeOfKey(Key) + (Format.ContentType?.Length ?? 0);
}
