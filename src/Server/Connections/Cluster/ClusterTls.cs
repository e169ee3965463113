using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Diststore.Server.Connections.Tls;
using Microsoft.AspNetCore.Connections;
using Orleans.Connections.Security;

namespace Diststore.Server.Connections.Cluster;

/// <summary>
/// Encrypts connections inside the cluster. Each process creates a self-signed certificate, and presents it as the
/// server. The client checks neither dates, names nor issuer. Instead, the <see cref="Handshake"/> includes the
/// certificate's hash in its proof of the cluster key. This is the channel binding <c>tls-server-end-point</c> of RFC
/// 5929.
/// </summary>
/// <remarks>
/// <see cref="OpeningConnection"/> limits the time. The timeout of TLS keeps its longer default, because it would close
/// the connection without a reason, and a silent peer would look like one that refuses.
/// </remarks>
internal static class ClusterTls
{
    private static readonly Lazy<SslStreamCertificateContext> Certificate = new(CreateCertificate);

    /// <summary>The SHA-256 of this process's certificate.</summary>
    public static byte[] OwnHash => Certificate.Value.TargetCertificate.GetCertHash(HashAlgorithmName.SHA256);

    /// <summary>Returns the SHA-256 of the certificate that the server of a connection has presented.</summary>
    public static byte[] ServerHash(ConnectionContext connection) =>
        connection.Features.Get<ITlsConnectionFeature>()!.RemoteCertificate!.GetCertHash(HashAlgorithmName.SHA256);

    /// <summary>Decrypts the connections that clients open.</summary>
    public static void Accept(IConnectionBuilder builder)
    {
        SslStreamCertificateContext certificate = Certificate.Value;
        builder.UseServerTls(
            new TlsOptions
            {
                LocalCertificate = certificate.TargetCertificate,
                RemoteCertificateMode = RemoteCertificateMode.NoCertificate,
                OnAuthenticateAsServer = (_, orleansOptions) =>
                {
                    var options = (SslServerAuthenticationOptions)orleansOptions.SslServerAuthenticationOptions;
                    options.ServerCertificateSelectionCallback = null;
                    options.ServerCertificateContext = certificate;
                    options.AllowTlsResume = false; // a resumed session would not prove the certificate
                },
            }
        );
    }

    /// <summary>Encrypts the connections that this process opens.</summary>
    public static void Connect(IConnectionBuilder builder) =>
        builder.UseClientTls(
            new TlsOptions
            {
                RemoteCertificateMode = RemoteCertificateMode.NoCertificate,
                OnAuthenticateAsClient = static (_, orleansOptions) =>
                {
                    var options = (SslClientAuthenticationOptions)orleansOptions.SslClientAuthenticationOptions;
                    options.TargetHost = "";
                    options.AllowTlsResume = false;
                    options.CertificateChainPolicy = TlsHandshakes.OfflinePolicy();
                    // Any certificate is accepted here. The Handshake then proves that the certificate belongs to the
                    // cluster.
                    options.RemoteCertificateValidationCallback = static (_, certificate, _, _) =>
                        certificate is not null;
                },
            }
        );

    private static SslStreamCertificateContext CreateCertificate()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=diststore", key, HashAlgorithmName.SHA256);
        X509Certificate2 certificate = request.CreateSelfSigned(DateTimeOffset.UnixEpoch, DateTimeOffset.MaxValue);
        certificate = PrivateKeys.MakeUsable(certificate);
        return SslStreamCertificateContext.Create(certificate, additionalCertificates: null, offline: true);
    }
}
