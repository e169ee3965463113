using System.Buffers.Text;
using System.Security.Cryptography;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// The keys that the masters keep for themselves. They begin with NUL, which other keys cannot contain, and a letter
/// for their kind. Batches, syncs and backups include system keys. Key counts, listings, the change feed and
/// invalidations do not.
/// </summary>
public static class SystemKeys
{
    /// <summary>
    /// The system key that tells which idempotency records have expired. Its value is a sequence, as decimal text: all
    /// records with that sequence or a lower one have expired. For short-lived records, see
    /// <see cref="ShortIdempotencyExpiredThrough"/>.
    /// </summary>
    public const string IdempotencyExpiredThrough = "\0void";

    /// <summary>
    /// Like <see cref="IdempotencyExpiredThrough"/>, for short-lived records: those of requests that are repeated only
    /// briefly, see <see cref="IdempotencyToken.IsShortLived"/>.
    /// </summary>
    public const string ShortIdempotencyExpiredThrough = "\0void-short";

    /// <summary>The system key of the cluster's <see cref="KeyEventMask"/>. Its value is a decimal number.</summary>
    public const string EventFlags = "\0k";

    /// <summary>The lowest key that is not a system key.</summary>
    public const string FirstUserKey = "\u0001";

    /// <summary>The prefix of the system keys that hold scripts, and lists of them.</summary>
    public const string ScriptPrefix = "\0l";

    /// <summary>The prefix of the records of a <see cref="HistoryIndex"/>.</summary>
    public const string HistoryRecordPrefix = "\0h";

    /// <summary>The prefix of the former values of those records. They expire like the keys of users.</summary>
    public const string FormerValuePrefix = "\0f";

    /// <summary>The system key of the <see cref="History.HistoryCoverage"/>.</summary>
    public const string HistoryCoverage = "\0i";

    /// <summary>The system key of the last <see cref="History.TimeJump"/>.</summary>
    public const string TimeJump = "\0j";

    /// <summary>The system key of the <see cref="History.DeploymentFence"/>.</summary>
    public const string DeploymentFence = "\0m";

    /// <summary>The system key of the <see cref="Commands.FlushCounts"/>.</summary>
    public const string FlushCounts = "\0c";

    /// <summary>The system key of the secret seed of paged hashes and sets. Its value is a decimal number.</summary>
    public const string HashSeed = "\0t";

    private const string RecordPrefix = "\0r";
    private const string ShortRecordPrefix = "\0s";
    private const string PagePrefix = "\0p";
    private const string TaskPrefix = "\0d";
    private const string EvictionPrefix = "\0e";

    // Short-lived records use a shorter hash to save space. There can be millions of such records, and the store keeps
    // each key twice: in the record's row and in the change index.
    private const int ShortHashBytes = 16;

    /// <summary>Returns whether a key is a system key.</summary>
    public static bool IsSystem(string key) => key.Length > 0 && key[0] == '\0';

    /// <summary>
    /// Returns the system key of an idempotency record, which has the hash of the client's idempotency key in hex.
    /// </summary>
    public static string IdempotencyRecord(ReadOnlySpan<byte> sha256) =>
        RecordPrefix + Convert.ToHexStringLower(sha256);

    /// <summary>
    /// Returns the system key of a short-lived idempotency record, which has half of the hash in Base64 for URLs.
    /// </summary>
    /// <param name="recordKey">The result of <see cref="IdempotencyRecord"/> for the same idempotency key.</param>
    public static string ShortIdempotencyRecord(string recordKey)
    {
        ReadOnlySpan<char> hexDigits = recordKey.AsSpan(RecordPrefix.Length, length: 2 * ShortHashBytes);
        byte[] shortHash = Convert.FromHexString(hexDigits);
        return ShortRecordPrefix + Base64Url.EncodeToString(shortHash);
    }

    /// <summary>
    /// Returns the system key that stores the progress of eviction in these databases, as a sequence of the log.
    /// </summary>
    public static string EvictedThrough(IEnumerable<int> databases) =>
        EvictionPrefix + string.Join(',', databases.Order());

    /// <summary>
    /// Returns the sequence in an entry like <see cref="IdempotencyExpiredThrough"/>; 0 if malformed.
    /// </summary>
    public static long ReadSequence(Entry entry)
    {
        if (!Utf8Parser.TryParse(entry.Value, out long sequence, out int bytesRead))
        {
            return 0;
        }

        return bytesRead == entry.Value!.Length ? sequence : 0;
    }

    /// <summary>Returns whether a key is that of an <see cref="IdempotencyRecord"/>.</summary>
    public static bool IsIdempotencyRecord(string key) => HasPrefix(key, RecordPrefix);

