using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;

namespace Diststore.Server.Connections.Tls;

/// <summary>Creates the options for handshakes: TLS 1.2 or 1.3, with the newest certificate and no downloads.</summary>
public static class TlsHandshakes
{
    private const SslProtocols Protocols = SslProtocols.Tls12 | SslProtocols.Tls13;

    /// <summary>
    /// Returns the options for one handshake as the server. If <paramref name="files"/> has CAs, clients need a
    /// certificate.
    /// </summary>
    /// <param name="files">The server's certificate, and the CAs of its clients.</param>
    /// <param name="onRefused">Receives the reason if the client is refused.</param>
    public static SslServerAuthenticationOptions ForServer(this CertificateFiles files, Action<string> onRefused)
    {
        return new SslServerAuthenticationOptions
        {
            ServerCertificateContext = files.Current,
            EnabledSslProtocols = Protocols,
            ClientCertificateRequired = files.HasAuthorities,

            // A resumed session has the client's certificate, but not the intermediate ones, so FindPeerProblem would
            // refuse the client.
            AllowTlsResume = !files.HasAuthorities,
            CertificateChainPolicy = OfflinePolicy(),
            RemoteCertificateValidationCallback = files.HasAuthorities ? IsTrusted : null,
        };

        bool IsTrusted(object sender, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
        {
            if (files.FindPeerProblem(certificate, chain) is not { } problem)
            {
                return true;
            }

            onRefused(problem);
            return false;
        }
    }

    /// <summary>
    /// Returns a policy without downloads. The framework builds the chain of a peer's certificate before any callback
    /// runs. So with the default policy, a peer could make this process download from a URL.
    /// </summary>
    public static X509ChainPolicy OfflinePolicy() =>
        new()
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
}
