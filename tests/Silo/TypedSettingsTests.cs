using System.Text;
using System.Text.Json;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Silo.Tests;

/// <summary>Settings and their files, as people type them and as Windows saves them.</summary>
[Collection("environment")] // shared by the process
public sealed class TypedSettingsTests : IDisposable
{
    private const string Key = "0123456789abcdef";

    private readonly TempDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    public void Files_with_a_byte_order_mark_are_read(string encoding)
    {
        using TrialAuthority authority = CertificateFolder.NewAuthority();
        IssuedCertificate issued = CertificateFolder.Issue(authority);

        SiloSettings node = Read(
            $"--config={Save("settings", """{ "Diststore": { "Node": { "Name": "a" } } }""")}",
            $"--Diststore:Https:CertificateFile={Save("certificate", issued.Certificate)}",
            $"--Diststore:Https:KeyFile={Save("key", issued.Key)}",
            $"--Diststore:Security:TokensFile={Save("tokens", $"ann read {new string('a', 64)}\n")}"
        );

        Assert.Equal("a https://127.0.0.1:8444", node.NameAndUrl);
        Assert.Equal("ann", Assert.Single(node.Local.Tokens).Name);

        string Save(string name, string text)
        {
            File.WriteAllText(_folder[name], text.ReplaceLineEndings("\r\n"), Encoding.GetEncoding(encoding));
            return _folder[name];
        }
    }

    [Theory]
    [InlineData("utf-8", true)]
    [InlineData("utf-16", true)]
    [InlineData("utf-16", false)]
    [InlineData("iso-8859-1", false)]
    public void A_key_file_that_is_not_plain_text_is_refused_and_a_setting_can_keep_its_key(string name, bool hasMark)
    {
        var encoding = Encoding.GetEncoding(name);
        byte[] content = encoding.GetBytes((hasMark ? "\uFEFF" : "") + Key + (encoding.IsSingleByte ? "ä" : ""));
        File.WriteAllBytes(_folder["key"], content);
        Assert.Contains("byte order mark, or is not UTF-8", Refusal("--key-file", _folder["key"]));

        string key = Encoding.UTF8.GetString(content);
        File.WriteAllText(_folder["json"], $$"""{"Diststore:Security:ClusterKey":{{JsonSerializer.Serialize(key)}}}""");
        Assert.Equal(key, Assert.Single(Read("--config", _folder["json"]).ClusterKeys));
    }

    [Theory]
    [InlineData("\"" + Key + "\"")]
    [InlineData("~" + Key)]
    [InlineData("grüße \uFFFD" + Key)]
    public void Any_text_is_a_key(string key)
    {
        File.WriteAllText(_folder["key"], $"{key}\r\n");
        Assert.Equal(key, Assert.Single(Read("--key-file", _folder["key"]).ClusterKeys));
        Assert.Equal(key, Assert.Single(Read($"--Diststore:Security:ClusterKey={key}\r").ClusterKeys));
    }

    [Theory]
    [InlineData("Data:Path", "\"/data\"", "quote")]
    [InlineData("Data:Path", "'/data'", "quote")]
    [InlineData("Data:Path", "/data\r", "carriage return")]
    [InlineData("Data:Path", "/data ", "space")]
    [InlineData("Data:Path", " /data", "space")]
    [InlineData("Data:Path", "/data # the volume", "comment")]
    [InlineData("Data:Path", "/data\t#volume", "comment")]
    [InlineData("History:Prefixes", "config/,shop/ # note", "comment")]
    [InlineData("History:Prefixes", "\"config/,shop/\"", "quote")]
    [InlineData("Security:Tokens", "hunter2 # former,unused", "comment")]
    [InlineData("Http:Port", "8181 # note", "comment")]
    [InlineData("Data:Path", "~/data", "shell")]
    [InlineData("Data:Path", "$HOME/data", "shell")]
    [InlineData("Data:Path", "/d\uFFFDta", "UTF-8")]
    [InlineData("Security:Tokens", "\"hunter2\"", "quote")]
    [InlineData("Http:Port", "\"8181\"", "quote")]
    public void The_remains_of_an_env_file_are_named(string setting, string value, string cause)
    {
        string message = Refusal($"--Diststore:{setting}={value}");
        Assert.StartsWith($"Diststore:{setting} is invalid. ", message);
        Assert.Contains(cause, message);
        Assert.DoesNotContain(value, message);
    }

    [Theory]
    [InlineData("\"config/,shop/ # note\"")]
    [InlineData("""["config/", "shop/ # note"]""")]
    public void A_comment_inside_a_value_of_a_settings_file_is_named(string json)
    {
        File.WriteAllText(_folder["json"], $$"""{ "Diststore:History:Prefixes": {{json}} }""");
        Assert.Contains("comment", Refusal("--config", _folder["json"]));
    }

    [Fact]
    public void White_space_around_numbers_and_items_is_ignored()
    {
        SiloSettings node = Read(
            "--Diststore:Http:Port= 81\r",
            "--Diststore:Multicast:Enabled=False\r",
            "--Diststore:Data:CacheBytes=8 MiB\r",
            "--Diststore:Security:Tokens=~a, $b\r",
            "--data=/my data/~a#1"
        );
        Assert.Equal((81, false, 8 << 20), (node.Http.Port, node.Multicast.Enabled, node.Data.CacheBytes.Bytes));
        Assert.Equal(["~a", "$b"], node.Security.Tokens);
        Assert.Equal("/my data/~a#1", node.Data.Path);
    }

    [Theory]
    [InlineData("""["old", "older"]""", "Tokens")]
    [InlineData("""["old", "older"]""", "tokens:0")]
    [InlineData("\"old\"", "Tokens:0")]
    public void A_later_source_replaces_a_whole_list(string inFile, string later)
    {
        File.WriteAllText(_folder["json"], $$"""{ "Diststore:Security:Tokens": {{inFile}} }""");
        Assert.Equal(["new"], Read("--config", _folder["json"], $"--Diststore:Security:{later}=new").Security.Tokens);
    }

    [Theory]
    [InlineData("Node:Address", "127.0.0.010")]
    [InlineData("Node:Address", "127.0.0.0x10")]
    [InlineData("Multicast:Group", "239.1.1.010")]
    [InlineData("Cluster:Join", "127.0.0.010")]
    [InlineData("Cluster:Join", "127.0.0.08:12111")]
    [InlineData("Cluster:Join", "127.1")]
    [InlineData("Cluster:Join", "10.0.0.256")]
    [InlineData("Cluster:Join", "http://a:8181")]
    [InlineData("Cluster:Join", "a b:1")]
    [InlineData("Redis:AnnouncedAddress", "127.0.0.010")]
    public void An_address_that_would_be_misread_is_refused(string setting, string value) =>
        Assert.StartsWith($"Diststore:{setting} ", Refusal($"--Diststore:{setting}={value}"));

    [Theory]
    [InlineData("90s", 90)]
    [InlineData("1.5h", 5400)]
    public void A_time_may_have_the_form_of_the_command_line(string text, int seconds) =>
        Assert.Equal($"{TimeSpan.FromSeconds(seconds)}", ClusterSettings.Normalize("Masters:RestartGrace", text).Value);

    [Fact]
    public void A_confirmed_time_is_kept_with_its_offset()
    {
        KeyValuePair<string, string> stored = ClusterSettings.Normalize(
            "Masters:ConfirmedTime",
            "2030-01-31T13:00:00+01:00"
        );

        Assert.Equal(
            new DateTimeOffset(2030, 1, 31, 12, 0, 0, TimeSpan.Zero),
            new ClusterSettings([stored]).ConfirmedTime
        );
    }

    private static SiloSettings Read(params string[] arguments) => Startup.Read(arguments).Nodes[0];

    private static string Refusal(params string[] arguments) =>
        Assert.Throws<ConfigurationException>(() => Read(arguments)).Message;
}
