using Diststore.Core.Concurrency;
using Diststore.Core.Model.Writes;

namespace Diststore.Server.Calls;

/// <summary>
/// Sends the writes of HTTP clients. Each waits through a failover, and takes effect once. Concurrent writes without an
/// idempotency key share one request and one idempotency record. Thread-safe.
/// </summary>
public sealed class TransactionSender
{
    // The limit for the large writes under way. The others wait here in their order. The queues on their way would
    // refuse some after a short wait, and an unlucky write could be refused until its time is up.
    private const long MaxLargeBytes = 16L << 20;

    private readonly TimeProvider _time;
    private readonly WriteCalls _writes;
    private readonly RequestCoalescer<Transaction, FencedResult> _coalescer;
    private readonly ConcurrencyLimiter _large;

    /// <summary>Creates the sender of a process.</summary>
    public TransactionSender(ClusterCalls cluster, WriteCalls writes)
    {
        _time = cluster.Time;
        _writes = writes;
        _coalescer = new(_time, SendGroupAsync, new CommitDelay(_time));
        _large = new(MaxLargeBytes, maxWaiting: int.MaxValue, cluster.Times.MaxWait, _time);
    }

    /// <summary>Sends a write until it has an outcome, or its <see cref="RequestWait"/> ends.</summary>
    /// <param name="write">The write.</param>
    /// <param name="clientGroup">See <see cref="AbandonedWrites"/>.</param>
    /// <param name="clientGone">Cancelled when the client hangs up. The write is then not sent again.</param>
    /// <param name="isRepeatedByClient">
    /// True if the client has set the position of its idempotency token. The write then gets one attempt.
    /// </param>
    public async Task<WriteResult> SendAsync(
        Transaction write,
        object clientGroup,
        CancellationToken clientGone,
        bool isRepeatedByClient = false
    )
    {
        RequestWait wait = _writes.BeginWrite(new CancellableClient(clientGone));
        List<object> ownKeys = write.ListKeys().ConvertAll<object>(key => (clientGroup, key));
        Task earlier = Task.WhenAll(ownKeys.Append(clientGroup).Select(_writes.Abandoned.Of));

        // A client that repeats its write should soon try another process.
        await wait.UntilAsync(isRepeatedByClient ? earlier.WaitAsync(WaitTimes.Probe, _time) : earlier);
        if (!earlier.IsCompleted)
        {
            return WriteCalls.NotDone(wait);
        }

        Task<FencedResult> sending = isRepeatedByClient
            ? _writes.PassOnAsync(write, clientGone)
            : SendInTurnAsync(write, wait, clientGone);
        using CancellationTokenRegistration hangUp = clientGone.Register(OnHangUp);

        // The client's next write can arrive before its hang-up does, above all through a proxy. So the group's next
        // writes of the same keys wait for a delayed write in any case.
        await sending.WaitAsync(WaitTimes.MinClientTimeout, _time, clientGone).IgnoreFailure();
        if (!sending.IsCompleted)
        {
            ownKeys.ForEach(key => _writes.Abandoned.Add(key, SettleAsync()));
        }

        (WriteResult result, Task? fencing) = await sending;
        if (fencing is not null)
        {
            _writes.Abandoned.Add(clientGroup, fencing);
        }

        return result;

        void OnHangUp()
        {
            if (_time.GetElapsedTime(wait.Began) >= WaitTimes.MinClientTimeout)
            {
                _writes.Abandoned.Add(clientGroup, SettleAsync());
            }
        }

        async Task SettleAsync() => await ((await sending).Fencing ?? Task.CompletedTask);
    }

    private Task<FencedResult> SendInTurnAsync(Transaction write, RequestWait wait, CancellationToken clientGone)
    {
        return write.SizeBytes > Write.LargeWriteBytes
            ? _large.RunAsync(SendNowAsync, () => new(WriteCalls.NotDone(wait)), write.SizeBytes)
            : SendNowAsync();

        Task<FencedResult> SendNowAsync() =>
            write.IdempotencyToken is null
                ? SendInGroupsAsync(write, wait, clientGone)
                : _writes.RepeatAsync(write, wait, clientGone);
    }

    private async Task<FencedResult> SendInGroupsAsync(
        Transaction write,
        RequestWait wait,
        CancellationToken clientGone
    )
    {
        int bytes = TransactionGroup.ShareOf(write);
        bool isLarge = write.SizeBytes > Write.LargeWriteBytes;
        while (await wait.BeginAttemptAsync())
        {
            if ((isLarge && !await _writes.WaitForPositionAsync(wait)) || clientGone.IsCancellationRequested)
            {
                break;
            }

            FencedResult sent = await _coalescer.SendAsync(write, bytes, wait, out int index);
            WriteResult group = sent.Result;
            if (group.OfTransaction(index) is { Outcome: WriteOutcome.Unavailable } waiting)
            {
                wait.OnFailed(waiting.Detail, isLarge);
            }
            else if (group.OfTransaction(index) is { } own)
            {
                // A record keeps no details of a refusal, so the primary evaluates such a write again.
                if (own.IsAcknowledged || !own.IsReplay)
                {
                    return new FencedResult(own with { IsReplay = false });
                }
            }
            else if (group.Outcome is WriteOutcome.Unavailable or WriteOutcome.Busy)
            {
                wait.OnFailed(group.Detail, isLarge);
            }
            else if (group.Outcome is not (WriteOutcome.Done or WriteOutcome.PositionExpired))
            {
                return sent;
            }
        }

        return new FencedResult(WriteCalls.NotDone(wait));
    }

    private async Task<FencedResult> SendGroupAsync(Transaction[] writes, WaitingClients clients)
    {
        FencedResult sent = await _writes.SendOnceAsync(new TransactionGroup(writes, _writes.NewToken()), clients);
        if (sent.Result.Outcome == WriteOutcome.RecordsScarce)
        {
            // Without a record, a failover leaves the outcome unknown. That is better than refusing every write.
            return await _writes.SendOnceAsync(new TransactionGroup(writes), clients);
        }

        return sent;
    }
}
