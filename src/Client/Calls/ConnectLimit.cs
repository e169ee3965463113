using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;

namespace Diststore.Client;

/// <summary>
/// Limits the connects in progress to each address, including their TLS handshakes. Otherwise a burst of calls on a
/// busy machine would begin so many handshakes that none ends in time. The timeout of a connect begins after its wait.
/// Thread-safe.
/// </summary>
internal sealed class ConnectLimit(TimeSpan timeout, TimeProvider time)
{
    public const int MaxPerAddress = 16;

    public const string TimeoutText = "A connection could not be established within the ConnectTimeout.";

    private readonly ConcurrentDictionary<DnsEndPoint, Slots> _addresses = new();
    private readonly ConditionalWeakTable<HttpRequestMessage, Connect> _connects = [];

    /// <summary>Limits a handler, unless the application has changed the way in which it connects.</summary>
    public static void Apply(SocketsHttpHandler handler, TimeProvider time)
    {
        if (handler is { Proxy: null, ConnectCallback: null, PlaintextStreamFilter: null })
        {
            var limit = new ConnectLimit(handler.ConnectTimeout, time);
            handler.ConnectTimeout = Timeout.InfiniteTimeSpan;
            handler.ConnectCallback = limit.ConnectAsync;
            handler.PlaintextStreamFilter = limit.OnConnected;
        }
    }

    [SuppressMessage(
        "Reliability",
        "CA2000:Dispose objects before losing scope",
        Justification = "The stream disposes of the socket and the connect."
    )]
    private async ValueTask<Stream> ConnectAsync(
        SocketsHttpConnectionContext context,
        CancellationToken cancellationToken
    )
    {
        Slots slots = _addresses.GetOrAdd(context.DnsEndPoint, static _ => new Slots());
        await slots.TakeAsync(cancellationToken).ConfigureAwait(false);
        var connect = new Connect(slots, timeout, time);
        Socket? socket = null;
        try
        {
            socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            Stream stream = await connect.RunAsync(OpenAsync, cancellationToken).ConfigureAwait(false);

            // The handler can resend a request, and so begin a second connect for it. OnConnected ends only one.
            if (!_connects.TryAdd(context.InitialRequestMessage, connect))
            {
                connect.Dispose();
            }

            return stream;
        }
        catch
        {
            socket?.Dispose();
            connect.Dispose();
            throw;
        }

        async ValueTask<Stream> OpenAsync(CancellationToken deadline)
        {
            await socket.ConnectAsync(context.DnsEndPoint, deadline).ConfigureAwait(false);
            return new ConnectingStream(socket, connect);
        }
    }

    // The handler calls this after the TLS handshake. If the handshake fails, it disposes of the stream instead.
    private ValueTask<Stream> OnConnected(SocketsHttpPlaintextStreamFilterContext context, CancellationToken _)
    {
        if (_connects.TryGetValue(context.InitialRequestMessage, out Connect? connect))
        {
            connect.Dispose();
        }

        return ValueTask.FromResult(context.PlaintextStream);
    }

    // The connects of one address.
    [SuppressMessage("Reliability", "CA1001", Justification = "Neither field has a wait handle or a timer.")]
    private sealed class Slots
    {
        private readonly SemaphoreSlim _free = new(MaxPerAddress);
        private CancellationTokenSource _timedOut = new(); // interlocked

        public async Task TakeAsync(CancellationToken cancellationToken)
        {
            CancellationToken timedOut = Volatile.Read(ref _timedOut).Token;
            using var linked = CancellationTokenSource.CreateLinkedTokenSource(timedOut, cancellationToken);
            try
            {
                await _free.WaitAsync(linked.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (timedOut.IsCancellationRequested)
            {
                throw new TimeoutException(TimeoutText);
            }

            // The slot of the connect that timed out can arrive before the cancellation does.
            if (timedOut.IsCancellationRequested)
            {
                Release();
                throw new TimeoutException(TimeoutText);
            }
        }

        public void Release() => _free.Release();

        // Otherwise calls would wait for a dead machine through many timeouts, instead of trying the next address.
        public void FailWaiters() => Interlocked.Exchange(ref _timedOut, new CancellationTokenSource()).Cancel();
    }

    // Holds a slot until it is disposed of.
    private sealed class Connect : IDisposable
    {
        private readonly Slots _slots;
        private readonly CancellationTokenSource _timer;
        private readonly CancellationToken _deadline; // stays valid after _timer is disposed of
        private bool _hasEnded; // interlocked

        public Connect(Slots slots, TimeSpan timeout, TimeProvider time)
        {
            _slots = slots;
            _timer = new CancellationTokenSource(timeout, time);
            _deadline = _timer.Token;
        }

        public bool HasEnded => Volatile.Read(ref _hasEnded);

        public async ValueTask<T> RunAsync<T>(
            Func<CancellationToken, ValueTask<T>> step,
            CancellationToken cancellationToken
        )
        {
            using var linked = CancellationTokenSource.CreateLinkedTokenSource(_deadline, cancellationToken);
            try
            {
                return await step(linked.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (_deadline.IsCancellationRequested)
            {
                _slots.FailWaiters();
                throw new TimeoutException(TimeoutText);
            }
        }

        public void Dispose()
        {
            if (!Interlocked.Exchange(ref _hasEnded, true))
            {
                _timer.Dispose();
                _slots.Release();
            }
        }
    }

    // Applies the timeout to the reads of the TLS handshake. Its writes are too short to wait.
    private sealed class ConnectingStream(Socket socket, Connect connect) : NetworkStream(socket, ownsSocket: true)
    {
        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            connect.HasEnded ? base.ReadAsync(buffer, cancellationToken) : ReadInTimeAsync(buffer, cancellationToken);

        protected override void Dispose(bool disposing)
        {
            base.Dispose(disposing);
            connect.Dispose();
        }

        private ValueTask<int> ReadInTimeAsync(Memory<byte> buffer, CancellationToken cancellationToken) =>
            connect.RunAsync(deadline => base.ReadAsync(buffer, deadline), cancellationToken);
    }
}
