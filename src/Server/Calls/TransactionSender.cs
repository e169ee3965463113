using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;

namespace Diststore.Server.Calls;

/// <summary>
/// Passes the transactions of HTTP clients to the <see cref="WriteSender"/>, behind the writes that their client group has
/// abandoned. Thread-safe.
/// </summary>
public sealed class TransactionSender(ClusterCalls cluster, WriteSender sender)
{
    // The limit for the large writes under way. The others wait here in their order. The queues on their way would
    // refuse some after a short wait, and an unlucky write could be refused until its time is up.
    private const long MaxLargeBytes = 16L << 20;

    private readonly TimeProvider _time = cluster.Time;
    private readonly WriteCalls _writes = sender.Calls;
    private readonly ConcurrencyLimiter _large = new(
        MaxLargeBytes,
        maxWaiting: int.MaxValue,
        cluster.Times.MaxWait,
        cluster.Time
    );

    /// <summary>Sends a write until it has an outcome, or its <see cref="RequestWait"/> ends.</summary>
    /// <param name="write">The write.</param>
    /// <param name="clientGroup">See <see cref="AbandonedWrites"/>.</param>
    /// <param name="clientGone">Cancelled when the client hangs up. The write is then not sent again.</param>
    /// <param name="token">The token of the client's own idempotency key, if it has sent one.</param>
    /// <param name="isRepeatedByClient">
    /// True if the client has set the position of its idempotency token. The write then gets one attempt.
    /// </param>
    public async Task<WriteResult> SendAsync(
        Transaction write,
        object clientGroup,
        CancellationToken clientGone,
        IdempotencyToken? token = null,
        bool isRepeatedByClient = false
    )
    {
        RequestWait wait = _writes.BeginWrite(new CancellableClient(clientGone));
        object[] ownKeys = Array.ConvertAll(write.AllKeys, object (key) => (clientGroup, key));
        Task earlier = Task.WhenAll(ownKeys.Append(clientGroup).Select(_writes.Abandoned.Of));

        // A client that repeats its write should soon try another process.
        await wait.UntilAsync(isRepeatedByClient ? earlier.WaitAsync(WaitTimes.Probe, _time) : earlier);
        if (!earlier.IsCompleted)
        {
            return WriteCalls.NotDone(wait);
        }

        Task<FencedResult> sending =
            isRepeatedByClient || write.SizeBytes <= Write.LargeWriteBytes
                ? SendNowAsync()
                : _large.RunAsync(SendNowAsync, () => new(WriteCalls.NotDone(wait)), write.SizeBytes);
        using CancellationTokenRegistration hangUp = clientGone.Register(OnHangUp);

        // The client's next write can arrive before its hang-up does, above all through a proxy. So the group's next
        // writes of the same keys wait for a delayed write in any case.
        await sending.WaitAsync(WaitTimes.MinClientTimeout, _time, clientGone).IgnoreFailure();
        if (!sending.IsCompleted)
        {
            Array.ForEach(ownKeys, key => _writes.Abandoned.Add(key, SettleAsync()));
        }

        (WriteResult result, Task? fencing) = await sending;
        if (fencing is not null)
        {
            _writes.Abandoned.Add(clientGroup, fencing);
        }

        // The client has not repeated a request with a random key.
        return token is null ? result.OfTransaction() with { IsReplay = false } : result;

        Task<FencedResult> SendNowAsync()
        {
            if (token is null)
            {
                return sender.SendAsync([write], wait, new SendOptions(ClientGone: clientGone));
            }

            var request = CommandRequest.Of(write, token, sender.MaxValueBytes);
            return isRepeatedByClient
                ? _writes.PassOnAsync(request, clientGone)
                : _writes.RepeatAsync(request, wait, clientGone);
        }

        void OnHangUp()
        {
            if (_time.GetElapsedTime(wait.Began) >= WaitTimes.MinClientTimeout)
            {
                _writes.Abandoned.Add(clientGroup, SettleAsync());
            }
        }

        async Task SettleAsync() => await ((await sending).Fencing ?? Task.CompletedTask);
    }
}
