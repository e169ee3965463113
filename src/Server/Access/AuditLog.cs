using System.Net;
using Diststore.Server.Limits;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Access;

/// <summary>
/// Logs refused requests and administrative requests. If <paramref name="includesWrites"/> is true, also logs each
/// written key. A line has the name of an access token's owner, but never the token itself or a stored value.
/// Without <paramref name="includesWrites"/>, no line has a key, because the name of a key can be a secret.
/// </summary>
public sealed partial class AuditLog(bool includesWrites, TimeProvider time, ILoggerFactory loggers)
{
    /// <summary>The logger category of all audit lines.</summary>
    internal const string Category = "Diststore.Audit";

    /// <summary>The text that a line shows if the request has no access token, no route or no key.</summary>
    public const string None = "-";

    private static readonly TimeSpan RefusalPeriod = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(Category);
    private readonly LogThrottle _refusalLines = new(time, RefusalPeriod);

    /// <summary>The setting <c>Security:AuditWrites</c>.</summary>
    public bool IncludesWrites => includesWrites;

    /// <summary>Percent-encodes a key for the audit log. Slashes stay as they are.</summary>
    public static string Encode(string key) => Uri.EscapeDataString(key).Replace("%2F", "/");

    /// <summary>Percent-encodes a token's name as far as needed to make it one word.</summary>
    public static string EncodeName(string name) => name.Replace("%", "%25").Replace(" ", "%20");

    /// <summary>
    /// Logs a request. A served request gets one line for each of its <paramref name="keys"/>, which the caller has
    /// passed through <see cref="Encode"/>. A refused request gets one line with its first key. Only one refusal per
    /// second is logged for each address; the others are counted as "suppressed".
    /// </summary>
    public void Record(
        IPAddress address,
        TokenPrincipal? principal,
        string method,
        string route,
        IReadOnlyList<string> keys,
        string outcome,
        bool isRefused
    )
    {
        string tokenName = EncodeName(principal?.Name ?? None);
        if (!isRefused)
        {
            foreach (string key in keys.DefaultIfEmpty(None))
            {
                LogServed(tokenName, address, method, route, key, outcome);
            }
        }
        else if (_refusalLines.ShouldLog(address, out int suppressed))
        {
            string key = includesWrites && keys.Count > 0 ? keys[0] : None;
            LogRefused(tokenName, address, method, route, key, outcome, suppressed);
        }
        else if (suppressed == 0)
        {
            // This refusal is not logged, and "suppressed" counts only the unlogged refusals before it. So it is the
            // first suppressed one since the last line for this address. Schedule the line with their number.
            _ = LogSuppressedAsync(address);
        }
    }

    // Waits for RefusalPeriod, then logs the number of suppressed refusals. LogRefused would report the number with the
    // next refusal of this address, but there may be no next refusal.
    private async Task LogSuppressedAsync(IPAddress address)
    {
        await Task.Delay(RefusalPeriod, time);
        int suppressed = _refusalLines.TakeSuppressed(address);
        if (suppressed > 0)
        {
            LogSuppressed(address, suppressed);
        }
    }

    [LoggerMessage(
        1030,
        LogLevel.Information,
        "token={Token} address={Address} method={Method} route={Route} key={Key} outcome={Outcome}"
    )]
    private partial void LogServed(
        string token,
        IPAddress address,
        string method,
        string route,
        string key,
        string outcome
    );

    [LoggerMessage(
        1031,
        LogLevel.Information,
        "token={Token} address={Address} method={Method} route={Route} key={Key} outcome={Outcome} "
            + "suppressed={Suppressed}"
    )]
    private partial void LogRefused(
        string token,
        IPAddress address,
        string method,
        string route,
        string key,
        string outcome,
        int suppressed
    );

    [LoggerMessage(1032, LogLevel.Information, "address={Address} suppressed={Suppressed}")]
    private partial void LogSuppressed(IPAddress address, int suppressed);
}
