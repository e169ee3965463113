using System.Net;
using Diststore.Server.Limits;
using Diststore.Server.Redis.Sessions;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis;

/// <summary>
/// Logs why clients are disconnected, each reason at most once a minute. Otherwise clients could fill the log.
/// Thread-safe.
/// </summary>
internal sealed partial class DisconnectLog(Backend backend, ILogger<DisconnectLog> logger)
{
    private static readonly TimeSpan LogPeriod = TimeSpan.FromMinutes(1);

    // Each RefusalLimit admits one log line per period and address. All clients are passed as IPAddress.None, so they
    // share that one line.
    private readonly RefusalLimit _setupLines = new(backend.Cluster.Time, LogPeriod);
    private readonly RefusalLimit _pipelineLines = new(backend.Cluster.Time, LogPeriod);

    /// <summary>Logs that a setup command, such as SUBSCRIBE, CLIENT TRACKING or SCRIPT LOAD, has failed.</summary>
    public void OnSetupFailed(string client, string error)
    {
        if (_setupLines.ShouldLog(IPAddress.None, out _))
        {
            LogSetupFailed(client, error);
        }
    }

    /// <summary>Logs that a client has sent more commands than fit into memory, without reading its replies.</summary>
    public void OnPipelineTooLong(string client)
    {
        if (_pipelineLines.ShouldLog(IPAddress.None, out _))
        {
            LogPipelineTooLong(client);
        }
    }

    [LoggerMessage(
        1210,
        LogLevel.Warning,
        "Disconnected the Redis client {Client}, so that it subscribes, tracks or loads its script again: {Error}. "
            + "Others are not logged for a minute."
    )]
    private partial void LogSetupFailed(string client, string error);

    [LoggerMessage(
        1211,
        LogLevel.Warning,
        "Disconnected the Redis client {Client}: it reads no replies, and its commands exceed Limits:MaxBytesInFlight. "
            + "Others are not logged for a minute."
    )]
    private partial void LogPipelineTooLong(string client);
}
