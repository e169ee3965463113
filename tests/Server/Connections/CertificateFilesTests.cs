using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Diststore.Server.Connections.Tls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.Connections;

/// <summary>Certificates from files, and real handshakes in which a server checks its client.</summary>
public sealed class CertificateFilesTests : IDisposable
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    private readonly TrialAuthority _authority = CertificateFolder.NewAuthority();
    private readonly TrialAuthority _stranger = CertificateFolder.NewAuthority();
    private readonly TestTime _time = new();
    private readonly CertificateFolder _server;
    private readonly CertificateFolder _client;

    public CertificateFilesTests()
    {
        _server = new CertificateFolder(_authority);
        _client = new CertificateFolder(_authority);
    }

    public void Dispose()
    {
        _server.Dispose();
        _client.Dispose();
        _authority.Dispose();
        _stranger.Dispose();
    }

    [Fact]
    public async Task A_client_with_a_certificate_of_the_CA_is_accepted() => Assert.Null(await ShakeHandsAsync());

    [Fact]
    public async Task A_certificate_of_a_second_CA_is_accepted_if_both_are_in_the_file()
    {
        _client.Replace(CertificateFolder.Issue(_stranger));
        Assert.Contains("was not issued by a known CA", await ShakeHandsAsync(), StringComparison.Ordinal);
        _server.ReplaceAuthorities(_authority, _stranger);
        Assert.Null(await ShakeHandsAsync());
    }

    [Theory]
    [InlineData(-10, -1)]
    [InlineData(1, 10)]
    public async Task A_client_certificate_outside_its_time_is_refused(int fromDays, int toDays)
    {
        _client.Replace(CertificateFolder.Issue(_authority, fromDays, toDays));
        Assert.Contains("has expired or is not valid yet", await ShakeHandsAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_client_without_a_certificate_is_refused()
    {
        string? refused = null;
        (Stream server, Stream client) = await ConnectAsync();
        using var serving = new SslStream(server);
        using var calling = new SslStream(client);
        Task accepted = serving
            .AuthenticateAsServerAsync(_server.Open(true).ForServer(problem => refused = problem))
            .WaitAsync(Deadline);
        Task called = calling
            .AuthenticateAsClientAsync(
                new SslClientAuthenticationOptions
                {
                    TargetHost = "localhost",
                    RemoteCertificateValidationCallback = static (_, certificate, _, _) => certificate is not null,
                }
            )
            .WaitAsync(Deadline);
        await Assert.ThrowsAsync<AuthenticationException>(() => accepted);
        await Record.ExceptionAsync(() => called);
        Assert.Equal("it sent no certificate", refused);
    }

    [Fact]
    public async Task Intermediate_certificates_are_sent_and_used()
    {
        using TrialAuthority intermediate = Intermediate();
        IssuedCertificate issued = CertificateFolder.Issue(intermediate);
        _client.Replace(issued);
        Assert.NotNull(await ShakeHandsAsync());
        _client.Replace(issued with { Certificate = issued.Certificate + "\n" + intermediate.Own.Certificate });
        Assert.Null(await ShakeHandsAsync());
    }

    [Fact]
    public async Task A_certificate_of_a_peer_causes_no_download()
    {
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        IssuedCertificate issued = Issue(
            _stranger,
            new X509AuthorityInformationAccessExtension(null, [$"http://{server.LocalEndpoint}/ca.cer"])
        );
        _client.Replace(issued);
        Assert.NotNull(await ShakeHandsAsync());
        Assert.False(server.Pending());

        // The framework's own policy would connect.
        using X509Certificate2 peer = CertificateFolder.WithKey(issued);
        Task<TcpClient> download = server.AcceptTcpClientAsync();
        using var chain = new X509Chain { ChainPolicy = { RevocationMode = X509RevocationMode.NoCheck } };
        Task<bool> built = Task.Run(() => chain.Build(peer));
        (await download.WaitAsync(Deadline)).Dispose();
        server.Stop();
        Assert.False(await built.WaitAsync(Deadline));
    }

    [Fact]
    public async Task A_certificate_for_servers_is_not_one_for_clients()
    {
        _client.Replace(
            Issue(_authority, new X509EnhancedKeyUsageExtension([new Oid("1.3.6.1.5.5.7.3.1")], critical: false))
        );
        Assert.Contains("NotValidForUsage", await ShakeHandsAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public void Changed_files_are_loaded_once_they_are_complete()
    {
        CertificateFiles files = _server.Open(time: _time);
        string before = files.Current.TargetCertificate.SerialNumber;
        IssuedCertificate next = CertificateFolder.Issue(_authority);
        File.WriteAllText(_server.Certificate.Path, next.Certificate);
        Check(files);
        Assert.Equal(before, files.Current.TargetCertificate.SerialNumber);
        Assert.False(files.HasReloadFailed);

        File.WriteAllText(_server.Key.Path, next.Key);
        Check(files);
        files.Reload(_time); // of another node in the same process, at the same time
        Assert.Equal(before, files.Current.TargetCertificate.SerialNumber);
        Check(files);
        using X509Certificate2 expected = CertificateFolder.WithKey(next);
        Assert.Equal(expected.SerialNumber, files.Current.TargetCertificate.SerialNumber);
        Assert.Empty(files.Warnings);
    }

    [Theory]
    [InlineData("key", "which has no key in PEM format that fits the first certificate of")]
    [InlineData("garbage", "which has no certificate in PEM format")]
    [InlineData("gone", "which does not exist")]
    [InlineData("expired", "which expired on")]
    public void Invalid_files_keep_the_certificate_until_they_are_mended(string fault, string reason)
    {
        CertificateFiles files = _server.Open(time: _time);
        SslStreamCertificateContext before = files.Current;
        string good = File.ReadAllText(_server.Certificate.Path);
        switch (fault)
        {
            case "key":
                File.WriteAllText(_server.Certificate.Path, CertificateFolder.Issue(_authority).Certificate);
                break;
            case "garbage":
                File.WriteAllText(_server.Certificate.Path, "no PEM");
                break;
            case "gone":
                File.Delete(_server.Certificate.Path);
                break;
            default:
                _server.Replace(CertificateFolder.Issue(_authority, -10, -1));
                break;
        }

        Check(files);
        Check(files);
        Assert.Same(before, files.Current);
        Assert.True(files.HasReloadFailed);
        string warning = Assert.Single(files.Warnings);
        Assert.Contains(reason, warning, StringComparison.Ordinal);
        Assert.EndsWith("; the previous content stays in use", warning, StringComparison.Ordinal);

        if (fault == "expired")
        {
            _server.Replace(CertificateFolder.Issue(_authority));
        }
        else
        {
            File.WriteAllText(_server.Certificate.Path, good);
        }

        Check(files);
        Check(files);
        Assert.False(files.HasReloadFailed);
        Assert.Empty(files.Warnings);
    }

    [Fact]
    public void A_certificate_for_later_is_loaded_once_it_is_valid()
    {
        CertificateFiles files = _server.Open(time: _time);
        SslStreamCertificateContext before = files.Current;
        _server.Replace(CertificateFolder.Issue(_authority, 1));
        Check(files);
        Check(files);
        Assert.Same(before, files.Current);
        Assert.Contains("which is not valid before", Assert.Single(files.Warnings), StringComparison.Ordinal);
        _time.JumpWall(TimeSpan.FromDays(2));
        Check(files);
        Assert.NotSame(before, files.Current);
        Assert.Empty(files.Warnings);
    }

    [Fact]
    public void Two_weeks_before_the_end_of_a_certificate_there_is_a_warning()
    {
        _server.Replace(CertificateFolder.Issue(_authority, -10, 20));
        CertificateFiles files = _server.Open(time: _time);
        Assert.Empty(files.Warnings);
        _time.JumpWall(TimeSpan.FromDays(7));
        Assert.StartsWith(
            "the certificate of Https:CertificateFile expires on 20",
            Assert.Single(files.Warnings),
            StringComparison.Ordinal
        );
        _time.JumpWall(TimeSpan.FromDays(14));
        Assert.StartsWith(
            "the certificate of Https:CertificateFile expired on 20",
            Assert.Single(files.Warnings),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Invalid_files_are_named()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        string passphrase = key.ExportEncryptedPkcs8PrivateKeyPem(
            "sesame",
            new PbeParameters(PbeEncryptionAlgorithm.Aes256Cbc, HashAlgorithmName.SHA256, 1)
        );
        File.WriteAllText(_server.Key.Path, passphrase);
        Assert.Equal(
            $"Https:KeyFile names {_server.Key.Path}, which has a passphrase; remove it and protect the file instead",
            Problem()
        );
        File.WriteAllText(_server.Key.Path, key.ExportPkcs8PrivateKeyPem());
        Assert.Contains("that fits the first certificate of", Problem(), StringComparison.Ordinal);
        File.WriteAllBytes(_server.Key.Path, new byte[600_000]);
        Assert.Contains("which is longer than", Problem(), StringComparison.Ordinal);

        IssuedCertificate issued = CertificateFolder.Issue(_authority);
        _server.Replace(issued);
        File.WriteAllText(_server.Authorities.Path, issued.Certificate);
        Assert.Equal(
            $"Https:ClientCaFile names {_server.Authorities.Path}, which has no self-signed CA certificate",
            Problem()
        );
        File.WriteAllText(_server.Authorities.Path, issued.Certificate.Replace("MII", "AAA", StringComparison.Ordinal));
        Assert.Equal(
            $"Https:ClientCaFile names {_server.Authorities.Path}, which has a damaged certificate",
            Problem()
        );

        string Problem() => Assert.Throws<InvalidDataException>(() => _server.Open(true)).Message;
    }

    // Performs a handshake, and sends a byte each way. Returns why the server has refused the client.
    private async Task<string?> ShakeHandsAsync()
    {
        string? refused = null;
        SslServerAuthenticationOptions server = _server.Open(true).ForServer(problem => refused = problem);
        var client = new SslClientAuthenticationOptions
        {
            TargetHost = "",
            ClientCertificateContext = _client.Open().Current,
            RemoteCertificateValidationCallback = static (_, certificate, _, _) => certificate is not null,
        };
        (Stream accepted, Stream connected) = await ConnectAsync();
        await Task.WhenAll(
            RunAsync(new SslStream(accepted), stream => stream.AuthenticateAsServerAsync(server)),
            RunAsync(new SslStream(connected), stream => stream.AuthenticateAsClientAsync(client))
        );
        return refused;

        async Task RunAsync(SslStream stream, Func<SslStream, Task> authenticate)
        {
            await using SslStream end = stream;
            Exception? failure = await Record.ExceptionAsync(async () =>
            {
                await authenticate(end).WaitAsync(Deadline);
                await end.WriteAsync(new byte[1]);
                Assert.Equal(1, await end.ReadAsync(new byte[1]).AsTask().WaitAsync(Deadline));
            });
            Assert.True(failure is null || refused is not null, $"{failure}");
        }
    }

    private static async Task<(Stream Accepted, Stream Connected)> ConnectAsync()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var client = new TcpClient();
        await client.ConnectAsync((IPEndPoint)listener.LocalEndpoint);
        return ((await listener.AcceptTcpClientAsync()).GetStream(), client.GetStream());
    }

    private static IssuedCertificate Issue(TrialAuthority authority, X509Extension extension)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=peer", key, HashAlgorithmName.SHA256)
        {
            CertificateExtensions = { extension },
        };
        using X509Certificate2 issuer = CertificateFolder.WithKey(authority.Own);
        using X509Certificate2 issued = request.Create(
            issuer,
            DateTimeOffset.UtcNow.AddDays(-1),
            DateTimeOffset.UtcNow.AddDays(1),
            [1, 2, 3]
        );
        return new IssuedCertificate(issued.ExportCertificatePem(), key.ExportPkcs8PrivateKeyPem());
    }

    private TrialAuthority Intermediate()
    {
        using X509Certificate2 root = CertificateFolder.WithKey(_authority.Own);
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=intermediate", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, false));
        using X509Certificate2 issued = request.Create(
            root,
            DateTimeOffset.UtcNow.AddYears(-1),
            DateTimeOffset.UtcNow.AddYears(1),
            [9]
        );
        return TrialAuthority.Open(
            new IssuedCertificate(issued.ExportCertificatePem(), key.ExportPkcs8PrivateKeyPem())
        );
    }

    // One check of the follower, a second after the last.
    private void Check(CertificateFiles files)
    {
        _time.AdvanceSeconds(1);
        files.Reload(_time);
    }
}
