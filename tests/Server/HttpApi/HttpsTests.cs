using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Tls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>The API over TLS.</summary>
[Collection(nameof(TlsClients))] // the metrics of certificates are those of the whole process
public sealed class HttpsTests : IDisposable
{
    private const int Reloaded = 1020; // event ids of the log
    private const int Warned = 1021;
    private const int Refused = 1022;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    private readonly TestTime _time = new();
    private readonly TrialAuthority _authority = CertificateFolder.NewAuthority();
    private readonly CertificateFolder _folder;

    public HttpsTests() => _folder = new CertificateFolder(_authority);

    public void Dispose()
    {
        _folder.Dispose();
        _authority.Dispose();
    }

    [Theory]
    [InlineData(SslProtocols.Tls12)]
    [InlineData(SslProtocols.Tls13)]
    public async Task Values_of_any_size_are_written_and_read(SslProtocols protocol)
    {
        await using TestServer server = await TestServer.StartAsync(certificates: _folder.Open());
        using HttpClient client = _authority.Client(server, protocol);
        foreach (int size in new[] { 0, 1, 100_000, 4 << 20 })
        {
            byte[] value = new byte[size];
            new Random(size).NextBytes(value);
            using HttpResponseMessage written = await client.PutAsync($"/v1/kv/{size}", new ByteArrayContent(value));
            Assert.Equal((HttpStatusCode.Created, HttpVersion.Version11), (written.StatusCode, written.Version));
            Assert.Equal(value, await client.GetByteArrayAsync($"/v1/kv/{size}"));
        }
    }

