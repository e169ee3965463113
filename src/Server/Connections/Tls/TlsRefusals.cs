using System.Net;
using Diststore.Server.Limits;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Connections.Tls;

/// <summary>
/// Logs why the certificate of a client was refused, at most once a minute. Otherwise such clients could fill the log.
/// Thread-safe.
/// </summary>
internal sealed partial class TlsRefusals(TimeProvider time, ILogger<TlsRefusals> logger)
{
    private readonly LogThrottle _refusals = new(time, TimeSpan.FromMinutes(1));

    public void Log(EndPoint? client, string problem)
    {
        // LogThrottle counts per address. All clients are passed as IPAddress.None, so they share one limit.
        if (_refusals.ShouldLog(IPAddress.None, out _))
        {
            LogRefused(client, problem);
        }
    }

    [LoggerMessage(
        1022,
        LogLevel.Warning,
        "The TLS client {Client} is refused: {Problem}. Other refusals are not logged for a minute."
    )]
    private partial void LogRefused(EndPoint? client, string problem);
}
