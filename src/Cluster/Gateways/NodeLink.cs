using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Gateways;

/// <summary>The states of a <see cref="NodeLink{TNode}"/>. A gateway prefers the link with the lowest one.</summary>
internal enum LinkState
{
    /// <summary>The node is ready, and reaches the primary.</summary>
    Healthy = 0,

    /// <summary>A call has just failed, or the gateway is about to close the link.</summary>
    Ejected = 1,

    /// <summary>The node is ready, but does not reach the primary.</summary>
    WithoutPrimary = 2,

    /// <summary>The node has started, but is not ready now. Operators still need it, to force an election.</summary>
    NotReady = 3,

    /// <summary>Nothing has arrived for <see cref="GatewayTimeouts.Silence"/>.</summary>
    Silent = 4,

    /// <summary>The link is not yet connected or is closed, or the node is starting. It gets no call.</summary>
    Unusable = 5,
}

/// <summary>The outcome of a gateway's call.</summary>
internal enum CallOutcome
{
    /// <summary>The gateway has no connection. Nothing was done.</summary>
    NotSent = 0,

    /// <summary>The node has replied.</summary>
    Replied = 1,

    /// <summary>The node is stopping, or does not exist. Nothing was done.</summary>
    NoSuchNode = 2,

    /// <summary>The call was sent, and may have been done.</summary>
    NoReply = 3,
}

/// <summary>The result of a gateway's call. <paramref name="Reply"/> is set only if the node has replied.</summary>
internal readonly record struct CallResult<T>(CallOutcome Outcome, T? Reply = default, string? Error = null)
{
    public bool HasReply => Outcome == CallOutcome.Replied;
}

/// <summary>
/// A gateway's <em>link</em> to one endpoint: a connection, its calls, and the node's last reply to a poll. A link ends
/// with its connection, so it belongs to one incarnation of a node. Thread-safe.
/// </summary>
[SuppressMessage("Reliability", "CA1001", Justification = "A source without a timer needs no disposal.")]
internal sealed class NodeLink<TNode>(string endpoint, TimeProvider time)
    where TNode : class
{
    private readonly CancellationTokenSource _closed = new();
    private readonly Lock _lock = new();
    private CancellationTokenSource _repeatableCalls = new(); // guarded by _lock
    private int _calls; // in flight; guarded by _lock
    private volatile bool _isClosed; // written under _lock

    private volatile MemberList? _list;
    private INodeConnection<TNode>? _connection; // set before _list
    private TNode? _node; // set before _list
    private long _ejectedUntil = long.MinValue;

    public string Endpoint => endpoint;

    /// <summary>The last reply to a poll; null before the first one, and after the link has closed.</summary>
    public MemberList? List => _isClosed ? null : _list;

    /// <summary>The node's state in its last reply. A link that was ever usable has one.</summary>
    public ResponderState Responder => _list!.Responder;

    public string Name => Responder.Id.Name;

    public CancellationToken Closed => _closed.Token;

    public TimeSpan TimeSinceReply => time.GetElapsedTime(_connection!.ReceivedAt);

    /// <summary>When the pool found that the node wrongly takes itself for the primary. Pool's loop only.</summary>
    public long? DeposedAt { get; set; }

    public LinkState State => StateAt(time.GetTimestamp());

    public override string ToString() => _list is null ? endpoint : $"{Name} at {endpoint}";

    public LinkState StateAt(long now)
    {
        if (List?.Responder is not { HasStarted: true } responder)
        {
            return LinkState.Unusable;
        }

        if (time.GetElapsedTime(_connection!.ReceivedAt, now) >= GatewayTimeouts.Silence)
        {
            return LinkState.Silent;
        }

        if (responder.NotReadyReason is not null)
        {
            return LinkState.NotReady;
        }

        if (responder.Availability.HasLostPrimary)
        {
            return LinkState.WithoutPrimary;
        }

        return now < Volatile.Read(ref _ejectedUntil) ? LinkState.Ejected : LinkState.Healthy;
    }

    public void OnPolled(INodeConnection<TNode> connection, MemberList list)
    {
        _connection = connection;
        _node ??= connection.GetNode(list.Responder.Id.Name);
        _list = list;
    }

    /// <summary>Makes the gateway prefer other links for <see cref="GatewayTimeouts.Ejection"/>.</summary>
    public void Eject()
    {
        long duration = (long)(GatewayTimeouts.Ejection.TotalSeconds * time.TimestampFrequency);
        Volatile.Write(ref _ejectedUntil, time.GetTimestamp() + duration);
    }

    /// <summary>Calls a node. The call ends at its timeout, or when the link closes.</summary>
    /// <param name="call">Makes the call.</param>
    /// <param name="timeout">The longest wait for the reply.</param>
    /// <param name="isRepeatable">True if <see cref="EndRepeatableCalls"/> also ends the call.</param>
    /// <param name="name">The name of the called node; null for the node of this link.</param>
    /// <exception cref="OperatorRefusedException">The node refuses the operator's access token.</exception>
    public async ValueTask<CallResult<T>> CallAsync<T>(
        Func<TNode, Task<T>> call,
        TimeSpan timeout,
        bool isRepeatable = false,
        string? name = null
    )
    {
        CancellationToken ended;
        lock (_lock)
        {
            if (_isClosed)
            {
                return new CallResult<T>(CallOutcome.NotSent);
            }

            _calls++;
            ended = isRepeatable ? _repeatableCalls.Token : Closed;
        }

        try
        {
            TNode node = name is null ? _node! : _connection!.GetNode(name);
            T reply = await call(node).WaitAsync(timeout, time, ended);
            return new CallResult<T>(CallOutcome.Replied, reply);
        }
        catch (Exception exception) when (exception is not OperatorRefusedException)
        {
            CallOutcome outcome = exception is NodeNotFoundException ? CallOutcome.NoSuchNode : CallOutcome.NoReply;
            return new CallResult<T>(outcome, Error: ExceptionText.ReasonOf(exception));
        }
        finally
        {
            lock (_lock)
            {
                _calls--;
            }
        }
    }

    /// <summary>Ends the calls in flight that their callers can repeat at another node.</summary>
    public void EndRepeatableCalls()
    {
        CancellationTokenSource calls;
        lock (_lock)
        {
            calls = _repeatableCalls;
            _repeatableCalls = new CancellationTokenSource();
        }

        calls.Cancel();
    }

    /// <summary>Closes the link if no call is in flight. Otherwise ejects it, so that its calls run out.</summary>
    public void Drain()
    {
        Eject();
        lock (_lock)
        {
            if (_calls > 0)
            {
                return;
            }

            _isClosed = true;
        }

        Close();
    }

    /// <summary>Closes the link, and ends its calls.</summary>
    public void Close()
    {
        lock (_lock)
        {
            _isClosed = true;
        }

        EndRepeatableCalls();
        _closed.Cancel();
    }
}
