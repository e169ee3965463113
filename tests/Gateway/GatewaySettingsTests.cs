using System.Net;
using Diststore.Gateway.Settings;
using Diststore.Server.Settings;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;

namespace Diststore.Gateway.Tests;

public sealed class GatewaySettingsTests
{
    [Fact]
    public void Settings_are_read()
    {
        GatewaySettings settings = Good(
            "Node:Address=127.1.2.3",
            "Http:Port=81",
            "Cluster:Join=127.0.0.1:30000, localhost:30001,[::1]:30002",
            "Cluster:Id=x",
            "Limits:MaxValueBytes=1 KiB",
            "Security:Tokens=a,b,c"
        );
        Assert.Equal(IPAddress.Parse("127.1.2.3"), settings.Address);
        Assert.Equal(81, settings.Http.Port);
        Assert.Equal(
            ["127.0.0.1:30000", "localhost:30001", "[::1]:30002"],
            settings.Gateways.Select(endpoint => endpoint.ToString())
        );
        Assert.Equal("x", settings.Cluster.Id);
        Assert.Equal(1024, settings.Limits.MaxValueBytes.Bytes);
        Assert.Equal(["a", "b", "c"], settings.Security.Tokens);
        GatewaySettings defaults = Good();
        Assert.Equal(
            (10_000, 256L << 20, 1000),
            (defaults.Limits.MaxConnections, defaults.Limits.MaxClientMemory.Bytes, defaults.Limits.MaxWatchers)
        );
        Assert.Null(defaults.Http.AllowedHosts);
        Assert.Equal(["a", "b"], Good("Http:AllowedHosts=a, b").Http.AllowedHosts);
        Assert.Equal(
            (8080, 4L << 20, "diststore"),
            (defaults.Http.Port, defaults.Limits.MaxValueBytes.Bytes, defaults.Cluster.Id)
        );
        Assert.Equal(["127.0.0.1:30000"], defaults.Gateways.Select(endpoint => endpoint.ToString()));
    }

    [Theory]
    [InlineData("redis://127.0.0.1:6379")]
    [InlineData("redis://10.0.0.1:6379", "Node:Address=10.0.0.1", "Security:Tokens=a")]
    [InlineData(null, "Node:Address=10.0.0.1")]
    [InlineData(null, "Node:Address=0.0.0.0", "Security:Tokens=a")]
    [InlineData("redis://one.test:6379", "Node:Address=0.0.0.0", "Redis:AnnouncedAddress=one.test")]
    [InlineData("redis://[fd00::1]:7000", "Redis:AnnouncedAddress=[fd00::1]:7000")]
    public void Only_a_Redis_address_that_is_valid_elsewhere_is_announced(string? url, params string[] settings) =>
        Assert.Equal(
            url,
            Good([.. settings, "Security:AllowInsecure=true", "Redis:Port=6379"]).RedisUrl?.OriginalString
        );

    [Theory]
    [InlineData("redis://one.test")]
    [InlineData("one.test:0")]
    [InlineData("one.test:70000")]
    [InlineData("one test")]
    [InlineData("ann@one.test")]
    public void The_announced_address_is_only_a_host_and_a_port(string address) =>
        Assert.Throws<ConfigurationException>(() => Good($"Redis:AnnouncedAddress={address}"));

    [Fact]
    public void A_wildcard_address_cannot_keep_plain_clients_on_loopback()
    {
        string[] settings = ["Node:Address=0.0.0.0", "Security:AllowInsecure=true", "Security:PlainClients=Loopback"];
        string problem = Assert.Throws<ConfigurationException>(() => Good(settings)).Message;
        Assert.Contains("Security:PlainClients cannot be Loopback", problem, StringComparison.Ordinal);
    }

    [Fact]
    public void A_Redis_port_that_stays_on_loopback_causes_a_warning_with_the_remedy()
    {
        string[] exposed = ["Node:Address=10.0.0.1", "Security:AllowInsecure=true"];

        string warning = Assert.Single(Good([.. exposed, "Redis:LocalCachePort=6380"]).Warnings);

        Assert.Contains("require tokens", warning, StringComparison.Ordinal);
        Assert.Empty(Good([.. exposed, "Redis:Port=6379", "Security:Tokens=a"]).Warnings);
        Assert.Empty(Good(exposed).Warnings);
        Assert.Empty(Good("Redis:Port=6379").Warnings);
    }

