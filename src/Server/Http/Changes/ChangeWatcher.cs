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

    /// <summary>Whether the last read scanned the whole log. Used only by the stream, without the lock.</summary>
    public bool HasSeenAll { get; set; }

    /// <summary>The node in the cache's list of holders.</summary>
    public LinkedListNode<ChangeWatcher> Node { get; }

    /// <summary>The page that the stream holds.</summary>
    public FeedPage? Page { get; set; }

    /// <summary>The timestamp at which the stream received <see cref="Page"/>.</summary>
    public long HeldSince { get; set; }

    /// <summary>Whether the stream was ended to free memory for others. Any thread can read it.</summary>
    public bool IsEvicted { get; private set; }

    public void Evict()
    {
        IsEvicted = true;

        // Asynchronous, so that no callback runs under the lock. The stream releases its page before it disposes the
        // source, so the source is not disposed here.
        _ = _ended.CancelAsync();
    }
}
