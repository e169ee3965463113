using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Diststore.Cluster.Paxos;
using Diststore.Storage.Files;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Silo.Voters;

/// <summary>
/// Keeps the state of a voter in a locked folder. Writes alternate between two files, so an interrupted write leaves
/// the former state intact. Each file has two copies of the state, so damage to one copy loses nothing. A copy has two
/// lines: a SHA-256 hash, and then the state as JSON. The hash covers the JSON.
/// </summary>
public sealed class VoterFolder : IVoterStorage, IDisposable
{
    /// <summary>The maximum size of a file, in bytes.</summary>
    public const int MaxBytes = 16 << 20;

    private const int FileCount = 2;
    private const int HexHashLength = 2 * SHA256.HashSizeInBytes;

    private readonly SafeFileHandle[] _files;
    private int _savedFileIndex; // the index in _files of the file that holds Saved

    private VoterFolder(SafeFileHandle[] files) => _files = files;

    /// <summary>The state that was saved last; <see langword="null"/> for a new folder.</summary>
    public VoterState? Saved { get; private set; }

    /// <summary>True if a file was damaged or truncated.</summary>
    public bool WasDamaged { get; private init; }

    /// <summary>Creates the folder if necessary, locks it and reads the state.</summary>
    /// <exception cref="IOException">The folder cannot be used, or another process uses it.</exception>
    /// <exception cref="InvalidDataException">
    /// Both files are damaged, or a file has another format. The message says what to do.
    /// </exception>
    public static VoterFolder Open(string path)
    {
        DurableFiles.CreateFolder(path);
        var files = new List<SafeFileHandle>();
        try
        {
            for (int i = 0; i < FileCount; i++)
            {
                string file = Path.Combine(path, $"voter.{i}");
                HardLinks.Unshare(file);
                files.Add(File.OpenHandle(file, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None));
            }

            DurableFiles.FsyncFolder(path);
            FileContent[] contents = [.. files.Select(Read)];

            // A file without an intact state counts as the older one.
            long[] writeCounts = [.. contents.Select(static content => content.State?.WriteCount ?? -1)];
            int newestFileIndex = writeCounts[1] > writeCounts[0] ? 1 : 0;
            VoterState? saved = contents[newestFileIndex].State;

            // If no file has an intact state, the folder is either new or damaged. A file that is longer than the hash
            // at its start has held a state, so the folder is then damaged.
            if (saved is null && contents.Any(static content => content.Length > HexHashLength))
            {
                throw new InvalidDataException(
                    $"the files in {path} are damaged. "
                        + "Delete the folder: this voter then begins anew, and the others accept it"
                );
            }

            return new VoterFolder([.. files])
            {
                _savedFileIndex = newestFileIndex,
                Saved = saved,
                WasDamaged = contents.Any(static content => content.IsDamaged),
            };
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
        byte[] content = JsonSerializer.SerializeToUtf8Bytes(state, VoterJson.Default.VoterState);
        byte[] hash = Encoding.ASCII.GetBytes(HashOf(content));
        byte[] copy = [.. hash, (byte)'\n', .. content, (byte)'\n'];
        byte[] bytes = [.. copy, .. copy];

        // The file with the saved state stays untouched until a write to the other one has succeeded.
        int nextFileIndex = (_savedFileIndex + 1) % _files.Length;
        return Task.Run(() =>
        {
            RandomAccess.Write(_files[nextFileIndex], bytes, 0);
            RandomAccess.SetLength(_files[nextFileIndex], bytes.Length);
            DurableFiles.Fsync(_files[nextFileIndex], $"voter.{nextFileIndex}");
            _savedFileIndex = nextFileIndex;
            Saved = state;
        });
    }

    /// <inheritdoc/>
    public void Dispose() => Array.ForEach(_files, static file => file.Dispose());

    private static FileContent Read(SafeFileHandle file)
    {
        long length = RandomAccess.GetLength(file);
        byte[] bytes = new byte[Math.Min(length, MaxBytes)];
        int read = RandomAccess.Read(file, bytes, fileOffset: 0);

        // The two copies in a file are equal, so each fills one half.
        int half = read / 2;
        VoterState? first = ParseCopy(bytes[..half]);
        VoterState? second = ParseCopy(bytes[half..read]);
        bool hasBothCopies = first is not null && second is not null;
        return new FileContent(first ?? second, length, IsDamaged: length > 0 && !hasBothCopies);
    }

    // Returns null if the copy is damaged or missing.
    private static VoterState? ParseCopy(byte[] copy)
    {
        const int lineBreaks = 2;
        if (copy.Length < HexHashLength + lineBreaks)
        {
            return null;
        }

        string storedHash = Encoding.ASCII.GetString(copy, 0, HexHashLength);
        byte[] content = copy[(HexHashLength + 1)..^1]; // the second line, without its line break
        if (storedHash != HashOf(content))
        {
            return null;
        }

        using JsonDocument json = JsonDocument.Parse(content);
        int format = json.RootElement.TryGetProperty("format", out JsonElement number) ? number.GetInt32() : 0;
        if (format is < VoterState.OldestFormat or > VoterState.CurrentFormat)
        {
            string advice =
                format > VoterState.CurrentFormat
                    ? "Run the newer version that wrote it"
                    : "Run the version that wrote it. Or, if no node is lost, stop all nodes, delete the folder voter "
                        + "in Data:Path on each, and start them all with this version. That deletes no keys. "
                        + "If you have just restored a backup, restore it again before that start";
            throw new InvalidDataException(
                $"it has format {format}, and this version reads only the formats {VoterState.OldestFormat} "
                    + $"to {VoterState.CurrentFormat}. {advice}"
            );
        }

        return json.Deserialize(VoterJson.Default.VoterState);
    }

    private static string HashOf(ReadOnlySpan<byte> content) => Convert.ToHexStringLower(SHA256.HashData(content));

    // State is null if the file has no intact copy.
    private sealed record FileContent(VoterState? State, long Length, bool IsDamaged);
}
