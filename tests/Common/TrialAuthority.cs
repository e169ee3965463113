using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Diststore.Tests.Common;

/// <summary>A certificate and its key, as PEM.</summary>
internal sealed record IssuedCertificate(string Certificate, string Key);

/// <summary>A CA for tests.</summary>
internal sealed class TrialAuthority : IDisposable
{
    private const string ServerPurpose = "1.3.6.1.5.5.7.3.1";
    private const string ClientPurpose = "1.3.6.1.5.5.7.3.2";

    private readonly X509Certificate2 _certificate; // with its key

    private TrialAuthority(X509Certificate2 certificate) => _certificate = certificate;

    /// <summary>The CA's own certificate and key.</summary>
    public IssuedCertificate Own => new(_certificate.ExportCertificatePem(), Pem(_certificate));

    /// <summary>Creates a CA.</summary>
    public static TrialAuthority Create(string name, DateTimeOffset notBefore, DateTimeOffset notAfter)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = Request(name, key);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.KeyCertSign, true));
        return new TrialAuthority(request.CreateSelfSigned(notBefore, notAfter));
    }

    /// <summary>Opens a CA that was created before.</summary>
    /// <exception cref="CryptographicException">The files are invalid or do not belong together.</exception>
    public static TrialAuthority Open(IssuedCertificate pem) =>
        new(X509Certificate2.CreateFromPem(pem.Certificate, pem.Key));

    /// <summary>Issues a certificate for servers and clients.</summary>
    /// <param name="name">The common name.</param>
    /// <param name="hosts">Host names and IP addresses.</param>
    /// <param name="notBefore">The beginning of its validity.</param>
    /// <param name="notAfter">The end of its validity.</param>
    public IssuedCertificate Issue(
        string name,
        IEnumerable<string> hosts,
        DateTimeOffset notBefore,
        DateTimeOffset notAfter
    )
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = Request(name, key);
        var names = new SubjectAlternativeNameBuilder();
        foreach (string host in hosts)
        {
            if (IPAddress.TryParse(host, out IPAddress? address))
            {
                names.AddIpAddress(address);
            }
            else
            {
                names.AddDnsName(host);
            }
        }

        request.CertificateExtensions.Add(names.Build());
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(false, false, 0, true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.DigitalSignature, true));
        request.CertificateExtensions.Add(
            new X509EnhancedKeyUsageExtension([new Oid(ServerPurpose), new Oid(ClientPurpose)], false)
        );
        request.CertificateExtensions.Add(
            X509AuthorityKeyIdentifierExtension.CreateFromCertificate(_certificate, true, false)
        );
        using X509Certificate2 issued = request.Create(
            _certificate,
            notBefore,
            notAfter,
            RandomNumberGenerator.GetBytes(16)
        );
        return new IssuedCertificate(issued.ExportCertificatePem(), key.ExportPkcs8PrivateKeyPem());
    }

    public void Dispose() => _certificate.Dispose();

    private static CertificateRequest Request(string name, ECDsa key)
    {
        var subject = new X500DistinguishedNameBuilder();
        subject.AddCommonName(name);
        var request = new CertificateRequest(subject.Build(), key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, false));
        return request;
    }

    private static string Pem(X509Certificate2 certificate)
    {
        using ECDsa key = certificate.GetECDsaPrivateKey()!;
        return key.ExportPkcs8PrivateKeyPem();
    }
}
