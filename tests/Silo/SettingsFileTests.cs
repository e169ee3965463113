using System.Runtime.Versioning;
using Diststore.Cluster.Context;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;

namespace Diststore.Silo.Tests;

/// <summary>Settings and secrets from files.</summary>
[UnsupportedOSPlatform("windows")]
[Collection("environment")] // shared by the process
public sealed class SettingsFileTests : IDisposable
{
    private const string Key = "0123456789abcdef";

    private readonly TempDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void The_environment_and_the_command_line_override_the_settings_file()
    {
        string config = Write(
            "settings.json",
            """
            {
              // Shared by all nodes.
              "Diststore": {
                "Http": { "Port": 9001, },
                "Silo": { "Port": 9002, "GatewayPort": 9003 },
                "Security": { "Tokens": [ "a", "b" ] },
              },
              "Logging": { "LogLevel": { "Default": "Error" } },
            }
            """
        );
        const string Environmental = "Diststore__Silo__Port";
        Environment.SetEnvironmentVariable(Environmental, "9012");
        try
        {
            StartupOptions options = Startup.Read(["--config", config, "--Diststore:Silo:GatewayPort=9023"]);
            SiloSettings node = Assert.Single(options.Nodes);
            Assert.Equal((9001, 9012, 9023), (node.Http.Port, node.Silo.Port, node.Silo.GatewayPort));
            Assert.Equal(["a", "b"], node.Security.Tokens);
            Assert.Equal("Error", options.Configuration["Logging:LogLevel:Default"]);
            Assert.Null(options.Warning);
        }
        finally
        {
            Environment.SetEnvironmentVariable(Environmental, null);
        }
    }

    [Fact]
    public void Each_setting_of_a_file_is_taken()
    {
        string config = Write(
            "settings.json",
            """
            {
              "Diststore": {
                "Node": { "Address": "10.0.0.11", "Name": "a" },
                "Http": { "Port": 9181, "AllowedHosts": "store.example,10.0.0.11" },
                "Silo": { "Port": 9111, "GatewayPort": 9300 },
                "Cluster": { "Join": "10.0.0.11,10.0.0.12,10.0.0.13", "Id": "shop" },
                "Data": { "Path": "/var/lib/shop", "MaxBytes": "20 GiB", "LocalMaxBytes": "32 MiB", "CacheBytes": "1 GiB" },
                "Multicast": { "Enabled": false, "Group": "239.1.2.3", "Port": 9983, "TimeoutMilliseconds": 50 },
                "Masters": {
                  "MinInSync": 2,
                  "TombstoneRetention": "1.12:00:00",
                  "RestartGrace": "00:05:00",
                  "IdempotencyRetention": "01:00:00",
                  "ReplyTimeout": "00:00:00.5",
                },
                "LocalCache": { "MaxBytes": "128 MiB", "MaxStaleness": "00:00:02" },
                "Security": { "ClusterKey": "not-a-secret-0123", "AllowInsecure": true, "Tokens": "one,two" },
                "Limits": { "MaxValueBytes": "1 MiB", "MaxConnections": 500, "MaxClientMemory": "64 MiB", "MaxWatchers": 50 },
              },
            }
            """
        );
        SiloSettings node = Assert.Single(Startup.Read(["--config", config]).Nodes);
        Assert.Equal(["store.example", "10.0.0.11"], node.Http.AllowedHosts!);
        Assert.Equal(["one", "two"], node.Security.Tokens);
        Assert.Equal(["10.0.0.11", "10.0.0.12", "10.0.0.13"], node.Cluster.Join);
        Assert.Equal(("a http://10.0.0.11:9181", "shop"), (node.NameAndUrl, node.Cluster.Id));
        Assert.Equal((9111, 9300, true), (node.Silo.Port, node.Silo.GatewayPort, node.Security.AllowInsecure));
        Assert.Equal((false, "239.1.2.3", 9983), (node.Multicast.Enabled, node.Multicast.Group, node.Multicast.Port));
        Assert.Equal(
            (Path.GetFullPath("/var/lib/shop"), 1L << 30),
            (node.ToStoreOptions().Path, node.ToStoreOptions().CacheBytes)
        );
        NodeSettings actual = node.ToNodeSettings();
        NodeSettings expected = actual with
        {
            LocalMaxBytes = 32 << 20,
            WhoHasTimeout = TimeSpan.FromMilliseconds(50),
            ReplyTimeout = TimeSpan.FromSeconds(0.5),
            LocalCacheMaxBytes = 128 << 20,
            MaxStaleness = TimeSpan.FromSeconds(2),
        };
        Assert.Equal(expected, actual);
        var cluster = new ClusterSettings(node.Local.Settings);
        Assert.Equal((20L << 30, 2), (cluster.DataMaxBytes, cluster.MinInSync));
        Assert.Equal(TimeSpan.FromHours(36), cluster.TombstoneRetention);
        Assert.Equal(TimeSpan.FromMinutes(5), cluster.RestartGrace);
        Assert.Equal(TimeSpan.FromHours(1), cluster.IdempotencyRetention);
        ServerOptions server = node.ToServerOptions();
        Assert.Equal((1 << 20, 500), (server.MaxValueBytes, server.MaxConnections));
        Assert.Equal((64L << 20, 50), (server.Limits.MaxClientMemory.Bytes, server.Limits.MaxWatchers));
        Assert.Equal(["not-a-secret-0123"], node.ClusterKeys);
    }

