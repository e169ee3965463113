using Diststore.Grains.Events;
using Diststore.Server.Hosting;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Hosting;

/// <summary>The loggers for a node's text log, and the events that the node records for operators.</summary>
internal sealed record NodeLog(ILoggerFactory Loggers, EventLog Events);

internal sealed class NodeLogs(StartupOptions options, ConsoleLog console) : IDisposable
{
    private readonly NodeLog[] _logs = [.. options.Nodes.Select(node => Create(node.Node.Name, console))];

    /// <summary>
    /// The log for the parts that belong to the whole process, such as the voter. They use the first node's log.
    /// </summary>
    public NodeLog ProcessLog => _logs[0];

    /// <summary>The log of the node at this index of <see cref="StartupOptions.Nodes"/>.</summary>
    public NodeLog this[int nodeIndex] => _logs[nodeIndex];

    public void Dispose() => Array.ForEach(_logs, static log => log.Loggers.Dispose());

    private static NodeLog Create(string node, ConsoleLog console)
    {
        var events = new EventLog(node, TimeProvider.System);
        ILoggerFactory loggers = LoggerFactory.Create(logging => console.AddTo(logging).AddExporter(node));
        return new NodeLog(loggers, events);
    }
}
