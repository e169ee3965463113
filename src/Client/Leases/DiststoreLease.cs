namespace Diststore.Client;

/// <summary>
/// A lock that is held until it is disposed of or lost. The client renews the lease in the background. Thread-safe.
/// </summary>
/// <remarks>
/// Stop the work when <see cref="Lost"/> fires. A process that is paused, or a machine that is suspended, cannot notice
/// the loss in time. To be safe from such a process, let the protected resource refuse every <see cref="FencingToken"/>
/// below the highest one that the resource has seen.
/// </remarks>
public class DiststoreLease : IAsyncDisposable
{
    // The share of the term, counted from the last renewal, during which this process regards the lease as held. The
    // rest of the term allows for clocks that run at different rates, and the time that the application needs to stop
    // its work.
    private const double HeldShare = 0.9;

    private readonly DiststoreClient _client;
    private readonly TimeProvider _time;
    private readonly LeaseValue _value;
    private readonly CancellationTokenSource _lost;
    private readonly TaskCompletionSource _released = new();
    private readonly Task _renewing;

    // The version of the lease's key, for the condition of the next write. Null if the version must be read first,
    // because the last write failed or has an unknown outcome. The field needs no lock: DisposeAsync reads it only
    // after the loop in KeepRenewingAsync has ended.
    private EntryVersion? _version;
    private long _renewedAt; // the timestamp at which the last successful write was sent
    private int _isDisposed;

#pragma warning disable CS8618 // A mock overrides the members that use the fields.
    /// <summary>Creates an instance for a mock, which must override each member that the test calls.</summary>
    protected DiststoreLease() { }
#pragma warning restore CS8618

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
        _renewing = KeepRenewingAsync();
    }

    /// <summary>The key.</summary>
    public virtual string Key => _value.Key;

    /// <summary>The value that the key has while the lease is held. No other holder writes the same value.</summary>
    public virtual ReadOnlyMemory<byte> Value => _value.Bytes;

    /// <summary>A number that is higher than the fencing token of every earlier holder.</summary>
    public virtual FencingToken FencingToken { get; }

    /// <summary>Fires before another holder can begin, and when the lease is disposed of.</summary>
    /// <remarks>
    /// It fires after 90 % of the term without a renewal. Of the other 10 %, half allows for clocks that run at
    /// different rates, and half is the time to stop the work.
    /// </remarks>
    public virtual CancellationToken Lost { get; }

    /// <summary>
    /// Indicates whether the lease is held. This property reads the clock, so it is correct even if <see cref="Lost"/>
    /// fires late.
    /// </summary>
    public virtual bool IsHeld => !Lost.IsCancellationRequested && TimeUntilLost > TimeSpan.Zero;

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
    public virtual async ValueTask DisposeAsync()
    {
        GC.SuppressFinalize(this);
        if (Interlocked.Exchange(ref _isDisposed, 1) != 0)
        {
            return;
        }

        try
        {
            // This runs the application's callbacks on Lost. If a callback throws, the lease must still be released.
            _lost.Cancel();
        }
        finally
        {
            _released.SetResult();

            // KeepRenewingAsync can also cancel Lost, so the task _renewing fails if a callback of the application
            // throws. That failure must not prevent the release.
            await _renewing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            _lost.Dispose();
            await _value.DeleteIfPossibleAsync(_client, _version).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Passes the lease to a holder that never renews it, so that the key stays taken for some time after this lease is
    /// disposed of. Returns false if the lease has another holder already.
    /// </summary>
    internal async Task<bool> LeaveTakenAsync(TimeSpan time)
    {
        DiststoreTransaction transaction = new DiststoreTransaction()
            .IfValue(Key, _value.Bytes)
            .Put(Key, LeaseValue.Create(time), MediaTypes.Json, Expiry.After(time));
        TransactionResult result = await _client.TransactAsync(transaction).ConfigureAwait(false);
        return result.Status == TransactionStatus.Committed;
    }

    private async Task KeepRenewingAsync()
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
        // ReadVersionAsync returns null if the key was deleted or has the value of another holder.
        if (_version is not { } version)
        {
            _lost.Cancel();
            return false;
        }

        // The version is unknown until the write succeeds. If the write throws, the next attempt reads the version.
        _version = null;
        long sentAt = _time.GetTimestamp();
        WriteCondition isUnchanged = WriteCondition.IfVersion(version);
        WriteResult result = await _value.WriteAsync(_client, isUnchanged, Lost).ConfigureAwait(false);
        if (!result.IsApplied)
        {
            // The key has an unexpected version. The next attempt reads the current version.
            return false;
        }

        _version = result.Version;
        Volatile.Write(ref _renewedAt, sentAt);
        // Postpones Lost. If Lost has fired during the write, this call has no effect: a lost lease does not come back.
        _lost.CancelAfter(TimeUntilLost);
        return true;
    }
}
