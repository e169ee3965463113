using System.Net.Sockets;
using Diststore.Server.Connections;
using Diststore.Server.Redis.Blocking;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace Diststore.Server.Redis;

/// <summary>
/// Finds out whether the client's machine has acknowledged replies. That the socket has taken them is not enough: a
/// paused process wakes up, and writes to a client that has left. But only Linux says more. Not thread-safe.
/// </summary>
/// <param name="connection">The connection.</param>
/// <param name="stats">Counts the sent bytes below TLS, as the socket does.</param>
/// <param name="time">The clock.</param>
internal sealed class Acknowledgements(ConnectionContext connection, ConnectionStats stats, TimeProvider time)
{
    // TCP_INFO and its struct, see tcp(7). SIOCOUTQ would miss the bytes that still wait in Kestrel's buffer.
    private const int TcpInfoOption = 11;
    private const int BytesAckedOffset = 120;
    private const int BytesReceivedOffset = 128;
    private const byte ClosedState = 7;

    private static readonly TimeSpan CheckPeriod = TimeSpan.FromMilliseconds(25);

    private readonly Socket? _socket = connection.Features.Get<IConnectionSocketFeature>()?.Socket;
    private TaskCompletionSource<bool>? _unsent; // for the replies that are not being sent yet
    private Task _checking = Task.CompletedTask; // ends when all replies that were sent have their result

    /// <summary>Returns the result for the replies of the next send.</summary>
    public Task<bool> ConfirmAsync()
    {
        _unsent ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
        return _unsent.Task;
    }

    /// <summary>Called when a send begins. Its task ends when the transport has taken all bytes.</summary>
    public void OnSending(Task sending)
    {
        if (_unsent is not null)
        {
            _checking = CheckAsync(sending, _unsent, _checking);
            _unsent = null;
        }
    }

    /// <summary>Waits for all results. The socket must stay open until then.</summary>
    public Task EndAsync()
    {
        _unsent?.SetResult(false);
        return _checking;
    }

    private async Task CheckAsync(Task sending, TaskCompletionSource<bool> result, Task earlier)
    {
        await sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        long sentBytes = stats.SentBytes;
        bool isTaken = !connection.ConnectionClosed.IsCancellationRequested;
        long began = time.GetTimestamp();
        bool? hasArrived = sending.IsCompletedSuccessfully ? null : false;
        while (hasArrived is null && time.GetElapsedTime(began) < Receipts.Lifetime)
        {
            await Task.Delay(CheckPeriod, time);
            hasArrived = HasArrived(sentBytes, ifUnknowable: isTaken);
        }

        result.SetResult(hasArrived == true);
        await earlier;
    }

    // Returns null if the acknowledgement can still come.
    private bool? HasArrived(long sentBytes, bool ifUnknowable)
    {
        if (!OperatingSystem.IsLinux() || _socket is null)
        {
            return ifUnknowable;
        }

        Span<byte> info = stackalloc byte[BytesReceivedOffset + sizeof(long)];
        try
        {
            _socket.GetRawSocketOption((int)SocketOptionLevel.Tcp, TcpInfoOption, info);
        }
        catch (Exception exception) when (exception is ObjectDisposedException or SocketException)
        {
            return exception is SocketException && ifUnknowable; // an aborted connection has no socket
        }

        // The client has sent a command, so this kernel counts nothing. That happens in sandboxes such as gVisor.
        if (BitConverter.ToInt64(info[BytesReceivedOffset..]) == 0)
        {
            return ifUnknowable;
        }

        if (BitConverter.ToInt64(info[BytesAckedOffset..]) >= sentBytes)
        {
            return true;
        }

        return info[0] == ClosedState ? false : null;
    }
}
