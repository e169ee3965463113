using System.Net;
using Diststore.Cluster.Context;
using Diststore.Core.Model.Commands;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;

namespace Diststore.Silo.Tests;

[Collection("environment")] // shared by the process
public sealed class SettingsTests
{
    [Fact]
    public void Without_settings_the_defaults_apply()
    {
        SiloSettings node = Assert.Single(Read());
        Assert.Equal(
            (Dns.GetHostName(), "127.0.0.1", 8181, 11111, 30000, "diststore"),
            (
                node.Node.Name,
                node.Address.ToString(),
                node.Http.Port,
                node.Silo.Port,
                node.Silo.GatewayPort,
                node.Cluster.Id
            )
        );
        Assert.Empty(node.Cluster.Join);
        Assert.Equal(
            (true, "239.192.74.1", 4983, 100),
            (node.Multicast.Enabled, node.Multicast.Group, node.Multicast.Port, node.Multicast.TimeoutMilliseconds)
        );
        Assert.Equal(
            (4L << 20, 256L << 20, 1),
            (node.Limits.MaxValueBytes.Bytes, node.LocalCache.MaxBytes.Bytes, node.Masters.MinInSync)
        );
        Assert.Equal((0L, 256L << 20), (node.Data.MaxBytes.Bytes, node.Data.CacheBytes.Bytes));
        Assert.Equal(Path.Combine(Environment.CurrentDirectory, "data", node.Node.Name), node.DataPath);
    }

    [Fact]
    public void Data_has_a_directory_and_a_quota()
    {
        SiloSettings node = Assert.Single(
            Read(("Data:Path", "/var/x"), ("Data:MaxBytes", "2 GiB"), ("Data:CacheBytes", "8MiB"))
        );
        Assert.Equal(
            (Path.GetFullPath("/var/x"), 2L << 30, 8L << 20),
            (node.DataPath, node.Data.MaxBytes.Bytes, node.Data.CacheBytes.Bytes)
        );
        Assert.Equal(2L << 30, new ClusterSettings(node.Local.Settings).DataMaxBytes);
    }

    [Fact]
    public void Limits_for_clients_are_read()
    {
        SiloSettings node = Assert.Single(Read());
        Assert.Equal(
            (10_000, 256L << 20, 1000),
            (node.Limits.MaxConnections, node.Limits.MaxClientMemory.Bytes, node.Limits.MaxWatchers)
        );
        Assert.Null(node.Http.AllowedHosts);
        SiloSettings other = Assert.Single(
            Read(
                ("Limits:MaxConnections", "7"),
                ("Limits:MaxClientMemory", "16 MiB"),
                ("Limits:MaxWatchers", "8"),
                ("Http:AllowedHosts", "a, [::1]")
            )
        );
        Assert.Equal(
            (7, 16L << 20, 8),
            (other.Limits.MaxConnections, other.Limits.MaxClientMemory.Bytes, other.Limits.MaxWatchers)
        );
        Assert.Equal(["a", "[::1]"], other.Http.AllowedHosts);
        foreach (
            (string, string) wrong in new[]
            {
                ("Limits:MaxConnections", "0"),
                ("Limits:MaxClientMemory", "15 MiB"),
                ("Limits:MaxClientMemory", "1 KiB"),
                ("Limits:MaxWatchers", "0"),
                ("Http:AllowedHosts", "a:80"),
                ("Http:AllowedHosts", ""),
            }
        )
        {
            Assert.Contains(
                wrong.Item1,
                Assert.Throws<ConfigurationException>(() => Read(wrong)).Message,
                StringComparison.Ordinal
            );
        }
    }

    [Fact]
    public void Each_of_several_nodes_has_its_own_directory()
    {
        string Below(string folder) => Path.Combine(Environment.CurrentDirectory, folder);
        Assert.Equal(
            [Below("data/node-1"), Below("data/node-2")],
            SiloSettings.Read(Configuration(), 2).Select(node => node.DataPath)
        );
        Assert.Equal(
            [Below("x/node-1")],
            SiloSettings.Read(Configuration(("Data:Path", "x")), 1).Select(node => node.DataPath)
        );
    }

    [Theory]
    [InlineData("0")]
    [InlineData("1,16")]
    [InlineData("1,")]
    [InlineData("one")]
    public void Only_the_databases_from_1_to_15_can_be_caches(string refused)
    {
        (string, string) quota = ("Data:MaxBytes", "1 GiB");
        SiloSettings node = Read(quota, ("Redis:EvictableDatabases", "1, 15")).Single();
        Assert.Equal([1, 15], new ClusterSettings(node.Local.Settings).EvictableDatabases);
        Assert.Throws<ConfigurationException>(() => Read(quota, ("Redis:EvictableDatabases", refused)));
    }

