using System.Net;
using Diststore.Connections;
using Diststore.Settings;

namespace Diststore.Gateway;

/// <summary>The settings of the gateway.</summary>
internal sealed record GatewaySettings : CommonSettings
{
    private const string PortFormat = "a port from 0 to 65535; 0 chooses a free one";

    /// <summary>The settings of a gateway.</summary>
    public static SettingsReader<GatewaySettings> Table { get; } = new();

    [Setting("Node:Address", "The address of the HTTP API.", Takes = "the IP address to listen on", Parser = nameof(ParseAddress))]
    public override IPAddress Address { get; set; } = IPAddress.Loopback;

    [NumberSetting("Http:Port", 0, IPEndPoint.MaxPort, HttpPortText, Takes = PortFormat)]
    public override int HttpPort { get; set; } = 8080;

    [NumberSetting("Https:Port", 0, IPEndPoint.MaxPort, HttpsPortText, Takes = PortFormat)]
    public override int HttpsPort { get; set; } = 8443;

    [Setting("Cluster:Join", "The nodes to connect to.", Default = "127.0.0.1", Parser = nameof(ParseNodes),
        Takes = "nodes with commas between them, each as host or host:port; the port is the node's Silo:GatewayPort")]
    public IReadOnlyList<GatewayEndpoint> Gateways { get; set; } = [GatewayEndpoint.TryParse("127.0.0.1")!];

    [SizeSetting("Copies:MaxBytes", "Memory for copies: at least 1 MiB, or 0 for none.", 0)]
    public override long CopiesMaxBytes { get; set; } = 256L << 20;

    // The gateway's key, or the cluster key.
    [Setting("Security:ClusterKey", ClusterKeyText, Takes = Connections.ClusterKey.GatewayFormat, Parser = nameof(ParseKey))]
    [Setting("Security:ClusterKeyFile", "Use it instead of Security:ClusterKey.", Parser = nameof(ParseKey), FileOf = "Security:ClusterKey",
        Takes = $"a file that holds only Security:ClusterKey, {Connections.ClusterKey.GatewayFormat}")]
    public string? ClusterKey { get; set; }

    /// <inheritdoc/>
    public override bool HasClusterKey => ClusterKey is not null;

    /// <summary>How the gateway identifies itself to the silos; <see langword="null"/> without a key.</summary>
    public PeerIdentity? Identity => ClusterKey is null ? null : Connections.ClusterKey.TryParseGateway(ClusterKey, NodeName);

    public static string Version() => $"diststore-gateway {ProductVersion.Text}";

    public static string Help() =>
        "diststore-gateway serves the HTTP API of a cluster and forwards requests to its nodes." + Environment.NewLine + Table.Help();

    /// <summary>Reads the settings, the configuration for logging, and a warning about exposed secrets.</summary>
    /// <exception cref="ConfigurationException">An argument or a setting is invalid.</exception>
    public static (GatewaySettings Settings, IConfiguration Configuration, string? Warning) Read(string[] arguments)
    {
        CommandLine line = CommandLine.Parse(arguments, [$"{CommandLine.ConfigArgument} FILE"], Table.Names);
        IConfiguration configuration = SettingsSources.Read(line);
        GatewaySettings settings = Read(configuration);
        if (settings.ClusterKey is { } key && !Connections.ClusterKey.IsGatewayKey(key))
        {
            settings.AddWarning("this gateway has the cluster key, which opens every port. Give it what 'diststored --gateway-key NAME' prints.");
        }

        return (settings, configuration, line.WarningWith(settings));
    }

    /// <summary>Reads the settings from a configuration.</summary>
    /// <exception cref="ConfigurationException">A setting is invalid.</exception>
    public static GatewaySettings Read(IConfiguration configuration)
    {
        var settings = new GatewaySettings();
        Table.Apply(configuration, settings);
        settings.Check();
        return settings.CopiesMaxBytes is 0 or >= 1 << 20
            ? settings
            : throw new ConfigurationException($"{CommandLine.Section}:Copies:MaxBytes takes at least 1 MiB, or 0 for no copies.");
    }

    private static IPAddress? ParseAddress(string value) => IPAddress.TryParse(value, out IPAddress? address) ? address : null;

    private static IReadOnlyList<GatewayEndpoint>? ParseNodes(string value) => GatewayEndpoints.TryParse(value) is { Count: > 0 } nodes ? nodes : null;

    private static string? ParseKey(string value) => Connections.ClusterKey.TryParseGateway(value, "gateway") is null ? null : value;
}
