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
        Assert.Equal("node-1 http://127.0.0.1:8181", nodes[0].NameAndUrl);
        Assert.Empty(nodes[0].ToNodeServices().Warnings());
    }

    [Fact]
    public void Without_clear_text_the_URL_is_that_of_TLS()
    {
        SiloSettings node = Assert.Single(Read(null, ("Http:Enabled", "false")));
        Assert.Equal(("https://127.0.0.1:8444", "https://127.0.0.1:8444"), (node.Url, node.ToNodeSettings().Url));
    }

    [Fact]
    public void An_expiring_certificate_is_a_warning_of_the_node()
    {
        _folder.Replace(CertificateFolder.Issue(_authority, -1, 5));
        string warning = Assert.Single(Assert.Single(Read(null)).ToNodeServices().Warnings());
        Assert.StartsWith("the certificate of Https:CertificateFile expires on", warning, StringComparison.Ordinal);
    }

    [Fact]
    public void Invalid_combinations_are_refused()
    {
        Assert.Equal(
            "Diststore:Https:CertificateFile is missing. Http:Enabled=false and the other files of Https need it.",
            Problem(("Https:CertificateFile", null), ("Https:KeyFile", null), ("Http:Enabled", "false"))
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
