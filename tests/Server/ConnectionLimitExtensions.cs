using Diststore.Server.Connections;

namespace Diststore.Server.Tests;

internal static class ConnectionLimitExtensions
{
    /// <summary>Counts the connections that have a running request and whose client has not stalled.</summary>
    public static int CountBusy(this ConnectionLimit limit) =>
        limit.OpenConnections.Count(static connection => connection.IdleSince is null);
}
