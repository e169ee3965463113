using Diststore.Grains.Events;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Storage.Files;

namespace Diststore.Silo.Hosting;

/// <summary>The nodes of the process: one, or several with <c>--nodes</c>.</summary>
internal sealed class NodeGroup : IAsyncDisposable
{
    private readonly NodeSupervisor[] _supervisors;
    private volatile bool _hasNodeFailedPermanently;

    /// <summary>
    /// Opens the stores of the nodes. The caller must dispose this group first, and then <paramref name="logs"/> and
    /// <paramref name="console"/>.
    /// </summary>
    public NodeGroup(StartupOptions options, NodeLogs logs, Clustering clustering, ConsoleLog console)
    {
        var nodes = new List<NodeSupervisor>();
        try
        {
            foreach ((int nodeIndex, SiloSettings settings) in options.Nodes.Index())
            {
                (ILoggerFactory loggers, EventLog events) = logs[nodeIndex];
                NodeStore store = OpenStore(settings, loggers, events);
                var supervisor = new NodeSupervisor(
                    settings,
                    store,
                    events,
                    clustering,
                    new NodeHostFactory(settings, options.Configuration, console, loggers, options.StartTime),
                    loggers.CreateLogger<NodeSupervisor>(),
                    TimeProvider.System
                );
                nodes.Add(supervisor);
            }
        }
        catch (ConfigurationException)
        {
            nodes.ForEach(static node => node.DisposeAsync().AsTask().Wait());
            throw;
        }

        _supervisors = [.. nodes];
    }

    /// <summary>The combined health of all nodes. Thread-safe.</summary>
    public ServiceState State =>
        ServiceState.Of(
            _supervisors.Select(static node => node.NotReadyReason).FirstOrDefault(static reason => reason is not null),
            _supervisors
                .Select(static node => node.NotWritableReason)
                .FirstOrDefault(static reason => reason is not null)
        );

    /// <summary>
    /// Waits until the scheduler of every node has run a task. Returns false if a node has failed permanently.
    /// Thread-safe.
    /// </summary>
    public async Task<bool> IsAliveAsync()
    {
        await Task.WhenAll(_supervisors.Select(static node => node.PingAsync()));
        return !_hasNodeFailedPermanently;
    }

    /// <summary>
    /// Starts the nodes one after the other. If their silos joined at the same time, the start would take seconds
    /// longer.
    /// </summary>
    public async Task StartAsync(CancellationToken stop)
    {
        foreach (NodeSupervisor node in _supervisors)
        {
            await node.StartAsync(stop);
        }
    }

    /// <summary>
    /// Runs until <paramref name="stop"/> is cancelled or a node fails permanently. Then stops the nodes one by one.
    /// </summary>
    public async Task RunAsync(CancellationToken stop)
    {
        using var endSupervision = CancellationTokenSource.CreateLinkedTokenSource(stop);

        // Each of these tasks restarts its node after a failure. A task ends only if it is cancelled, or if its node is
        // refused when it rejoins the cluster.
        Task[] supervisions = [.. _supervisors.Select(node => node.RestartOnFailureAsync(endSupervision.Token))];
        Task firstEnded = await Task.WhenAny(supervisions);
        _hasNodeFailedPermanently = !stop.IsCancellationRequested;
        await endSupervision.CancelAsync();
        await Task.WhenAll(supervisions).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        foreach (NodeSupervisor node in _supervisors.Reverse())
        {
            await node.StopAsync();
        }

        await firstEnded; // throws if a node has failed permanently
    }

    private static NodeStore OpenStore(SiloSettings settings, ILoggerFactory loggers, EventLog events)
    {
        try
        {
            return new NodeStore(settings, loggers, events.Recorder);
        }
        catch (StoreOpenException exception)
        {
            throw new ConfigurationException(
                $"{settings.Node.Name} cannot start: {exception.Message} (Diststore:Data:Path)."
            );
        }
    }

    public async ValueTask DisposeAsync() =>
        await Task.WhenAll(_supervisors.Select(static node => node.DisposeAsync().AsTask()));
}
