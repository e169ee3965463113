using System.Collections.Concurrent;
using System.Net.Sockets;

namespace Diststore.Client.Tests;

/// <summary>
/// The connections of clients to a test node. A test can watch requests, answer them, and take the network down.
/// </summary>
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

    /// <summary>The methods of all requests.</summary>
    public ConcurrentQueue<HttpMethod> Methods { get; } = new();

    /// <summary>Runs before a request is sent. A result is the response, and the request is not sent.</summary>
    public Func<HttpRequestMessage, HttpResponseMessage?>? BeforeSending { get; set; }

    public HttpMessageHandler Connect() =>
        new Handler(
            this,
            new SocketsHttpHandler
            {
                UseProxy = false,
                ConnectCallback = async (context, cancellationToken) =>
                {
                    var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
                    _sockets.Enqueue(socket);
                    await socket.ConnectAsync(context.DnsEndPoint, cancellationToken);
                    return new NetworkStream(socket, ownsSocket: true);
                },
            }
        );

    private sealed class Handler(Network network, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request,
            CancellationToken cancellationToken
        )
        {
            network.Methods.Enqueue(request.Method);
            if (network.IsDown)
            {
                throw new HttpRequestException(HttpRequestError.ConnectionError, "The network is down.");
            }

            HttpResponseMessage? response = network.BeforeSending?.Invoke(request);
            return response ?? await base.SendAsync(request, cancellationToken);
        }
    }
}
