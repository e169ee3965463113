using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Nodes.Writes;

/// <summary>
/// Limits the total size of the writes that are being forwarded to another node. These writes share a connection with
/// replication, and replication must not wait behind hundreds of megabytes. Writes above
/// <see cref="Write.LargeWriteBytes"/> are <em>large</em>. They have their own limit, so that they do not delay small
/// writes. Thread-safe.
/// </summary>
/// <param name="timeout">The maximum wait of a write.</param>
/// <param name="time">The clock.</param>
/// <param name="options">Decides on which thread a write continues after it has waited.</param>
public sealed class WriteForwardingLimiter(
    TimeSpan timeout,
    TimeProvider time,
    TaskCreationOptions options = TaskCreationOptions.None
)
{
    /// <summary>The message for a rejected write.</summary>
    public const string RejectionMessage = "too many writes are in progress";

    /// <summary>The maximum total size of the small writes in progress, in bytes.</summary>
    public const long MaxSmallBytes = 4L << 20;

    /// <summary>The maximum total size of the large writes in progress, in bytes.</summary>
    public const long MaxLargeBytes = 16L << 20;

    /// <summary>The maximum number of waiting small writes, and also of waiting large writes.</summary>
    public const int MaxWaiting = 4096;

    private readonly ConcurrencyLimiter _small = new(MaxSmallBytes, MaxWaiting, timeout, time, options);
    private readonly ConcurrencyLimiter _large = new(MaxLargeBytes, MaxWaiting, timeout, time, options);

    /// <summary>
    /// Returns the size with which a request counts. A large command does not count, because it travels in chunks, and
    /// would keep other writes waiting for as long as it runs.
    /// </summary>
    public static int BytesOf(CommandRequest request) => request.IsLarge ? 0 : request.SizeBytes;

    /// <summary>Forwards a request within the limit, or calls <paramref name="reject"/>.</summary>
    public Task<T> RunAsync<T>(CommandRequest request, Func<Task<T>> forward, Func<T> reject)
    {
        int bytes = BytesOf(request);
        return (bytes > Write.LargeWriteBytes ? _large : _small).RunAsync(forward, reject, bytes);
    }
}
