using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Storage;
using Diststore.Simulation.Harness;
using Microsoft.Extensions.Logging;

namespace Diststore.Simulation.Workloads;

/// <summary>Watches the engine of all nodes, and counts the reads by the way in which they are evaluated.</summary>
internal sealed class SimQueryCounter(ICommandEngine engine, AppliedLog applied) : ICommandEngine
{
    public int InMemory { get; private set; }

    public int OnSnapshots { get; private set; }

    /// <summary>The reads whose keys have changed between their snapshot and their evaluation.</summary>
    public int OnOldSnapshots { get; private set; }

    /// <summary>The reads that have travelled behind a write.</summary>
    public int InBatches { get; private set; }

    /// <summary>The reads behind a write that have ended their pipeline.</summary>
    public int TooCostlyForBatches { get; private set; }

    public bool IsValid(Command command) => engine.IsValid(command);

    public byte[]? Resume(DeferredTask task, KeySpace keys, ILogger logger) => engine.Resume(task, keys, logger);

    public CommandResult Execute(Command command, KeySpace keys)
    {
        CommandResult result;
        try
        {
            result = engine.Execute(command, keys);
        }
        catch (TooCostlyException) when (keys.QueryTimeLimit is null)
        {
            TooCostlyForBatches++;
            throw;
        }

        if (keys.QueryTimeLimit is null)
        {
            InBatches += command.IsQuery ? 1 : 0;
        }
        else if (keys.Store is MemoryReader)
        {
            InMemory++;
        }
        else
        {
            OnSnapshots++;
            OnOldSnapshots += keys.Stored.Any(read => HasChanged(read.Key, read.Value)) ? 1 : 0;
        }

        return result;
    }

    private bool HasChanged(string key, KeyState read) =>
        applied.EntriesOf(key).Exists(entry => entry.Version > read.Header?.Version);
}
