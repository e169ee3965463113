using Diststore.Core.Concurrency;
using Diststore.Core.Model.Writes;

namespace Diststore.Server.Calls;

/// <summary>
/// Sends the writes of HTTP clients. Each waits through a failover, and takes effect once. Concurrent writes without an
/// idempotency key share one request and one idempotency record. Thread-safe.
/// </summary>
public sealed class TransactionSender
{
    private readonly TimeProvider _time;
    private readonly WriteCalls _writes;
    private readonly RequestCoalescer<Transaction, FencedResult> _coalescer;

    /// <inheritdoc cref="WriteCalls(ClusterCalls, Random)"/>
    public TransactionSender(ClusterCalls cluster, Random random)
    {
        _time = cluster.Time;
        _writes = new WriteCalls(cluster, random);
        _coalescer = new(_time, SendGroupAsync, new CommitDelay(_time));
    }

    /// <summary>Sends a write until it has an outcome, or its <see cref="RequestWait"/> ends.</summary>
    /// <param name="write">The write. If it has an idempotency token, this method sets the position.</param>
    /// <param name="clientGroup">See <see cref="AbandonedWrites"/>.</param>
    /// <param name="clientGone">Cancelled when the client hangs up. The write is then not sent again.</param>
    public async Task<WriteResult> SendAsync(Transaction write, object clientGroup, CancellationToken clientGone)
    {
        RequestWait wait = _writes.BeginWrite(new CancellableClient(clientGone));
        if (!await wait.UntilAsync(_writes.Abandoned.Of(clientGroup)))
        {
            return WriteCalls.NotDone(wait);
        }

        if (write.IdempotencyToken is not null)
        {
            return await _writes.RepeatAsync(write, wait, clientGone);
        }

        Task<FencedResult> sending = SendInGroupsAsync(write, wait, clientGone);
        using CancellationTokenRegistration hangUp = clientGone.Register(OnHangUp);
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
            if (group.OfTransaction(index) is { } own)
            {
                // A record keeps no details of a refusal, so the primary evaluates such a write again.
                if (own.IsAcknowledged || !own.IsReplay)
                {
                    return new FencedResult(own with { IsReplay = false });
                }
            }
            else if (group.Outcome == WriteOutcome.Unavailable)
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
