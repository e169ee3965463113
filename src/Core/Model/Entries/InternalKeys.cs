using System.Buffers.Text;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// The keys of internal rows. They begin with NUL, which other keys cannot contain. Batches, syncs and backups include
/// internal rows. Counts, listings, the change feed and invalidations do not.
/// </summary>
public static class InternalKeys
{
    /// <summary>
    /// The key of the row that tells which idempotency records have expired. The row's value is a sequence, as decimal
    /// text: all records with that sequence or a lower one have expired. For short-lived records, see
    /// <see cref="ShortIdempotencyExpiredThrough"/>.
    /// </summary>
    public const string IdempotencyExpiredThrough = "\0void";

    /// <summary>
    /// Like <see cref="IdempotencyExpiredThrough"/>, for short-lived records: those of requests that are repeated only
    /// briefly, see <see cref="IdempotencyToken.IsShortLived"/>.
    /// </summary>
    public const string ShortIdempotencyExpiredThrough = "\0void-short";

    /// <summary>The lowest key that is not internal.</summary>
    public const string FirstUserKey = "\u0001";

    private const int HashBytes = 32;

    // Short-lived records use a shorter hash to save space. There can be millions of such records, and the store keeps
    // each row key twice: in the record's row and in the change index.
    private const int ShortHashBytes = 16;
    private static readonly int ShortKeyLength = 1 + Base64Url.GetEncodedLength(ShortHashBytes);

    /// <summary>Returns whether a key is internal.</summary>
    public static bool IsInternal(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return key.Length > 0 && key[0] == '\0';
    }

    /// <summary>
    /// Returns the row key of an idempotency record: NUL and the hash of the client's idempotency key, in hex.
    /// </summary>
    public static string IdempotencyRecord(ReadOnlySpan<byte> sha256) => "\0" + Convert.ToHexStringLower(sha256);

    /// <summary>
    /// Returns the row key of a short-lived idempotency record: NUL and half of the hash, in Base64 for URLs.
    /// </summary>
    /// <param name="recordKey">The result of <see cref="IdempotencyRecord"/> for the same idempotency key.</param>
    public static string ShortIdempotencyRecord(string recordKey)
    {
        ArgumentNullException.ThrowIfNull(recordKey);
        ReadOnlySpan<char> hexDigits = recordKey.AsSpan(start: 1, length: 2 * ShortHashBytes);
        byte[] shortHash = Convert.FromHexString(hexDigits);
        return "\0" + Base64Url.EncodeToString(shortHash);
    }

    /// <summary>
    /// Returns the sequence in the row <see cref="IdempotencyExpiredThrough"/> or
    /// <see cref="ShortIdempotencyExpiredThrough"/>; 0 if the row's value is malformed.
    /// </summary>
    public static long ReadIdempotencyExpiredThrough(Entry row)
    {
        ArgumentNullException.ThrowIfNull(row);
        if (!Utf8Parser.TryParse(row.Value, out long sequence, out int bytesRead))
        {
            return 0;
        }

        return bytesRead == row.Value!.Length ? sequence : 0;
    }

    /// <summary>Returns whether a key is that of an <see cref="IdempotencyRecord"/>.</summary>
    public static bool IsIdempotencyRecord(string key) => IsInternal(key) && key.Length == 1 + (2 * HashBytes);

    /// <summary>Returns whether a key is that of a <see cref="ShortIdempotencyRecord"/>.</summary>
    public static bool IsShortIdempotencyRecord(string key) => IsInternal(key) && key.Length == ShortKeyLength;
}
