namespace Diststore.Client;

/// <summary>Acquires leases. A <i>contender</i> is a caller that tries to acquire one. Thread-safe.</summary>
/// <remarks>
/// A contender takes over only after it has seen the key unchanged for the holder's term by its own clock, and only if
/// the key still has that version. The holder counts its term from an earlier moment: when it sent its last write.
/// </remarks>
internal sealed class Leases(DiststoreClient client, TimeProvider time, Backoff backoff)
{
    /// <summary>The maximum number of keys that a client watches. Contenders for further keys poll.</summary>
    private const int MaxWatches = 32;

    // Timers treat a shorter delay as zero.
    private static readonly TimeSpan MinWait = TimeSpan.FromMilliseconds(1);

    private readonly ContenderQueues _queues = new();
    private readonly LeaseSightings _sightings = new(time);
    private int _signalCount; // the number of KeySignals that exist, with or without a watch

    /// <summary>Acquires a lease if no other holder has it.</summary>
    public async Task<DiststoreLease?> TryAcquireAsync(string key, TimeSpan term, CancellationToken cancellationToken)
    {
        var value = new LeaseValue(key, term);
        (WriteCondition? condition, _) = await CheckAvailabilityAsync(value, cancellationToken).ConfigureAwait(false);
        if (condition is null)
        {
            return null;
        }

        return await WriteLeaseAsync(value, condition, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Waits until the lease is acquired, also while the cluster does not respond.</summary>
    public async Task<DiststoreLease> AcquireAsync(string key, TimeSpan term, CancellationToken cancellationToken)
    {
        var value = new LeaseValue(key, term);
        using IDisposable _ = await _queues.EnterAsync(key, cancellationToken).ConfigureAwait(false);
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                return await ContendAsync(value, cancellationToken).ConfigureAwait(false);
            }
            catch (DiststoreException e) when (e is DiststoreOutcomeUnknownException or DiststoreUnavailableException)
            {
                // An unknown outcome does no harm: the next round reads the key, and sees whether the write was
                // applied.
                TimeSpan delay = backoff.GetDelay(attempt, addressCount: 1, retryAfter: null);
                await Task.Delay(delay, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>
    /// Reads the key until the lease is free, and then writes it. Between two reads, waits until the key changes or the
    /// holder's term ends.
    /// </summary>
    private async Task<DiststoreLease> ContendAsync(LeaseValue value, CancellationToken cancellationToken)
    {
        KeySignal? signal = null;
        try
        {
            while (true)
            {
                (WriteCondition? condition, TimeSpan wait) = await CheckAvailabilityAsync(value, cancellationToken)
                    .ConfigureAwait(false);
                if (condition is not null)
                {
                    if (await WriteLeaseAsync(value, condition, cancellationToken).ConfigureAwait(false) is { } lease)
                    {
                        return lease;
                    }
                }
                else if (signal is null)
                {
                    string position = await client.GetPositionAsync(cancellationToken).ConfigureAwait(false);
                    int signalCount = Interlocked.Increment(ref _signalCount);

                    // The signal reports only changes after this position. So the loop reads the key once more before
                    // it waits. Otherwise it would miss a change between the last read and the position.
                    signal = new KeySignal(client, value.Key, position, time, isWatched: signalCount <= MaxWatches);
                }
                else
                {
                    await signal.WaitAsync(wait < MinWait ? MinWait : wait, cancellationToken).ConfigureAwait(false);
                }
            }
        }
        finally
        {
            if (signal is not null)
            {
                Interlocked.Decrement(ref _signalCount);
                await signal.DisposeAsync().ConfigureAwait(false);
            }
        }
    }

    /// <summary>
    /// Reads the key. If the lease can be taken now, returns the condition for the write that takes it. Otherwise
    /// returns no condition, and the rest of the holder's term.
    /// </summary>
    private async Task<(WriteCondition? Condition, TimeSpan Wait)> CheckAvailabilityAsync(
        LeaseValue value,
        CancellationToken cancellationToken
    )
    {
        DiststoreEntry? entry = await client
            .GetAsync(value.Key, ReadOptions.Strong, cancellationToken)
            .ConfigureAwait(false);
        if (entry is null)
        {
            return (WriteCondition.IfAbsent, Wait: TimeSpan.Zero);
        }

        // The value is this contender's own if an earlier write was applied, but its response was lost.
        bool isOwn = value.IsValueOf(entry);
        TimeSpan wait = isOwn ? TimeSpan.Zero : _sightings.RecordAndGetRemainingTerm(entry);
        if (wait > TimeSpan.Zero)
        {
            return (Condition: null, wait);
        }

        return (WriteCondition.IfVersion(entry.Version!.Value), Wait: TimeSpan.Zero);
    }

    /// <summary>
    /// Writes the contender's value. Returns the lease, or null if the key has changed since it was read.
    /// </summary>
    private async Task<DiststoreLease?> WriteLeaseAsync(
        LeaseValue value,
        WriteCondition condition,
        CancellationToken cancellationToken
    )
    {
        long sentAt = time.GetTimestamp();
        var options = new PutOptions
        {
            Condition = condition,
            ContentType = MediaTypes.Json,
            Timeout = value.CallTimeout,
        };
        WriteResult result;
        try
        {
            result = await client.PutAsync(value.Key, value.Bytes, options, cancellationToken).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // The canceled write may have been applied, so its value is deleted in the background. Otherwise the next
            // contender would wait for the whole term.
            _ = value.DeleteIfPossibleAsync(client, version: null);
            throw;
        }

        if (!result.IsApplied)
        {
            return null;
        }

        _sightings.Forget(value.Key);
        return new DiststoreLease(client, time, value, result.Version!.Value, sentAt);
    }
}
