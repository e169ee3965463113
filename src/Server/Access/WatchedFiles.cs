using System.Buffers;
using System.Security.Cryptography;
using System.Text;

namespace Diststore.Server.Access;

/// <summary>A file and the setting that names it, such as <c>Https:KeyFile</c>.</summary>
public sealed record SettingFile(string Setting, string Path);

/// <summary>
/// Small files whose changes take effect without a restart, while a <see cref="FileWatcher"/> runs. If they are
/// invalid, the previous content stays in use. A host that restarts within the process reuses the instance.
/// Thread-safe.
/// </summary>
/// <param name="files">The files, which change together.</param>
/// <param name="secret">The one of them that other users must not read.</param>
/// <param name="maxBytes">The maximum length of each.</param>
public abstract class WatchedFiles(SettingFile[] files, SettingFile secret, int maxBytes)
{
    // A change counts when it is at least this old, because a file could still be written.
    private static readonly TimeSpan SettlingTime = TimeSpan.FromMilliseconds(500);

    private readonly Lock _gate = new();
    private string _seen = ""; // hash or error of the last check; guarded by _gate
    private long _seenSince; // timestamp; guarded by _gate
    private volatile string _loaded = ""; // hash; written under _gate
    private volatile string? _problem;
    private volatile bool _isExposed;

    /// <summary>The setting of the first file. It identifies these files in logs and metrics.</summary>
    public string Setting => files[0].Setting;

    /// <summary>Whether the files have changed but are invalid, so that the previous content is in use.</summary>
    public bool IsOutdated => _problem is not null;

    /// <summary>The problems that an operator should act on, as sentences without final periods.</summary>
    public virtual IReadOnlyList<string> Warnings =>
        [
            .. _problem is { } problem ? [$"{problem}; the previous content stays in use"] : Array.Empty<string>(),
            .. _isExposed ? [SmallFile.Warning(secret.Setting, secret.Path).TrimEnd('.')] : Array.Empty<string>(),
        ];

    /// <summary>Identifies the content that is in use.</summary>
    internal string Version => _loaded;

    /// <summary>Describes the content that is in use, for the log.</summary>
    internal abstract string Description { get; }

    /// <summary>
    /// Loads changed files. Compares their content, because a replaced file can have the same time and length.
    /// </summary>
    internal void Reload(TimeProvider time)
    {
        lock (_gate)
        {
            (string state, string[]? texts) = Read();
            if (state != _seen)
            {
                (_seen, _seenSince) = (state, time.GetTimestamp());
            }
            else if (state == _loaded)
            {
                _problem = null;
            }
            else if (time.GetElapsedTime(_seenSince) >= SettlingTime)
            {
                // Tries again at each check: a certificate that is not valid yet will be.
                _problem = texts is null ? state : TryLoad(texts, state);
            }
        }
    }

    /// <summary>Returns the error of a file. The problem completes "SETTING names FILE, ".</summary>
    private protected static InvalidDataException Invalid(SettingFile file, string problem) =>
        new($"{file.Setting} names {file.Path}, {problem}");

    /// <summary>Loads the files for the first time.</summary>
    /// <exception cref="InvalidDataException">
    /// A file is invalid. The message is a sentence without a final period.
    /// </exception>
    private protected void LoadFirst()
    {
        (string state, string[]? texts) = Read();
        Load(texts ?? throw new InvalidDataException(state));
        _loaded = _seen = state;
    }

    /// <summary>Puts the texts of the files into use.</summary>
    /// <exception cref="InvalidDataException">One is invalid, and nothing has changed.</exception>
    private protected abstract void Load(string[] texts);

    private string? TryLoad(string[] texts, string hash)
    {
        try
        {
            Load(texts);
            _loaded = hash;
            return null;
        }
        catch (InvalidDataException exception)
        {
            return exception.Message;
        }
    }

    // Returns the hash and the texts, or only the error.
    private (string State, string[]? Texts) Read()
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(maxBytes + 1);
        try
        {
            (string hash, string[] texts) = ("", []);
            foreach (SettingFile file in files)
            {
                string? problem = SmallFile.Read(file.Path, maxBytes, buffer, out int length, out bool isExposed);
                _isExposed = file == secret ? isExposed : _isExposed;
                if (problem is not null)
                {
                    return (Invalid(file, problem).Message, null);
                }

                hash += Convert.ToHexString(SHA256.HashData(buffer.AsSpan(0, length)));
                texts = [.. texts, Encoding.UTF8.GetString(buffer, 0, length)];
            }

            return (hash, texts);
        }
        finally
        {
            // It may contain a key.
            ArrayPool<byte>.Shared.Return(buffer, clearArray: true);
        }
    }
}
