using Diststore.Core.Model.Entries;

namespace Diststore.Server.Http.Changes;

/// <summary>One stream of changes. Guarded by the lock of the <see cref="ChangePageCache"/>.</summary>
internal sealed class ChangeWatcher
{
    private readonly CancellationTokenSource _ended;

    /// <summary>Creates a watcher, whose stream ends with <paramref name="ended"/>.</summary>
    public ChangeWatcher(CancellationTokenSource ended, ChangeFilter filter = default)
    {
        _ended = ended;
        Filter = filter;
        Node = new LinkedListNode<ChangeWatcher>(this);
    }

    /// <summary>The changes that the stream shows.</summary>
    public ChangeFilter Filter { get; }

    /// <summary>True if the last read scanned the whole log. Used only by the stream, without the lock.</summary>
    public bool HasSeenAll { get; set; }

    /// <summary>The entry of this watcher in the cache's linked list of holders.</summary>
    public LinkedListNode<ChangeWatcher> Node { get; }

    /// <summary>The page that the stream holds.</summary>
    public FeedPage? Page { get; set; }

    /// <summary>The timestamp at which the stream received <see cref="Page"/>.</summary>
    public long HeldSince { get; set; }

    /// <summary>True if the stream was ended to free memory for others. Any thread can read it.</summary>
    public bool IsEvicted { get; private set; }

    public void Evict()
    {
        IsEvicted = true;

        // Cancels on another thread, so that no callback runs under the lock. The token source cannot be disposed yet,
        // because the stream releases its page first.
        _ = _ended.CancelAsync();
    }
}
