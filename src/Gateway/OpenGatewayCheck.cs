using Diststore.Gateway.Settings;

namespace Diststore.Gateway;

/// <summary>
/// Decides about an <em>open</em> gateway: one that requires no access token from clients, although nodes of the
/// cluster do. It serves no data, unless <c>Security:AllowOpenGateway</c> is set.
/// </summary>
internal sealed partial class OpenGatewayCheck(GatewaySettings settings, ILogger<OpenGatewayCheck> logger)
{
    private const string RefusalText =
        "this gateway serves no data, because the nodes require access tokens and it has none; "
        + "set Diststore:Security:TokensFile as on the nodes, "
        + "or Diststore:Security:AllowOpenGateway=true to let every client read and change everything";

    private bool _wasOpen;

    /// <summary>Returns the reason why the gateway must serve no data, or null. One caller at a time.</summary>
    public string? FindRefusal(bool nodesRequireTokens)
    {
        bool isOpen = nodesRequireTokens && !settings.HasTokens;
        bool isRefused = isOpen && !settings.Security.AllowOpenGateway;
        if (isRefused && !_wasOpen)
        {
            LogRefusing(RefusalText);
        }
        else if (isOpen && !_wasOpen)
        {
            LogOpen();
        }

        _wasOpen = isOpen;
        return isRefused ? RefusalText : null;
    }

    [LoggerMessage(
        2050,
        LogLevel.Warning,
        "Every client of this gateway can read and change everything: it requires no access token, "
            + "but nodes do. Set Diststore:Security:TokensFile as on the nodes."
    )]
    private partial void LogOpen();

    [LoggerMessage(2051, LogLevel.Error, "All clients are refused: {Reason}.")]
    private partial void LogRefusing(string reason);
}