    [Theory]
    [InlineData("--restore", "f", "--nodes", "2")]
    [InlineData("--source", "a", "--nodes", "2")]
    [InlineData("--empty", "--nodes", "2")]
    [InlineData("--restore", "f", "--empty")]
    [InlineData("--restore", "f", "--forget", "g")]
    [InlineData("--forget", "f", "--dry-run")]
    [InlineData("--dry-run")]
    public void Options_that_cannot_be_combined_are_refused(params string[] arguments) =>
        Assert.Contains(
            "--",
            Assert.Throws<ConfigurationException>(() => Startup.Read(arguments)).Message,
            StringComparison.Ordinal
        );

    /// <summary>The parser has a result for a flag such as <c>--empty</c> even if it is absent.</summary>
    [Fact]
    public void Without_its_option_no_operation_runs()
    {
        Assert.Null(Startup.Read([]).Offline);
        Assert.Equal(new OfflineRequest(OfflineAction.Empty, ""), Startup.Read(["--empty"]).Offline);
    }

    [Fact]
    public void An_operation_gets_its_argument()
    {
        Assert.Equal(
            new OfflineRequest(OfflineAction.Restore, "f", IsDryRun: true),
            Startup.Read(["--dry-run", "--restore=f"]).Offline
        );
        Assert.Equal(new OfflineRequest(OfflineAction.Source, "a"), Startup.Read(["--source", "a"]).Offline);
    }

    [Fact]
    public void Several_nodes_have_consecutive_names_and_ports()
    {
        IReadOnlyList<SiloSettings> nodes = SiloSettings.Read(Configuration(("Http:Port", "9000")), 3);
        Assert.Equal(
            [("node-1", 9000, 11111, 30000), ("node-2", 9001, 11112, 30001), ("node-3", 9002, 11113, 30002)],
            nodes.Select(node => (node.Node.Name, node.Http.Port, node.Silo.Port, node.Silo.GatewayPort))
        );
    }

    [Theory]
    [InlineData("0", 0)]
    [InlineData("9000", 9001)]
    public void The_second_node_has_the_next_health_port_if_one_is_set(string first, int second) =>
        Assert.Equal(second, SiloSettings.Read(Configuration(("Http:HealthPort", first)), 2)[1].Http.HealthPort);

    [Fact]
    public void Names_are_case_insensitive()
    {
        SiloSettings node = Assert.Single(
            Read(
                ("NODE:name", "a"),
                ("limits:maxvaluebytes", "1 MiB"),
                ("LocalCache:MaxStaleness", "00:00:00.5"),
                ("Security:ClusterKey", "0123456789abcdef"),
                ("Security:Tokens:0", "x"),
                ("Security:Tokens:1", "y")
            )
        );
        Assert.Equal(("a", 1L << 20), (node.Node.Name, node.Limits.MaxValueBytes.Bytes));
        Assert.Equal(["x", "y"], node.Security.Tokens);
        Assert.Equal(TimeSpan.FromSeconds(0.5), node.ToNodeSettings().MaxStaleness);
        Assert.Equal("0123456789abcdef"u8, Assert.Single(node.ToNodeSettings().ClusterKeys).Span);
    }

