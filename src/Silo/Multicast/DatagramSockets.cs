using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Sockets;
using Diststore.Grains;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Multicast;

/// <summary>
/// The two UDP sockets of a node. The <em>group</em> socket receives multicast; nodes on one machine share the group's
/// port. The <em>own</em> socket sends everything and receives unicast. The own socket has the same address and port
/// number as the silo, so a receiver can look up the sender's name in the cluster's membership. Datagrams from
/// endpoints that are not in the membership are dropped.
/// </summary>
internal sealed class DatagramSockets(SiloSettings settings, ClusterMembers members, IMeterFactory meters)
    : IDatagrams,
        IDisposable
{
    /// <summary>The maximum size of a datagram, in bytes. Such a datagram fits into an Ethernet frame.</summary>
    public const int MaxDatagramBytes = 1200;

    private const int MulticastHops = 1;
    private const int BufferBytes = 1 << 20;

    private static readonly TimeSpan PauseAfterFailure = TimeSpan.FromMilliseconds(10);

    private readonly SocketAddress? _groupAddress = settings.Group?.Serialize();
    private readonly DatagramInstruments _instruments = new(meters, settings.Node.Name);
    private Socket? _ownSocket; // set once by Open
    private Socket? _groupSocket; // set once by Open; null without multicast
    private volatile bool _isDisposed;

    /// <summary>Binds the sockets. Datagrams that are sent before this call are lost.</summary>
    public void Open()
    {
        if (settings.TakesFreePorts)
        {
            return;
        }

        _ownSocket = new Socket(settings.Address.AddressFamily, SocketType.Dgram, ProtocolType.Udp)
        {
            ReceiveBufferSize = BufferBytes,

            // A datagram for a machine that is off stays in the buffer for seconds, while the kernel asks for the
            // hardware address. If the buffer is full, further datagrams are dropped. Otherwise the sender would wait.
            SendBufferSize = BufferBytes,
            Blocking = false,
        };

        // The port must be the silo's port, because other nodes identify the sender of a datagram by its endpoint.
        _ownSocket.Bind(new IPEndPoint(settings.Address, settings.Silo.Port));
        if (settings.Group is not null)
        {
            _ownSocket.SetSocketOption(
                SocketOptionLevel.IP,
                SocketOptionName.MulticastInterface,
                settings.Address.GetAddressBytes()
            );
            _ownSocket.SetSocketOption(SocketOptionLevel.IP, SocketOptionName.MulticastTimeToLive, MulticastHops);
            _ownSocket.SetSocketOption(SocketOptionLevel.IP, SocketOptionName.MulticastLoopback, true);
            _groupSocket = OpenGroupSocket(settings.Group, settings.Address);
        }
    }

    /// <summary>Opens a socket that receives the group's datagrams on the interface of an IPv4 address.</summary>
    public static Socket OpenGroupSocket(IPEndPoint group, IPAddress interfaceAddress)
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        try
        {
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true);
            socket.ReceiveBufferSize = BufferBytes;

            // If the socket is bound to the group's address, it receives no unicast. Windows cannot bind to a multicast
            // address, so on Windows the socket is bound to all addresses.
            IPAddress boundAddress = OperatingSystem.IsWindows() ? IPAddress.Any : group.Address;
            socket.Bind(new IPEndPoint(boundAddress, group.Port));
            var groupToJoin = new MulticastOption(group.Address, interfaceAddress);
            socket.SetSocketOption(SocketOptionLevel.IP, SocketOptionName.AddMembership, groupToJoin);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Sends a datagram to the multicast group, if there is one.</summary>
    public void Multicast(ReadOnlySpan<byte> datagram)
    {
        if (_groupAddress is not null)
        {
            SendTo(_groupAddress, datagram);
        }
    }

    public void Send(string node, ReadOnlySpan<byte> datagram)
    {
        if (members.Current.Endpoints.TryGetValue(node, out SocketAddress? endpoint))
        {
            SendTo(endpoint, datagram);
        }
    }

    /// <summary>
    /// Passes every datagram of another live node to <paramref name="handler"/>, which must not block. Each socket has
    /// its own thread, because the thread pool would wake two or three threads for each query.
    /// </summary>
    public Task ReceiveAsync(DatagramHandler handler, CancellationToken cancellationToken)
    {
        IEnumerable<Socket> sockets = new[] { _ownSocket, _groupSocket }.OfType<Socket>();
        return Task.WhenAll(sockets.Select(socket => StartReceiving(socket, handler, cancellationToken)));
    }

    public void Dispose()
    {
        _isDisposed = true;
        _ownSocket?.Dispose();
        _groupSocket?.Dispose();
    }

    // Starts a thread that receives from the socket. On cancellation the returned task completes at once. The thread
    // ends later, with the next datagram or when the socket closes.
    private Task StartReceiving(Socket socket, DatagramHandler handler, CancellationToken cancellationToken)
    {
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        cancellationToken.UnsafeRegister(_ => ended.TrySetResult(), state: null);
        var thread = new Thread(Run) { IsBackground = true, Name = $"datagrams {settings.Node.Name}" };
        thread.Start();
        return ended.Task;

        void Run()
        {
            try
            {
                Receive(socket, handler, cancellationToken);
                ended.TrySetResult();
            }
            catch (Exception exception)
            {
                ended.TrySetException(exception);
            }
        }
    }

    private void Receive(Socket socket, DatagramHandler handler, CancellationToken cancellationToken)
    {
        // The socket cuts a datagram to the buffer's size. With one extra byte, a datagram that is too long is still
        // longer than MaxDatagramBytes after the cut. The loop allocates nothing for a datagram.
        Span<byte> buffer = stackalloc byte[MaxDatagramBytes + 1];
        var from = new SocketAddress(socket.AddressFamily);
        while (!cancellationToken.IsCancellationRequested)
        {
            try
            {
                if (!socket.Blocking)
                {
                    socket.Poll(Timeout.InfiniteTimeSpan, SelectMode.SelectRead);
                }

                int length = socket.ReceiveFrom(buffer, SocketFlags.None, from);
                if (!cancellationToken.IsCancellationRequested)
                {
                    Dispatch(buffer[..length], from, handler);
                }
            }
            catch (Exception exception) when (_isDisposed && exception is (SocketException or ObjectDisposedException))
            {
                return;
            }
            catch (SocketException)
            {
                // An ICMP error for an earlier datagram, or a lack of buffers. The pause prevents a busy loop.
                _instruments.Failed();
                cancellationToken.WaitHandle.WaitOne(PauseAfterFailure);
            }
        }
    }

    private void Dispatch(ReadOnlySpan<byte> datagram, SocketAddress from, DatagramHandler handler)
    {
        MemberSet current = members.Current;
        string? sender = current.FindSender(from);
        if (sender is null || datagram.Length > MaxDatagramBytes)
        {
            _instruments.Dropped(unknownSender: sender is null);
        }
        else if (sender != current.Self)
        {
            handler(sender, datagram);
        }
    }

    private void SendTo(SocketAddress endpoint, ReadOnlySpan<byte> datagram)
    {
        try
        {
            _ownSocket?.SendTo(datagram, SocketFlags.None, endpoint);
        }
        catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
        {
            _instruments.Failed();
        }
    }
}

/// <summary>Handles a datagram from the endpoint of a live node.</summary>
internal delegate void DatagramHandler(string sender, ReadOnlySpan<byte> datagram);
