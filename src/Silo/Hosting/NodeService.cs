using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Monitoring;
using Diststore.Silo.Multicast;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Hosting;

/// <summary>
/// Starts the node after its silo has joined the membership, and stops the node before the silo leaves. Without its
/// silo, a stopping master could not hand its role over to another node.
/// </summary>
internal sealed partial class NodeService(
    Node node,
    DatagramSockets sockets,
    DuplicateNodeCheck duplicateCheck,
    SiloSettings settings,
    SiloFault fault,
    EventRecorder events,
    ILogger<NodeService> logger
) : IHostedService, IDisposable
{
    private readonly CancellationTokenSource _stopping = new();
    private Task _duplicateWatch = Task.CompletedTask;

    public async Task StartAsync(CancellationToken cancellationToken)
    {
        settings.Configuration.Changed += FailIfRefusing;
        FailIfRefusing();
        await duplicateCheck.RunAsync(cancellationToken);
        node.Failed += fault.Report;
        string? problem = await node.JoinAsync().WaitAsync(cancellationToken);
        if (problem is not null)
        {
            LogRefused(node.Name, problem);
            events.JoinRefused(problem);
            throw new JoinRefusedException(
                $"{node.Name} cannot join the cluster '{settings.Cluster.Id}': {problem}. "
                    + "Either this node or the cluster may have the newer data, so first copy this node's directory "
                    + "and run 'diststore backup'. If the data of this node does not count, run "
                    + "'diststore restore --empty' here, and the node joins. If it counts and that of the cluster "
                    + $"does not, stop all nodes and gateways, and run 'diststore restore --source {node.Name}' here "
                    + "and 'diststore restore --empty' on every other machine. Both commands take the node's --config. "
                    + $"The data is in {settings.DataPath}."
            );
        }

        _duplicateWatch = FailOnDuplicateNameAsync();
        sockets.Open();
        node.Start();
    }

    public async Task StopAsync(CancellationToken cancellationToken)
    {
        await _stopping.CancelAsync();
        await _duplicateWatch;
        await node.StopAsync().WaitAsync(cancellationToken);
    }

    public void Dispose()
    {
        settings.Configuration.Changed -= FailIfRefusing;
        _stopping.Dispose();
    }

    // An open cluster has got its first token. The listeners of this host would go on serving every client.
    private void FailIfRefusing()
    {
        if (settings.Configuration.Refusal is { } refusal)
        {
            fault.Report(new InvalidOperationException(refusal));
        }
    }

    // Runs until the node stops. Reports a failure of this node if another node has the same name and takes precedence.
    private async Task FailOnDuplicateNameAsync()
    {
        if (await duplicateCheck.WatchAsync(_stopping.Token) is { } problem)
        {
            fault.Report(new JoinRefusedException(problem));
        }
    }

    [LoggerMessage(3020, LogLevel.Warning, "{Node} may not join the cluster: {Reason}")]
    private partial void LogRefused(string node, string reason);
}
