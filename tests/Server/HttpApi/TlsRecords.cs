using System.Buffers.Binary;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>Shows the records of TLS 1.2, whose types are not encrypted. <see cref="SslStream"/> hides them.</summary>
internal static class TlsRecords
{
    /// <summary>The type of the record with close_notify (RFC 5246, section 6.2.1).</summary>
    public const int Alert = 21;

    private const int HeaderBytes = 5;

    /// <summary>Sends a request after which the server closes. Returns the type of the server's last record.</summary>
    public static async Task<int> LastTypeAsync(int port, CertificateFolder folder, string request)
    {
        using X509Certificate2 expected = X509Certificate2.CreateFromPem(File.ReadAllText(folder.Certificate.Path));
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, port);
        await using var tls = new SslStream(client.GetStream());
        await tls.AuthenticateAsClientAsync(
            new SslClientAuthenticationOptions
            {
                TargetHost = "localhost",
                EnabledSslProtocols = SslProtocols.Tls12,
                RemoteCertificateValidationCallback = (_, certificate, _, _) => expected.Equals(certificate),
            }
        );
        await tls.WriteAsync(Encoding.ASCII.GetBytes(request));

        using var received = new MemoryStream();
        await client.GetStream().CopyToAsync(received).WaitAsync(Eventually.Timeout);
        byte[] records = received.ToArray();
        int type = 0;
        int start = 0;
        while (start < records.Length)
        {
            type = records[start];
            start += HeaderBytes + BinaryPrimitives.ReadUInt16BigEndian(records.AsSpan(start + 3));
        }

        return type;
    }
}
