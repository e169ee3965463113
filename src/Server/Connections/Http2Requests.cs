using System.IO.Pipelines;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.Server.Connections;

/// <summary>
/// The running requests of an HTTP/2 connection. Each request is scheduled like an HTTP/1.1 connection, and has a
/// <see cref="ClientProgress"/> of its own. Without this class, Kestrel would run all requests on the thread pool, and
/// wait forever for a client that does not read one of the responses. Thread-safe.
/// </summary>
internal sealed class Http2Requests(HttpScheduler scheduler, TimeProvider time)
{
    /// <summary>
    /// The maximum number of requests of one connection. Clients expect at least 100 (RFC 9113, section 6.5.2).
    /// </summary>
    public const int MaxConcurrentRequests = 100;

    /// <summary>
    /// The number of response bytes that Kestrel buffers for one request. Beyond it, a flush waits for the client.
    /// </summary>
    public const int BufferedBytes = 4 * 1024;

    private readonly HashSet<ClientProgress> _running = []; // guarded by a lock on itself

    /// <summary>
    /// The timestamp at which the last of the running requests stalled. Null if any request makes progress, or if no
    /// request runs.
    /// </summary>
    public long? StalledSince
    {
        get
        {
            lock (_running)
            {
                long? since = null;
                foreach (ClientProgress request in _running)
                {
                    if (request.StalledSince is not { } requestSince)
                    {
                        return null;
                    }

                    if (since is null || requestSince > since)
                    {
                        since = requestSince;
                    }
                }

                return since;
            }
        }
    }

    /// <summary>Returns whether a request came by HTTP/2.</summary>
    public static bool IsHttp2(HttpRequest request) => HttpProtocol.IsHttp2(request.Protocol);

    /// <summary>Serves a request on the scheduler.</summary>
    public async Task ServeAsync(HttpContext context, Func<HttpContext, Task> serve)
    {
        var progress = new ClientProgress(time, _ => context.Abort());
        var bodies = new ScheduledBodies(context, scheduler, progress);
        context.Features.Set(progress);
        context.Features.Set<IRequestBodyPipeFeature>(bodies);
        context.Features.Set<IHttpResponseBodyFeature>(bodies);
        lock (_running)
        {
            _running.Add(progress);
        }

        try
        {
            await scheduler.SwitchTo();
            await serve(context);
        }
        finally
        {
            lock (_running)
            {
                _running.Remove(progress);
            }
        }
    }

    // Continues reads and flushes of one request on the scheduler.
    private sealed class ScheduledBodies(HttpContext context, HttpScheduler scheduler, ClientProgress progress)
        : IRequestBodyPipeFeature,
            IHttpResponseBodyFeature
    {
        private readonly IHttpResponseBodyFeature _response =
            context.Features.GetRequiredFeature<IHttpResponseBodyFeature>();
        private Stream? _stream;

        public PipeReader Reader { get; } = scheduler.Schedule(context.Request.BodyReader);

        public PipeWriter Writer => field ??= scheduler.Schedule(_response.Writer, progress);

        public Stream Stream => _stream ??= Writer.AsStream(leaveOpen: true);

        public Task StartAsync(CancellationToken cancellationToken = default) =>
            _response.StartAsync(cancellationToken);

        public Task CompleteAsync() => _response.CompleteAsync();

        public void DisableBuffering() => _response.DisableBuffering();

        public Task SendFileAsync(
            string path,
            long offset,
            long? count,
            CancellationToken cancellationToken = default
        ) => _response.SendFileAsync(path, offset, count, cancellationToken);
    }
}
