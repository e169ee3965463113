using System.CommandLine;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;

namespace Diststore.Gateway.Settings;

/// <summary>The command line of <c>diststore-gateway</c>.</summary>
internal sealed class GatewayCommand()
    : DaemonCommand("diststore-gateway", "Serves HTTP and Redis clients, and forwards their requests to the nodes.")
{
    /// <summary>Reads the settings, the configuration for logging, and a warning about exposed secrets.</summary>
    /// <exception cref="ConfigurationException">An argument or a setting is unknown or invalid.</exception>
    public (GatewaySettings Settings, IConfiguration Configuration, string? Warning) Read(ParseResult parsed)
    {
        IConfiguration configuration = ReadConfiguration(parsed);
        GatewaySettings settings = GatewaySettings.Read(configuration);
        return (settings, configuration, WarningOf(parsed, settings));
    }
}
