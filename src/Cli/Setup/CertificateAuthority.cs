using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Setup;

/// <summary>The CA of a cluster, which issues the certificates that nodes show to their clients.</summary>
/// <param name="Certificates">The trusted CAs as PEM. An operator can add others, or replace all.</param>
/// <param name="Key">The private key of one of them as PEM; null on a machine that issues no certificate.</param>
internal sealed record CertificateAuthority(string Certificates, string? Key)
{
    private const int LifetimeYears = 20;
    private const int SerialNumberBytes = 16;
    private const string ServerAuthentication = "1.3.6.1.5.5.7.3.1";

    // Tells the certificates of this class from those of an operator, which must never be replaced.
    private const string NodeSubject = "CN=Diststore node";

    // A new CA is valid from this long ago. Otherwise a machine whose clock is behind would refuse it.
    private static readonly TimeSpan MaxClockOffset = TimeSpan.FromDays(365);

    /// <summary>Returns the CA of a new cluster.</summary>
    public static CertificateAuthority Create()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);

        // Clients find a CA by its name, and one client may trust several clusters.
        string name = $"CN=Diststore CA {RandomNumberGenerator.GetHexString(8)}";
        CertificateRequest request = NewRequest(name, key, X509KeyUsageFlags.KeyCertSign);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority(0));
        DateTimeOffset now = TimeProvider.System.GetUtcNow();
        using X509Certificate2 created = request.CreateSelfSigned(now - MaxClockOffset, now.AddYears(LifetimeYears));
        return new CertificateAuthority(created.ExportCertificatePem(), key.ExportPkcs8PrivateKeyPem());
    }

    /// <summary>Returns whether a text begins with a certificate that <see cref="Issue"/> has made.</summary>
    public static bool IsIssued(string pem)
    {
        try
        {
            using var certificate = X509Certificate2.CreateFromPem(pem);
            return certificate.Subject == NodeSubject;
        }
        catch (CryptographicException)
        {
            return false; // the server reports the damage
        }
    }

    /// <summary>Returns a node's certificate followed by its key, as PEM. It lasts as long as the CA.</summary>
    /// <param name="name">The name of the node.</param>
    /// <param name="address">The address of the node.</param>
    /// <param name="current">The result of an earlier call, or null.</param>
    /// <returns>Null if the current certificate still fits, or if no trusted CA has the <see cref="Key"/>.</returns>
    public string? Issue(string name, string address, string? current)
    {
        using X509Certificate2? issuer = FindIssuer();
        if (issuer is null || (current is not null && Fits(current, issuer, address)))
        {
            return null;
        }

        var hosts = new SubjectAlternativeNameBuilder();
        hosts.AddIpAddress(IPAddress.Parse(address));
        hosts.AddIpAddress(IPAddress.Loopback);
        hosts.AddDnsName("localhost");
        if (Uri.CheckHostName(name) == UriHostNameType.Dns)
        {
            hosts.AddDnsName(name);
        }

        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = NewRequest(NodeSubject, key, X509KeyUsageFlags.DigitalSignature);
        request.CertificateExtensions.Add(hosts.Build());
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForEndEntity());
        request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension([new Oid(ServerAuthentication)], false));
        request.CertificateExtensions.Add(IdentifierOf(issuer));
        byte[] serialNumber = RandomNumberGenerator.GetBytes(SerialNumberBytes);
        using X509Certificate2 issued = request.Create(issuer, issuer.NotBefore, issuer.NotAfter, serialNumber);
        return $"{issued.ExportCertificatePem()}\n{key.ExportPkcs8PrivateKeyPem()}";
    }

    /// <summary>Leaves out the key, which a record would print.</summary>
    public override string ToString() => nameof(CertificateAuthority);

    private static CertificateRequest NewRequest(string subject, ECDsa key, X509KeyUsageFlags usage)
    {
        var request = new CertificateRequest(subject, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509KeyUsageExtension(usage, critical: true));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        return request;
    }

    private static X509AuthorityKeyIdentifierExtension IdentifierOf(X509Certificate2 issuer) =>
        X509AuthorityKeyIdentifierExtension.CreateFromCertificate(
            issuer,
            includeKeyIdentifier: true,
            includeIssuerAndSerial: false
        );

    private static bool Fits(string pem, X509Certificate2 issuer, string address)
    {
        using var certificate = X509Certificate2.CreateFromPem(pem);
        byte[] identifier = IdentifierOf(issuer).RawData;
        bool hasIssuer = certificate.Extensions.Any(extension => extension.RawData.SequenceEqual(identifier));
        return hasIssuer && certificate.MatchesHostname(address);
    }

    // Returns the trusted CA to which the key belongs, with that key.
    private X509Certificate2? FindIssuer()
    {
        if (Key is null)
        {
            return null;
        }

        using var key = ECDsa.Create();
        var trusted = new X509Certificate2Collection();
        try
        {
            key.ImportFromPem(Key);
            trusted.ImportFromPem(Certificates);
        }
        catch (Exception exception) when (exception is CryptographicException or ArgumentException)
        {
            throw new UsageException(
                "ca.pem is damaged, or secrets/ca-key.pem has no elliptic-curve key without a passphrase. "
                    + "Take both from another node, with 'diststore join --update'"
            );
        }

        byte[] publicKey = key.ExportSubjectPublicKeyInfo();
        X509Certificate2? issuer = trusted.FirstOrDefault(candidate =>
            candidate.PublicKey.ExportSubjectPublicKeyInfo().SequenceEqual(publicKey)
        );
        return issuer?.CopyWithPrivateKey(key);
    }
}
