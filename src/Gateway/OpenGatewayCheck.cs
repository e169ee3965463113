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

    private volatile bool _isOpen;

    /// <summary>The reason why the gateway must serve no data, or null. Thread-safe.</summary>
    public string? Refusal => _isOpen && !settings.Security.AllowOpenGateway ? RefusalText : null;

    /// <summary>Returns a warning if the gateway is open; otherwise null.</summary>
    public static string? FindProblem(GatewaySettings settings, string[] nodesWithTokens)
    {
        if (settings.HasTokens || nodesWithTokens.Length == 0)
        {
            return null;
        }

        return $"it requires no access token, but these nodes do: {string.Join(", ", nodesWithTokens)}";
    }

    /// <summary>Takes the live nodes that are known to require access tokens. One caller at a time.</summary>
    public void Update(string[] nodesWithTokens)
    {
        string? problem = FindProblem(settings, nodesWithTokens);
        bool wasOpen = _isOpen;
        _isOpen = problem is not null;
        if (problem is null || wasOpen)
        {
            return;
        }

        if (Refusal is { } refusal)
        {
            LogRefusing(refusal);
        }
        else
        {
            LogOpen(problem);
        }
    }

    [LoggerMessage(
        2050,
        LogLevel.Warning,
        "Every client of this gateway can read and change everything: {Problem}. "
            + "Set Diststore:Security:TokensFile as on the nodes."
    )]
    private partial void LogOpen(string problem);

    [LoggerMessage(2051, LogLevel.Error, "All clients are refused: {Reason}.")]
    private partial void LogRefusing(string reason);
}
