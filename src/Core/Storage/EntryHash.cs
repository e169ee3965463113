using System.IO.Hashing;
using System.Runtime.InteropServices;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Storage;

/// <summary>
/// Hashes live entries for <see cref="StoreState.Digest"/>. The disk store and the memory store both use this class, so
/// that equal data has equal digests. A live entry is one that is not a tombstone.
/// </summary>
public static class EntryHash
{
    private const int MaxStackBytes = 256;

    /// <summary>Hashes an entry that is not a tombstone.</summary>
    /// <param name="key">The entry's key in UTF-8.</param>
    /// <param name="entry">The entry.</param>
    public static long Of(ReadOnlySpan<byte> key, Entry entry)
    {
        string mediaType = entry.ContentType ?? "";
        int maxBytes = Encoding.UTF8.GetMaxByteCount(mediaType.Length);
        Span<byte> buffer = maxBytes <= MaxStackBytes ? stackalloc byte[MaxStackBytes] : new byte[maxBytes];
        int length = Encoding.UTF8.GetBytes(mediaType, buffer);
        return Of(key, entry.Version, entry.ExpiresAt?.UtcTicks, buffer[..length], entry.Value);
    }

    /// <summary>Hashes the parts of a live entry. The texts are in UTF-8; a missing media type is empty.</summary>
    public static long Of(
        ReadOnlySpan<byte> key,
        LogPosition version,
        long? expiryTicks,
        ReadOnlySpan<byte> mediaType,
        ReadOnlySpan<byte> value
    )
    {
        ReadOnlySpan<ulong> parts =
        [
            XxHash3.HashToUInt64(key),
            (ulong)version.Epoch,
            (ulong)version.Sequence,
            (ulong)(expiryTicks ?? -1),
            XxHash3.HashToUInt64(mediaType),
            XxHash3.HashToUInt64(value),
        ];
        return (long)XxHash3.HashToUInt64(MemoryMarshal.AsBytes(parts));
    }
}