    [Theory]
    [InlineData("Http:Port", "abc", "is invalid. It takes a whole number from 0 to 65535.")]
    [InlineData("limits:maxwatchers", "99999999999", "It takes a whole number from 1 to")]
    [InlineData("Https:Port", "0", "on a gateway only")]
    [InlineData("Http:Port", "65536", "and 65535")]
    [InlineData("Http:Port", "", "is invalid")]
    [InlineData("Http:Port", "11111", "differ")]
    [InlineData("Node:Name", "", "letters, digits")]
    [InlineData("Node:Name", "a b", "letters, digits")]
    [InlineData("Node:Name", ".", "not dots alone")]
    [InlineData("Node:Name", "..", "not dots alone")]
    [InlineData("Cluster:Id", "..", "not dots alone")]
    [InlineData("Security:Tokens", "", "would leave the API open")]
    [InlineData("Security:Tokens", ",", "bearer tokens")]
    [InlineData("Security:TokensFile", "", "does not exist")]
    [InlineData("Http:AllowedHosts", "a,,b", "hosts without a port")]
    [InlineData("LocalCache:MaxStaleness", "50.00:00:00", "and 1.00:00:00")]
    [InlineData("LocalCache:MaxStaleness", "1.00:00:01", "and 1.00:00:00")]
    [InlineData("Node:Address", "nowhere", "IPv4 address")]
    [InlineData("Node:Address", "0.0.0.0", "IPv4 address")]
    [InlineData("Node:Address", "1", "IPv4 address")]
    [InlineData("Node:Address", "10.0.0.1", "Diststore:Security:AllowInsecure=true")]
    [InlineData("Cluster:Join", "a,b", "1, 3 or 5 nodes")]
    [InlineData("Cluster:Join", "a,b,A", "1, 3 or 5 nodes")]
    [InlineData("Cluster:Join", "a,b,c d", "1, 3 or 5 nodes")]
    [InlineData("Data:Path", "", "a directory")]
    [InlineData("Data:MaxBytes", "-1", "a size")]
    [InlineData("Data:CacheBytes", "1 KiB", "between 1 MiB and 1024 GiB")]
    [InlineData("Multicast:Group", "10.1.1.1", "multicast address")]
    [InlineData("Multicast:Enabled", "yes", "is invalid. It takes true or false.")]
    [InlineData("Masters:Eligible", "no", "is invalid. It takes true or false.")]
    [InlineData("Masters:MinInSync", "3", "1 and 2")]
    [InlineData("Masters:Eligible", "false", "needs Cluster:Join")]
    [InlineData("Masters:ReplyTimeout", "5", "hh:mm:ss")]
    [InlineData("Masters:ReplyTimeout", "00:00:10", "and 00:00:04")]
    [InlineData("LocalCache:MaxBytes", "1", "at least 1 MiB")]
    [InlineData("LocalCache:MaxBytes", "0", "on a gateway only")]
    [InlineData("LocalCache:MaxBytes", "99999999999 GiB", "a size")]
    [InlineData("Limits:MaxValueBytes", "65 MiB", "and 64 MiB")]
    [InlineData("Security:Tokens", "a b", "bearer tokens")]
    [InlineData("Node:Nmae", "a", "There is no setting Diststore:Node:Nmae")]
    [InlineData("Nodes:Port", "1", "There is no setting")]
    [InlineData("Http", "1", "There is no setting")]
    [InlineData("Url", "1", "There is no setting")]
    public void An_invalid_value_is_refused_with_the_name_of_its_setting(string name, string value, string words)
    {
        string message = Assert.Throws<ConfigurationException>(() => Read((name, value))).Message;
        Assert.Contains($"Diststore:{name}", message, StringComparison.Ordinal);
        Assert.Contains(words, message, StringComparison.Ordinal);
        Assert.DoesNotContain('\n', message);
    }

    [Theory]
    [InlineData("Http:Port")]
    [InlineData("Http:AllowedHosts")]
    [InlineData("Limits:MaxValueBytes")]
    [InlineData("Security:Tokens")]
    [InlineData("security:ClusterKey")]
    public void A_name_below_a_setting_is_refused_and_not_shown(string setting)
    {
        string message = Assert.Throws<ConfigurationException>(() => Read(($"{setting}:hunter2", "a"))).Message;
        Assert.Equal($"Diststore:{setting} is invalid. It has no settings below it.", message);
    }

