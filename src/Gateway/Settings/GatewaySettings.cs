using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Sections;
using Diststore.Server.Settings.Values;

namespace Diststore.Gateway.Settings;

internal sealed record GatewaySettings : CommonSettings
{
    private const int MaxNames = 100;

    public GatewaySettings() => UseGatewayPorts();

    public override GatewayClusterOptions Cluster { get; } = new();

    /// <summary>The nodes of <c>Cluster:Join</c>, to which this gateway connects.</summary>
    public IReadOnlyList<HostAndPort> Gateways =>
        [
            .. Entries
                .Select(static entry => HostAndPort.TryParse(entry, new SiloPortOptions().GatewayPort))
                .OfType<HostAndPort>(),
        ];

    private List<string> Entries => Cluster.Join?.FindAll(static entry => entry is not "") ?? ["127.0.0.1"];

    /// <summary>The identity that the gateway proves to the silos; <see langword="null"/> without a key.</summary>
    public PeerIdentity? Identity => ClusterKey.ParseSetting(Security.ClusterKey, PeerRole.Gateway, Node.Name);

    /// <exception cref="ConfigurationException">A setting is unknown or invalid.</exception>
    public static GatewaySettings Read(IConfiguration configuration)
    {
        var settings = new GatewaySettings();
        settings.Load(configuration);
        if (settings.Security.ClusterKey is { } key && !ClusterKey.IsGatewayKey(key))
        {
            settings.Warnings.Add(
                $"this gateway has the cluster key, which opens every port. Give it {ClusterKey.GatewayFormat}."
            );
        }

        return settings;
    }

    protected override IEnumerable<string> Validate()
    {
        if (Entries.Count is 0 or > MaxNames || Gateways.Count < Entries.Count)
        {
            yield return "Cluster:Join takes nodes with commas between them, each as host or host:port";
        }

        if (HasClusterKey && Identity is null)
        {
            yield return "Security:ClusterKey, or the file of Diststore:Security:ClusterKeyFile, takes "
                + ClusterKey.GatewayFormat;
        }

        foreach (string problem in base.Validate())
        {
            yield return problem;
        }
    }
}
