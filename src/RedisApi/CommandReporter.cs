using System.Net;
using Diststore.Redis.Commands;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Handlers;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Access;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Microsoft.Extensions.Logging;

namespace Diststore.RedisApi;

/// <summary>Reports finished commands to the stats, the metrics, the audit log and the log. Thread-safe.</summary>
internal sealed partial class CommandReporter(
    RedisServices services,
    AuditLog audit,
    RequestStats stats,
    RedisInstruments instruments,
    ILogger<CommandReporter> logger
)
{
    // All clients are passed as IPAddress.None, so they share one log line a minute.
    private readonly LogThrottle _setupLogThrottle = new(services.Cluster.Time, TimeSpan.FromMinutes(1));

    public void Report(Session session, TokenPrincipal? principal, ConnectionStats connection, QueuedCommand command)
    {
        CommandSpec spec = command.Spec!;
        Failure? failure = command.Failure;

        bool isDenied = failure is { IsDenied: true };
        bool isFlush = spec.Has(SessionFlags.Flush);
        if (isDenied || isFlush || (command.MayWrite && audit.IncludesWrites))
        {
            audit.Record(
                session.Peer.Address.Address,
                principal,
                "REDIS",
                spec.Name.ToUpperInvariant(),
                [.. command.Keys.Select(AuditLog.Encode)],
                failure?.Code ?? "OK",
                isDenied
            );
        }

        if (!isDenied && (isFlush || command.Data is not null))
        {
            bool isSampled = stats.OnCommand(
                connection,
                command.MayWrite,
                command.Keys,
                command.Duration,
                command.IsForwarded,
                hasFailed: failure is { IsClusterFailure: true }
            );
            if (isSampled)
            {
                instruments.OnSample(command);
            }
        }

        if (command.ClosesConnection && _setupLogThrottle.ShouldLog(IPAddress.None, out _))
        {
            LogSetupFailed(session.Peer.Address, failure!.Text);
        }
    }

    [LoggerMessage(
        1210,
        LogLevel.Warning,
        "Disconnected the Redis client {Client}, so that it subscribes, tracks or loads its script again: {Error}. "
            + "Others are not logged for a minute."
    )]
    private partial void LogSetupFailed(EndPoint client, string error);
}
