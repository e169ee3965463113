using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Diststore.Core.Paxos;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Silo.Voters;

/// <summary>
/// Keeps the state of a voter in a folder of its own, which is locked. Two files take turns, so that a write that is
/// cut short leaves the former state. A file has the state twice, so that damage to one place loses nothing: each time
/// a line with the SHA-256 of the next one, which has the state as JSON.
/// </summary>
public sealed class VoterFolder : IVoterStorage, IDisposable
{
    /// <summary>The maximum size of a file, in bytes.</summary>
    public const int MaxBytes = 16 << 20;

    private const int FileCount = 2;
    private const int HashLength = 2 * SHA256.HashSizeInBytes;

    private readonly SafeFileHandle[] _files;
    private int _current; // the file with the saved state

    private VoterFolder(SafeFileHandle[] files) => _files = files;

    /// <summary>The state that was saved last; <see langword="null"/> for a new folder.</summary>
    public VoterState? Saved { get; private set; }

    /// <summary>Whether a file was damaged or cut short.</summary>
    public bool WasDamaged { get; private init; }

    /// <summary>Creates the folder if necessary, locks it and reads the state.</summary>
    /// <exception cref="IOException">The folder cannot be used, or another process uses it.</exception>
    /// <exception cref="InvalidDataException">Both files are damaged. The message says what to do.</exception>
    public static VoterFolder Open(string path)
    {
        Directory.CreateDirectory(path);
        var files = new List<SafeFileHandle>();
        try
        {
            for (int i = 0; i < FileCount; i++)
            {
                files.Add(
                    File.OpenHandle(
                        Path.Combine(path, $"voter.{i}"),
                        FileMode.OpenOrCreate,
                        FileAccess.ReadWrite,
                        FileShare.None
                    )
                );
            }

            VoterState?[][] copies = [.. files.Select(Read)];
            VoterState?[] states = [.. copies.Select(static copy => copy[0] ?? copy[1])];
            var folder = new VoterFolder([.. files])
            {
                WasDamaged = files
                    .Zip(copies)
                    .Any(static one => RandomAccess.GetLength(one.First) > 0 && one.Second.Contains(null)),
            };
            folder._current = states[1]?.Syncs > (states[0]?.Syncs ?? -1) ? 1 : 0;
            folder.Saved = states[folder._current];
            return folder.Saved is null && files.Exists(static file => RandomAccess.GetLength(file) > HashLength)
                ? throw new InvalidDataException(
                    $"the files in {path} are damaged. Delete the folder: this voter then begins anew, and the others accept it"
                )
                : folder;
        }
        catch (Exception)
        {
            files.ForEach(static file => file.Dispose());
            throw;
        }
    }

    /// <inheritdoc/>
    public Task SaveAsync(VoterState state)
    {
        ArgumentNullException.ThrowIfNull(state);
        byte[] content = JsonSerializer.SerializeToUtf8Bytes(state, VoterJson.Default.VoterState);
        byte[] record =
        [
            .. Encoding.ASCII.GetBytes(Convert.ToHexStringLower(SHA256.HashData(content))),
            (byte)'\n',
            .. content,
            (byte)'\n',
        ];
        byte[] bytes = [.. record, .. record];

        // The other file stays as it is until this write has succeeded, however often it fails.
        int next = (_current + 1) % _files.Length;
        return Task.Run(() =>
        {
            RandomAccess.Write(_files[next], bytes, 0);
            RandomAccess.SetLength(_files[next], bytes.Length);
            RandomAccess.FlushToDisk(_files[next]);
            (_current, Saved) = (next, state);
        });
    }

    /// <inheritdoc/>
    public void Dispose() => Array.ForEach(_files, static file => file.Dispose());

    // Returns both copies of the state, and null for a damaged or missing one.
    private static VoterState?[] Read(SafeFileHandle file)
    {
        byte[] bytes = new byte[Math.Min(RandomAccess.GetLength(file), MaxBytes)];
        int read = RandomAccess.Read(file, bytes, 0);
        return [Parse(bytes[..(read / 2)]), Parse(bytes[(read / 2)..read])];
    }

    private static VoterState? Parse(byte[] record)
    {
        if (record.Length < HashLength + 2)
        {
            return null;
        }

        ReadOnlySpan<byte> content = record.AsSpan((HashLength + 1)..^1);
        return Encoding.ASCII.GetString(record, 0, HashLength) == Convert.ToHexStringLower(SHA256.HashData(content))
            ? JsonSerializer.Deserialize(content, VoterJson.Default.VoterState)
            : null;
    }
}
