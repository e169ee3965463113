using Diststore.Core.Model.Entries;

namespace Diststore.Server.Http.Changes;

/// <summary>
/// Represents one stream of changes in the <see cref="ChangePageCache"/>. The lock of that cache guards the mutable
/// members, unless their comments say otherwise.
/// </summary>
internal sealed class ChangeWatcher
{
    private readonly CancellationTokenSource _ended;

    /// <summary>Creates a watcher. Cancelling <paramref name="ended"/> ends its stream.</summary>
    public ChangeWatcher(CancellationTokenSource ended, ChangeFilter filter = default)
    {
        _ended = ended;
        Filter = filter;
        HolderListNode = new LinkedListNode<ChangeWatcher>(this);
    }

    /// <summary>Selects the changes that the stream sends.</summary>
    public ChangeFilter Filter { get; }

    /// <summary>
    /// True if the stream's last read reached the end of the log. Used only by the stream, without the lock.
    /// </summary>
    public bool HasReachedEndOfLog { get; set; }

    /// <summary>The entry of this watcher in the cache's linked list of holders.</summary>
    public LinkedListNode<ChangeWatcher> HolderListNode { get; }

    /// <summary>The page that the stream holds.</summary>
    public FeedPage? Page { get; set; }

    /// <summary>The timestamp at which the stream received <see cref="Page"/>.</summary>
    public long HeldSince { get; set; }

    /// <summary>True if the stream was ended to free memory for others. Can be read without the lock.</summary>
    public bool IsEvicted { get; private set; }

    /// <summary>Ends the stream, so that it releases its page.</summary>
    public void Evict()
    {
        IsEvicted = true;

        // Cancels on another thread, so that no callback runs under the cache's lock. _ended cannot be disposed of yet:
        // ChangeRoutes.WatchAsync first releases the watcher's page, and so has to wait for the cache's lock, which the
        // caller of Evict holds.
        _ = _ended.CancelAsync();
    }
}
