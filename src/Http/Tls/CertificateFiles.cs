using System.Buffers;
using System.Globalization;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace Diststore.Http.Tls;

/// <summary>A file and the setting that names it, such as <c>Https:KeyFile</c>.</summary>
public sealed record SettingFile(string Setting, string Path);

/// <summary>
/// This process's certificate with its key and, optionally, the CAs of its peers, from PEM files. Changed files take
/// effect without a restart while a <see cref="CertificateReloader"/> runs. If they are invalid, the previous content
/// stays in use. A host that restarts within the process reuses the instance. Thread-safe.
/// </summary>
/// <remarks>
/// Use <see cref="Current"/> anew for each handshake, and check the peer in the validation callback with
/// <see cref="FindPeerProblem"/>. Open connections keep the certificate that they began with. Nothing is downloaded:
/// neither revocation lists nor missing intermediate certificates.
/// </remarks>
public sealed class CertificateFiles
{
    // Bytes of one file. A system's list of all public CAs has about 220 KiB.
    private const int MaxBytes = 512 * 1024;

    /// <summary>The remaining validity below which <see cref="Warnings"/> mentions a certificate.</summary>
    public static readonly TimeSpan ExpiryNotice = TimeSpan.FromDays(14);

    // A change counts when it is at least this old, because a file could still be written.
    private static readonly TimeSpan SettlingTime = TimeSpan.FromMilliseconds(500);

    private readonly SettingFile _certificate;
    private readonly SettingFile _key;
    private readonly SettingFile? _authorities;
    private readonly TimeProvider _time;
    private readonly Lock _gate = new();
    private string _seen = ""; // hash or error of the last check; guarded by _gate
    private long _seenSince; // timestamp; guarded by _gate
    private string _loadedHash = ""; // guarded by _gate
    private volatile Loaded _loaded;
    private volatile string? _problem;
    private volatile bool _isExposed;

    private CertificateFiles(SettingFile certificate, SettingFile key, SettingFile? authorities, TimeProvider time)
    {
        (_certificate, _key, _authorities, _time) = (certificate, key, authorities, time);
        FileContent[] content = Read();
        _loaded = Load(content, isFirst: true);
        _loadedHash = _seen = Hash(content);
    }

    /// <summary>The certificate with its key, and the intermediate certificates that are sent with it.</summary>
    public SslStreamCertificateContext Current => _loaded.Certificate;

    /// <summary>Whether there are CAs to check peers with.</summary>
    public bool HasAuthorities => _authorities is not null;

    /// <summary>The setting that names the certificate. It identifies these files in logs and metrics.</summary>
    public string Setting => _certificate.Setting;

    /// <summary>Whether the files have changed but are invalid, so that the previous content is in use.</summary>
    public bool IsOutdated => _problem is not null;

    /// <summary>The time until the certificate expires; negative afterwards.</summary>
    public TimeSpan Remaining => Current.TargetCertificate.NotAfter.ToUniversalTime() - _time.GetUtcNow().UtcDateTime;

    /// <summary>The problems that an operator should act on, as sentences without final periods.</summary>
    public IReadOnlyList<string> Warnings
    {
        get
        {
            var warnings = new List<string>();
            if (_problem is { } problem)
            {
                warnings.Add($"{problem}; the previous certificate stays in use");
            }

            if (Remaining < ExpiryNotice)
            {
                string verb = Remaining < TimeSpan.Zero ? "expired" : "expires";
                warnings.Add($"the certificate of {Setting} {verb} on {Date(Current.TargetCertificate.NotAfter)}");
            }

            if (_isExposed)
            {
                warnings.Add(SmallFile.Warning(_key.Setting, _key.Path).TrimEnd('.'));
            }

            return warnings;
        }
    }

    /// <summary>Opens the files. An expired certificate is accepted, because the process has no better one.</summary>
    /// <param name="certificate">The certificate. Its intermediate certificates can follow it.</param>
    /// <param name="key">The key, without a passphrase. It can be the same file.</param>
    /// <param name="authorities">The CAs of peers.</param>
    /// <param name="time">The clock; by default the system's.</param>
    /// <exception cref="InvalidDataException">
    /// A file is invalid. The message is a sentence without a final period.
    /// </exception>
    public static CertificateFiles Open(SettingFile certificate, SettingFile key, SettingFile? authorities = null, TimeProvider? time = null) =>
        new(certificate, key, authorities, time ?? TimeProvider.System);

    /// <summary>
    /// Checks the certificate of a peer against the CAs, for the validation callback of a handshake. Host names are not
    /// checked.
    /// </summary>
    /// <param name="certificate">The peer's certificate, or <see langword="null"/> if it sent none.</param>
    /// <param name="received">The callback's chain. It has the intermediate certificates that the peer sent.</param>
    /// <returns>The reason to refuse the peer, without a final period, or <see langword="null"/>.</returns>
    public string? FindPeerProblem(X509Certificate? certificate, X509Chain? received) =>
        _loaded.Authorities is not { } authorities ? throw new InvalidOperationException($"{Setting} has no CAs.")
        : certificate is X509Certificate2 peer ? PeerCertificate.FindProblem(peer, received?.ChainPolicy, authorities, _time.GetUtcNow())
        : "it sent no certificate";

