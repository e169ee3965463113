using System.Collections.Concurrent;
using System.Net.Sockets;

namespace Diststore.Extensions.Tests;

/// <summary>The connections of clients to a test node. A test can watch requests, delay them, and take the network down.</summary>
internal sealed class Network
{
    private readonly ConcurrentQueue<Socket> _sockets = new();
    private volatile bool _isDown;

    /// <summary>Indicates whether all requests fail at once. Existing connections break.</summary>
    public bool IsDown
    {
        get => _isDown;
        set
        {
            _isDown = value;
            while (value && _sockets.TryDequeue(out Socket? socket))
            {
                socket.Dispose();
            }
        }
    }

    /// <summary>
    /// The requests, also those that failed: the method, the path, and the value of <c>Cache-Control</c>. Leaves out the
    /// polls of a near cache, and requests that only fetch a position.
    /// </summary>
    public ConcurrentQueue<string> Requests { get; } = new();

    /// <summary>Runs before a request is sent. A result is the response, and the request is not sent.</summary>
    public Func<HttpRequestMessage, Task<HttpResponseMessage?>>? BeforeSending { get; set; }

    public int Writes => Requests.Count(static request => !request.StartsWith("GET", StringComparison.Ordinal)
        && !request.StartsWith("HEAD", StringComparison.Ordinal) && !request.Contains("/v1/read", StringComparison.Ordinal));

    public HttpMessageHandler Connect() => new Handler(this, new SocketsHttpHandler
    {
        UseProxy = false,
        ConnectCallback = async (context, cancellation) =>
        {
            var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            _sockets.Enqueue(socket);
            await socket.ConnectAsync(context.DnsEndPoint, cancellation);
            return new NetworkStream(socket, ownsSocket: true);
        },
    });

    private sealed class Handler(Network network, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            bool fetchesPosition = request.Headers.TryGetValues("Idempotency-Position", out IEnumerable<string>? position)
                && position.Contains("none");
            if (request.RequestUri!.AbsolutePath != "/v1/invalidations" && (network.IsDown || !fetchesPosition))
            {
                network.Requests.Enqueue($"{request.Method} {request.RequestUri.AbsolutePath} {request.Headers.CacheControl}".TrimEnd());
            }

            if (network.IsDown)
            {
                throw new HttpRequestException(HttpRequestError.ConnectionError, "The network is down.");
            }

            return !fetchesPosition && network.BeforeSending is { } before
                && await before(request).WaitAsync(cancellationToken) is { } response
                ? response
                : await base.SendAsync(request, cancellationToken);
        }
    }
}