    /// <summary>Like <see cref="IsIdempotencyRecord"/>, for a key from a gateway. Also checks the hash.</summary>
    public static bool IsWellFormedIdempotencyRecord(string? key) =>
        key?.Length == RecordPrefix.Length + (2 * SHA256.HashSizeInBytes)
        && IsIdempotencyRecord(key)
        && key[RecordPrefix.Length..].All(char.IsAsciiHexDigitLower);

    /// <summary>Returns whether a key is that of a <see cref="ShortIdempotencyRecord"/>.</summary>
    public static bool IsShortIdempotencyRecord(string key) => HasPrefix(key, ShortRecordPrefix);

    /// <summary>Returns the beginning of the keys of all pages of a collection.</summary>
    public static string PagesOf(string treeId) => $"{PagePrefix}{treeId}/";

    /// <summary>Returns whether a key is that of a collection's page. Pages count toward the quota.</summary>
    public static bool IsPage(string key) => HasPrefix(key, PagePrefix);

    /// <summary>Returns whether a key is that of a history's record or value. Both count toward the quota.</summary>
    public static bool IsHistory(string key) => HasPrefix(key, HistoryRecordPrefix) || IsFormerValue(key);

    /// <summary>Returns whether a key is that of a value in a history.</summary>
    public static bool IsFormerValue(string key) => HasPrefix(key, FormerValuePrefix);

    /// <summary>Returns the key of a <see cref="DeferredTask"/>.</summary>
    public static string OfTask(TaskKind kind, string id) => $"{TaskPrefix}{(int)kind}{id}";

    /// <summary>Returns the id in the key of a task.</summary>
    public static string TaskIdOf(string key) => key[(TaskPrefix.Length + 1)..];

    /// <summary>Returns the kind in the key of a task; <see cref="TaskKind.None"/> for any other key.</summary>
    public static TaskKind TaskKindOf(string key) =>
        HasPrefix(key, TaskPrefix) && key.Length > TaskPrefix.Length
            ? (TaskKind)(key[TaskPrefix.Length] - '0')
            : TaskKind.None;

    /// <summary>
    /// Returns whether the digest of a store covers a key: all keys of users, pages, tasks, scripts, histories, the
    /// flags of events and the seed. Each master purges idempotency records at its own time, so the digest cannot cover
    /// those.
    /// </summary>
    public static bool IsInDigest(string key) =>
        !IsSystem(key)
        || IsPage(key)
        || HasPrefix(key, TaskPrefix)
        || HasPrefix(key, ScriptPrefix)
        || IsHistory(key)
        || key is EventFlags or HistoryCoverage or TimeJump or DeploymentFence or HashSeed or FlushCounts;

    /// <summary>Describes the kind of a system key if this version does not know it. Otherwise returns null.</summary>
    public static string? DescribeIfUnknown(string key)
    {
        if (HasPrefix(key, TaskPrefix) && key.Length > TaskPrefix.Length)
        {
            TaskKind kind = TaskKindOf(key);
            bool isKnownTask = kind != TaskKind.None && Enum.IsDefined(kind);
            return isKnownTask ? null : $"a deferred task of kind {(int)kind}";
        }

        bool isKnown =
            IsShortIdempotencyRecord(key)
            || IsIdempotencyRecord(key)
            || IsPage(key)
            || IsHistory(key)
            || HasPrefix(key, ScriptPrefix)
            || HasPrefix(key, EvictionPrefix)
            || key is IdempotencyExpiredThrough or ShortIdempotencyExpiredThrough
            || key is EventFlags or HistoryCoverage or TimeJump or DeploymentFence or HashSeed or FlushCounts;
        return isKnown ? null : $"a system key of kind '{key[1..Math.Min(2, key.Length)]}'";
    }

    /// <summary>
    /// Formats a key for logs and error messages. A page is named with the id of its tree. A user's key can be a
    /// secret, so only a short first segment is shown, as in <c>session/*</c>.
    /// </summary>
    public static string NameOf(string key)
    {
        if (IsPage(key))
        {
            string[] parts = key[PagePrefix.Length..].Split('/', count: 2);
            return $"(page {parts[^1]} of the collection with tree={parts[0]})";
        }

        if (IsHistory(key) || TaskKindOf(key) == TaskKind.TrimHistory)
        {
            return $"(the history of {NameOf(IsHistory(key) ? key[HistoryRecordPrefix.Length..] : TaskIdOf(key))})";
        }

        if (IsSystem(key))
        {
            return $"(system key {key[1..]})";
        }

        // A longer segment may be a secret in Base64, which has slashes.
        const int MaxSegmentLength = 16;
        int end = key.AsSpan().IndexOfAny('/', ':');
        return end is > 0 and <= MaxSegmentLength ? $"{Uri.EscapeDataString(key[..end])}{key[end]}*" : "*";
    }

    private static bool HasPrefix(ReadOnlySpan<char> key, string prefix) =>
        key.StartsWith(prefix, StringComparison.Ordinal);
}
