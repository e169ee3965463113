using System.Buffers;
using System.IO.Pipelines;

namespace Diststore.Server.Http.Responses;

/// <summary>
/// Streams a response to one client. Writes wait while the client is behind, and fail if the client reads nothing for
/// <paramref name="timeout"/>. Not thread-safe.
/// </summary>
internal sealed class StreamSink(
    PipeWriter writer,
    TimeSpan timeout,
    TimeProvider time,
    CancellationToken cancellationToken
)
{
    // Bytes that are collected before they are sent.
    private const int BufferBytes = 16 * 1024;

    private int _unflushedBytes;
    private long _lastFlushAt = time.GetTimestamp();

    /// <summary>The time since the last flush.</summary>
    public TimeSpan TimeSinceFlush => time.GetElapsedTime(_lastFlushAt);

    /// <summary>Writes bytes, and flushes when the buffer is full.</summary>
    /// <exception cref="ClientTooSlowException">The client does not read.</exception>
    /// <exception cref="OperationCanceledException">The client disconnected, or the stream was cancelled.</exception>
    public async ValueTask WriteAsync(ReadOnlyMemory<byte> bytes)
    {
        while (bytes.Length > 0)
        {
            int length = Math.Min(bytes.Length, BufferBytes - _unflushedBytes);
            writer.Write(bytes.Span[..length]);
            bytes = bytes[length..];
            _unflushedBytes += length;
            if (_unflushedBytes == BufferBytes)
            {
                await FlushAsync();
            }
        }
    }

    /// <summary>Sends all buffered bytes.</summary>
    /// <exception cref="ClientTooSlowException">The client does not read.</exception>
    /// <exception cref="OperationCanceledException">The client disconnected, or the stream was cancelled.</exception>
    public async ValueTask FlushAsync()
    {
        _unflushedBytes = 0;
        ValueTask<FlushResult> flush = writer.FlushAsync(CancellationToken.None);
        FlushResult result = flush.IsCompletedSuccessfully ? flush.Result : await WaitAsync(flush.AsTask());
        if (result.IsCompleted || result.IsCanceled)
        {
            throw new OperationCanceledException("the client has disconnected");
        }

        _lastFlushAt = time.GetTimestamp();
    }

    private async Task<FlushResult> WaitAsync(Task<FlushResult> flush)
    {
        try
        {
            return await flush.WaitAsync(timeout, time, cancellationToken);
        }
        // Only the timeout of WaitAsync is converted. If the flush itself has thrown a TimeoutException, that exception
        // is passed on.
        catch (TimeoutException) when (!flush.IsFaulted)
        {
            throw new ClientTooSlowException($"the client has read nothing for {timeout.TotalSeconds} s");
        }
    }
}

/// <summary>
/// Thrown if the client does not read the response. This is not a <see cref="TimeoutException"/>, so that callers can
/// tell a slow client from a timeout of the store.
/// </summary>
internal sealed class ClientTooSlowException(string message) : Exception(message);