    [Theory]
    [InlineData("""{ "Diststore": { "Http": { "Prot": 1 } } }""", "There is no setting Diststore:Http:Prot")]
    [InlineData("""{ "Diststore": { "Http": { "Port": "x" } } }""", "Diststore:Http:Port is invalid")]
    [InlineData("""{ "Diststore": { "Security": { "Tokens": [] } } }""", "Diststore:Security:Tokens is invalid")]
    [InlineData("""{ "Diststore": { "Security": { "ClusterKey": top-secret } } }""", "is not valid JSON: see line 1.")]
    [InlineData(
        """{ "Distore": { "Http": { "Port": 1 } } }""",
        "the unknown section 'Distore'. Only Diststore and Logging are allowed"
    )]
    [InlineData("""{ "Diststore": { "Http": { "Port": 1 """, "is not valid JSON")]
    [InlineData("""[]""", "is not valid JSON")]
    [InlineData("", "which is empty")]
    [InlineData(null, "nowhere, which does not exist")]
    public void An_invalid_settings_file_is_refused_with_one_line(string? content, string words)
    {
        string config = content is null ? Path.Combine(_folder.Path, "nowhere") : Write(".settings", content);
        string message = Refusal("--config", config);
        Assert.Contains(words, message, StringComparison.Ordinal);
        Assert.DoesNotContain('\n', message);
    }

    [Theory]
    [InlineData(Key)]
    [InlineData(Key + "\n")]
    [InlineData(Key + "\r\n")]
    public void The_last_line_end_of_a_secret_file_is_ignored(string content)
    {
        StartupOptions options = Startup.Read([$"--Diststore:Security:ClusterKeyFile={Write("key", content)}"]);
        Assert.Equal([Key], options.Nodes[0].ClusterKeys);
        Assert.Null(options.Warning);
    }

