using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Diststore.Server.Connections.Tls;

/// <summary>Checks certificates of peers.</summary>
internal static class PeerCertificate
{
    private const int MaxNameLength = 100; // characters of a subject in messages

    /// <summary>Implements <see cref="CertificateFiles.FindPeerProblem"/>.</summary>
    public static string? FindProblem(
        X509Certificate2 certificate,
        X509ChainPolicy? received,
        X509Certificate2Collection authorities,
        DateTimeOffset now
    )
    {
        using var chain = new X509Chain { ChainPolicy = TlsHandshakes.OfflinePolicy() };
        chain.ChainPolicy.VerificationTime = now.UtcDateTime;
        chain.ChainPolicy.CustomTrustStore.AddRange(authorities);
        chain.ChainPolicy.ExtraStore.AddRange(received?.ExtraStore ?? []);

        // The handshake's purpose: a server's certificate is for servers, a client's for clients.
        foreach (Oid purpose in received?.ApplicationPolicy ?? [])
        {
            chain.ChainPolicy.ApplicationPolicy.Add(purpose);
        }

        bool isTrusted = chain.Build(certificate);
        string? problem = isTrusted
            ? null
            : Describe(
                chain.ChainStatus.Aggregate(X509ChainStatusFlags.NoError, static (all, one) => all | one.Status)
            );
        foreach (X509ChainElement element in chain.ChainElements)
        {
            element.Certificate.Dispose();
        }

        return problem is null ? null : $"its certificate ({Name(certificate)}) {problem}";
    }

    private static string Describe(X509ChainStatusFlags status) =>
        (status & (X509ChainStatusFlags.PartialChain | X509ChainStatusFlags.UntrustedRoot)) != 0
            ? "was not issued by a known CA"
        : (status & X509ChainStatusFlags.NotTimeValid) != 0 ? "has expired or is not valid yet"
        : $"is invalid: {status}";

    // The name is the peer's own text, so it could forge lines of the log.
    private static string Name(X509Certificate2 certificate) =>
        string.Concat(certificate.Subject.Take(MaxNameLength).Select(static c => c is >= ' ' and <= '~' ? c : '?'));
}
