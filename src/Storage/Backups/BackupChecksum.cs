using System.Runtime.InteropServices;
using System.Security.Cryptography;

namespace Diststore.Storage.Backups;

/// <summary>
/// Verifies the last 32 bytes of a backup: the SHA-256 of all bytes before them. It knows nothing else of the
/// format, so the command line can download the backups of a newer release.
/// </summary>
public sealed class BackupChecksum : IDisposable
{
    private readonly IncrementalHash _hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
    private readonly List<byte> _tail = []; // the last bytes so far; not hashed yet, because they may be the checksum

    /// <summary>Takes the next bytes of the file.</summary>
    public void Append(ReadOnlySpan<byte> bytes)
    {
        _tail.AddRange(bytes);
        int bytesToHash = Math.Max(0, _tail.Count - SHA256.HashSizeInBytes);
        _hash.AppendData(CollectionsMarshal.AsSpan(_tail)[..bytesToHash]);
        _tail.RemoveRange(0, bytesToHash);
    }

    /// <summary>Returns true if the appended bytes end with their checksum, and so are a complete backup.</summary>
    public bool IsComplete() => _hash.GetHashAndReset().AsSpan().SequenceEqual(_tail.ToArray());

    /// <inheritdoc/>
    public void Dispose() => _hash.Dispose();
}