    [Theory]
    [InlineData("", "which is empty")]
    [InlineData("\n", "at least 16 characters")]
    [InlineData("short\n", "at least 16 characters")]
    [InlineData(null, "names a file that does not exist")]
    public void The_error_for_an_invalid_secret_file_does_not_contain_the_secret(string? content, string words)
    {
        string message = Refusal(
            $"--Diststore:Security:ClusterKeyFile={(content is null ? "/nowhere/key" : Write("key", content))}"
        );
        Assert.Contains("Diststore:Security:ClusterKeyFile", message, StringComparison.Ordinal);
        Assert.Contains(words, message, StringComparison.Ordinal);
        Assert.DoesNotContain("short", message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_length_of_a_secret_is_limited()
    {
        string name = Write("key", new string('k', CommonSettings.MaxKeyFileBytes));
        Assert.Equal(
            CommonSettings.MaxKeyFileBytes,
            Startup.Read([$"--Diststore:Security:ClusterKeyFile={name}"]).Nodes[0].ClusterKeys[0].Length
        );
        File.AppendAllText(name, "k");
        Assert.Contains(
            "is longer than",
            Refusal($"--Diststore:Security:ClusterKeyFile={name}"),
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("--config", "")]
    [InlineData("--Diststore:Security:ClusterKeyFile", "Diststore:Security:ClusterKeyFile")]
    [InlineData("--Diststore:Security:TokensFile", "Diststore:Security:TokensFile")]
    public void All_files_have_a_size_limit_and_the_same_errors(string argument, string setting)
    {
        Needs.Unix("/dev/zero");
        foreach (
            (string path, string words) in new[]
            {
                (_folder.Path, "is a folder."),
                (Write("none", ""), "is empty."),
                ("/dev/zero", "is longer than "),
            }
        )
        {
            Assert.Contains(
                $"{setting} names {path}, which {words}",
                Refusal($"{argument}={path}"),
                StringComparison.Ordinal
            );
        }
    }

    [Fact]
    public void A_file_without_read_permission_is_refused()
    {
        Needs.Unix("file modes");
        string key = Write("key", Key);
        File.SetUnixFileMode(key, UnixFileMode.None);
        string argument = $"--Diststore:Security:ClusterKeyFile={key}";
        if (Environment.IsPrivilegedProcess)
        {
            Assert.Null(Startup.Read([argument]).Warning); // root can read every file
            return;
        }

        Assert.Contains(
            $"{key}, which this process has no right to read.",
            Refusal(argument),
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("600", false)]
    [InlineData("640", false)]
    [InlineData("604", true)]
    [InlineData("660", true)]
    public void A_secret_file_with_loose_permissions_causes_a_warning(string mode, bool isWarned)
    {
        Needs.Unix("file modes");
        string key = Write("key", Key);
        File.SetUnixFileMode(key, (UnixFileMode)Convert.ToInt32(mode, 8));
        string expected =
            $"Diststore:Security:ClusterKeyFile names {key}, which other users can read or change. Run chmod 640 on it.";
        Assert.Equal(isWarned ? expected : null, Startup.Read([$"--Diststore:Security:ClusterKeyFile={key}"]).Warning);
    }

    [Fact]
    public void A_secret_and_its_file_cannot_be_combined()
    {
        string message = Refusal(
            $"--Diststore:Security:ClusterKey={Key}",
            $"--Diststore:Security:ClusterKeyFile={Write("secret", Key)}"
        );
        Assert.Contains(
            "Diststore:Security:ClusterKey and Diststore:Security:ClusterKeyFile are both set",
            message,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("Security:ClusterKey", Key, true)]
    [InlineData("security:tokens:0", "a", true)]
    [InlineData("Http:Port", "9000", false)]
    public void A_secret_on_the_command_line_causes_a_warning(string name, string value, bool isSecret)
    {
        string? warning = Startup.Read([$"--Diststore:{name}", value]).Warning;
        Assert.Equal(isSecret, warning is not null);
        Assert.True(warning?.StartsWith("Diststore:Security:", StringComparison.Ordinal) != false, warning);
        Assert.DoesNotContain('\n', warning ?? "");
    }

    private static string Refusal(params string[] arguments) =>
        Assert.Throws<ConfigurationException>(() => Startup.Read(arguments)).Message;

    private string Write(string name, string content)
    {
        string path = Path.Combine(_folder.Path, name);
        File.WriteAllText(path, content);
        if (!OperatingSystem.IsWindows())
        {
            File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserWrite);
        }

        return path;
    }
}
