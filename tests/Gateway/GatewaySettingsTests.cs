using System.Net;
using Diststore.Settings;
using Diststore.Testing;
using Microsoft.Extensions.Configuration;

namespace Diststore.Gateway.Tests;

public sealed class GatewaySettingsTests
{
    [Fact]
    public void Settings_are_read()
    {
        GatewaySettings settings = Good(
            "Node:Address=127.1.2.3", "Http:Port=81", "Cluster:Join=127.0.0.1:30000, localhost:30001,[::1]:30002",
            "Cluster:Id=x", "Limits:MaxValueBytes=1 KiB", "Security:Tokens=a,b", "Security:Tokens:0=c");
        Assert.Equal(IPAddress.Parse("127.1.2.3"), settings.Address);
        Assert.Equal(81, settings.HttpPort);
        Assert.Equal(["127.0.0.1:30000", "localhost:30001", "[::1]:30002"], settings.Gateways.Select(endpoint => endpoint.ToString()));
        Assert.Equal("x", settings.ClusterId);
        Assert.Equal(1024, settings.MaxValueBytes);
        Assert.Equal(["a", "b", "c"], settings.Tokens);
        GatewaySettings defaults = Good();
        Assert.Equal((10_000, 256L << 20, 1000), (defaults.MaxConnections, defaults.MaxBytesInFlight, defaults.MaxStreams));
        Assert.Null(defaults.AllowedHosts);
        Assert.Equal(["a", "b"], Good("Http:AllowedHosts=a, b").AllowedHosts);
        Assert.Equal((8080, 4 << 20, "diststore"), (defaults.HttpPort, defaults.MaxValueBytes, defaults.ClusterId));
        Assert.Equal(["127.0.0.1:30000"], defaults.Gateways.Select(endpoint => endpoint.ToString()));
    }

    [Fact]
    public void A_Redis_port_that_stays_on_loopback_causes_a_warning_with_the_remedy()
    {
        string[] exposed = ["Node:Address=10.0.0.1", "Security:AllowInsecure=true"];

        string warning = Assert.Single(Good([.. exposed, "Redis:CopiesPort=6380"]).Warnings);

        Assert.Contains("Diststore:Security:TokensFile", warning, StringComparison.Ordinal);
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
    [InlineData("Limits:MaxStreams", "100001")]
    [InlineData("Limits:MaxBytesInFlight", "15 MiB")]
    [InlineData("Limits:MaxBytesInFlight", "1025 GiB")]
    [InlineData("Http:AllowedHosts", "a:80")]
    [InlineData("Http:Prot", "80")]
    [InlineData("Silo:Port", "80")]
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
        string problem = Assert.Throws<ConfigurationException>(() => GatewaySettings.Read(Configuration([.. rest, $"{name}={value}"]))).Message;
        Assert.Contains($"Diststore:{name}", problem, StringComparison.Ordinal);
    }

    [Fact]
    public void Each_setting_accepts_its_bounds()
    {
        Setting<GatewaySettings>[] bounded = [.. GatewaySettings.Table.All.Where(static setting => setting.Declared.Bounds.Count > 0)];
        foreach (Setting<GatewaySettings> setting in bounded)
        {
            Assert.All(setting.Declared.Bounds, value => Assert.True(setting.TryTake(new GatewaySettings(), value), $"{setting.Name}={value}"));
        }

        // Other tests start processes with these values.
        Assert.Equal(
            SettingBounds.Gateway.Order(), bounded.Select(static setting => (setting.Name, setting.Declared.Bounds[0], setting.Declared.Bounds[1])).Order());
    }

    [Theory]
    [InlineData("--Http:Port=1", "Use --Diststore:Http:Port.")]
    [InlineData("--Distore:Http:Port=1", "Use --Diststore:Http:Port.")]
    [InlineData("--nodes", "Unknown argument")]
    [InlineData("--urls=http://+:1", "Unknown argument")]
    [InlineData("x", "Unknown argument")]
    public void An_unknown_argument_is_refused(string argument, string words) =>
        Assert.Contains(words, Assert.Throws<ConfigurationException>(() => GatewaySettings.Read([argument])).Message, StringComparison.Ordinal);

    [Fact]
    public void Settings_are_read_from_a_file()
    {
        using var folder = new TempDirectory();
        string file = folder["file"];
        File.WriteAllText(file, """{ "Diststore": { "Http": { "Port": 81 }, }, }""");
        Assert.Equal(81, GatewaySettings.Read(["--config", file]).Settings.HttpPort);
        (GatewaySettings settings, _, string? warning) = GatewaySettings.Read(
            [$"--config={file}", "--Diststore:Http:Port=82", "--Diststore:Security:Tokens=a"]);
        Assert.Equal(82, settings.HttpPort);
        Assert.StartsWith("Diststore:Security:Tokens on the command line", warning, StringComparison.Ordinal);
    }

    [Fact]
    public void The_example_file_contains_every_setting_with_its_description()
    {
        string text = Printout.Of([ExampleFile.Argument], GatewaySettings.Table.All, static _ => new GatewaySettings())!;
        Assert.All(GatewaySettings.Table.All, setting =>
        {
            Assert.Contains(setting.Declared.Text, text, StringComparison.Ordinal);
            Assert.Contains($"\"{setting.Name.Split(':', 2)[1]}\": ", text, StringComparison.Ordinal);
        });
    }

    [Fact]
    public void Help_names_each_setting_as_it_has_to_be_written() =>
        Assert.All(
            GatewaySettings.Table.All,
            static setting => Assert.Contains($"--Diststore:{setting.Name} ", GatewaySettings.Help(), StringComparison.Ordinal));

    [Fact]
    public void The_documentation_lists_every_setting() => SettingsDocument.CheckGateway(GatewaySettings.Table.All);

    private static GatewaySettings Good(params string[] settings) => GatewaySettings.Read(Configuration(settings));

    private static IConfiguration Configuration(params string[] settings) => new ConfigurationBuilder()
        .AddInMemoryCollection(settings.Select(setting => setting.Split('=', 2)).Select(pair => KeyValuePair.Create($"Diststore:{pair[0]}", (string?)pair[1])))
        .Build();
}
