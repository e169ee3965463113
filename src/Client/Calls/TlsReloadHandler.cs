using Microsoft.Extensions.Logging;

namespace Diststore.Client;

/// <summary>
/// Passes requests to a handler, and creates a new one when a certificate file of the options has changed. The TLS
/// settings of a handler cannot change after its first request. Thread-safe.
/// </summary>
internal sealed partial class TlsReloadHandler : HttpMessageHandler
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);

    private readonly DiststoreClientOptions _options;
    private readonly Func<HttpMessageHandler> _createHandler;
    private readonly ILogger _logger;
    private readonly Lock _lock = new();

    // The fields below are guarded by _lock.
    private HttpMessageInvoker _current;
    private HttpMessageInvoker? _previous; // not disposed yet, because a request may be about to use it
    private string _loadedState;
    private string? _reportedError;
    private long _checkedAt;
    private bool _isDisposed;

    public TlsReloadHandler(DiststoreClientOptions options, Func<HttpMessageHandler> createHandler, ILogger logger)
    {
        _options = options;
        _createHandler = createHandler;
        _logger = logger;
        _checkedAt = options.TimeProvider.GetTimestamp();
        _loadedState = StateOfFiles();
        _current = new HttpMessageInvoker(createHandler());
    }

    protected override Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request,
        CancellationToken cancellationToken
    )
    {
        HttpMessageInvoker invoker;
        lock (_lock)
        {
            if (!_isDisposed && _options.TimeProvider.GetElapsedTime(_checkedAt) >= CheckInterval)
            {
                _checkedAt = _options.TimeProvider.GetTimestamp();
                ReloadIfChanged();
            }

            invoker = _current;
        }

        return invoker.SendAsync(request, cancellationToken);
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            lock (_lock)
            {
                _isDisposed = true;
                _current.Dispose();
                _previous?.Dispose();
            }
        }

        base.Dispose(disposing);
    }

    // Does not read the file, because it can be a pipe, which has its content only once.
    private static string StateOf(string? path)
    {
        if (path is null)
        {
            return "";
        }

        // Kubernetes changes a secret behind a symbolic link, whose own time stays the same.
        var link = new FileInfo(path);
        FileSystemInfo? target = link.LinkTarget is null ? link : link.ResolveLinkTarget(returnFinalTarget: true);
        return target is FileInfo { Exists: true, Length: > 0 } file
            ? $"{path} {file.Length} {file.LastWriteTimeUtc.Ticks}"
            : path;
    }

    private string StateOfFiles() =>
        $"{StateOf(_options.CaFile)}\n{StateOf(_options.CertificateFile)}\n{StateOf(_options.KeyFile)}";

    private void ReloadIfChanged()
    {
        try
        {
            string state = StateOfFiles();
            if (state != _loadedState)
            {
                var next = new HttpMessageInvoker(_createHandler());
                _previous?.Dispose(); // a response that has begun, such as a watch, continues
                _previous = _current;
                _current = next;
                _loadedState = state;
            }

            _reportedError = null;
        }
        catch (Exception e) when (e is ArgumentException or IOException or UnauthorizedAccessException)
        {
            // A file may be half written, or its key may not be there yet. The next check tries again.
            if (e.Message != _reportedError)
            {
                _reportedError = e.Message;
                LogUnusableFiles(e.Message);
                _options.OnUnusableFiles?.Invoke(e);
            }
        }
    }

    [LoggerMessage(3, LogLevel.Warning, "The client keeps its previous certificates: {Reason}")]
    private partial void LogUnusableFiles(string reason);
}
