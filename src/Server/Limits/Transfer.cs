namespace Diststore.Server.Limits;

/// <summary>
/// Measures how long the current request or reply of a connection has waited for the client. Thread-safe.
/// </summary>
public sealed class Transfer(ClientAccount account, TimeProvider time)
{
    private const long Never = long.MaxValue;

    private readonly Lock _lock = new(); // guards the fields below; no other lock of this folder is taken under it
    private long _beganAt = Never;
    private long? _waitingSince;
    private long _endedWaits; // their total duration, in the unit of timestamps
    private ITimer? _deadline;

    /// <summary>The timestamp of the first wait; <see cref="long.MaxValue"/> if the transfer has not waited.</summary>
    internal long BeganAt => Volatile.Read(ref _beganAt);

    /// <summary>
    /// Begins to wait for the client, or continues the current wait. With <paramref name="hasDeadline"/>, the
    /// connection is closed if this one wait takes <see cref="ClientAccount.MaxStall"/>.
    /// </summary>
    public void BeginWait(bool hasDeadline = true)
    {
        lock (_lock)
        {
            _waitingSince ??= time.GetTimestamp();
            _beganAt = Math.Min(_beganAt, _waitingSince.Value);
            if (hasDeadline)
            {
                _deadline ??= time.CreateTimer(OnDeadline, account, ClientAccount.MaxStall, Timeout.InfiniteTimeSpan);
            }
        }
    }

    /// <summary>Ends the current wait, if there is one.</summary>
    public void EndWait()
    {
        if (BeganAt == Never)
        {
            return;
        }

        lock (_lock)
        {
            _endedWaits = SumWaits(time.GetTimestamp());
            _waitingSince = null;
            _deadline?.Dispose();
            _deadline = null;
        }
    }

    /// <summary>Ends the transfer and its current wait, because the request or reply is complete.</summary>
    public void End()
    {
        if (BeganAt == Never)
        {
            return;
        }

        lock (_lock)
        {
            EndWait();
            _endedWaits = 0;
            _beganAt = Never;
        }
    }

    /// <summary>Returns the sum of all waits since <see cref="End"/>, in the unit of timestamps.</summary>
    internal long SumWaits(long now)
    {
        lock (_lock)
        {
            return _waitingSince is { } since ? _endedWaits + now - since : _endedWaits;
        }
    }

    private static void OnDeadline(object? account) =>
        ((ClientAccount)account!).Close($"it has made no progress for {ClientAccount.MaxStall.TotalSeconds} s");
}
