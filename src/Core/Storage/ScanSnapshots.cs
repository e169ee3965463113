using Diststore.Core.Model.Stores;

namespace Diststore.Core.Storage;

/// <summary>Keeps snapshots between the pages of scans (<see cref="HeaderScan.Snapshot"/>). Thread-safe.</summary>
/// <typeparam name="T">The store's kind of snapshot.</typeparam>
/// <param name="time">The clock.</param>
/// <param name="release">Frees a snapshot.</param>
internal sealed class ScanSnapshots<T>(TimeProvider time, Action<T> release) : IDisposable
    where T : class
{
    /// <summary>
    /// The maximum number of idle snapshots. At this limit, a new snapshot replaces the snapshot that was idle longest.
    /// </summary>
    public const int MaxCount = 32;

    /// <summary>The time for which a snapshot waits for the next page.</summary>
    public static readonly TimeSpan MaxIdle = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly List<IdleSnapshot> _idle = []; // the oldest first; guarded by `_lock`

    /// <summary>
    /// Reads a page from the snapshot with this id, or from a new snapshot if none has the id. Keeps the snapshot if
    /// more pages follow, and <paramref name="mayKeep"/> is true.
    /// </summary>
    public HeaderPage Read(Guid id, Func<T> create, Func<T, HeaderPage> read, bool mayKeep = true)
    {
        T snapshot = Take(id) ?? create();
        HeaderPage? page = null;
        try
        {
            page = read(snapshot);
            return page;
        }
        finally
        {
            // Next is null if the read has failed, or this was the last page.
            if (page?.Next is null || !mayKeep)
            {
                release(snapshot);
            }
            else
            {
                Keep(id, snapshot);
            }
        }
    }

    /// <summary>Frees all snapshots. No read may be in progress.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            while (_idle.Count > 0)
            {
                Drop(_idle[0].Id);
            }
        }
    }

    private T? Take(Guid id)
    {
        lock (_lock)
        {
            IdleSnapshot? idle = _idle.Find(candidate => candidate.Id == id);
            if (idle is null)
            {
                return null;
            }

            _idle.Remove(idle);
            idle.Timer.Dispose();
            return idle.Snapshot;
        }
    }

    private void Keep(Guid id, T snapshot)
    {
        lock (_lock)
        {
            if (_idle.Count == MaxCount)
            {
                Drop(_idle[0].Id);
            }

            ITimer timer = time.CreateTimer(_ => Drop(id), state: null, MaxIdle, Timeout.InfiniteTimeSpan);
            _idle.Add(new IdleSnapshot(id, snapshot, timer));
        }
    }

    // Frees the snapshot under the lock. Otherwise a timer could free a snapshot after the store has closed.
    private void Drop(Guid id)
    {
        lock (_lock)
        {
            T? snapshot = Take(id);
            if (snapshot is not null)
            {
                release(snapshot);
            }
        }
    }

    private sealed record IdleSnapshot(Guid Id, T Snapshot, ITimer Timer);
}