    [Fact]
    public async Task A_renewed_certificate_serves_new_connections_and_old_ones_go_on()
    {
        await using TestServer server = await TestServer.StartAsync(
            time: _time,
            certificates: _folder.Open(time: _time)
        );
        using SslStream old = await _authority.ConnectAsync(server);
        Assert.Equal(404, await GetAsync(old));
        IssuedCertificate next = CertificateFolder.Issue(_authority);
        _folder.Replace(next);
        _time.AdvanceSeconds(2);
        using X509Certificate2 expected = CertificateFolder.WithKey(next);
        using SslStream renewed = await _authority.ConnectAsync(server);
        Assert.Equal(expected.SerialNumber, ((X509Certificate2)renewed.RemoteCertificate!).SerialNumber);
        Assert.NotEqual(expected.SerialNumber, ((X509Certificate2)old.RemoteCertificate!).SerialNumber);
        Assert.Equal((404, 404), (await GetAsync(old), await GetAsync(renewed)));
        Assert.Contains(
            "Https:CertificateFile has changed",
            await server.Log.FirstAsync(Reloaded).WaitAsync(Deadline),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_broken_file_keeps_the_certificate_and_shows_in_log_and_metrics()
    {
        await using TestServer server = await TestServer.StartAsync(
            time: _time,
            certificates: _folder.Open(time: _time)
        );
        using HttpClient client = _authority.Client(server);
        Assert.Contains("diststore_certificate_outdated{", await MetricAsync("_outdated"), StringComparison.Ordinal);
        Assert.EndsWith(" 0", await MetricAsync("_outdated"), StringComparison.Ordinal);
        Assert.Contains(
            "setting=\"Https:CertificateFile\"",
            await MetricAsync("_remaining_seconds"),
            StringComparison.Ordinal
        );
        File.WriteAllText(_folder.Key.Path, "broken");
        _time.AdvanceSeconds(2);
        await Eventually.TrueAsync(async () =>
            (await MetricAsync("_outdated")).EndsWith(" 1", StringComparison.Ordinal)
        ); // responses are cached
        string warning = await server.Log.FirstAsync(Warned).WaitAsync(Deadline);
        Assert.Contains($"Https:KeyFile names {_folder.Key.Path}, which has no key", warning, StringComparison.Ordinal);
        using SslStream stream = await _authority.ConnectAsync(server);
        Assert.Equal(404, await GetAsync(stream));

        async Task<string> MetricAsync(string name) =>
            (await client.GetStringAsync("/metrics"))
                .Split('\n')
                .Single(line => line.StartsWith($"diststore_certificate{name}", StringComparison.Ordinal))
                .Split(" 17")[0];
    }

    [Fact]
    public async Task With_a_CA_for_clients_only_its_clients_are_served()
    {
        using TrialAuthority stranger = CertificateFolder.NewAuthority();
        CertificateFiles files = _folder.Open(checksPeers: true, _time);
        await using TestServer server = await TestServer.StartAsync(time: _time, certificates: files);
        IssuedCertificate good = CertificateFolder.Issue(_authority);
        Assert.Equal(404, await TryAsync(good));
        Assert.Null(await TryAsync(null));
        Assert.Contains(
            "it sent no certificate",
            await server.Log.FirstAsync(Refused).WaitAsync(Deadline),
            StringComparison.Ordinal
        );
        Assert.Null(await TryAsync(CertificateFolder.Issue(stranger)));
        Assert.Null(await TryAsync(CertificateFolder.Issue(_authority, -10, -1)));

        // Also for a client that resumes its session.
        _folder.ReplaceAuthorities(stranger);
        _time.AdvanceSeconds(2);
        Assert.Null(await TryAsync(good));
        Assert.Equal(404, await TryAsync(CertificateFolder.Issue(stranger)));

        async Task<int?> TryAsync(IssuedCertificate? certificate)
        {
            using X509Certificate2? own = certificate is null ? null : CertificateFolder.WithKey(certificate);
            try
            {
                using SslStream stream = await _authority.ConnectAsync(server, own);
                return await GetAsync(stream);
            }
            catch (Exception exception) when (exception is IOException or AuthenticationException)
            {
                return null;
            }
        }
    }

    [Fact]
    public async Task Handshakes_count_as_connections()
    {
        await using TestServer server = await TestServer.StartAsync(
            static options => (options.Limits.MaxConnections, options.TlsHandshakeTimeout) = (2, TimeSpan.FromHours(1)),
            certificates: _folder.Open()
        );
        using TcpClient silent = await TlsClients.OpenAsync(server);
        var limit = server.Services.GetRequiredService<ConnectionLimit>();
        await Eventually.TrueAsync(() => limit.Count == 1);
        TcpClient[] others = await Task.WhenAll(
            Enumerable.Range(1, ConnectionLimit.SpareConnections - 1).Select(_ => TlsClients.OpenAsync(server))
        );
        await Eventually.TrueAsync(() => limit.Count == ConnectionLimit.SpareConnections);
        using SslStream stream = await _authority.ConnectAsync(server);
        Assert.Equal(404, await GetAsync(stream));
        Assert.True(await IsClosedAsync(silent));
        Assert.Equal(ConnectionLimit.SpareConnections, limit.Count);
        Array.ForEach(others, static other => other.Dispose());
    }

    // The clock moves only for the rate of handshakes, so no connection stalls.
    [Fact, Trait("Category", "long")]
    public async Task Silent_connections_do_not_hold_up_the_next_handshake_of_their_address()
    {
        await using TestServer server = await TestServer.StartAsync(time: _time, certificates: _folder.Open());
        List<SslStream> pool = [];
        while (pool.Count <= NewConnections.MaxHandshakesPerAddress)
        {
            _time.Advance(TimeSpan.FromSeconds(1) / ClientPorts.HandshakesPerCore);
            pool.Add(await _authority.ConnectAsync(server));
        }

        Assert.Equal(404, await GetAsync(pool[0]));
        pool.ForEach(static stream => stream.Dispose());
    }

    [Fact]
    public async Task A_handshake_has_a_limited_time()
    {
        await using TestServer server = await TestServer.StartAsync(
            static options => options.TlsHandshakeTimeout = TimeSpan.FromMilliseconds(100),
            certificates: _folder.Open()
        );
        using TcpClient silent = await TlsClients.OpenAsync(server);
        Assert.True(await IsClosedAsync(silent));
        var limit = server.Services.GetRequiredService<ConnectionLimit>();
        await Eventually.TrueAsync(() => Task.FromResult(limit.Count == 0));
    }

    [Fact]
    public async Task TLS_ends_with_close_notify()
    {
        await using TestServer server = await TestServer.StartAsync(certificates: _folder.Open());
        const string Request = "GET /health/live HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

        Assert.Equal(TlsRecords.Alert, await TlsRecords.LastTypeAsync(server.Port, _folder, Request));
    }

    private static async Task<int> GetAsync(SslStream stream)
    {
        await stream.WriteAsync(Encoding.ASCII.GetBytes("GET /v1/kv/none HTTP/1.1\r\nHost: localhost\r\n\r\n"));
        byte[] answer = new byte[64 * 1024];
        int length = await stream.ReadAsync(answer).AsTask().WaitAsync(Deadline);
        return length == 0
            ? throw new IOException("closed")
            : int.Parse(Encoding.ASCII.GetString(answer, 9, 3), provider: null);
    }

    private static async Task<bool> IsClosedAsync(TcpClient client)
    {
        try
        {
            return await client.GetStream().ReadAsync(new byte[1]).AsTask().WaitAsync(Deadline) == 0;
        }
        catch (IOException)
        {
            return true;
        }
    }
}
