using System.Diagnostics.CodeAnalysis;
using Diststore.Contracts;
using Diststore.Grains;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Diststore.Hosting;

/// <summary>
/// Keeps a node running in a silo that belongs to an application. If the node fails, its next incarnation starts on the same store, and
/// the silo goes on. Thread-safe.
/// </summary>
[SuppressMessage("Reliability", "CA1001", Justification = "A source without a timer and without a wait handle has nothing to dispose of.")]
internal sealed partial class EmbeddedNode : ILifecycleParticipant<ISiloLifecycle>
{
    private static readonly TimeSpan s_startTimeout = TimeSpan.FromSeconds(10); // then the silo starts without the node
    private static readonly TimeSpan s_waitTimeout = TimeSpan.FromSeconds(5); // of a request, for a node that is starting
    private static readonly TimeSpan s_leaveTimeout = TimeSpan.FromSeconds(15); // if the host does not limit its end

    private readonly IServiceProvider _services;
    private readonly HostedNodeSettings _settings;
    private readonly ILogger _logger;
    private readonly TimeProvider _time;
    private readonly NodeRestarts _restarts;
    private readonly CancellationTokenSource _stopping = new();
    private NodeStore? _store; // survives the node's incarnations
    private Task _running = Task.CompletedTask;
    private volatile NodeRun? _run; // the current incarnation
    private volatile TaskCompletionSource<Node> _ready = NewReady();

    public EmbeddedNode(IServiceProvider services, HostedNodeSettings settings, TimeProvider time, ILogger<EmbeddedNode> logger)
    {
        (_services, _settings, _time, _logger) = (services, settings, time, logger);
        _restarts = new NodeRestarts(Name, time, logger);
    }

    /// <summary>The node's name.</summary>
    public string Name => _settings.Name;

    private string Ended => $"{Name} has ended with its silo; a host ends the services that were added before UseOrleans later";

    /// <summary>The current incarnation, from before it joins until it has ended.</summary>
    public NodeRun? Run => _run;

    /// <summary>The node, if it has joined the cluster.</summary>
    public Node? Ready => _ready.Task is { IsCompletedSuccessfully: true } ready ? ready.Result : null;

    /// <summary>Why the node cannot serve requests now; <see langword="null"/> if it can.</summary>
    public string? NotReadyBecause => Ready is { } node ? node.NotReadyBecause : _restarts.NotRunningReason;

    /// <summary>Returns the node, or <see langword="null"/> if it does not start within a few seconds.</summary>
    public async ValueTask<Node?> WaitAsync(CancellationToken cancellation)
    {
        Node? node = Ready;
        if (node is not null || _stopping.IsCancellationRequested)
        {
            return node;
        }

        try
        {
            return await _ready.Task.WaitAsync(s_waitTimeout, _time, cancellation);
        }
        catch (TimeoutException)
        {
            return null;
        }
    }

    // The node starts when the silo can make calls, and gives its role away while other silos can still call it. It ends after the grains and
    // the streams, which write at their end, and before the silo can make no more calls.
    public void Participate(ISiloLifecycle lifecycle)
    {
        lifecycle.Subscribe(nameof(EmbeddedNode), ServiceLifecycleStage.Active, StartAsync, LeaveAsync);
        lifecycle.Subscribe(nameof(EmbeddedNode), ServiceLifecycleStage.AfterRuntimeGrainServices, static _ => Task.CompletedTask, StopAsync);
    }

    /// <summary>Starts the node. A node that cannot join yet does not delay the silo for long.</summary>
    private async Task StartAsync(CancellationToken cancellation)
    {
        _ = _services.GetRequiredService<IViewStorage>(); // throws if there is none
        NodeHttp.CheckPort(_services.GetRequiredService<IOptions<DiststoreOptions>>().Value);
        _store = NodeStore.Open(_settings, _time, _services.GetRequiredService<ILoggerFactory>());
        _running = Task.Run(() => _restarts.RunAsync(RunOnceAsync, afterFailure: null, _stopping.Token), CancellationToken.None);
        Task joined = _ready.Task;
        if (await Task.WhenAny(joined, _running, Task.Delay(s_startTimeout, _time, cancellation)) != joined)
        {
            LogStillStarting(Name, _restarts.NotRunningReason);
        }
    }

    /// <summary>
    /// Gives the node's role away. If all silos stop, the primary waits until the others have ended, because their grains write through it.
    /// Takes at most half of the time that the host has for its end. The rest is for the grains of this silo.
    /// </summary>
    private async Task LeaveAsync(CancellationToken cancellation)
    {
        var members = _services.GetRequiredService<ClusterMembers>();
        TimeSpan limit = _services.GetRequiredService<IOptions<HostOptions>>().Value.ShutdownTimeout;
        using var half = new CancellationTokenSource(limit == Timeout.InfiniteTimeSpan ? s_leaveTimeout : limit / 2, _time);
        using var end = CancellationTokenSource.CreateLinkedTokenSource(cancellation, half.Token);
        try
        {
            while (Ready is { } node)
            {
                await node.LeaveAsync().WaitAsync(end.Token);
                MemberList now = members.List();
                if (node.Role != NodeRole.Primary || !now.Members.Any(static member => member.IsLeaving))
                {
                    return;
                }

                await members.WaitAsync(now.Version, INodeGrain.MaxMembersWait).WaitAsync(end.Token);
            }
        }
        catch (OperationCanceledException) when (end.IsCancellationRequested)
        {
            // A host that is in a hurry cancels this at once.
            LogLeftTooSoon(Name);
        }
    }

    private async Task StopAsync(CancellationToken cancellation)
    {
        await _stopping.CancelAsync();

        // A host that is in a hurry cancels this. The next start then finds the node's roles where they were.
        await _running.WaitAsync(cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await (_store?.DisposeAsync() ?? ValueTask.CompletedTask);
    }

    /// <summary>Runs one incarnation. Returns why it ended, or <see langword="null"/> if the silo stops.</summary>
    private async Task<Exception?> RunOnceAsync(Exception? lastFailure)
    {
        try
        {
            await _store!.ReopenAsync(lastFailure);
            await using var run = new NodeRun(_services, _settings, _store.Current!);
            _run = run; // other nodes can ask it while it joins
            try
            {
                await run.StartAsync(_stopping.Token);
                _ready.TrySetResult(run.Node);
                _restarts.OnStarted();
                Exception? failure = await run.WaitForFailureAsync(_stopping.Token);
                _restarts.NotRunningReason = failure is null ? Ended : $"{Name} has failed: {failure.GetBaseException().Message}";
                _ready = NewReady();
                return failure;
            }
            finally
            {
                await _restarts.EndAsync(run.StopAsync); // after a failed start, parts of it may run
            }
        }
        catch (Exception exception)
        {
            return exception is StoreFailedException ? exception : exception.GetBaseException();
        }
        finally
        {
            _run = null;
        }
    }

    private static TaskCompletionSource<Node> NewReady() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    [LoggerMessage(EventId = 3032, Level = LogLevel.Warning,
        Message = "The silo starts without its node: {Node} has not joined yet and keeps trying. {Reason}")]
    private partial void LogStillStarting(string node, string reason);

    [LoggerMessage(EventId = 3034, Level = LogLevel.Warning,
        Message = "The silo stops before {Node} could give its role away. Until others take over, writes fail")]
    private partial void LogLeftTooSoon(string node);
}
