using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Diststore.Server.Connections.Tls;

/// <summary>Checks certificates of peers.</summary>
internal static class PeerCertificate
{
    private const int MaxNameLength = 100; // characters of a subject in messages

    /// <summary>
    /// Implements <see cref="CertificateFiles.FindPeerProblem"/>: returns the reason to refuse a certificate, or null.
    /// <paramref name="handshakePolicy"/> has the intermediate certificates that the peer sent.
    /// </summary>
    public static string? FindProblem(
        X509Certificate2 certificate,
        X509ChainPolicy? handshakePolicy,
        X509Certificate2Collection authorities,
        DateTimeOffset now
    )
    {
        using var chain = new X509Chain { ChainPolicy = TlsHandshakes.OfflinePolicy() };
        chain.ChainPolicy.VerificationTime = now.UtcDateTime;
        chain.ChainPolicy.CustomTrustStore.AddRange(authorities);
        chain.ChainPolicy.ExtraStore.AddRange(handshakePolicy?.ExtraStore ?? []);

        // Requires the key usage that the handshake asks for: server or client authentication.
        foreach (Oid purpose in handshakePolicy?.ApplicationPolicy ?? [])
        {
            chain.ChainPolicy.ApplicationPolicy.Add(purpose);
        }

        bool isTrusted = chain.Build(certificate);
        string? problem = isTrusted ? null : DescribeProblem(chain);
        foreach (X509ChainElement element in chain.ChainElements)
        {
            element.Certificate.Dispose();
        }

        return problem is null ? null : $"its certificate ({PrintableSubject(certificate)}) {problem}";
    }

    private static string DescribeProblem(X509Chain chain)
    {
        X509ChainStatusFlags status = X509ChainStatusFlags.NoError;
        foreach (X509ChainStatus chainStatus in chain.ChainStatus)
        {
            status |= chainStatus.Status;
        }

        if (status.HasFlag(X509ChainStatusFlags.PartialChain) || status.HasFlag(X509ChainStatusFlags.UntrustedRoot))
        {
            return "was not issued by a known CA";
        }

        if (status.HasFlag(X509ChainStatusFlags.NotTimeValid))
        {
            return "has expired or is not valid yet";
        }

        return $"is invalid: {status}";
    }

    // The peer chooses its subject. With control characters in the subject, the peer could forge lines of the log.
    private static string PrintableSubject(X509Certificate2 certificate) =>
        string.Concat(certificate.Subject.Take(MaxNameLength).Select(ToPrintable));

    private static char ToPrintable(char character) => char.IsBetween(character, ' ', '~') ? character : '?';
}
