using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>
/// A TCP relay that delays all bytes from the server to the client. The other direction is not delayed.
/// </summary>
internal sealed class DelayedRelay : IAsyncDisposable
{
    private const int ChunkBytes = 64 * 1024;
    private const int MaxChunks = 4096; // in flight; then the relay reads no more

    private readonly NetworkNamespace _machine;
    private readonly IPEndPoint _target;
    private readonly Socket _listener;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _accepting;
    private long _delay;

    private DelayedRelay(NetworkNamespace machine, IPEndPoint target, Socket listener)
    {
        (_machine, _target, _listener) = (machine, target, listener);
        _accepting = AcceptAsync();
    }

    /// <summary>The address that the relay listens on.</summary>
    public IPEndPoint Address => (IPEndPoint)_listener.LocalEndPoint!;

    /// <summary>The delay of bytes that arrive from now on.</summary>
    public TimeSpan Delay
    {
        get => new(Interlocked.Read(ref _delay));
        set => Interlocked.Exchange(ref _delay, value.Ticks);
    }

    /// <summary>Starts a relay on a machine.</summary>
    public static async Task<DelayedRelay> StartAsync(NetworkNamespace machine, IPEndPoint target)
    {
        Socket listener = await machine.MakeSocketAsync(() =>
        {
            var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            socket.Bind(new IPEndPoint(machine.Address, 0));
            socket.Listen();
            return socket;
        });
        return new DelayedRelay(machine, target, listener);
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        _listener.Dispose();
        await _accepting;
        _stop.Dispose();
    }

    private async Task AcceptAsync()
    {
        List<Task> connections = [];
        try
        {
            while (true)
            {
                connections.Add(ServeAsync(await _listener.AcceptAsync(_stop.Token)));
            }
        }
        catch (Exception) when (_stop.IsCancellationRequested)
        {
            await Task.WhenAll(connections);
        }
    }

    // Relays until either side closes its connection.
    private async Task ServeAsync(Socket client)
    {
        using (client)
        {
            client.NoDelay = true;
            using var stop = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
            try
            {
                using Socket server = await NetworkNamespace.ConnectAsync(_machine, _target);
                Channel<(DateTime Due, byte[] Bytes)> delayed = Channel.CreateBounded<(DateTime, byte[])>(MaxChunks);
                Task[] transfers =
                [
                    ForwardAsync(client, server, stop.Token),
                    ReceiveAsync(server, delayed.Writer, stop.Token),
                    SendDelayedAsync(delayed.Reader, client, stop.Token),
                ];
                await Task.WhenAny(transfers);
                await stop.CancelAsync();
                await Task.WhenAll(transfers);
            }
            catch (Exception e) when (e is SocketException or OperationCanceledException)
            {
                // Disposing the sockets closes the other connection too.
            }
        }
    }

    private static async Task ForwardAsync(Socket from, Socket to, CancellationToken stop)
    {
        byte[] buffer = new byte[ChunkBytes];
        for (int read; (read = await from.ReceiveAsync(buffer, stop)) > 0; )
        {
            await to.SendAsync(buffer.AsMemory(0, read), stop);
        }
    }

    private async Task ReceiveAsync(
        Socket from,
        ChannelWriter<(DateTime Due, byte[] Bytes)> delayed,
        CancellationToken stop
    )
    {
        byte[] buffer = new byte[ChunkBytes];
        for (int read; (read = await from.ReceiveAsync(buffer, stop)) > 0; )
        {
            await delayed.WriteAsync((DateTime.UtcNow + Delay, buffer[..read]), stop);
        }
    }

    private static async Task SendDelayedAsync(
        ChannelReader<(DateTime Due, byte[] Bytes)> delayed,
        Socket to,
        CancellationToken stop
    )
    {
        await foreach ((DateTime due, byte[] bytes) in delayed.ReadAllAsync(stop))
        {
            TimeSpan wait = due - DateTime.UtcNow;
            if (wait > TimeSpan.Zero)
            {
                await Task.Delay(wait, TimeProvider.System, stop); // simulates the delay
            }

            await to.SendAsync(bytes, stop);
        }
    }
}
