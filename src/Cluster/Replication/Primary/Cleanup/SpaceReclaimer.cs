using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Cluster.Replication.Primary.History;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Cleanup;

/// <summary>
/// Makes room between two batches of clients: deletes the B+tree pages of deleted collections and the oldest records
/// of histories, and evicts keys. These steps do not wait in the queue, where fast writers would outrun them.
/// Node scheduler only.
/// </summary>
internal sealed class SpaceReclaimer(
    NodeContext context,
    PrimaryState primary,
    WriteScheduler writeScheduler,
    BatchEvaluator evaluator,
    DeferredTaskRunner tasks,
    HistoryShare historyShare,
    Eviction eviction
)
{
    // The time for which a round of steps may delay a batch. It is longer if writes would otherwise be refused.
    private static readonly TimeSpan MaxTime = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxUrgentTime = TimeSpan.FromSeconds(1);
    private const int MinUrgentSteps = 8; // so that a stall of the disk or the process causes no OOM

    private (WaitingWrite Write, MasterView View)? _lastStep; // null between two rounds
    private long _beganAt; // of the round
    private int _steps;

    /// <summary>Returns the next step, or null if the round has ended.</summary>
    public async ValueTask<WaitingWrite?> NextAsync()
    {
        if (_lastStep is { } last)
        {
            _lastStep = null;
            if (EndsRound(last.Write.Request, await last.Write.Reply, last.View))
            {
                return null;
            }
        }
        else
        {
            _beganAt = context.Timestamp;
            _steps = 0;
        }

        if (!primary.CanAcknowledgeWrites)
        {
            return null;
        }

        // The pages of deleted collections count against the quota, so they go first. Otherwise eviction would delete
        // live keys while garbage takes the room.
        CommandRequest? step = await tasks.NextPageDeletionsAsync(eviction.NeedsRoom)
            ?? await historyShare.NextStepAsync()
            ?? await eviction.NextStepAsync();
        _lastStep = step is null ? null : (new WaitingWrite(step), primary.View);
        return _lastStep?.Write;
    }

    private bool EndsRound(CommandRequest step, WriteReply reply, MasterView view)
    {
        if (step.Pipelines is [[Transaction]])
        {
            eviction.OnDone(reply.Result);
        }
        _steps++;

        // A step that was refused because the view has changed is repeated. The next batch could get OOM otherwise.
        bool hasError = reply.Result.Pipelines is [{ Results: [{ Status: CommandStatus.Error }] }];
        bool hasFailed = hasError || (reply.Outcome != WriteOutcome.Done && primary.View == view);
        TimeSpan elapsed = context.TimeSince(_beganAt);
        bool isTimeUp = evaluator.Problems.HasFlag(PrimaryProblems.QuotaReached)
            ? elapsed >= MaxUrgentTime && _steps >= MinUrgentSteps
            : elapsed >= MaxTime;
        return hasFailed || (isTimeUp && writeScheduler.HasWaitingWrite);
    }
}