    /// <summary>Loads changed files. Ignores a change that is too new, because a file could still be written.</summary>
    internal void Reload()
    {
        lock (_gate)
        {
            string hash;
            FileContent[] content = [];
            string? problem = null;
            try
            {
                content = Read();
                hash = Hash(content);
            }
            catch (InvalidDataException exception)
            {
                hash = problem = exception.Message;
            }

            if (hash != _seen)
            {
                (_seen, _seenSince) = (hash, _time.GetTimestamp());
            }
            else if (hash == _loadedHash)
            {
                _problem = null;
            }
            else if (_time.GetElapsedTime(_seenSince) >= SettlingTime)
            {
                // Tries again at each check: a certificate that is not valid yet will be.
                _problem = problem ?? TryLoad(content, hash);
            }
        }
    }

    private static string Hash(FileContent[] content)
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        foreach (FileContent file in content)
        {
            hash.AppendData(SHA256.HashData(file.Bytes));
        }

        return Convert.ToHexString(hash.GetHashAndReset());
    }

    private static string Date(DateTime time) => time.ToUniversalTime().ToString("yyyy-MM-dd", CultureInfo.InvariantCulture);

    private static InvalidDataException Invalid(SettingFile file, string problem) => new($"{file.Setting} names {file.Path}, {problem}");

    private FileContent[] Read()
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(MaxBytes + 1);
        try
        {
            return [.. new[] { _certificate, _key, _authorities }.OfType<SettingFile>().Select(file =>
            {
                string? problem = SmallFile.Read(file.Path, MaxBytes, buffer, out int length, out bool isExposed);
                _isExposed = file == _key ? isExposed : _isExposed;
                return problem is null ? new FileContent(file, buffer[..length]) : throw Invalid(file, problem);
            })];
        }
        finally
        {
            // It may contain the key.
            ArrayPool<byte>.Shared.Return(buffer, clearArray: true);
        }
    }

    private string? TryLoad(FileContent[] content, string hash)
    {
        try
        {
            _loaded = Load(content, isFirst: false);
            _loadedHash = hash;
            return null;
        }
        catch (InvalidDataException exception)
        {
            return exception.Message;
        }
    }

    private Loaded Load(FileContent[] content, bool isFirst)
    {
        X509Certificate2Collection sent = Certificates(content[0]);
        X509Certificate2 own = OwnCertificate(content[0], content[1]);
        DateTime now = _time.GetUtcNow().UtcDateTime;
        if (!isFirst && own.NotAfter.ToUniversalTime() <= now)
        {
            throw Invalid(_certificate, $"which expired on {Date(own.NotAfter)}");
        }

        if (!isFirst && own.NotBefore.ToUniversalTime() > now)
        {
            throw Invalid(_certificate, $"which is not valid before {own.NotBefore.ToUniversalTime():yyyy-MM-dd HH:mm:ss} UTC");
        }

        X509Certificate2Collection? authorities = _authorities is null ? null : Certificates(content[2]);
        return authorities?.Any(static authority => authority.SubjectName.RawData.AsSpan().SequenceEqual(authority.IssuerName.RawData)) == false
            ? throw Invalid(_authorities!, "which has no self-signed CA certificate")
            : new Loaded(WithChain(own, [.. sent.Skip(1)]), authorities);
    }

    private SslStreamCertificateContext WithChain(X509Certificate2 own, X509Certificate2Collection intermediates)
    {
        try
        {
            return SslStreamCertificateContext.Create(own, intermediates, offline: true);
        }
        catch (CryptographicException exception)
        {
            throw Invalid(_certificate, $"which cannot be used: {exception.Message.TrimEnd('.')}");
        }
    }

    private static X509Certificate2Collection Certificates(FileContent content)
    {
        var certificates = new X509Certificate2Collection();
        try
        {
            certificates.ImportFromPem(content.Text);
        }
        catch (CryptographicException)
        {
            throw Invalid(content.File, "which has a damaged certificate");
        }

        return certificates.Count > 0 ? certificates : throw Invalid(content.File, "which has no certificate in PEM format");
    }

    private static X509Certificate2 OwnCertificate(FileContent certificate, FileContent key)
    {
        try
        {
            return X509Certificate2.CreateFromPem(certificate.Text, key.Text);
        }
        catch (Exception exception) when (exception is CryptographicException or ArgumentException)
        {
            throw Invalid(
                key.File,
                key.Text.Contains("BEGIN ENCRYPTED", StringComparison.Ordinal)
                    ? "which has a passphrase; remove it and protect the file instead"
                    : $"which has no key in PEM format that fits the first certificate of {certificate.File.Path}");
        }
    }

    private sealed record FileContent(SettingFile File, byte[] Bytes)
    {
        public string Text => Encoding.UTF8.GetString(Bytes);
    }

    private sealed record Loaded(SslStreamCertificateContext Certificate, X509Certificate2Collection? Authorities);
}
