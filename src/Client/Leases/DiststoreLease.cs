namespace Diststore.Client;

/// <summary>A lock that is held until it is disposed of or lost. The client renews it. Thread-safe.</summary>
/// <remarks>
/// Stop the work when <see cref="Lost"/> fires. A process that is paused, or a machine that is suspended, cannot notice
/// that in time. If that matters, let the resource refuse a lower <see cref="FencingToken"/> than it has seen.
/// </remarks>
public sealed class DiststoreLease : IAsyncDisposable
{
    // The share of the term, counted from the last renewal, during which this process regards the lease as held. The
    // rest covers clocks that run at different rates, and the time that the application needs to stop its work.
    private const double HeldShare = 0.9;

    private readonly DiststoreClient _client;
    private readonly TimeProvider _time;
    private readonly LeaseValue _value;
    private readonly CancellationTokenSource _lost;
    private readonly TaskCompletionSource _released = new();
    private readonly Task _renewing;

    // The version of the lease's key, for the condition of the next write. Null if it must be read first, because the
    // last write failed or has an unknown outcome. Only RenewAsync uses it, and DisposeAsync after RenewAsync has
    // ended.
    private EntryVersion? _version;
    private long _renewedAt; // the timestamp at which the last successful write was sent
    private int _isDisposed;

    internal DiststoreLease(
        DiststoreClient client,
        TimeProvider time,
        LeaseValue value,
        EntryVersion version,
        long sentAt
    )
    {
        _client = client;
        _time = time;
        _value = value;
        _version = version;
        _renewedAt = sentAt;
        FencingToken = FencingToken.Of(version);
        _lost = new CancellationTokenSource(TimeUntilLost, time);
        Lost = _lost.Token;
        _renewing = RenewAsync();
    }

    /// <summary>The key.</summary>
    public string Key => _value.Key;

    /// <summary>The value that the key has while the lease is held. No other holder writes the same.</summary>
    public ReadOnlyMemory<byte> Value => _value.Bytes;

    /// <summary>A number that is higher than that of every earlier holder.</summary>
    public FencingToken FencingToken { get; }

    /// <summary>Fires before another holder can begin, and when the lease is disposed of.</summary>
    /// <remarks>
    /// It fires after 90 % of the term without a renewal. Of the other 10 %, half covers clocks that run at different
    /// rates, and half is the time to stop the work.
    /// </remarks>
    public CancellationToken Lost { get; }

    /// <summary>
    /// Indicates whether the lease is held. Reads the clock, so it is right even if <see cref="Lost"/> fires late.
    /// </summary>
    public bool IsHeld => !Lost.IsCancellationRequested && TimeUntilLost > TimeSpan.Zero;

    private TimeSpan RenewalInterval => _value.Term / 3;

    private TimeSpan RetryDelay => _value.Term / 20;

    /// <summary>The time until the lease counts as lost, unless it is renewed before.</summary>
    private TimeSpan TimeUntilLost
    {
        get
        {
            TimeSpan remaining = (_value.Term * HeldShare) - _time.GetElapsedTime(Volatile.Read(ref _renewedAt));
            return remaining > TimeSpan.Zero ? remaining : TimeSpan.Zero;
        }
    }

    /// <summary>Releases the lease, so that another holder can begin at once.</summary>
    /// <remarks>
    /// If the cluster does not respond, this does not throw. Another holder can then begin after the term.
    /// </remarks>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) != 0)
        {
            return;
        }

        try
        {
            // This runs the application's callbacks on Lost. If one throws, the lease must still be released.
            _lost.Cancel();
        }
        finally
        {
            _released.SetResult();

            // RenewAsync also cancels Lost, so it fails if a callback of the application throws. That must not prevent
            // the release.
            await _renewing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            _lost.Dispose();
            await _value.DeleteIfPossibleAsync(_client, _version).ConfigureAwait(false);
        }
    }

    private async Task RenewAsync()
    {
        TimeSpan wait = RenewalInterval;
        while (true)
        {
            // Sleeps until the next renewal is due. DisposeAsync ends the sleep early.
            await _released.Task.WaitAsync(wait, _time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (Lost.IsCancellationRequested)
            {
                return;
            }

            try
            {
                bool isRenewed = await TryRenewAsync().ConfigureAwait(false);
                wait = isRenewed ? RenewalInterval : RetryDelay;
            }
            catch (Exception e) when (e is DiststoreException or ArgumentException)
            {
                // An ArgumentException can come only from the application's TokenProvider.
                wait = RetryDelay;
            }
            catch (OperationCanceledException) when (Lost.IsCancellationRequested)
            {
                return;
            }
            catch (ObjectDisposedException)
            {
                // The client was disposed of, so nothing can renew the lease.
                _lost.Cancel();
                return;
            }
        }
    }

    private async Task<bool> TryRenewAsync()
    {
        _version ??= await _value.ReadVersionAsync(_client, Lost).ConfigureAwait(false);
        // Without a version, the key was deleted or has the value of another holder.
        if (_version is not { } version)
        {
            _lost.Cancel();
            return false;
        }

        // The version is unknown until the write succeeds. If the write throws, the next attempt reads it.
        _version = null;
        long sentAt = _time.GetTimestamp();
        var options = new PutOptions
        {
            Condition = WriteCondition.IfVersion(version),
            ContentType = MediaTypes.Json,
            Timeout = _value.CallTimeout,
        };
        WriteResult result = await _client.PutAsync(Key, Value, options, Lost).ConfigureAwait(false);
        if (!result.IsApplied)
        {
            return false; // The key has another version than expected. The next attempt reads it.
        }

        _version = result.Version;
        Volatile.Write(ref _renewedAt, sentAt);
        // Postpones Lost. If it has fired during the write, it stays fired: a lost lease does not come back.
        _lost.CancelAfter(TimeUntilLost);
        return true;
    }
}
