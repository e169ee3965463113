using System.Buffers.Text;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// The keys of internal rows. They begin with NUL, which other keys cannot contain. Batches, syncs and backups include
/// internal rows. Counts, listings, the change feed and invalidations do not.
/// </summary>
public static class InternalKeys
{
    /// <summary>The row with the sequence through which idempotency records have expired, as decimal text.</summary>
    public const string IdempotencyExpiredThrough = "\0void";

    /// <summary>The row with the sequence through which short-lived idempotency records have expired.</summary>
    public const string ShortIdempotencyExpiredThrough = "\0void-short";

    /// <summary>The lowest key that is not internal.</summary>
    public const string FirstUserKey = "\u0001";

    private const int HashBytes = 32;

    // Short-lived records use a shorter hash to save space. There can be millions of them, and each key is in two rows.
    private const int ShortHashBytes = 16;
    private static readonly int ShortKeyLength = 1 + Base64Url.GetEncodedLength(ShortHashBytes);

    /// <summary>Returns whether a key is internal.</summary>
    public static bool IsInternal(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return key.Length > 0 && key[0] == '\0';
    }

    /// <summary>Returns the key of an idempotency record: NUL and the hash of the idempotency key, in hex.</summary>
    public static string IdempotencyRecord(ReadOnlySpan<byte> sha256) => "\0" + Convert.ToHexStringLower(sha256);

    /// <summary>
    /// Returns the key of a short-lived idempotency record: NUL and half of the hash, in Base64 for URLs.
    /// </summary>
    /// <param name="record">The <see cref="IdempotencyRecord"/> of the same idempotency key.</param>
    public static string ShortIdempotencyRecord(string record)
    {
        ArgumentNullException.ThrowIfNull(record);
        ReadOnlySpan<char> hexDigits = record.AsSpan(start: 1, length: 2 * ShortHashBytes);
        byte[] shortHash = Convert.FromHexString(hexDigits);
        return "\0" + Base64Url.EncodeToString(shortHash);
    }

    /// <summary>Returns the value of an <see cref="IdempotencyExpiredThrough"/> row; 0 if it is malformed.</summary>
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
