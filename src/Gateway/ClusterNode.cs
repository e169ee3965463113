using System.Diagnostics.CodeAnalysis;
using Diststore.Contracts;
using Diststore.Core.Model.Protocol;

namespace Diststore.Gateway;

/// <summary>
/// One incarnation of a node that the gateway can call. Orleans may route a call through any silo. If that silo or the
/// node dies, the call never gets a reply. So callers also wait for <see cref="Ended"/>. A node that fails is
/// <em>ejected</em>: the gateway avoids it for a while, see <see cref="NodePool"/>. Thread-safe.
/// </summary>
[SuppressMessage(
    "Reliability",
    "CA1001",
    Justification = "A source without a timer and a wait handle needs no disposal."
)]
internal sealed class ClusterNode(string name, string incarnation, INodeGrain grain)
{
    /// <summary>
    /// The calls that start between two losses of a connection to a silo are one <em>generation</em>, and share one
    /// cancellation token. This constant limits how many earlier generations <see cref="EndEarlierCalls"/> can still
    /// cancel. The calls of even older generations end only at their timeout.
    /// </summary>
    public const int MaxConnectionGenerations = 8;

    private readonly Lock _lock = new();
    private readonly Queue<CancellationTokenSource> _earlierGenerations = new(); // guarded by _lock
    private CancellationTokenSource _currentGeneration = new(); // written under _lock

    private long _ejectedUntil; // a timestamp of NodePool's TimeProvider; written under _lock
    private volatile bool _isLeaving;
    private volatile bool _awaitsProbe;
    private volatile object? _invalidationSource; // boxed, because a Guid cannot be read atomically

    public string Name { get; } = name;

    /// <summary>The id of this start of the node.</summary>
    public string Incarnation { get; } = incarnation;

    public INodeGrain Grain { get; } = grain;

    /// <summary>True if the node is known to require access tokens. Guarded by the pool's lock.</summary>
    public bool RequiresToken { get; set; }

    /// <summary>
    /// True if the node is stopping. Such a node completes the requests in flight and refuses new ones.
    /// </summary>
    public bool IsLeaving
    {
        get => _isLeaving;
        set => _isLeaving = value;
    }

    /// <summary>
    /// True if the node stays ejected until it replies to a probe, a test call of <see cref="MembershipWatcher"/>.
    /// </summary>
    public bool AwaitsProbe
    {
        get => _awaitsProbe;
        set => _awaitsProbe = value;
    }

    /// <summary>
    /// The incarnation id with which this node numbers its invalidations (see <see cref="InvalidationNumber"/>); null
    /// until the node has answered a client's poll. A client's next poll carries this id, so
    /// <see cref="ClusterDiststore.GetInvalidationsAsync"/> can send that poll to the same node.
    /// </summary>
    public Guid? InvalidationSource
    {
        get => (Guid?)_invalidationSource;
        set => _invalidationSource = value;
    }

    /// <summary>The timestamp until which the node is ejected.</summary>
    public long EjectedUntil => Volatile.Read(ref _ejectedUntil);

    /// <summary>
    /// The cancellation token for a call that starts now. The token is cancelled when a reply is no longer possible.
    /// </summary>
    public CancellationToken Ended => Volatile.Read(ref _currentGeneration).Token;

    /// <summary>Ejects the node until the timestamp, unless the node is already ejected for longer.</summary>
    public void EjectUntil(long timestamp)
    {
        lock (_lock)
        {
            Volatile.Write(ref _ejectedUntil, Math.Max(_ejectedUntil, timestamp));
        }
    }

    public bool IsEjected(long timestamp) => AwaitsProbe || timestamp < EjectedUntil;

    public bool IsUsable(long timestamp) => !IsLeaving && !IsEjected(timestamp);

    /// <summary>
    /// Begins a new generation of calls, because the gateway has lost its connection to some silo. The earlier calls
    /// may have been routed through that silo.
    /// </summary>
    public void OnConnectionLost()
    {
        lock (_lock)
        {
            if (_currentGeneration.IsCancellationRequested)
            {
                return;
            }

            if (_earlierGenerations.Count == MaxConnectionGenerations)
            {
                _earlierGenerations.Dequeue();
            }

            _earlierGenerations.Enqueue(_currentGeneration);
            Volatile.Write(ref _currentGeneration, new CancellationTokenSource());
        }
    }

    /// <summary>
    /// Ends the calls that started before the last lost connection. Call this method when a silo has died, because
    /// those calls may have been routed through the dead silo.
    /// </summary>
    public void EndEarlierCalls()
    {
        lock (_lock)
        {
            while (_earlierGenerations.TryDequeue(out CancellationTokenSource? calls))
            {
                // Asynchronous, so that the callers do not continue under this lock.
                _ = calls.CancelAsync();
            }
        }
    }

    /// <summary>Ends all calls, because this incarnation of the node has stopped.</summary>
    public void EndAllCalls()
    {
        EndEarlierCalls();
        lock (_lock)
        {
            _ = _currentGeneration.CancelAsync();
        }
    }
}
