using System.Net;
using Diststore.Settings;
using Diststore.Silo;
using Diststore.Testing;
using Microsoft.Extensions.Configuration;

namespace Diststore.Cluster.Tests;

[Collection("environment")] // shared by the process
public sealed class SettingsTests
{
    [Fact]
    public void Without_settings_the_defaults_apply()
    {
        SiloSettings node = Assert.Single(Read());
        Assert.Equal(
            (Dns.GetHostName(), "127.0.0.1", 8181, 11111, 30000, "diststore"),
            (node.NodeName, node.Address.ToString(), node.HttpPort, node.SiloPort, node.GatewayPort, node.ClusterId));
        Assert.Empty(node.Join);
        Assert.Equal(
            (true, "239.192.74.1", 4983, 100),
            (node.MulticastEnabled, node.MulticastGroup.ToString(), node.MulticastPort, node.WhoHasMilliseconds));
        Assert.Equal((4 << 20, 256L << 20, 1), (node.MaxValueBytes, node.CopiesMaxBytes, node.MinInSync));
        Assert.Equal((0L, 64L << 20), (node.DataMaxBytes, node.DataCacheBytes));
        Assert.Equal(Path.Combine(Environment.CurrentDirectory, "data", node.NodeName), node.DataPath);
    }

    [Fact]
    public void Data_has_a_directory_and_a_quota()
    {
        SiloSettings node = Assert.Single(
            Read(("Data:Path", "/var/x"), ("Data:MaxBytes", "2 GiB"), ("Data:CacheBytes", "8MiB")));
        Assert.Equal(("/var/x", 2L << 30, 8L << 20), (node.DataPath, node.DataMaxBytes, node.DataCacheBytes));
        Assert.Equal(2L << 30, node.ToNodeSettings().DataMaxBytes);
    }

