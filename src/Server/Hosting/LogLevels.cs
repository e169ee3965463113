using Microsoft.Extensions.Logging;

namespace Diststore.Server.Hosting;

/// <summary>
/// The default levels of the log. A filter applies to each category that begins with the filter's text. The comment
/// above a filter says what that category would log without the filter.
/// </summary>
internal static class LogLevels
{
    public static ILoggingBuilder AddDefaultLevels(this ILoggingBuilder logging, LogLevel ownLevel) =>
        logging
            .SetMinimumLevel(LogLevel.Warning)
            .AddFilter("Diststore", ownLevel)
            .AddFilter("Diststore.Audit", LogLevel.Information)
            // At Information, ASP.NET logs each request.
            .AddFilter("Microsoft", LogLevel.Warning)
            // Logs each invalid range of a file of the dashboard, so any client could fill the log.
            .AddFilter("Microsoft.AspNetCore.StaticFiles", LogLevel.Error)
            // The programs report why a host did not start or stop. This category would add a stack trace.
            .AddFilter("Microsoft.Extensions.Hosting.Internal.Host", LogLevel.None)
            .AddFilter("Orleans", LogLevel.Warning)
            // Logs each call to a lost node, and each search of a gateway for a silo. Diststore logs the loss once.
            .AddFilter("Orleans.Messaging", LogLevel.Critical)
            // Logs each call that times out. The caller handles that.
            .AddFilter("Orleans.Runtime.CallbackData", LogLevel.Error)
            // Logs each cancellation that does not reach a lost node.
            .AddFilter("Orleans.Runtime.GrainCallCancellationManager", LogLevel.Critical)
            // Logs each attempt to send the list of gateways to a lost node.
            .AddFilter("Orleans.Runtime.GrainDirectory.ClientDirectory", LogLevel.Critical)
            // In a gateway, logs a stack trace for each client that loses its node. NodePool logs the reason.
            .AddFilter("Orleans.Runtime.ClientClusterManifestProvider", LogLevel.Critical)
            // Logs each of Orleans' attempts to place a grain on a lost node.
            .AddFilter("Polly", LogLevel.Critical)
            // Logs a stack trace for each connection that fails or breaks, about once a second for a lost node.
            .AddFilter("Orleans.Runtime.Messaging.Connection", LogLevel.Error)
            // Logs each failed TLS handshake, so any client could fill the log. ConnectionGuard logs these failures
            // with a rate limit.
            .AddFilter("Orleans.Connections.Security", LogLevel.Error)
            // Logs a stack trace for each missed probe, several times a second. MembershipEvents logs the result.
            .AddFilter("Orleans.Runtime.MembershipService.SiloHealthMonitor", LogLevel.Error)
            // Logs a stack trace for each refresh without the voters. MembershipTableRepair logs the outage once.
            .AddFilter("Orleans.Runtime.MembershipService.MembershipTableManager", LogLevel.Critical)
            // Logs a stack trace for each probe that a joining silo misses. JoinObstacles names the silent node once.
            .AddFilter("Orleans.Runtime.MembershipService.MembershipAgent", LogLevel.Critical)
            // Logs each late timer after a pause of the process. LocalSiloHealthMonitor reports the pause.
            .AddFilter("Orleans.Runtime.AsyncTimer", LogLevel.Error)
            // At each start, reports a false stall that equals the machine's uptime. LocalSiloHealthMonitor reports
            // real stalls.
            .AddFilter("Orleans.Runtime.Watchdog", LogLevel.Error)
            // Recommends the server GC at each start, and reports each orderly stop as slow. NodeSupervisor logs
            // failures.
            .AddFilter("Orleans.Runtime.Silo", LogLevel.Critical);
}
