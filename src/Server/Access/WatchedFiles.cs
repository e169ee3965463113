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
/// <param name="secret">The file among them that other users must not read.</param>
/// <param name="maxBytes">The maximum length of each file.</param>
public abstract class WatchedFiles(SettingFile[] files, SettingFile secret, int maxBytes)
{
    // A change is loaded only when it is this old, because another program could still be writing the file.
    private static readonly TimeSpan SettlingTime = TimeSpan.FromMilliseconds(500);

    private readonly Lock _gate = new();
    private string _seen = ""; // the hash or the error of the last check; guarded by _gate
    private long _seenSince; // the timestamp at which _seen changed; guarded by _gate
    private volatile string _loaded = ""; // hash; written under _gate
    private volatile string? _problem;
    private volatile bool _isExposed;

    /// <summary>The setting of the first file. It identifies these files in logs and metrics.</summary>
    public string Setting => files[0].Setting;

    /// <summary>True if the files have changed but are invalid, so that the previous content is in use.</summary>
    public bool IsOutdated => _problem is not null;

    /// <summary>The problems that an operator should act on, as sentences without final periods.</summary>
    public virtual IReadOnlyList<string> Warnings
    {
        get
        {
            List<string> warnings = [];
            if (_problem is { } problem)
            {
                warnings.Add($"{problem}; the previous content stays in use");
            }

            if (_isExposed)
            {
                warnings.Add(SmallFile.Warning(secret.Setting, secret.Path).TrimEnd('.'));
            }

            return warnings;
        }
    }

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
            (string hashOrError, string[]? texts) = Read();
            if (hashOrError != _seen)
            {
                _seen = hashOrError;
                _seenSince = time.GetTimestamp();
            }
            else if (hashOrError == _loaded)
            {
                _problem = null;
            }
            else if (time.GetElapsedTime(_seenSince) >= SettlingTime)
            {
                // Each check tries again, because a certificate that is not valid yet can become valid.
                _problem = texts is null ? hashOrError : TryLoad(texts, hashOrError);
            }
        }
    }

    /// <summary>Returns the exception for an invalid file. The problem is a clause like "which is empty".</summary>
    private protected static InvalidDataException Invalid(SettingFile file, string problem) =>
        new($"{file.Setting} names {file.Path}, {problem}");

    /// <summary>Loads the files for the first time.</summary>
    /// <exception cref="InvalidDataException">
    /// A file is invalid. The message is a sentence without a final period.
    /// </exception>
    private protected void LoadFirst()
    {
        (string hashOrError, string[]? texts) = Read();
        if (texts is null)
        {
            throw new InvalidDataException(hashOrError);
        }

        Load(texts);
        _seen = hashOrError;
        _loaded = hashOrError;
    }

    /// <summary>Puts the texts of the files into use.</summary>
    /// <exception cref="InvalidDataException">A file is invalid, and nothing has changed.</exception>
    private protected abstract void Load(string[] texts);

    // Returns the error message, or null if the texts are now in use.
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

    // Returns the hash and the texts of the files. If a file cannot be read, returns the error message and no texts.
    private (string HashOrError, string[]? Texts) Read()
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(maxBytes + 1);
        try
        {
            string hash = "";
            List<string> texts = [];
            foreach (SettingFile file in files)
            {
                string? problem = SmallFile.Read(file.Path, maxBytes, buffer, out int length, out bool isExposed);
                if (file == secret)
                {
                    _isExposed = isExposed;
                }

                if (problem is not null)
                {
                    return (Invalid(file, problem).Message, null);
                }

                hash += Convert.ToHexString(SHA256.HashData(buffer.AsSpan(0, length)));
                texts.Add(Encoding.UTF8.GetString(buffer, 0, length));
            }

            return (hash, texts.ToArray());
        }
        finally
        {
            // The buffer may contain a private key.
            ArrayPool<byte>.Shared.Return(buffer, clearArray: true);
        }
    }
}