    [Fact]
    public void Limits_for_clients_are_read()
    {
        SiloSettings node = Assert.Single(Read());
        Assert.Equal((10_000, 256L << 20, 1000), (node.MaxConnections, node.MaxBytesInFlight, node.MaxStreams));
        Assert.Null(node.AllowedHosts);
        SiloSettings other = Assert.Single(Read(
            ("Limits:MaxConnections", "7"), ("Limits:MaxBytesInFlight", "16 MiB"), ("Limits:MaxStreams", "8"), ("Http:AllowedHosts", "a, [::1]")));
        Assert.Equal((7, 16L << 20, 8), (other.MaxConnections, other.MaxBytesInFlight, other.MaxStreams));
        Assert.Equal(["a", "[::1]"], other.AllowedHosts);
        foreach ((string, string) wrong in new[]
        {
            ("Limits:MaxConnections", "0"), ("Limits:MaxBytesInFlight", "15 MiB"), ("Limits:MaxBytesInFlight", "1 KiB"), ("Limits:MaxStreams", "0"),
            ("Http:AllowedHosts", "a:80"), ("Http:AllowedHosts", ""),
        })
        {
            Assert.Contains(wrong.Item1, Assert.Throws<ConfigurationException>(() => Read(wrong)).Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public void Each_of_several_nodes_has_its_own_directory()
    {
        string Below(string folder) => Path.Combine(Environment.CurrentDirectory, folder);
        Assert.Equal([Below("data/node-1"), Below("data/node-2")], SettingsReader.Read(Configuration(), "2").Select(node => node.DataPath));
        Assert.Equal([Below("x/node-1")], SettingsReader.Read(Configuration(("Data:Path", "x")), "1").Select(node => node.DataPath));
    }

    [Theory]
    [InlineData("--restore", "f", "--nodes", "2")]
    [InlineData("--source", "a", "--nodes", "2")]
    [InlineData("--empty", "--nodes", "2")]
    [InlineData("--restore", "f", "--empty")]
    [InlineData("--restore", "f", "--verify", "g")]
    [InlineData("--verify", "f", "--dry-run")]
    [InlineData("--dry-run")]
    public void Options_that_cannot_be_combined_are_refused(params string[] arguments) =>
        Assert.Contains("--", Assert.Throws<ConfigurationException>(() => SettingsReader.Read(arguments)).Message, StringComparison.Ordinal);

    [Fact]
    public void Verifying_a_backup_ignores_the_settings()
    {
        Assert.Equal(new OfflineRequest(OfflineAction.Verify, "f"), SettingsReader.Read(["--verify", "f", "--nodes", "x"]).Offline);
        Assert.Equal(new OfflineRequest(OfflineAction.Restore, "f", IsDryRun: true), SettingsReader.Read(["--dry-run", "--restore=f"]).Offline);
        Assert.Equal(new OfflineRequest(OfflineAction.Source, "a"), SettingsReader.Read(["--source", "a"]).Offline);
    }

    [Fact]
    public void Several_nodes_have_consecutive_names_and_ports()
    {
        IReadOnlyList<SiloSettings> nodes = SettingsReader.Read(Configuration(("Http:Port", "9000")), "3");
        Assert.Equal(
            [("node-1", 9000, 11111, 30000), ("node-2", 9001, 11112, 30001), ("node-3", 9002, 11113, 30002)],
            nodes.Select(node => (node.NodeName, node.HttpPort, node.SiloPort, node.GatewayPort)));
    }

    [Fact]
    public void Names_are_case_insensitive()
    {
        SiloSettings node = Assert.Single(Read(
            ("NODE:name", "a"), ("limits:maxvaluebytes", "1 MiB"),
            ("Copies:MaxStaleness", "00:00:00.5"), ("Security:ClusterKey", "0123456789abcdef"),
            ("Security:Tokens:0", "x"), ("Security:Tokens:1", "y")));
        Assert.Equal(("a", 1 << 20), (node.NodeName, node.MaxValueBytes));
        Assert.Equal(["x", "y"], node.Tokens);
        Assert.Equal(TimeSpan.FromSeconds(0.5), node.ToNodeSettings().MaxStaleness);
        Assert.Equal("0123456789abcdef"u8, Assert.Single(node.ToNodeSettings().ClusterKeys).Span);
    }

    [Theory]
    [InlineData("Http:Port", "abc", "a port from 1 to 65535, not 'abc'")]
    [InlineData("Http:Port", "0", "1 to 65535")]
    [InlineData("Http:Port", "65536", "1 to 65535")]
    [InlineData("Http:Port", "", "1 to 65535")]
    [InlineData("Http:Port", "11111", "differ")]
    [InlineData("Node:Name", "", "letters, digits")]
    [InlineData("Node:Name", "a b", "letters, digits")]
    [InlineData("Node:Name", ".", "not dots alone")]
    [InlineData("Node:Name", "..", "not dots alone")]
    [InlineData("Cluster:Id", "..", "not dots alone")]
    [InlineData("Security:Tokens", "", "one or more bearer tokens")]
    [InlineData("Security:Tokens", ",", "one or more bearer tokens")]
    [InlineData("Security:TokensFile", "", "a line for each token")]
    [InlineData("Http:AllowedHosts", "a,,b", "hosts without a port")]
    [InlineData("Copies:MaxStaleness", "50.00:00:00", "to 1.00:00:00")]
    [InlineData("Copies:MaxStaleness", "1.00:00:01", "to 1.00:00:00")]
    [InlineData("Node:Address", "nowhere", "IPv4 address")]
    [InlineData("Node:Address", "0.0.0.0", "IPv4 address")]
    [InlineData("Node:Address", "1", "IPv4 address")]
    [InlineData("Node:Address", "10.0.0.1", "Diststore:Security:AllowInsecure=true")]
    [InlineData("Cluster:Join", "a,b", "1, 3 or 5 nodes")]
    [InlineData("Cluster:Join", "a,b,A", "1, 3 or 5 nodes")]
    [InlineData("Cluster:Join", "a,b,c d", "1, 3 or 5 nodes")]
    [InlineData("Data:Path", "", "a directory")]
    [InlineData("Data:MaxBytes", "-1", "0 for no limit")]
    [InlineData("Data:CacheBytes", "1 KiB", "from 1 MiB to 1024 GiB")]
    [InlineData("Multicast:Group", "10.1.1.1", "multicast address")]
    [InlineData("Multicast:Enabled", "yes", "true or false")]
    [InlineData("Masters:MinInSync", "3", "1 or 2")]
    [InlineData("Masters:Eligible", "false", "needs Cluster:Join")]
    [InlineData("Masters:ReplyTimeout", "5", "hh:mm:ss")]
    [InlineData("Masters:ReplyTimeout", "00:00:10", "to 00:00:04")]
    [InlineData("Copies:MaxBytes", "1", "from 1 MiB")]
    [InlineData("Copies:MaxBytes", "99999999999 GiB", "from 1 MiB")]
    [InlineData("Limits:MaxValueBytes", "65 MiB", "to 64 MiB")]
    [InlineData("Security:Tokens", "a b", "bearer tokens")]
    [InlineData("Node:Nmae", "a", "There is no setting Diststore:Node:Nmae")]
    [InlineData("Nodes:Port", "1", "Did you mean Diststore:Http:Port?")]
    public void An_invalid_value_is_refused_with_the_name_of_its_setting(string name, string value, string words)
    {
        string message = Assert.Throws<ConfigurationException>(() => Read((name, value))).Message;
        Assert.Contains($"Diststore:{name.Split(':')[0]}", message, StringComparison.Ordinal);
        Assert.Contains(words, message, StringComparison.Ordinal);
        Assert.DoesNotContain('\n', message);
    }

    [Fact]
    public void Each_setting_accepts_its_bounds()
    {
        Setting<SiloSettings>[] bounded = [.. SettingsReader.Table.All.Where(static setting => setting.Declared.Bounds.Count > 0)];
        foreach (Setting<SiloSettings> setting in bounded)
        {
            Assert.All(setting.Declared.Bounds, value => Assert.True(setting.TryTake(new SiloSettings(), value), $"{setting.Name}={value}"));
        }

        // Other tests start processes with these values.
        Assert.Equal(
            SettingBounds.Silo.Order(), bounded.Select(static setting => (setting.Name, setting.Declared.Bounds[0], setting.Declared.Bounds[1])).Order());

        Assert.All(["00:00:00.049", "1.00:00:00.001"], value => Assert.Throws<ConfigurationException>(() => Read(("Copies:MaxStaleness", value))));
    }

    [Fact]
    public void The_file_of_tokens_is_read_at_the_start()
    {
        using var folder = new TempDirectory();
        string file = folder["file"];
        File.WriteAllText(file, "");
        string message = Assert.Throws<ConfigurationException>(() => Read(("Security:TokensFile", file))).Message;
        Assert.Equal($"Diststore:Security:TokensFile names {file}, which is empty.", message);
        File.WriteAllText(file, $"ann read {new string('a', 64)}");
        IReadOnlyList<SiloSettings> nodes = SettingsReader.Read(Configuration(("Security:TokensFile", file)), "2");
        var http = new DiststoreHttpOptions();
        nodes[1].ApplyTo(http);
        Assert.Equal(file, http.TokensFile?.Path);

        File.Delete(file);
        string gone = Assert.Throws<ConfigurationException>(() => Read(("Security:TokensFile", file))).Message;
        Assert.Contains("which does not exist", gone, StringComparison.Ordinal);
    }

    [Fact]
    public void A_misspelled_section_in_the_environment_is_rejected()
    {
        foreach (string section in new[] { "Distore", "DISSTORE", "diststtore" })
        {
            string name = $"{section}__Security__ClusterKey";
            Environment.SetEnvironmentVariable(name, "0123456789abcdef");
            try
            {
                string message = Assert.Throws<ConfigurationException>(() => SettingsReader.Read([])).Message;
                Assert.Contains(name, message, StringComparison.Ordinal);
                Assert.DoesNotContain("0123456789abcdef", message, StringComparison.Ordinal);
            }
            finally
            {
                Environment.SetEnvironmentVariable(name, null);
            }
        }
    }

    [Fact]
    public void Help_lists_every_setting_with_its_exact_name() =>
        Assert.All(
            SettingsReader.Table.All,
            static setting => Assert.Contains($"--Diststore:{setting.Name} ", StartupBanner.Help(), StringComparison.Ordinal));

    [Fact]
    public void The_documentation_lists_every_setting() => SettingsDocument.CheckNode(SettingsReader.Table.All);

    [Fact]
    public void An_error_does_not_contain_the_secret() =>
        Assert.DoesNotContain("short", Assert.Throws<ConfigurationException>(() => Read(("Security:ClusterKey", "short"))).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("0")]
    [InlineData("33")]
    [InlineData("-1")]
    [InlineData("many")]
    public void An_invalid_number_of_nodes_is_refused(string nodes)
    {
        string message = Assert.Throws<ConfigurationException>(() => SettingsReader.Read(Configuration(), nodes)).Message;
        Assert.Contains("--nodes takes 1 to 32", message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("--node", "3")]
    [InlineData("3")]
    [InlineData("--nodes")]
    [InlineData("--Http:Port=1")]
    [InlineData("--Distore:Http:Port", "1")]
    [InlineData("--Diststore")]
    [InlineData("--nodes", "2", "--Diststore:Node:Name=a")]
    public void An_unknown_argument_is_refused(params string[] arguments) =>
        Assert.Throws<ConfigurationException>(() => SettingsReader.Read(arguments));

    [Theory]
    [InlineData("--nodes", "2", "--Diststore:Http:Port=9000")]
    [InlineData("--nodes=2", "--diststore:http:port", "9000")]
    public void Valid_arguments_are_accepted(params string[] arguments) =>
        Assert.Equal([9000, 9001], SettingsReader.Read(arguments).Nodes.Select(node => node.HttpPort));

    private static IReadOnlyList<SiloSettings> Read(params (string Name, string Value)[] given) => SettingsReader.Read(Configuration(given), null);

    private static IConfigurationRoot Configuration(params (string Name, string Value)[] given) => new ConfigurationBuilder()
        .AddInMemoryCollection(given.Select(setting => KeyValuePair.Create($"Diststore:{setting.Name}", (string?)setting.Value)))
        .Build();
}
