using Diststore.Core.Replication.Primary;

namespace Diststore.Core.Nodes.Discovery;

/// <summary>A who-has query in progress, with its responses. Node scheduler only.</summary>
internal sealed class WhoHasQuery(ulong id, string key, bool includesLocalOnly, long sentAt)
{
    private const int MaxHolders = 8; // further responses are ignored

    private readonly Queue<string> _holders = new();
    private readonly List<string> _localHolders = [];
    private readonly HashSet<string> _withoutLocal = new(StringComparer.Ordinal);
    private TaskCompletionSource? _changed;
    private long _sentAt = sentAt;

    public ulong Id => id;

    public string Key => key;

    /// <summary>True if the query includes local-only entries.</summary>
    public bool IncludesLocalOnly => includesLocalOnly;

    /// <summary>
    /// True if a master has responded that it does not have the key. The reader then asks the primary.
    /// </summary>
    public bool MasterHasNone { get; private set; }

    /// <summary>True if there was any response.</summary>
    public bool IsAnswered { get; private set; }

    /// <summary>True if the query was sent again, to all holders instead of a sample.</summary>
    public bool AsksEveryNode { get; private set; }

    /// <summary>The nodes that have the key as a local-only entry.</summary>
    public IReadOnlyList<string> LocalHolders => _localHolders;

    /// <summary>Restarts the timeout after the query was sent again.</summary>
    public void OnResent(long at)
    {
        _sentAt = at;
        AsksEveryNode = true;
        MasterHasNone = false;
    }

    public void AddHolder(string node)
    {
        if (_holders.Count < MaxHolders)
        {
            _holders.Enqueue(node);
            NotifyChanged();
        }
    }

    public void AddLocalHolder(string node)
    {
        if (_localHolders.Count < MaxHolders && !_localHolders.Contains(node))
        {
            _localHolders.Add(node);
            NotifyChanged();
        }
    }

    public void AddNoneLocal(string node)
    {
        // The primary never lists more nodes with local-only entries than this. LocalSearch calls any further node.
        if (_withoutLocal.Count < LocalEntriesDirectory.MaxNamed && _withoutLocal.Add(node))
        {
            NotifyChanged();
        }
    }

    public void OnMasterHasNone()
    {
        MasterHasNone = true;
        NotifyChanged();
    }

    public bool TryDequeueHolder(out string node) => _holders.TryDequeue(out node!);

    /// <summary>Returns whether a node has responded that it does not have the key as a local-only entry.</summary>
    public bool HasNoneLocal(string node) => _withoutLocal.Contains(node);

    /// <summary>Waits for a response. Returns false if the query was last sent longer ago than the timeout.</summary>
    public async Task<bool> WaitAsync(TimeSpan timeout, TimeProvider time, CancellationToken cancellationToken)
    {
        TimeSpan remaining = timeout - time.GetElapsedTime(_sentAt);
        if (remaining <= TimeSpan.Zero)
        {
            return false;
        }

        _changed ??= new TaskCompletionSource();
        try
        {
            await _changed.Task.WaitAsync(remaining, time, cancellationToken);
            return true;
        }
        catch (TimeoutException)
        {
            return false;
        }
    }

    private void NotifyChanged()
    {
        IsAnswered = true;
        TaskCompletionSource? changed = _changed;
        _changed = null;
        changed?.SetResult();
    }
}
