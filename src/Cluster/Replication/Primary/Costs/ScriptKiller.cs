using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Cluster.Replication.Primary.Costs;

/// <summary>
/// Carries out SCRIPT KILL in two steps: it finds the scripts, and stops them by their id. So a repeated request cannot
/// hit another script. Node scheduler only.
/// </summary>
/// <param name="commands">Knows the commands that run.</param>
/// <param name="random">Creates the ids.</param>
internal sealed class ScriptKiller(CostlyCommands commands, Random random)
{
    // An id is forgotten after so many newer ones.
    private const int MaxTargets = 64;

    private readonly List<Target> _targets = []; // the oldest first

    // Says whether the current batch was committed. Null unless one of its scripts is a target.
    private TaskCompletionSource<bool>? _batchEnded;

    // The script that holds up the writes, or else those that only read.
    private List<CommandRun> Scripts
    {
        get
        {
            List<CommandRun> scripts = commands.Running.FindAll(static run => run.Command.Cost == CostClass.Script);
            return scripts.Find(static run => !run.Command.IsQuery) is { } writing ? [writing] : scripts;
        }
    }

    /// <summary>Returns an id for the scripts that a kill would stop now; null if there is none.</summary>
    public Guid? Find()
    {
        List<CommandRun> scripts = Scripts;
        if (scripts is [])
        {
            return null;
        }

        if (_targets.Count == MaxTargets)
        {
            _targets.RemoveAt(0);
        }

        var target = new Target(RandomIds.Create(random), scripts, WaitUntilFinalAsync(scripts));
        _targets.Add(target);
        return target.Id;
    }

    /// <summary>Stops the scripts with this id, and waits for their results. It is safe to repeat.</summary>
    public async Task<KillOutcome> KillAsync(Guid id)
    {
        if (_targets.Find(target => target.Id == id) is not { } target)
        {
            return KillOutcome.Unknown; // a former primary may have got this request too
        }

        target.Scripts.ForEach(static script => script.Current.RequestStop());
        if (!await target.IsFinal)
        {
            return KillOutcome.Unknown;
        }

        return target.Scripts.Exists(static script => script.Current.IsKilled)
            ? KillOutcome.Killed
            : KillOutcome.NotRunning;
    }

    /// <summary>Stops the scripts that run long, and does not wait for them.</summary>
    public void StopScripts() => Scripts.ForEach(static script => script.Current.RequestStop());

    /// <summary>Called at the end of each batch, also if it was discarded.</summary>
    public void OnBatchEnded(bool isCommitted)
    {
        _batchEnded?.SetResult(isCommitted);
        _batchEnded = null;
    }

    // The result of a script that may write is final only when the batch with its idempotency record is committed.
    // Otherwise its sender would find no record after a failover, and would send the script again.
    private async Task<bool> WaitUntilFinalAsync(List<CommandRun> scripts)
    {
        if (scripts is [{ Command.IsQuery: false }])
        {
            _batchEnded ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            return await _batchEnded.Task;
        }

        // A failed evaluation is reported by its own query.
        await Task.WhenAll(scripts.Select(static script => script.Evaluation)).IgnoreFailure();
        return true;
    }

    private sealed record Target(Guid Id, List<CommandRun> Scripts, Task<bool> IsFinal);
}
