using Diststore.Client;

namespace Diststore.Cli.Setup;

/// <summary>A server's response to <c>/health/ready</c>, which needs no access token.</summary>
/// <param name="Answers">False if there was no response.</param>
/// <param name="IsReady">True if the server can serve clients.</param>
/// <param name="Reason">The reason why the server is not ready, or the error of the request.</param>
/// <param name="Name">The server's name; null if it is unknown.</param>
internal sealed record ServerHealth(bool Answers, bool IsReady, string Reason, string? Name = null)
{
    private const int MaxResponseBytes = 64 * 1024;
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Asks the servers at several hosts at once.</summary>
    public static Task<ServerHealth[]> AskAsync(
        SettingsFolder folder,
        ServerSettings settings,
        string[] hosts,
        CancellationToken cancellationToken
    ) => Task.WhenAll(hosts.Select(host => AskAsync(folder, settings.UrlAt(host), cancellationToken)));

    public static async Task<ServerHealth> AskAsync(
        SettingsFolder folder,
        string url,
        CancellationToken cancellationToken
    )
    {
        using var handler = new SocketsHttpHandler { UseProxy = false };
        var files = new DiststoreClientOptions
        {
            CaFile = SettingsFolder.IfExists(folder.CaPath),
            CertificateFile = SettingsFolder.IfExists(folder.ClientCertificatePath),
        };
        TlsFiles.Apply(files, handler.SslOptions);
        using var http = new HttpClient(handler)
        {
            Timeout = RequestTimeout,
            MaxResponseContentBufferSize = MaxResponseBytes,
        };
        try
        {
            using HttpResponseMessage response = await http.GetAsync($"{url}/health/ready", cancellationToken);
            string reason = await response.Content.ReadAsStringAsync(cancellationToken);
            response.Headers.TryGetValues("Diststore-Node", out IEnumerable<string>? names);
            return new ServerHealth(Answers: true, response.IsSuccessStatusCode, reason.Trim(), names?.First());
        }
        catch (Exception exception)
            when (exception is HttpRequestException or OperationCanceledException
                && !cancellationToken.IsCancellationRequested
            )
        {
            return new ServerHealth(Answers: false, IsReady: false, Failure.TextOf(exception));
        }
    }
}