    [Fact]
    public void Each_setting_accepts_its_bounds()
    {
        foreach ((string name, string least, string greatest) in SettingBounds.Silo)
        {
            Assert.All([least, greatest], value => Read(("Limits:MaxValueBytes", "1"), (name, value)));
        }

        Assert.All(["00:00:00.049", "1.00:00:00.001"], value =>
            Assert.Throws<ConfigurationException>(() => Read(("LocalCache:MaxStaleness", value)))
        );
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
        IReadOnlyList<SiloSettings> nodes = SiloSettings.Read(Configuration(("Security:TokensFile", file)), 2);
        Assert.True(nodes[1].ToServerOptions().Configuration.RequiresTokens);
        Assert.Equal("ann", Assert.Single(nodes[1].Local.Tokens).Name);

        File.Delete(file);
        string gone = Assert.Throws<ConfigurationException>(() => Read(("Security:TokensFile", file))).Message;
        Assert.Contains("a file that does not exist", gone, StringComparison.Ordinal);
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
                string message = Assert.Throws<ConfigurationException>(() => Startup.Read([])).Message;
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
    public void The_defaults_are_those_of_the_protocol()
    {
        NodeSettings read = new SiloSettings().ToNodeSettings();
        var expected = new NodeSettings
        {
            Name = read.Name,
            Url = read.Url,
            Version = read.Version,
            LargeLimits = CommandLimits.Large(TimeSpan.FromSeconds(15), bytes: 128 << 20),
            ClusterKeys = read.ClusterKeys,
            ComparedLimits = read.ComparedLimits,
            MinInSync = ClusterSettings.Default.MinInSync,
            DataMaxBytes = ClusterSettings.Default.DataMaxBytes,
            RestartGrace = ClusterSettings.Default.RestartGrace,
            TombstoneRetention = ClusterSettings.Default.TombstoneRetention,
            IdempotencyRetention = ClusterSettings.Default.IdempotencyRetention,
        };
        Assert.Equal(expected, read);
    }

    [Fact]
    public void An_empty_list_of_tokens_on_the_command_line_is_refused() =>
        Assert.Throws<ConfigurationException>(() => Startup.Read(["--Diststore:Security:Tokens="]));

    [Fact]
    public void Short_forms_stand_for_settings()
    {
        string[] arguments =
        [
            "--name",
            "a",
            "--address=127.1.2.3",
            "--http-port",
            "81",
            "--join",
            "b:1",
            "--data",
            "/@x",
        ];
        SiloSettings node = Assert.Single(Startup.Read(arguments).Nodes);
        Assert.Equal(
            ("a http://127.1.2.3:81", "b:1", Path.GetFullPath("/@x")),
            (node.NameAndUrl, node.Cluster.Join[0], node.DataPath)
        );
    }

    [Theory]
    [InlineData("--Diststore:Security:ClusterKey=hunter2")]
    [InlineData("--Diststore:Security:ClusterKeyFile=hunter2")]
    [InlineData("--Diststore:Security:TokensFile=hunter2")]
    [InlineData("--Diststore:Security:Tokens=hunter2 b")]
    [InlineData("--Diststore:Security:AllowInsecure=hunter2")]
    [InlineData("--Diststore:Security:Token=hunter2")]
    [InlineData("--Diststore:Security=hunter2")]
    [InlineData("--Diststore:Security:ClusterKey hunter2")]
    [InlineData("--Diststore:Security:Tokens=a,", "hunter2")]
    [InlineData("--Security:ClusterKey=hunter2")]
    [InlineData("--Security:ClusterKey", "hunter2")]
    [InlineData("Diststore:Security:ClusterKey=hunter2")]
    [InlineData("--config", "--Diststore:Security:ClusterKey=hunter2")]
    [InlineData("--nodes", "--Diststore:Security:ClusterKey=hunter2")]
    [InlineData("--Diststore:Http:Port", "--Diststore:Security:ClusterKey=hunter2")]
    [InlineData("--key-file", "hunter2", "--key-file", "hunter2")]
    [InlineData("--empty=hunter2")]
    [InlineData("@hunter2")]
    public void An_error_does_not_contain_a_secret(params string[] arguments)
    {
        string message = Assert.Throws<ConfigurationException>(() => Startup.Read(arguments)).Message;
        Assert.DoesNotContain("hunter2", message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("0")]
    [InlineData("33")]
    [InlineData("-1")]
    [InlineData("many")]
    public void An_invalid_number_of_nodes_is_refused(string nodes)
    {
        string message = Assert.Throws<ConfigurationException>(() => Startup.Read(["--nodes", nodes])).Message;
        Assert.Contains("--nodes takes 1 to 32", message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("--node", "3")]
    [InlineData("3")]
    [InlineData("--nodes")]
    [InlineData("--Http:Port=1")]
    [InlineData("--Distore:Http:Port", "1")]
    [InlineData("--Diststore")]
    [InlineData("--Diststore:Http:Port")]
    [InlineData("--Diststore:Data:Path:0=a")]
    [InlineData("--Diststore:Security:Tokens=a", "--Diststore:Security:Tokens:0=b")]
    [InlineData("--empty", "false")]
    [InlineData("--empty", "--dry-run=false")]
    [InlineData("--nodes", "2", "--Diststore:Node:Name=a")]
    public void An_unknown_argument_is_refused(params string[] arguments) =>
        Assert.Throws<ConfigurationException>(() => Startup.Read(arguments));

    [Theory]
    [InlineData("--nodes", "2", "--Diststore:Http:Port=9000")]
    [InlineData("--nodes=2", "--diststore:http:port", "9000")]
    public void Valid_arguments_are_accepted(params string[] arguments) =>
        Assert.Equal([9000, 9001], Startup.Read(arguments).Nodes.Select(node => node.Http.Port));

    [Theory]
    [InlineData(true)]
    [InlineData(false, "--nodes=3")]
    [InlineData(false, "--Diststore:Cluster:Join=127.0.0.1")]
    public void Only_a_single_node_without_a_cluster_is_standalone(bool expected, params string[] arguments)
    {
        SiloSettings node = Startup.Read(arguments).Nodes[0];
        Assert.Equal(expected, node.ToHostServices().IsStandalone);
    }

    private static IReadOnlyList<SiloSettings> Read(params (string Name, string Value)[] given) =>
        SiloSettings.Read(Configuration(given), null);

    private static IConfigurationRoot Configuration(params (string Name, string Value)[] given) =>
        new ConfigurationBuilder()
            .AddCommandLine([.. given.Select(setting => $"Diststore:{setting.Name}={setting.Value}")])
            .Build();
}
