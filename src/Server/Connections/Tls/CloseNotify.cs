using System.Net.Security;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;

namespace Diststore.Server.Connections.Tls;

/// <summary>
/// Ends TLS with close_notify (RFC 8446, section 6.1), which Kestrel does not send. Otherwise clients with OpenSSL 3
/// report an orderly end as an error.
/// </summary>
internal static class CloseNotify
{
    /// <summary>
    /// Sends close_notify at the end of each connection of a port. Call this method after adding TLS.
    /// </summary>
    public static void UseCloseNotify(this IConnectionBuilder port) =>
        port.Use(next =>
            async connection =>
            {
                SslStream tls = connection.Features.GetRequiredFeature<ISslStreamFeature>().SslStream;
                await next(connection);
                try
                {
                    await connection.Transport.Output.CompleteAsync();
                    await tls.ShutdownAsync();
                }
                catch (Exception exception) when (exception is IOException or OperationCanceledException)
                {
                    // The client has gone, or the connection was aborted.
                }
            }
        );
}
