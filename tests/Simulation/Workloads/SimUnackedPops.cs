using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Simulation.Harness;
using Microsoft.Extensions.Logging;

namespace Diststore.Simulation.Workloads;

/// <summary>Watches the engine of all nodes, to find the unacked pops of a command in the log.</summary>
internal sealed class SimUnackedPops(ICommandEngine engine, AppliedLog applied) : ICommandEngine
{
    // The network passes references, so the array of arguments identifies a command.
    private readonly Dictionary<byte[][], List<string>> _taskKeys = [];

    /// <summary>Called when a primary evaluates an unacked pop that is due.</summary>
    public Action? Swept { get; set; }

    /// <summary>The number of those evaluations.</summary>
    public int Sweeps { get; private set; }

    /// <summary>The sequence of the last entry that any node has applied.</summary>
    public long LastSequence => applied.LastSequence;

    public bool IsValid(Command command) => engine.IsValid(command);

    public CommandResult Execute(Command command, KeySpace keys)
    {
        if (command is ClientCommand { AttemptId: { } id } attempt)
        {
            _taskKeys.TryAdd(attempt.Arguments, []);
            _taskKeys[attempt.Arguments].Add(UnackedPops.KeyOf(id));
        }

        return engine.Execute(command, keys);
    }

    public byte[]? Resume(DeferredTask task, KeySpace keys, ILogger logger)
    {
        // The process of a client that has left requeues its pop before that is due.
        if (
            task.Kind == TaskKind.RequeuePop
            && keys.Stored.GetValueOrDefault(UnackedPops.KeyOf(task.Id)).Header?.ExpiresAt <= keys.Now
        )
        {
            Sweeps++;
            Swept?.Invoke();
        }

        return engine.Resume(task, keys, logger);
    }

    /// <summary>Returns the committed unacked pops of a command's attempts, and their tombstones.</summary>
    public IEnumerable<Entry> EntriesOf(SimRequest request) =>
        _taskKeys.GetValueOrDefault(request.Request.Arguments, []).Distinct().SelectMany(applied.EntriesOf);
}
