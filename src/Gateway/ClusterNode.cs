using System.Diagnostics.CodeAnalysis;
using Diststore.Contracts;
using Diststore.Core.Model.Protocol;

namespace Diststore.Gateway;

/// <summary>
/// One incarnation of a node that the gateway can call. A call to a dead silo, or one that was routed through it, never
/// gets a reply. So callers also wait for <see cref="Ended"/>. Thread-safe.
/// </summary>
[SuppressMessage(
    "Reliability",
    "CA1001",
    Justification = "A source without a timer and a wait handle needs no disposal."
)]
internal sealed class ClusterNode(string name, string incarnation, INodeGrain grain)
{
    /// <summary>The limit of lost connections by which calls are grouped. Older calls end at their timeout.</summary>
    public const int MaxConnectionGenerations = 8;

    private readonly Lock _lock = new();
    private readonly Queue<CancellationTokenSource> _earlier = new(); // guarded by _lock
    private CancellationTokenSource _now = new(); // written under _lock

    private long _ejectedUntil; // a timestamp of NodePool's TimeProvider
    private volatile bool _isLeaving;
    private volatile bool _awaitsProbe;
    private volatile object? _invalidationSource; // a Guid is too large to be read at once

    public string Name { get; } = name;

    /// <summary>The id of this start of the node.</summary>
    public string Incarnation { get; } = incarnation;

    public INodeGrain Grain { get; } = grain;

    /// <summary>Whether the node is stopping. It completes the requests in flight and refuses new ones.</summary>
    public bool IsLeaving
    {
        get => _isLeaving;
        set => _isLeaving = value;
    }

    /// <summary>Whether the node stays ejected until it replies to a probe.</summary>
    public bool AwaitsProbe
    {
        get => _awaitsProbe;
        set => _awaitsProbe = value;
    }

    /// <summary>The node's id in <see cref="InvalidationNumber"/>, once it has answered a poll of a client.</summary>
    public Guid? InvalidationSource
    {
        get => (Guid?)_invalidationSource;
        set => _invalidationSource = value;
    }

    /// <summary>The timestamp until which the node is ejected.</summary>
    public long EjectedUntil => Volatile.Read(ref _ejectedUntil);

    /// <summary>For a call that starts now: cancelled when a reply is no longer possible.</summary>
    public CancellationToken Ended => Volatile.Read(ref _now).Token;

    /// <summary>Ejects the node until the timestamp, or longer if it is already ejected.</summary>
    public void EjectUntil(long timestamp)
    {
        long before;
        do
        {
            before = EjectedUntil;
        } while (timestamp > before && Interlocked.CompareExchange(ref _ejectedUntil, timestamp, before) != before);
    }

    /// <summary>Returns whether the node is ejected at the timestamp.</summary>
    public bool IsEjected(long timestamp) => AwaitsProbe || timestamp < EjectedUntil;

    /// <summary>Handles the loss of a connection. Earlier calls may have been routed through that silo.</summary>
    public void OnConnectionLost()
    {
        lock (_lock)
        {
            if (_now.IsCancellationRequested)
            {
                return;
            }

            if (_earlier.Count == MaxConnectionGenerations)
            {
                _earlier.Dequeue();
            }

            _earlier.Enqueue(_now);
            Volatile.Write(ref _now, new CancellationTokenSource());
        }
    }

    /// <summary>Ends the calls from before the last lost connection. Call it when that silo is dead.</summary>
    public void EndEarlier()
    {
        lock (_lock)
        {
            while (_earlier.TryDequeue(out CancellationTokenSource? calls))
            {
                // Asynchronous, so that the callers do not continue under this lock.
                _ = calls.CancelAsync();
            }
        }
    }

    /// <summary>Ends all calls, because this incarnation of the node has ended.</summary>
    public void End()
    {
        EndEarlier();
        lock (_lock)
        {
            _ = _now.CancelAsync();
        }
    }
}
