using System.Net;
using Diststore.Server.Limits;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Access;

/// <summary>
/// Logs refused requests and administrative requests. If <paramref name="includesWrites"/> is true, also logs each
/// written key. A line names a bearer token only by its owner. It contains neither the token itself nor stored values.
/// </summary>
internal sealed partial class AuditLog(bool includesWrites, TimeProvider time, ILoggerFactory loggers)
{
    /// <summary>The category of all lines.</summary>
    public const string Category = "Diststore.Audit";

    /// <summary>Stands for a missing token, route or key.</summary>
    public const string None = "-";

    private static readonly TimeSpan RefusalPeriod = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(Category);
    private readonly RefusalLimit _refusals = new(time, RefusalPeriod);

    /// <summary>True if each written key is logged.</summary>
    public bool IncludesWrites => includesWrites;

    /// <summary>Percent-encodes a key for the audit log. Slashes stay as they are.</summary>
    public static string Encode(string key) => Uri.EscapeDataString(key).Replace("%2F", "/", StringComparison.Ordinal);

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
        string tokenName = principal?.Name ?? None;
        if (!isRefused)
        {
            foreach (string key in keys.DefaultIfEmpty(None))
            {
                LogServed(tokenName, address, method, route, key, outcome);
            }
        }
        else if (_refusals.TryAdmit(address, out int suppressed))
        {
            LogRefused(tokenName, address, method, route, keys.Count > 0 ? keys[0] : None, outcome, suppressed);
        }
        else if (suppressed == 0)
        {
            // This refusal is the first one that is suppressed since the last line for this address. So start the
            // delayed line that reports how many were suppressed.
            _ = LogSuppressedAsync(address);
        }
    }

    // Logs the number of suppressed refusals after one period. The line of the address's next refusal would report that
    // number too, but the address may never be refused again.
    private async Task LogSuppressedAsync(IPAddress address)
    {
        await Task.Delay(RefusalPeriod, time);
        int suppressed = _refusals.TakeSuppressed(address);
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
