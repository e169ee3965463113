namespace Diststore.Server.Limits;

/// <summary>
/// Counts the memory that this process holds for one connection, and the time for which it waits for the client. Bytes
/// beyond <see cref="FreeBytes"/> come from the <see cref="MemoryBudget"/>. Thread-safe.
/// </summary>
public sealed class ClientAccount
{
    /// <summary>
    /// The bytes that a connection can hold outside the budget. They need no lock that connections share.
    /// </summary>
    public const int FreeBytes = 32 * 1024;

    /// <summary>The time without progress after which an unfinished request or reply closes its connection.</summary>
    public static readonly TimeSpan MaxStall = TimeSpan.FromSeconds(60);

    /// <summary>
    /// A client is <i>stalled</i> if the waits of one transfer add up to this time. At the limit of memory or
    /// connections, it can then be disconnected.
    /// </summary>
    internal static readonly TimeSpan StallThreshold = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new(); // taken before the lock of the budget
    private readonly Action<string> _close;
    private long _heldBytes; // written under _lock

    /// <summary>Creates an account. <paramref name="close"/> gets a reason, and closes the connection.</summary>
    internal ClientAccount(MemoryBudget budget, Action<string> close)
    {
        Budget = budget;
        _close = close;
        Receiving = new Transfer(this, budget.Time);
        Sending = new Transfer(this, budget.Time);
    }

    /// <summary>The budget of all accounts.</summary>
    public MemoryBudget Budget { get; }

    /// <summary>The request that is arriving.</summary>
    public Transfer Receiving { get; }

    /// <summary>The reply that is leaving.</summary>
    public Transfer Sending { get; }

    /// <summary>The bytes that the connection holds, including its <see cref="FreeBytes"/>.</summary>
    public long HeldBytes => Volatile.Read(ref _heldBytes);

    /// <summary>True if the budget no longer counts this account. Written under the lock of the budget.</summary>
    public bool HasEnded { get; internal set; }

    /// <summary>The earlier <see cref="Transfer.BeganAt"/> of the two transfers.</summary>
    internal long TransferBeganAt => Math.Min(Receiving.BeganAt, Sending.BeganAt);

    /// <summary>
    /// The current timestamp minus the total wait time of the slower transfer; null unless the client is stalled.
    /// </summary>
    internal long? StalledSince
    {
        get
        {
            long now = Budget.Time.GetTimestamp();
            long since = now - Math.Max(Receiving.SumWaits(now), Sending.SumWaits(now));
            return Budget.Time.GetElapsedTime(since, now) >= StallThreshold ? since : null;
        }
    }

    /// <summary>Adds bytes. Returns false if they do not fit, even after stalled clients are disconnected.</summary>
    public bool TryReserve(long bytes, ReservationMode mode = ReservationMode.CanBeRefused) => TryAdd(bytes, mode);

    /// <summary>Adds bytes that cannot be refused. Other connections are closed until the bytes fit.</summary>
    public void Charge(long bytes) => TryAdd(bytes, ReservationMode.Forced);

    /// <summary>Releases bytes that were reserved or charged.</summary>
    public void Release(long bytes) => TryAdd(-bytes, ReservationMode.Forced);

    /// <summary>Releases all bytes and ends both transfers.</summary>
    public void Reset()
    {
        Release(HeldBytes);
        Receiving.End();
        Sending.End();
    }

    /// <summary>
    /// Returns the memory to the budget now, and closes the connection on another thread. Otherwise the connection's
    /// remaining work would run inside the caller.
    /// </summary>
    public void Close(string reason)
    {
        if (Budget.Remove(this))
        {
            ThreadPool.UnsafeQueueUserWorkItem(_close, reason, preferLocal: false);
        }
    }

    private bool TryAdd(long bytes, ReservationMode mode)
    {
        if (bytes == 0)
        {
            return true;
        }

        lock (_lock)
        {
            long total = _heldBytes + bytes;
            bool needsNoBudget = Math.Max(_heldBytes, total) <= FreeBytes;
            if (!needsNoBudget && !Budget.TryResize(this, Math.Max(0, total - FreeBytes), mode))
            {
                return false;
            }

            _heldBytes = total;
            return true;
        }
    }
}