    [Theory]
    [InlineData("Cluster:Join", "a b")]
    [InlineData("Cluster:Join", ",")]
    [InlineData("Cluster:Join", "no where:1")]
    [InlineData("Cluster:Join", "127.0.0.1:0")]
    [InlineData("Http:Port", "http")]
    [InlineData("Http:Port", "65536")]
    [InlineData("Node:Address", "here")]
    [InlineData("Limits:MaxValueBytes", "0")]
    [InlineData("Limits:MaxValueBytes", "65 MiB")]
    [InlineData("Limits:MaxConnections", "0")]
    [InlineData("Limits:MaxWatchers", "100001")]
    [InlineData("Limits:MaxClientMemory", "15 MiB")]
    [InlineData("Limits:MaxClientMemory", "1025 GiB")]
    [InlineData("Http:AllowedHosts", "a:80")]
    [InlineData("Http:Prot", "80")]
    [InlineData("Silo:Port", "80")]
    [InlineData("Cluster:Port", "80")]
    [InlineData("LocalCache:MaxBytes", "1")]
    [InlineData("Security:ClusterKey", "short")]
    [InlineData("Security:Tokens", "")]
    [InlineData("Security:Tokens", ",")]
    [InlineData("Security:Tokens", "a,,b")]
    [InlineData("Security:TokensFile", "")]
    [InlineData("Security:TokensFile", "/nowhere/tokens")]
    [InlineData("Http:AllowedHosts", "a,,b")]
    [InlineData("Cluster:Id", "..")]
    public void An_invalid_setting_is_named(string name, string value)
    {
        string[] rest = [];
        string problem = Assert
            .Throws<ConfigurationException>(() => GatewaySettings.Read(Configuration([.. rest, $"{name}={value}"])))
            .Message;
        Assert.Contains($"Diststore:{name}", problem, StringComparison.Ordinal);
    }

    [Fact]
    public void Ports_and_the_local_cache_size_can_be_zero() =>
        Assert.Equal("http://127.0.0.1:0", Good("Http:Port=0", "Https:Port=0", "LocalCache:MaxBytes=0").Url);

    [Theory]
    [InlineData("--Http:Port=1", "Unknown argument '--Http:Port'")]
    [InlineData("--Distore:Http:Port=1", "Unknown argument '--Distore:Http:Port'")]
    [InlineData("--nodes", "Unknown argument")]
    [InlineData("--data=x", "Unknown argument")]
    [InlineData("--urls=http://+:1", "Unknown argument")]
    [InlineData("x", "neither an option nor its value")]
    public void An_unknown_argument_is_refused(string argument, string words) =>
        Assert.Contains(
            words,
            Assert.Throws<ConfigurationException>(() => Read([argument])).Message,
            StringComparison.Ordinal
        );

    [Fact]
    public void Settings_are_read_from_a_file()
    {
        using var folder = new TempDirectory();
        string file = folder["file"];
        File.WriteAllText(file, """{ "Diststore": { "Http": { "Port": 81 }, }, }""");
        Assert.Equal(81, Read(["--config", file]).Settings.Http.Port);
        (GatewaySettings settings, _, string? warning) = Read([
            $"--config={file}",
            "--Diststore:Http:Port=82",
            "--Diststore:Security:Tokens=a",
        ]);
        Assert.Equal(82, settings.Http.Port);
        Assert.StartsWith("Diststore:Security:Tokens on the command line", warning, StringComparison.Ordinal);
    }

    private static (GatewaySettings Settings, IConfiguration Configuration, string? Warning) Read(string[] arguments)
    {
        var command = new GatewayCommand();
        return command.Read(command.ParseArguments(arguments));
    }

    private static GatewaySettings Good(params string[] settings) => GatewaySettings.Read(Configuration(settings));

    private static IConfiguration Configuration(params string[] settings) =>
        new ConfigurationBuilder()
            .AddInMemoryCollection(
                settings
                    .Select(setting => setting.Split('=', 2))
                    .Select(pair => KeyValuePair.Create($"Diststore:{pair[0]}", (string?)pair[1]))
            )
            .Build();
}
