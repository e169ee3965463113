using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Concurrency;

namespace Diststore.Server.Connections;

/// <summary>
/// Limits the rate of TLS handshakes. Each costs milliseconds of processor time, and a client can demand it
/// without any secret. Each address has a queue, and the queues are served round-robin. So a flood delays only the
/// clients of its own address. Thread-safe.
/// </summary>
[SuppressMessage("Reliability", "CA1001", Justification = "A semaphore without a wait handle needs no disposal.")]
internal sealed class HandshakeQueue(int perSecond, TimeProvider time)
{
    /// <summary>After a quiet time, the handshakes of this duration may begin at once.</summary>
    public static readonly TimeSpan Burst = TimeSpan.FromMilliseconds(200);

    /// <summary>The pause after which a waiting connection checks the rate or the memory again.</summary>
    public static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(10);

    private readonly SemaphoreSlim _next = new(1); // at most one connection of each address waits here
    private long _usedUntil = time.GetTimestamp(); // each handshake adds its share of a second; guarded by _next

    /// <summary>
    /// Waits until the handshake of a connection may begin. Returns false if the connection must be closed instead.
    /// Call it after <see cref="NewConnectionPipe.TryReadHelloAsync"/>.
    /// </summary>
    public async Task<bool> TryWaitAsync(NewConnectionPipe pipe)
    {
        using var ended = new CancellationTokenSource(); // by the wait or by the client, whichever is first
        Task waiting = WaitAsync(pipe.Connection, ended);
        try
        {
            return waiting.IsCompleted || await pipe.StaysSilentUntilAsync(ended.Token);
        }
        finally
        {
            await ended.CancelAsync();
            await waiting.IgnoreFailure();
        }
    }

    private async Task WaitAsync(NewConnection connection, CancellationTokenSource ended)
    {
        connection.Owner.QueueHandshake(connection);
        await connection.Address.NextHandshake.WaitAsync(ended.Token);
        try
        {
            while (!connection.Owner.HasRoomForHandshake(connection))
            {
                await Task.Delay(RetryPause, time, ended.Token);
            }

            await WaitForRateAsync(ended.Token);
            connection.Owner.BeginHandshake(connection);
        }
        finally
        {
            connection.Address.NextHandshake.Release();
        }

        await ended.CancelAsync();
    }

    private async Task WaitForRateAsync(CancellationToken cancellationToken)
    {
        await _next.WaitAsync(cancellationToken);
        try
        {
            while (time.GetElapsedTime(time.GetTimestamp(), _usedUntil) >= Burst)
            {
                await Task.Delay(RetryPause, time, cancellationToken);
            }

            _usedUntil = Math.Max(_usedUntil, time.GetTimestamp()) + (time.TimestampFrequency / perSecond);
        }
        finally
        {
            _next.Release();
        }
    }
}
