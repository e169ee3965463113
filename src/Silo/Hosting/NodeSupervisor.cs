using Diststore.Cluster.Nodes;
using Diststore.Cluster.Paxos;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Stores;
using Diststore.Grains.Events;
using Diststore.Server.Settings;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Storage.Files;

namespace Diststore.Silo.Hosting;

/// <summary>
/// Keeps one node running. The node runs in a .NET <em>host</em>, together with its silo and its HTTP server. If the
/// cluster declares the silo dead, or the store fails, the supervisor starts a new host on the same store. Each new
/// host is a new incarnation of the node.
/// </summary>
internal sealed partial class NodeSupervisor : IAsyncDisposable
{
    // The pause before a restart doubles with each failure. It is reset after the node has run for SteadyUptime.
    private static readonly TimeSpan MinRestartPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan MaxRestartPause = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan SteadyUptime = TimeSpan.FromMinutes(1);

    // The longest pause after a full disk, so that writes resume within 30 s once there is room.
    private static readonly TimeSpan MaxPauseOnFullDisk = TimeSpan.FromSeconds(10);

    // If the wait for the voters takes longer, the outage server starts.
    private static readonly TimeSpan OutageServerDelay = TimeSpan.FromMilliseconds(500);

    // If a start takes longer without a reason for waiting, the supervisor logs that the node has not joined yet.
    private static readonly TimeSpan SlowStartThreshold = TimeSpan.FromSeconds(10);

    // The time limit for aborting a host, and also for disposing a host.
    private static readonly TimeSpan AbortOrDisposeTimeout = TimeSpan.FromSeconds(15);

    // The time limit of an orderly stop. It has a margin, so that the host's own ShutdownTimeout expires first.
    public static readonly TimeSpan OrderlyStopTimeout = NodeHostFactory.ShutdownTimeout + TimeSpan.FromSeconds(2);

    private readonly SiloSettings _settings;
    private readonly Clustering _clustering;
    private readonly NodeHostFactory _hosts;
    private readonly ILogger<NodeSupervisor> _logger;
    private readonly TimeProvider _time;
    private readonly NodeStore _store; // owned; survives restarts of the host
    private readonly EventLog _events; // survives restarts of the host
    private readonly OutageServer _outageServer; // answers HTTP requests while no host runs
    private readonly RetryLog _failureLogFilter = new(); // a repeated reason is logged only once
    private volatile string _notRunningReason;
    private SiloFault _fault = new(); // receives the failure of the current host; each host has a new one
    private bool _hasReachedVoters;
    private WebApplication? _host;
    private volatile Node? _node; // null unless the host runs

    public NodeSupervisor(
        SiloSettings settings,
        NodeStore store,
        EventLog events,
        Clustering clustering,
        NodeHostFactory hosts,
        ILogger<NodeSupervisor> logger,
        TimeProvider time
    )
    {
        _settings = settings;
        _store = store;
        _events = events;
        _clustering = clustering;
        _hosts = hosts;
        _logger = logger;
        _time = time;
        _notRunningReason = $"{settings.Node.Name} is starting";
        _outageServer = new OutageServer(settings, () => hosts.BuildOutageHost(() => _notRunningReason), logger);
    }

    /// <summary>The reason why the node is not ready, or <see langword="null"/>. Thread-safe.</summary>
    public string? NotReadyReason => _node is { } node ? node.NotReadyReason : _notRunningReason;

    /// <summary>The reason why the node refuses writes, or <see langword="null"/>. Thread-safe.</summary>
    public string? NotWritableReason => _node?.Availability.Reason;

