using Diststore.Core.Concurrency;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>
/// A who-has query in progress, with its responses. A <em>holder</em> is a node that has responded that it has the key.
/// Node scheduler only.
/// </summary>
internal sealed class WhoHasQuery(ulong id, string key, bool isForLocalOnly, long sentAt, Action? onEnded = null)
    : IDisposable
{
    private const int MaxHolders = 8; // further responses are ignored

    private readonly Queue<string> _holders = new();
    private readonly HashSet<string> _nodesLackingLocalKey = [];
    private readonly AsyncCondition _responded = new();
    private long _sentAt = sentAt;

    public ulong Id => id;

    public string Key => key;

    /// <summary>True if the query is for a local-only entry, and not for a replicated one.</summary>
    public bool IsForLocalOnly => isForLocalOnly;

    /// <summary>
    /// True if a master has responded that it does not have the key. The reader then asks the primary.
    /// </summary>
    public bool MasterHasNone { get; private set; }

    /// <summary>True if there was any response.</summary>
    public bool IsAnswered { get; private set; }

    /// <summary>True if the query was sent again, to every node instead of a sample.</summary>
    public bool AsksEveryNode { get; private set; }

    /// <summary>
    /// Records that the query was sent again, to every node, at the timestamp <paramref name="at"/>. Restarts the
    /// timeout, and resets <see cref="MasterHasNone"/> so that the reader waits for further holders.
    /// </summary>
    public void OnResent(long at)
    {
        _sentAt = at;
        AsksEveryNode = true;
        MasterHasNone = false;
    }

    /// <summary>
    /// Records a response of <paramref name="node"/>, and wakes the reader. Ignores responses beyond the limits.
    /// </summary>
    public void OnResponse(string node, DatagramType type)
    {
        switch (type)
        {
            case DatagramType.Have or DatagramType.HaveLocal when _holders.Count < MaxHolders:
                _holders.Enqueue(node);
                break;
            case DatagramType.LacksLocalKey:
                _nodesLackingLocalKey.Add(node);
                break;
            case DatagramType.None:
                MasterHasNone = true;
                break;
            default:
                return;
        }

        IsAnswered = true;
        _responded.NotifyAll();
    }

    public bool TryDequeueHolder(out string node) => _holders.TryDequeue(out node!);

    /// <summary>Returns whether a node has responded that it does not have the key as a local-only entry.</summary>
    public bool LacksLocalKey(string node) => _nodesLackingLocalKey.Contains(node);

    /// <summary>Waits for a response. Returns false if the query was last sent longer ago than the timeout.</summary>
    public Task<bool> WaitAsync(TimeSpan timeout, TimeProvider time, CancellationToken cancellationToken) =>
        _responded.WaitAsync(timeout - time.GetElapsedTime(_sentAt), time, cancellationToken);

    /// <summary>Ends the query. Later responses are dropped.</summary>
    public void Dispose() => onEnded?.Invoke();
}
