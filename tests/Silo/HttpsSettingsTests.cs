using Diststore.Server.Settings;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.Configuration;

namespace Diststore.Silo.Tests;

/// <summary>The settings of the HTTP API with TLS.</summary>
public sealed class HttpsSettingsTests : IDisposable
{
    private readonly TrialAuthority _authority = CertificateFolder.NewAuthority();
    private readonly CertificateFolder _folder;

    public HttpsSettingsTests() => _folder = new CertificateFolder(_authority);

    public void Dispose()
    {
        _folder.Dispose();
        _authority.Dispose();
    }

    [Fact]
    public void Every_node_has_a_port_and_they_share_the_certificate()
    {
        IReadOnlyList<SiloSettings> nodes = Read(3, ("Https:Port", "9443"));
        Assert.Equal([9443, 9444, 9445], nodes.Select(static node => node.Https.Port));
        Assert.Single(nodes.Select(static node => node.Certificate).Distinct());
        Assert.Equal("node-1 https://127.0.0.1:9443", nodes[0].NameAndUrl);
        Assert.Empty(nodes[0].CurrentWarnings);
    }

    [Theory]
    [InlineData("Anywhere", false, "http://192.0.2.1:8181", "192.0.2.1", "192.0.2.1")]
    [InlineData("Anywhere", true, "https://192.0.2.1:8444", "192.0.2.1", "192.0.2.1")]
    [InlineData("Loopback", false, "http://127.0.0.1:8181", "127.0.0.1", null)]
    [InlineData("Loopback", true, "https://192.0.2.1:8444", "127.0.0.1", "192.0.2.1")]
    [InlineData("Nowhere", true, "https://192.0.2.1:8444", "", "192.0.2.1")]
    public void Ports_without_TLS_listen_only_where_plain_clients_are_allowed(
        string plainClients,
        bool hasCertificate,
        string url,
        string plainHttp,
        string? announced
    )
    {
        SiloSettings node = Read(
            null,
            ("Node:Address", "192.0.2.1"),
            ("Redis:Port", "6379"),
            ("Security:AllowInsecure", "true"),
            ("Security:Tokens", "a-token-for-this-test"),
            ("Security:PlainClients", plainClients),
            ("Https:CertificateFile", hasCertificate ? _folder.Certificate.Path : null),
            ("Https:KeyFile", hasCertificate ? _folder.Key.Path : null)
        )[0];
        Assert.Equal(url, node.ToNodeSettings().Url);
        Assert.Equal(plainHttp, string.Join(' ', node.PlainHttpAddresses));
        Assert.Equal(announced, node.RedisUrl?.Host);
        Assert.Equal(announced ?? "127.0.0.1", node.RedisAddress.ToString());
        Assert.Empty(node.Warnings);
    }

    [Fact]
    public void An_expiring_certificate_is_a_warning_of_the_node()
    {
        _folder.Replace(CertificateFolder.Issue(_authority, -1, 5));
        string warning = Assert.Single(Assert.Single(Read(null)).CurrentWarnings);
        Assert.StartsWith("the certificate of Https:CertificateFile expires on", warning, StringComparison.Ordinal);
    }

    [Fact]
    public void Invalid_combinations_are_refused()
    {
        Assert.Equal(
            "Diststore:Https:CertificateFile is missing. "
                + "Security:PlainClients=Nowhere and the other files of Https need it.",
            Problem(("Https:CertificateFile", null), ("Https:KeyFile", null), ("Security:PlainClients", "Nowhere"))
        );
        Assert.Contains(
            "Anywhere, Loopback or Nowhere",
            Problem(("Security:PlainClients", "7")),
            StringComparison.Ordinal
        );
        Assert.Equal("Diststore:Https:KeyFile is missing.", Problem(("Https:KeyFile", null)));
        Assert.Equal(
            "Diststore:Https:KeyFile names /nowhere/key, which does not exist.",
            Problem(("Https:KeyFile", "/nowhere/key"))
        );
        Assert.Equal("Diststore:Http:Port and Diststore:Https:Port must differ.", Problem(("Https:Port", "8181")));

        string Problem(params (string, string?)[] settings) =>
            Assert.Throws<ConfigurationException>(() => Read(null, settings)).Message;
    }

    private IReadOnlyList<SiloSettings> Read(int? nodes, params (string Name, string? Value)[] settings)
    {
        var all = new Dictionary<string, string?>
        {
            ["Https:CertificateFile"] = _folder.Certificate.Path,
            ["Https:KeyFile"] = _folder.Key.Path,
        };
        foreach ((string name, string? value) in settings)
        {
            all[name] = value;
        }

        IEnumerable<KeyValuePair<string, string?>> given = all.Where(static one => one.Value is not null)
            .Select(static one => KeyValuePair.Create($"Diststore:{one.Key}", one.Value));
        return SiloSettings.Read(new ConfigurationBuilder().AddInMemoryCollection(given).Build(), nodes);
    }
}
