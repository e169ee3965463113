using Diststore.RedisApi.Sessions;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Workloads;

/// <summary>The Redis port of one process. Its sessions and its polls pause and die with that process.</summary>
internal sealed class SimRedisPort(SimNode node, RedisServices services)
{
    public SimNode Node => node;

    public SimScheduler Scheduler { get; } = node.Scheduler;

    public RedisServices RedisServices => services;

    /// <summary>The virtual time at which the last slow command of this process has ended, with its ack.</summary>
    public long SlowUntil { get; set; }
}

/// <summary>A command on a <see cref="SimConnection"/>, and its outcome.</summary>
internal sealed class SimRequest(string command)
{
    public RespRequest Request { get; } = SimRedisClients.RequestOf(command);

    /// <summary>Has the lines of the reply, or null if the connection has ended first.</summary>
    public TaskCompletionSource<string[]?> Reply { get; } = new();

    /// <summary>
    /// The virtual times from the start of the last attempt until its pop was acked or requeued. Null if the process
    /// has died or was slow meanwhile, so that the unacked pop may have stayed.
    /// </summary>
    public (long From, long Until)? Resolved { get; set; }

    public override string ToString() => command;
}

/// <summary>
/// Both ends of a TCP connection, for one command at a time. The session runs on the scheduler of its node. A reply
/// under way is lost if the node dies or the client leaves. Otherwise the client's machine acknowledges it.
/// </summary>
/// <param name="pump">The simulation.</param>
/// <param name="port">The process.</param>
/// <param name="onPopped">Called when a reply with elements is written, before it is sent.</param>
internal sealed class SimConnection(Pump pump, SimRedisPort port, Action<SimConnection> onPopped)
    : SimClient(port.RedisServices)
{
    private const int MaxLatencyMicroseconds = 3000;

    // A pipeline that fails takes longer than this.
    private static readonly TimeSpan SlowTime = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan KeepAlivePeriod = TimeSpan.FromMilliseconds(200);

    // All bytes take the same time, so they stay in order.
    private readonly TimeSpan _latency = TimeSpan.FromMicroseconds(pump.Random.Next(MaxLatencyMicroseconds));
    private SimRequest? _request;
    private TaskCompletionSource<bool>? _acknowledgement; // of the reply that is not sent yet
    private long _attemptBegan;

    public SimNode Node => port.Node;

    /// <summary>True if the client has left, or has noticed the end of the connection.</summary>
    public bool IsClosed { get; private set; }

    public Task<string[]?> SendAsync(SimRequest request)
    {
        _request = request;
        pump.Schedule(_latency, () => port.Scheduler.Post(() => ExecuteAsync(request)));
        KeepAlive(request);
        return request.Reply.Task;
    }

    /// <summary>Closes the client's end. The node learns that later.</summary>
    public void Close()
    {
        IsClosed = true;
        _request?.Reply.TrySetResult(result: null);
        pump.Schedule(_latency, () => port.Scheduler.Post(Gone.Cancel));
    }

    public override async Task<bool> WaitAsync(Task task)
    {
        // Task.WhenAny would use the thread pool here.
        var ended = new TaskCompletionSource();
        using CancellationTokenRegistration onDisconnected = Gone.Token.Register(() => ended.TrySetResult());
        _ = task.ContinueWith(_ => ended.TrySetResult(), port.Scheduler);
        await ended.Task;
        _attemptBegan = pump.Now;
        return !Gone.Token.IsCancellationRequested;
    }

    public override Task<bool> ConfirmPopAsync(byte[] reply)
    {
        pump.Schedule(TimeSpan.Zero, () => onPopped(this));
        _acknowledgement = new TaskCompletionSource<bool>();
        return _acknowledgement.Task;
    }

    private void KeepAlive(SimRequest request)
    {
        if (port.Scheduler.IsDead)
        {
            Close();
        }
        else if (!request.Reply.Task.IsCompleted)
        {
            pump.Schedule(KeepAlivePeriod, () => KeepAlive(request));
        }
    }

    private async Task ExecuteAsync(SimRequest request)
    {
        _attemptBegan = pump.Now;
        byte[] reply = await DispatchAsync(request.Request);
        TaskCompletionSource<bool>? acknowledgement = _acknowledgement;
        _acknowledgement = null;
        pump.Schedule(_latency, () => ReceiveAtClient(request, reply, acknowledgement));

        long began = _attemptBegan;
        await Session.LastPopAck;
        if (pump.Now - began > SlowTime.Ticks)
        {
            port.SlowUntil = pump.Now;
        }

        // A slow pipeline delays the waiting acks of other connections too.
        request.Resolved = port.SlowUntil < began ? (began, pump.Now) : null;
    }

    private void ReceiveAtClient(SimRequest request, byte[] reply, TaskCompletionSource<bool>? acknowledgement)
    {
        // A session that writes no reply has ended the connection.
        if (port.Scheduler.IsDead || reply.Length == 0)
        {
            Close();
        }

        bool hasArrived = !IsClosed;
        if (hasArrived)
        {
            request.Reply.SetResult(SimRedisClients.LinesOf(reply));
        }

        if (acknowledgement is not null)
        {
            pump.Schedule(_latency, () => port.Scheduler.Post(() => acknowledgement.SetResult(hasArrived)));
        }
    }
}
