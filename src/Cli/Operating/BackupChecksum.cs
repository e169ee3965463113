using System.Security.Cryptography;

namespace Diststore.Cli.Operating;

/// <summary>Verifies the last 32 bytes of a backup: the SHA-256 of all bytes before them (docs/http-api.md).</summary>
internal sealed class BackupChecksum : IDisposable
{
    private readonly IncrementalHash _hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
    private readonly List<byte> _last = []; // possibly the checksum, so not hashed yet

    /// <summary>Adds the next bytes.</summary>
    public void Append(ReadOnlySpan<byte> bytes)
    {
        _last.AddRange(bytes);
        int hashed = Math.Max(0, _last.Count - SHA256.HashSizeInBytes);
        _hash.AppendData(System.Runtime.InteropServices.CollectionsMarshal.AsSpan(_last)[..hashed]);
        _last.RemoveRange(0, hashed);
    }

    /// <summary>Returns whether the bytes are a complete backup.</summary>
    public bool IsComplete() => _hash.GetHashAndReset().AsSpan().SequenceEqual(_last.ToArray());

    /// <inheritdoc/>
    public void Dispose() => _hash.Dispose();
}
