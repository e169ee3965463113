namespace Diststore.Client;

/// <summary>Acquires leases. A <i>contender</i> is a caller that tries to acquire a lease. Thread-safe.</summary>
/// <remarks>
/// A contender takes over a lease after the lease's key has kept one version for the holder's whole term, measured
/// by the contender's clock. The write of the takeover has that version as its condition. The holder counts the same
/// term from an earlier moment, the sending of its last write, so the holder gives up the lease before the takeover.
/// The key also expires some time after the term, for contenders that do not run long enough to measure a term.
/// </remarks>
internal sealed class Leases(DiststoreClient client, TimeProvider time, Backoff backoff)
{
    /// <summary>
    /// The maximum number of lease keys that a client watches. A contender for a further key reads that key at an
    /// interval instead.
    /// </summary>
    private const int MaxWatches = 32;

    // Timers treat a shorter delay as zero.
    private static readonly TimeSpan MinWait = TimeSpan.FromMilliseconds(1);

    private readonly ContenderQueues _queues = new();
    private readonly LeaseSightings _sightings = new(time);
    private int _signalCount; // the number of KeySignals that exist, with or without a watch

    /// <summary>Acquires a lease, or returns null if the lease has another holder.</summary>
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
    /// Reads the key until the lease is free, and then writes the contender's value. Between two reads, waits until the
    /// key changes or the holder's term ends.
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
                    // waiting. Otherwise the contender would miss a change between the last read and the position.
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
    /// Reads the lease's key. If the lease can be taken now, returns the condition for the write that takes the lease.
    /// Otherwise the condition is null, and <c>Wait</c> is the rest of the holder's term.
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

        // The key can already have this contender's value: an earlier write was applied, but the response was lost.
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
        WriteResult result;
        try
        {
            result = await value.WriteAsync(client, condition, cancellationToken).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // The canceled write may have been applied, so the key is deleted in the background if it has this
            // contender's value. Otherwise the next contender would wait for the whole term.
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
