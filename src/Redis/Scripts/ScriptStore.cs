using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Scripts;

/// <summary>
/// The scripts of the cluster, as system keys: one for each source, and two lists. A list has the digest and the size
/// of each of its scripts, the oldest first. A script is in one of the lists.
/// </summary>
internal readonly struct ScriptStore(KeySpace keys)
{
    /// <summary>The number of scripts of EVAL that are kept. Some programs make a new script for each call.</summary>
    public const int MaxRecentScripts = 500;

    /// <summary>The number of scripts of SCRIPT LOAD. Only SCRIPT FLUSH removes them.</summary>
    public const int MaxLoadedScripts = 2000;

    /// <summary>The maximum total size of the sources in one list, in bytes.</summary>
    public const int MaxBytesPerList = 16 << 20;

    // Takes the place of that limit for new scripts while a disk is full. Scripts count toward no other limit.
    private const int MaxBytesOnFullDisk = 1 << 20;

    private const string Recent = SystemKeys.ScriptPrefix + "recent";
    private const string Loaded = SystemKeys.ScriptPrefix + "loaded";
    private const int DigestBytes = SHA1.HashSizeInBytes;
    private const int ItemBytes = DigestBytes + sizeof(int);

    private int MaxBytes => keys.Room.Space == DiskSpace.Full ? MaxBytesOnFullDisk : MaxBytesPerList;

    /// <summary>Returns the name of a script: its SHA-1 in hex.</summary>
    [SuppressMessage("Security", "CA5350", Justification = "The protocol prescribes it.")]
    public static string DigestOf(byte[] source) => Convert.ToHexStringLower(SHA1.HashData(source));

    /// <summary>Returns whether a script is stored. The digest is in lower case.</summary>
    public bool Contains(string digest) => Find(Read(Loaded), digest) >= 0 || Find(Read(Recent), digest) >= 0;

    /// <summary>Returns the source of a script that is stored.</summary>
    public byte[]? SourceOf(string digest) => keys.ValueOf(KeyOf(digest));

    /// <summary>Returns whether a script is stored, and keeps it from being dropped soon.</summary>
    public bool TryUse(string digest)
    {
        byte[] recent = Read(Recent);
        int at = Find(recent, digest);
        if (at < 0)
        {
            return Find(Read(Loaded), digest) >= 0;
        }

        // Only a script in the older half moves, so most calls write nothing.
        ReadOnlySpan<byte> newer = recent.AsSpan(at + ItemBytes);
        if (!Fits(newer, MaxRecentScripts / 2, MaxBytesPerList / 2))
        {
            keys.Put(Recent, [.. recent.AsSpan(0, at), .. newer, .. recent.AsSpan(at, ItemBytes)]);
        }

        return true;
    }

    /// <summary>Stores a new script of EVAL, and drops the oldest ones beyond the limits.</summary>
    public void AddRecent(string digest, byte[] source)
    {
        byte[] recent = Append(Recent, digest, source);
        while (!Fits(recent, MaxRecentScripts, MaxBytes))
        {
            DeleteSource(recent);
            recent = recent[ItemBytes..];
        }

        keys.Put(Recent, recent);
    }

    /// <summary>Stores a script of SCRIPT LOAD, unless it was loaded before.</summary>
    public void Load(string digest, byte[] source)
    {
        if (Find(Read(Loaded), digest) >= 0)
        {
            return;
        }

        byte[] loaded = Append(Loaded, digest, source);
        CommandContext.Require(
            Fits(loaded, MaxLoadedScripts, MaxBytesPerList),
            $"ERR at most {MaxLoadedScripts} scripts or {MaxBytesPerList >> 20} MiB can be loaded; use SCRIPT FLUSH"
        );
        CommandContext.Require(Fits(loaded, MaxLoadedScripts, MaxBytes), Errors.DiskIsLow);
        keys.Put(Loaded, loaded);

        byte[] recent = Read(Recent);
        int at = Find(recent, digest);
        if (at >= 0)
        {
            keys.Put(Recent, [.. recent.AsSpan(0, at), .. recent.AsSpan(at + ItemBytes)]);
        }
    }

    /// <summary>Deletes all scripts.</summary>
    public void Flush()
    {
        foreach (string list in (string[])[Recent, Loaded])
        {
            foreach (byte[] item in Read(list).Chunk(ItemBytes))
            {
                DeleteSource(item);
            }

            keys.Delete(list);
        }
    }

    private static string KeyOf(string digest) => SystemKeys.ScriptPrefix + digest;

    // Returns the offset of a script's item; -1 if the list lacks it, or if the text is no digest.
    private static int Find(byte[] list, string digest)
    {
        Span<byte> bytes = stackalloc byte[DigestBytes];
        Convert.FromHexString(digest, bytes, out _, out int length);
        int at = length == DigestBytes && digest.Length == 2 * DigestBytes ? list.AsSpan().IndexOf(bytes) : -1;
        return at % ItemBytes == 0 ? at : -1;
    }

    private static bool Fits(ReadOnlySpan<byte> list, int maxScripts, int maxBytes)
    {
        int bytes = 0;
        for (int at = DigestBytes; at < list.Length; at += ItemBytes)
        {
            bytes += BitConverter.ToInt32(list[at..]);
        }

        return list.Length <= maxScripts * ItemBytes && bytes <= maxBytes;
    }

    private byte[] Read(string list) => keys.ValueOf(list) ?? [];

    // Stores a source, and returns the list with its item.
    private byte[] Append(string list, string digest, byte[] source)
    {
        keys.Put(KeyOf(digest), source);
        return [.. Read(list), .. Convert.FromHexString(digest), .. BitConverter.GetBytes(source.Length)];
    }

    private void DeleteSource(byte[] item) =>
        keys.DeleteExisting(KeyOf(Convert.ToHexStringLower(item, 0, DigestBytes)));
}
