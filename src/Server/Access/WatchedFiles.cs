using System.Security.Cryptography;
using System.Text;
using Diststore.Core.Formats;

namespace Diststore.Server.Access;

/// <summary>A file and the setting that names it, such as <c>Https:KeyFile</c>.</summary>
public sealed record SettingFile(string Setting, string Path);

/// <summary>
/// Small files whose changes take effect without a restart. If the changed files are invalid, the previous content
/// stays in use. If the host is restarted within the process, the new host uses the same instance. Thread-safe.
/// </summary>
/// <param name="files">The files, which change together.</param>
/// <param name="secret">The one of <paramref name="files"/> that other users must not read.</param>
/// <param name="maxBytes">The maximum length of each file.</param>
public abstract class WatchedFiles(SettingFile[] files, SettingFile secret, int maxBytes)
{
    // Changed content is loaded only after it has stayed the same for this time, because another program could still be
    // writing the file.
    private static readonly TimeSpan DebounceTime = TimeSpan.FromMilliseconds(500);

    private readonly Lock _gate = new();
    private string _lastHashOrError = ""; // the result of the last Read; guarded by _gate
    private long _unchangedSince; // the timestamp at which _lastHashOrError changed; guarded by _gate
    private volatile string _loadedHash = ""; // the hash of the content in use; written under _gate
    private volatile string? _loadError; // the reason why the changed files are not in use; null if there is none
    private volatile bool _isSecretExposed; // true if other users can read or change the secret file

    /// <summary>The name of the first file's setting. This name stands for all the files in logs and metrics.</summary>
    public string Setting => files[0].Setting;

    /// <summary>True if the files have changed but are invalid, so that the previous content is in use.</summary>
    public bool HasReloadFailed => _loadError is not null;

    /// <summary>The problems that an operator should act on, as sentences without final periods.</summary>
    public virtual IReadOnlyList<string> Warnings
    {
        get
        {
            List<string> warnings = [];
            if (_loadError is { } problem)
            {
                warnings.Add($"{problem}; the previous content stays in use");
            }

            if (_isSecretExposed)
            {
                warnings.Add(SmallFile.Warning(secret.Setting, secret.Path).TrimEnd('.'));
            }

            return warnings;
        }
    }

    /// <summary>The hash of the content that is in use. It changes with each successful reload.</summary>
    internal string Version => _loadedHash;

    /// <summary>Describes the content that is in use, for the log.</summary>
    internal abstract string Description { get; }

    /// <summary>
    /// Reads the files, and loads them if they have changed and then stayed the same for <see cref="DebounceTime"/>.
    /// Compares their content, because a replaced file can have the same modification time and length.
    /// </summary>
    internal void Reload(TimeProvider time)
    {
        lock (_gate)
        {
            (string hashOrError, string[]? texts) = Read();
            if (hashOrError != _lastHashOrError)
            {
                _lastHashOrError = hashOrError;
                _unchangedSince = time.GetTimestamp();
            }
            else if (hashOrError == _loadedHash)
            {
                _loadError = null;
            }
            else if (time.GetElapsedTime(_unchangedSince) >= DebounceTime)
            {
                // After a failure, each later call tries to load the same content again, because a certificate that is
                // not valid yet can become valid.
                _loadError = texts is null ? hashOrError : LoadOrGetError(texts, hashOrError);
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
        _lastHashOrError = hashOrError;
        _loadedHash = hashOrError;
    }

    /// <summary>Puts the texts of the files into use.</summary>
    /// <exception cref="InvalidDataException">A file is invalid, and nothing has changed.</exception>
    private protected abstract void Load(string[] texts);

    // Returns the error message, or null if the texts are now in use.
    private string? LoadOrGetError(string[] texts, string hash)
    {
        try
        {
            Load(texts);
            _loadedHash = hash;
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
        string hash = "";
        List<string> texts = [];
        foreach (SettingFile file in files)
        {
            string? problem = SmallFile.Read(file.Path, maxBytes, out byte[] content, out bool isExposed);
            if (file == secret)
            {
                _isSecretExposed = isExposed;
            }

            if (problem is not null)
            {
                return (Invalid(file, problem).Message, null);
            }

            hash += Convert.ToHexString(SHA256.HashData(content));
            texts.Add(TextBytes.Decode(content, Encoding.UTF8));
        }

        return (hash, texts.ToArray());
    }
}
