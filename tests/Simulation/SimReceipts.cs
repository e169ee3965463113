using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Blocking;

namespace Diststore.Simulation;

/// <summary>Watches the evaluator of all nodes, to find the receipts of a command in the log.</summary>
internal sealed class SimReceipts(ICommandEvaluator evaluator, AppliedLog applied) : ICommandEvaluator
{
    // The keys of the rows. The network passes references, so the array of arguments identifies a command.
    private readonly Dictionary<byte[][], List<string>> _rows = [];

    /// <summary>Called when a primary evaluates the work of a receipt that is due.</summary>
    public Action? Swept { get; set; }

    /// <summary>The number of those evaluations.</summary>
    public int Sweeps { get; private set; }

    /// <summary>The sequence of the last entry that any node has applied.</summary>
    public long LastSequence => applied.LastSequence;

    public byte[] Evaluate(Command command, KeySpace keys)
    {
        if (command.AttemptId is { } id)
        {
            _rows.TryAdd(command.Arguments, []);
            _rows[command.Arguments].Add(InternalKeys.DueRow(Receipts.TreeId, id));
        }
        else if (
            command.Keys is [var key]
            && key.StartsWith(InternalKeys.DueRow(Receipts.TreeId), StringComparison.Ordinal)
        )
        {
            Sweeps++;
            Swept?.Invoke();
        }

        return evaluator.Evaluate(command, keys);
    }

    /// <summary>Returns the committed receipts of a command's attempts, and their tombstones.</summary>
    public IEnumerable<Entry> EntriesOf(SimRequest request) =>
        _rows.GetValueOrDefault(request.Request.Arguments, []).Distinct().SelectMany(applied.EntriesOf);
}
