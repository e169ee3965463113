using System.Net.Sockets;
using Diststore.Core.Concurrency;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Sessions;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace Diststore.Server.Redis;

/// <summary>
/// Finds out whether a client has <i>taken over</i> (is now responsible for) the elements of its blocking pops. First,
/// its machine must acknowledge the replies. That the socket has taken them is not enough: a paused process wakes up,
/// and writes to a client that has left. But only Linux reports TCP acknowledgements. Second, the client sends its next
/// command, or the wait for it (<see cref="PopDelivery.HoldTime"/>) ends without a failure. Not thread-safe.
/// </summary>
/// <param name="connection">The connection.</param>
/// <param name="stats">Counts the sent bytes after TLS encryption, as the socket does.</param>
/// <param name="session">The connection's session.</param>
/// <param name="time">The clock.</param>
internal sealed class PopDeliveryTracker(
    ConnectionContext connection,
    ConnectionStats stats,
    Session session,
    TimeProvider time
)
{
    // TCP_INFO and its struct, see tcp(7). SIOCOUTQ would miss the bytes that still wait in Kestrel's buffer.
    private const int TcpInfoOption = 11;
    private const int BytesAckedOffset = 120;
    private const int BytesReceivedOffset = 128;
    private const byte ClosedState = 7;

    private static readonly TimeSpan CheckPeriod = TimeSpan.FromMilliseconds(25);

    // If a wait has taken longer, this process was paused, and the client's write may have timed out.
    private static readonly TimeSpan MaxHoldTime = PopDelivery.HoldTime + TimeSpan.FromSeconds(1);

    private readonly Socket? _socket = connection.Features.Get<IConnectionSocketFeature>()?.Socket;
    private TaskCompletionSource<bool>? _nextSendResult; // for the replies that are not being sent yet
    private TaskCompletionSource<NextStep>? _nextStep; // for the replies that were sent since the last input
    private Task _checking = Task.CompletedTask; // ends when all replies that were sent have their result
    private long _ackedBytes; // at the last check
    private long? _lastPopAt; // the timestamp of the last send with elements

    /// <summary>Returns whether the client takes over the replies of the next send.</summary>
    public Task<bool> ConfirmAsync()
    {
        _nextSendResult ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
        return _nextSendResult.Task;
    }

    /// <summary>Called when a send begins. Its task ends when the transport has taken all bytes.</summary>
    public void OnSending(Task sending)
    {
        if (_nextSendResult is not null)
        {
            _nextStep ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            _checking = CheckAsync(sending, _nextSendResult, _nextStep.Task, _checking);
            _nextSendResult = null;
        }
    }

    /// <summary>Called when bytes arrive from the client.</summary>
    public void OnInput()
    {
        _nextStep?.SetResult(NextStep.Command);
        _nextStep = null;
    }

    /// <summary>Waits for all results. The socket must stay open until then.</summary>
    /// <param name="isClosedByServer">True if this process has ended the connection, and not the client.</param>
    public Task EndAsync(bool isClosedByServer)
    {
        _nextSendResult?.SetResult(false);
        _nextStep?.SetResult(isClosedByServer ? NextStep.ClosedByServer : NextStep.ClosedByClient);
        return _checking;
    }

    private async Task CheckAsync(Task sending, TaskCompletionSource<bool> result, Task<NextStep> next, Task earlier)
    {
        long popAt = time.GetTimestamp();
        long previousPopAt = _lastPopAt ?? popAt;
        _lastPopAt = popAt;
        await sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        long sentBytes = stats.SentBytes;
        bool wasOpenAfterSend = !connection.ConnectionClosed.IsCancellationRequested;
        long progressAt = time.GetTimestamp();
        bool wasPaused = false;
        bool? hasArrived = sending.IsCompletedSuccessfully ? null : false;
        while (hasArrived is null && time.GetElapsedTime(progressAt) < ClientAccount.MaxStall)
        {
            long ackedBefore = _ackedBytes;
            long delayedAt = time.GetTimestamp();
            await Task.Delay(CheckPeriod, time);
            wasPaused |= time.GetElapsedTime(delayedAt) >= MaxHoldTime;
            hasArrived = HasArrived(sentBytes, ifUnknowable: wasOpenAfterSend);
            progressAt = _ackedBytes > ackedBefore ? time.GetTimestamp() : progressAt;
        }

        if (hasArrived is null)
        {
            connection.Abort(); // otherwise the client could still get an element that was requeued
        }
        else if (hasArrived == true)
        {
            wasPaused |= await HoldAsync(next);

            // Celery reads the reply only after its previous write. If writes are slow, its next one can still fail.
            PipelineSender sender = session.Services.Sender;
            wasPaused |= await HoldAsync(Task.WhenAny(next, sender.LastWrite));
            if (sender.LastSlowWrite.Age(time) < time.GetElapsedTime(popAt))
            {
                wasPaused |= await HoldAsync(next);
            }
        }

        var delivery = new PopDelivery(
            hasArrived == true,
            next.IsCompleted ? await next : NextStep.Silence,
            wasPaused,
            time.GetElapsedTime(popAt),
            time.GetElapsedTime(previousPopAt),
            TimeSinceFailure()
        );
        result.SetResult(!delivery.MustRequeue());
        await earlier;
    }

    // Waits for a task, at most for HoldTime. Returns true if this process was paused meanwhile.
    private async Task<bool> HoldAsync(Task until)
    {
        long began = time.GetTimestamp();
        await until.WaitAsync(PopDelivery.HoldTime, time).IgnoreFailure();
        return time.GetElapsedTime(began) >= MaxHoldTime;
    }

    private TimeSpan TimeSinceFailure()
    {
        ClusterCalls cluster = session.Services.Cluster;
        TimeSpan[] ages = [cluster.LastFailure.Age(time), session.Group.LastFailure.Age(time)];
        return cluster.Store.HasLostPrimary ? TimeSpan.Zero : ages.Min();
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

        // The client has sent a command, so zero means that the kernel lacks these counters, as gVisor does.
        if (BitConverter.ToInt64(info[BytesReceivedOffset..]) == 0)
        {
            return ifUnknowable;
        }

        _ackedBytes = BitConverter.ToInt64(info[BytesAckedOffset..]);
        if (_ackedBytes >= sentBytes)
        {
            return true;
        }

        return info[0] == ClosedState ? false : null;
    }
}
