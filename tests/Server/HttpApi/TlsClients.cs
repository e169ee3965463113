using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>Clients that trust the CA of a test and check the host name.</summary>
internal static class TlsClients
{
    public static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    /// <summary>Creates a client that would prefer HTTP/2.</summary>
    public static HttpClient Client(
        this TrialAuthority authority,
        TestServer server,
        SslProtocols protocol = SslProtocols.None
    )
    {
        SslClientAuthenticationOptions options = Trusting(authority);
        options.EnabledSslProtocols = protocol;
        return new HttpClient(new SocketsHttpHandler { UseProxy = false, SslOptions = options })
        {
            BaseAddress = new Uri($"https://localhost:{server.Port}"),
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionOrLower,
            Timeout = Deadline,
        };
    }

    /// <summary>Opens a connection for HTTP/1.1.</summary>
    public static async Task<SslStream> ConnectAsync(
        this TrialAuthority authority,
        TestServer server,
        X509Certificate2? own = null
    )
    {
        var stream = new SslStream((await OpenAsync(server)).GetStream());
        SslClientAuthenticationOptions options = Trusting(authority);
        options.ApplicationProtocols = [SslApplicationProtocol.Http11];
        options.ClientCertificateContext = own is null
            ? null
            : SslStreamCertificateContext.Create(own, null, offline: true);
        await stream.AuthenticateAsClientAsync(options).WaitAsync(Deadline);
        return stream;
    }

    public static async Task<TcpClient> OpenAsync(TestServer server)
    {
        var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, server.Port);
        return client;
    }

    private static SslClientAuthenticationOptions Trusting(TrialAuthority authority) =>
        new()
        {
            TargetHost = "localhost",
            CertificateChainPolicy = new X509ChainPolicy
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust,
                RevocationMode = X509RevocationMode.NoCheck,
                CustomTrustStore = { X509Certificate2.CreateFromPem(authority.Own.Certificate) },
            },
        };
}
