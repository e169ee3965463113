namespace Diststore.Client;

/// <summary>A lock that is held until it is disposed of or lost. The client renews it. Thread-safe.</summary>
/// <remarks>
/// Stop the work when <see cref="Lost"/> fires. A process that is paused, or a machine that is suspended, cannot notice
/// that in time. If that matters, let the resource refuse a lower <see cref="FencingToken"/> than it has seen.
/// </remarks>
public sealed class DiststoreLease : IAsyncDisposable
{
    // The rest of the term covers clocks that run at different rates, and the time to stop.
    private const double HeldShare = 0.9;

    private readonly DiststoreClient _client;
    private readonly TimeProvider _time;
    private readonly LeaseValue _value;
    private readonly CancellationTokenSource _lost;
    private readonly TaskCompletionSource _released = new();
    private readonly Task _renewing;

    // Only RenewAsync uses it, and DisposeAsync after that has ended. Null after a write with an unknown outcome.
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
        _lost = new CancellationTokenSource(Remaining, time);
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
    /// It fires after 90 % of the term without a renewal. The rest covers clocks whose rates differ by up to 5 %, and
    /// leaves the same time to stop.
    /// </remarks>
    public CancellationToken Lost { get; }

    /// <summary>
    /// Indicates whether the lease is held. Reads the clock, so it is right even if <see cref="Lost"/> fires late.
    /// </summary>
    public bool IsHeld => !Lost.IsCancellationRequested && Remaining > TimeSpan.Zero;

    private TimeSpan RenewalInterval => _value.Term / 3;

    private TimeSpan RetryDelay => _value.Term / 20;

    private TimeSpan Remaining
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
            // Callbacks of the application can throw.
            _lost.Cancel();
        }
        finally
        {
            _released.SetResult();

            // The renewal fails if it cancels Lost and a callback throws.
            await _renewing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            _lost.Dispose();
            await _value.TryDeleteAsync(_client, _version).ConfigureAwait(false);
        }
    }

    private async Task RenewAsync()
    {
        TimeSpan wait = RenewalInterval;
        while (true)
        {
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
        if (_version is not { } version)
        {
            _lost.Cancel();
            return false;
        }

        _version = null;
        long sentAt = _time.GetTimestamp();
        var options = new PutOptions
        {
            Condition = WriteCondition.IfVersion(version),
            ContentType = MediaTypes.Json,
            Timeout = _value.WriteTimeout,
        };
        WriteResult result = await _client.PutAsync(Key, Value, options, Lost).ConfigureAwait(false);
        if (!result.IsApplied)
        {
            return false; // The next attempt reads the version.
        }

        _version = result.Version;
        Volatile.Write(ref _renewedAt, sentAt);
        // Has no effect if the time is already over.
        _lost.CancelAfter(Remaining);
        return true;
    }
}
