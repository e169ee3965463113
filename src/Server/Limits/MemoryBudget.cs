using Diststore.Core.Concurrency;

namespace Diststore.Server.Limits;

/// <summary>The behaviour of a reservation at the limit.</summary>
public enum ReservationMode
{
    /// <summary>
    /// For a caller that can pause its transfer and try again. The limit is three quarters of the budget. Otherwise
    /// watchers, subscribers or long pipelines would get the requests of other clients refused.
    /// </summary>
    CanPause = 0,

    /// <summary>Stalled clients are disconnected. If that is not enough, the reservation is refused.</summary>
    CanBeRefused = 1,

    /// <summary>The reservation is always counted, and any other client can be disconnected for it.</summary>
    Forced = 2,
}

/// <summary>
/// Limits the memory that all <see cref="ClientAccount"/>s hold together (<c>Limits:MaxClientMemory</c>), like
/// <c>maxmemory-clients</c> of Redis. Thread-safe.
/// </summary>
public sealed class MemoryBudget(long maxBytes, TimeProvider time)
{
    /// <summary>A waiting request disconnects no client during this time, because slow ones may still finish.</summary>
    internal static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);

    /// <summary>The first waiting request looks this often whether it fits.</summary>
    internal static readonly TimeSpan RoomCheckPeriod = TimeSpan.FromMilliseconds(20);

    private readonly ConcurrencyLimiter _waiting = new(
        limit: 1,
        maxWaiting: int.MaxValue,
        ClientAccount.MaxStall,
        time,
        TaskCreationOptions.RunContinuationsAsynchronously
    );
    private readonly Lock _lock = new();
    private readonly Dictionary<ClientAccount, long> _reservations = []; // bytes, above zero; guarded by _lock
    private long _reservedBytes; // their sum; written under _lock

    internal long MaxBytes => maxBytes;

    /// <summary>The clock.</summary>
    public TimeProvider Time => time;

    /// <summary>The bytes of all accounts, beyond the <see cref="ClientAccount.FreeBytes"/> of each.</summary>
    internal long ReservedBytes => Volatile.Read(ref _reservedBytes);

    /// <summary>
    /// Decides how a request may go on to arrive. Returns null if it may reserve its memory piece by piece, which keeps
    /// a slow client from holding much. Otherwise waits in line, and reserves its remaining bytes at once. The task
    /// returns false if they have not fitted within <see cref="ClientAccount.MaxStall"/>.
    /// </summary>
    /// <remarks>
    /// The waiting requests hold at most a third of the budget, and each asks for at most another third. So they cannot
    /// block each other. The last eighth stays free for replies.
    /// </remarks>
    public Task<bool>? ReserveRestIfScarce(ClientAccount account, long bytes)
    {
        long began = time.GetTimestamp();
        bytes = Math.Min(bytes, maxBytes / 3);
        return ReservedBytes > maxBytes / 3 ? _waiting.RunAsync(ReserveAsync, static () => false) : null;

        async Task<bool> ReserveAsync()
        {
            while (time.GetElapsedTime(began) < ClientAccount.MaxStall && !account.HasEnded)
            {
                if (MakeRoom() && account.TryReserve(bytes))
                {
                    return true;
                }

                await Task.Delay(RoomCheckPeriod, time);
            }

            return false;
        }

        bool MakeRoom()
        {
            long limit = (maxBytes / 8 * 7) - bytes;
            lock (_lock)
            {
                bool isPatient = time.GetElapsedTime(began) < Patience;
                return isPatient ? _reservedBytes <= limit : TryShrinkTo(limit, account, isForced: false);
            }
        }
    }

    /// <summary>Sets the reservation of an account. Returns false if it is refused, or the account has ended.</summary>
    internal bool TryResize(ClientAccount account, long bytes, ReservationMode mode)
    {
        lock (_lock)
        {
            if (account.HasEnded)
            {
                return false;
            }

            // An unused budget grants any size. Otherwise a small budget could refuse a large reply forever.
            long added = bytes - _reservations.GetValueOrDefault(account);
            if (added > 0 && _reservedBytes > 0)
            {
                bool isForced = mode == ReservationMode.Forced;
                if (!isForced && bytes > maxBytes / 2)
                {
                    return false;
                }

                long limit = mode == ReservationMode.CanPause ? maxBytes / 4 * 3 : maxBytes;
                bool fits = TryShrinkTo(limit - added, account, isForced);
                if (!fits && !isForced)
                {
                    return false;
                }
            }

            _reservedBytes += added;
            _reservations[account] = bytes;
            if (bytes == 0)
            {
                _reservations.Remove(account);
            }

            return true;
        }
    }

    /// <summary>Ends an account and releases its reservation. Returns false if it has ended before.</summary>
    internal bool Remove(ClientAccount account)
    {
        lock (_lock)
        {
            bool wasOpen = TryResize(account, bytes: 0, ReservationMode.Forced);
            account.HasEnded = true;
            return wasOpen;
        }
    }

    // Closes other connections until at most the given bytes are reserved. Returns false if more remain.
    private bool TryShrinkTo(long bytes, ClientAccount account, bool isForced)
    {
        if (_reservedBytes > bytes)
        {
            foreach (ClientAccount other in ListClosable(account, isForced))
            {
                other.Close("other clients need its memory, see Limits:MaxClientMemory");
                if (_reservedBytes <= bytes)
                {
                    break;
                }
            }
        }

        return _reservedBytes <= bytes;
    }

    // Returns the accounts that may be closed in favour of the given one, in the order of closing.
    private ClientAccount[] ListClosable(ClientAccount account, bool isForced)
    {
        if (isForced)
        {
            return
            [
                .. _reservations.Keys.Where(other => other != account).OrderBy(static other => other.TransferBeganAt),
            ];
        }

        // A stalled client gets memory only from clients that have stalled for longer.
        return
        [
            .. _reservations
                .Keys.Where(static other => other.StalledSince is not null)
                .OrderBy(static other => other.StalledSince)
                .TakeWhile(other => other != account),
        ];
    }
}