    /// <summary>Returns after the node's scheduler has run a task, or at once if no host runs. Thread-safe.</summary>
    public async Task PingAsync()
    {
        if (_node is { } node)
        {
            // A failed ping also proves that the scheduler runs.
            Task ping = node.Calls.Peer.PingAsync(write: false);
            await ping.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>
    /// Starts the node. Three problems during the start do not throw: the disk is full, the node fails, or the voters
    /// stop answering. Each is recorded as a failure, so that <see cref="RestartOnFailureAsync"/> starts the node
    /// again.
    /// </summary>
    /// <exception cref="ConfigurationException">The node cannot start.</exception>
    /// <exception cref="JoinRefusedException">The node may not join the cluster.</exception>
    public async Task StartAsync(CancellationToken stop)
    {
        if (_store.DiskFullReason is { } reason)
        {
            _fault.Report(reason);
            return;
        }

        try
        {
            await StartHostAsync(stop);
        }
        catch (Exception exception) when (exception.GetBaseException() is MetadataUnavailableException)
        {
            // The voters answered in WaitForVotersAsync, so they will probably answer again. Reporting a failure makes
            // RestartOnFailureAsync repeat the start.
            _fault.Report(RootMessageOf(exception));
        }
        catch (Exception exception)
            when (exception.GetBaseException() is OperationCanceledException or OrleansLifecycleCanceledException
                && _fault.Reason.IsCompleted
            )
        {
            // The node has failed while its host started, for instance because it quarantines its store. _fault holds
            // the reason, and RestartOnFailureAsync logs it.
        }
        catch (Exception exception)
            when (exception is not (ConfigurationException or JoinRefusedException) && !stop.IsCancellationRequested)
        {
            throw new ConfigurationException($"{_settings.Node.Name} could not start: {RootMessageOf(exception)}");
        }
    }

    /// <summary>Restarts the node whenever it fails, until <paramref name="stop"/> is cancelled.</summary>
    /// <exception cref="JoinRefusedException">The node was refused when it rejoined the cluster.</exception>
    public async Task RestartOnFailureAsync(CancellationToken stop)
    {
        TimeSpan pause = TimeSpan.Zero;
        Exception? failure = null;
        while (!stop.IsCancellationRequested)
        {
            long startedAt = _time.GetTimestamp();
            failure = await RunUntilFailureAsync(failure, stop);
            if (failure is null || stop.IsCancellationRequested)
            {
                return;
            }

            pause = NextPause(pause, _time.GetElapsedTime(startedAt), failure);
            string summary = ExceptionText.SummaryOf(failure);
            _notRunningReason =
                $"{_settings.Node.Name} is down and tries to start again at least every "
                + $"{MaxRestartPause.TotalSeconds} s: {summary}";
            if (_failureLogFilter.OnFailure(summary))
            {
                LogFailed(_settings.Node.Name, ExceptionText.ReasonOf(failure));
                _events.Recorder.Failed(summary);
                LogStartingAgain(_settings.Node.Name, pause.TotalSeconds, MaxRestartPause.TotalSeconds);
            }

            await StopAndDisposeHostAsync(orderly: false);
            await _outageServer.StartAsync();
            await Task.Delay(pause, _time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Stops the node in an orderly way: HTTP first, then the node, then its silo.</summary>
    public Task StopAsync() => StopAndDisposeHostAsync(orderly: true);

    public async ValueTask DisposeAsync()
    {
        await StopAndDisposeHostAsync(orderly: false);
        await _outageServer.StopAsync();
        await _store.DisposeAsync();
    }

    // Waits until the node fails, and returns the reason. Returns null if "stop" is cancelled. In the first call,
    // lastFailure is null, and StartAsync has started the host already. Later calls reopen the store and start a new
    // host.
    private async Task<Exception?> RunUntilFailureAsync(Exception? lastFailure, CancellationToken stop)
    {
        try
        {
            if (lastFailure is not null)
            {
                _fault = new SiloFault();
                await _store.ReopenIfNeededAsync(lastFailure);
                await StartHostAsync(stop);
                if (_failureLogFilter.OnSuccess())
                {
                    LogStarted(_settings.Node.Name);
                }
            }

            return await _fault.Reason.WaitAsync(stop);
        }
        catch (Exception exception) when (exception is not JoinRefusedException)
        {
            if (stop.IsCancellationRequested)
            {
                return null;
            }

            // If _fault holds a reason, return that reason. The caught exception is then only a consequence.
            if (_fault.Reason.IsCompleted)
            {
                return await _fault.Reason;
            }

            return exception;
        }
    }

    // The store must be open. Each start reads the configuration, because this node may have been cut off.
    private async Task JoinAsync(ITimer slowStartWarning, CancellationToken stop)
    {
        if (!_hasReachedVoters)
        {
            await _clustering.JoinAsync(_store.Current!.Id, reason => OnWaiting("the voters", reason), stop);
            _hasReachedVoters = true;
        }

        await _clustering.Configuration.LoadAsync(reason => OnWaiting("the cluster's configuration", reason), stop);

        void OnWaiting(string awaited, string reason)
        {
            _notRunningReason = $"{_settings.Node.Name} is waiting for {awaited}: {reason}";
            slowStartWarning.Change(SlowStartThreshold, Timeout.InfiniteTimeSpan); // the wait has a known reason
        }
    }

    // If the wait takes longer than OutageServerDelay, the outage server answers health checks meanwhile.
    private async Task WaitForVotersAsync(ITimer slowStartWarning, CancellationToken stop)
    {
        string reasonBefore = _notRunningReason;
        Task joining = JoinAsync(slowStartWarning, stop);
        if (!await joining.EndsWithinAsync(OutageServerDelay, _time, stop))
        {
            await _outageServer.StartAsync();
        }

        await joining;
        _notRunningReason = reasonBefore;
    }

    private async Task StartHostAsync(CancellationToken stop)
    {
        // Orleans tries to join for minutes, and logs nothing until it gives up. On a starved machine, building a host
        // takes long too. That blocks this thread, so the warning needs a timer.
        using ITimer slowStartWarning = _time.CreateTimer(
            _ => LogStillStarting(_settings.Node.Name),
            state: null,
            SlowStartThreshold,
            Timeout.InfiniteTimeSpan
        );
        await WaitForVotersAsync(slowStartWarning, stop);
        _host = await _hosts.BuildAsync(_store.Current!, _events, _clustering, _fault, _outageServer);

        // A host also stops by itself if one of its services fails. The callback captures the present value of _fault,
        // so that a late call cannot report to the SiloFault of the next host.
        SiloFault faultOfThisHost = _fault;
        _host.Lifetime.ApplicationStopping.Register(() => faultOfThisHost.Report("its host has stopped"));
        try
        {
            // Orleans would go on trying to join for minutes, even if this silo has been declared dead.
            Task starting = _host.StartAsync(stop).WaitAsync(stop);
            if (await Task.WhenAny(starting, _fault.Reason) != starting)
            {
                _host.Lifetime.StopApplication();
            }

            await starting;
            _node = _host.Services.GetRequiredService<Node>();
        }
        catch (Exception exception) when (exception is JoinRefusedException || IsStopRequestedAfterJoin(_host, stop))
        {
            await slowStartWarning.DisposeAsync();

            // The silo has joined the membership already. An orderly stop makes the silo leave; otherwise the node
            // would count as down.
            await StopAndDisposeHostAsync(orderly: true);
            throw;
        }
    }

    private static bool IsStopRequestedAfterJoin(WebApplication host, CancellationToken stop) =>
        stop.IsCancellationRequested
        && host.Services.GetRequiredService<ISiloStatusOracle>().CurrentStatus == SiloStatus.Active;

    // Stops and disposes the current host, if there is one. Logs errors and does not throw them.
    private async Task StopAndDisposeHostAsync(bool orderly)
    {
        WebApplication? host = Interlocked.Exchange(ref _host, null);
        if (host is null)
        {
            return;
        }

        _node = null;
        await RunAndLogFailureAsync(() => StopHostAsync(host, orderly));
        await RunAndLogFailureAsync(() => host.DisposeAsync().AsTask().WaitAsync(AbortOrDisposeTimeout, _time));
    }

    private async Task StopHostAsync(WebApplication host, bool orderly)
    {
        // If its cancellation token is already cancelled, host.StopAsync skips the steps of an orderly stop, which need
        // the cluster.
        var skipOrderlyStop = new CancellationToken(canceled: !orderly);
        TimeSpan timeout = orderly ? OrderlyStopTimeout : AbortOrDisposeTimeout;
        try
        {
            await host.StopAsync(skipOrderlyStop).WaitAsync(timeout, _time);
        }
        catch (Exception exception) when (exception is not TimeoutException && !IsSiloTerminated(host))
        {
            // Orleans refuses to stop a silo that is still joining. That silo would keep its port, and its loops would
            // spin on the disposed services.
            var lifecycle = host.Services.GetRequiredService<ISiloLifecycleSubject>();
            await lifecycle.OnStop(new CancellationToken(canceled: true)).WaitAsync(timeout, _time);
        }
        catch (OperationCanceledException) when (!orderly)
        {
            // Expected, because skipOrderlyStop is cancelled.
        }
    }

    private static bool IsSiloTerminated(WebApplication host) =>
        host.Services.GetRequiredService<Orleans.Runtime.Silo>().SiloTerminated.IsCompleted;

    // Runs a step of stopping the host, and only logs an exception of that step. If the exception were thrown, it would
    // hide the reason why the node stopped.
    private async Task RunAndLogFailureAsync(Func<Task> step)
    {
        try
        {
            await step();
        }
        catch (Exception exception)
        {
            LogDidNotStop(_settings.Node.Name, RootMessageOf(exception));
        }
    }

    private static TimeSpan NextPause(TimeSpan lastPause, TimeSpan uptime, Exception failure)
    {
        if (lastPause == TimeSpan.Zero || uptime > SteadyUptime)
        {
            return MinRestartPause;
        }

        bool isDiskFull =
            failure
            is StoreFailedException { IsDiskFull: true }
                or StoreOpenException { Problem: StoreOpenProblem.DiskFull };
        TimeSpan maxPause = isDiskFull ? MaxPauseOnFullDisk : MaxRestartPause;
        return lastPause * 2 < maxPause ? lastPause * 2 : maxPause;
    }

    // Returns the first line of the innermost exception's message.
    private static string RootMessageOf(Exception exception) =>
        exception.GetBaseException().Message.Split('\n')[0].Trim();

    [LoggerMessage(3001, LogLevel.Warning, "{Node} cannot go on: {Reason}")]
    private partial void LogFailed(string node, string reason);

    [LoggerMessage(
        3002,
        LogLevel.Information,
        "{Node} starts again in {Seconds} s. It tries until it succeeds, at least every {MaxSeconds} s"
    )]
    private partial void LogStartingAgain(string node, double seconds, double maxSeconds);

    [LoggerMessage(3003, LogLevel.Information, "{Node} has started again")]
    private partial void LogStarted(string node);

    [LoggerMessage(3004, LogLevel.Warning, "{Node} did not stop in an orderly way: {Reason}")]
    private partial void LogDidNotStop(string node, string reason);

    [LoggerMessage(3005, LogLevel.Warning, "{Node} has not joined the cluster yet and keeps trying.")]
    private partial void LogStillStarting(string node);
}
