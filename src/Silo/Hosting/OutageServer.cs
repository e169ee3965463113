using System.Net.Sockets;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Hosting;

/// <summary>
/// Listens on the node's HTTP port while the node's host is down. Health checks then learn that the process is alive,
/// and why the node is not ready.
/// </summary>
internal sealed partial class OutageServer(SiloSettings settings, Func<WebApplication> buildHost, ILogger logger)
{
    private WebApplication? _app;

    /// <summary>Starts to listen. Does nothing if the server listens already.</summary>
    public async Task StartAsync()
    {
        if (_app is not null)
        {
            return;
        }

        WebApplication app = buildHost();
        try
        {
            await app.StartAsync();
            _app = app;
        }
        catch (Exception exception) when (exception is IOException or SocketException)
        {
            // The port may be taken, or the address gone. The node tries to start nevertheless.
            LogNotListening(settings.Node.Name, settings.Http.Port, exception.Message);
            await app.DisposeAsync();
        }
    }

    /// <summary>
    /// Frees the port. Aborts requests in progress, which would only get an error anyway. Thread-safe.
    /// </summary>
    public async Task StopAsync()
    {
        WebApplication? app = Interlocked.Exchange(ref _app, null);
        if (app is not null)
        {
            // StopAsync closes the connections before DisposeAsync disposes the services. Otherwise a request could
            // find a disposed service, and get status 500.
            await app.StopAsync(new CancellationToken(canceled: true));
            await app.DisposeAsync();
        }
    }

    [LoggerMessage(
        3006,
        LogLevel.Warning,
        "{Node} cannot answer HTTP requests on port {Port} before it runs again: {Reason}"
    )]
    private partial void LogNotListening(string node, int port, string reason);
}
