using System.IO.Hashing;
using System.Runtime.InteropServices;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Storage;

/// <summary>
/// Hashes live entries for <see cref="StoreState.Digest"/>. The disk store and the memory store both use this class, so
/// that equal data has equal digests. A live entry is one that is not a tombstone.
/// </summary>
public static class EntryHash
{
    /// <summary>Hashes an entry that is not a tombstone.</summary>
    /// <param name="key">The entry's key in UTF-8.</param>
    /// <param name="entry">The entry.</param>
    public static long Of(ReadOnlySpan<byte> key, Entry entry) =>
        Of(key, entry.Version, entry.ExpiresAt?.UtcTicks, entry.Format.Encode(), entry.Value);

    /// <summary>Hashes the parts of a live entry. The key is in UTF-8, and the format is encoded.</summary>
    public static long Of(
        ReadOnlySpan<byte> key,
        LogPosition version,
        long? expiryTicks,
        ReadOnlySpan<byte> format,
        ReadOnlySpan<byte> value
    )
    {
        ReadOnlySpan<ulong> parts =
        [
            XxHash3.HashToUInt64(key),
            (ulong)version.Epoch,
            (ulong)version.Sequence,
            (ulong)(expiryTicks ?? -1),
            XxHash3.HashToUInt64(format),
            XxHash3.HashToUInt64(value),
        ];
        return (long)XxHash3.HashToUInt64(MemoryMarshal.AsBytes(parts));
    }
}
