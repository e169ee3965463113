using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Cleanup;

/// <summary>
/// Runs each <see cref="DeferredTask"/> that is due, step by step. After a step, a task is due later than the others,
/// so no task starves. Node scheduler only.
/// </summary>
internal sealed class DeferredTaskRunner(
    NodeContext context,
    PrimaryState primary,
    WriteScheduler writeScheduler,
    RequeueClock requeueClock
)
{
    private const int MaxTasksPerRequest = 128;

    // The limit for _pageDebt. A large B+tree page counts once more for each BytesPerPage.
    private const int MaxPageDebt = 256;
    private const int BytesPerPage = 4096;

    // The cost with which tasks wait among the slow writes. A step takes far less. But with its true cost, fair
    // queueing would put a hundred steps before a client whose last command took one second.
    private static readonly TimeSpan ExpectedCost = TimeSpan.FromMilliseconds(100);

    private long _pageDebt; // pages written minus pages deleted; reset when no page awaits deletion

    /// <summary>Runs the tasks of one kind until the role ends.</summary>
    public async Task RunAsync(TaskKind kind)
    {
        while (!primary.HasEnded)
        {
            WriteReply? reply = null;
            DateTimeOffset? dueThrough = kind == TaskKind.RequeuePop ? requeueClock.Read() : context.UtcNow;
            if (primary.MayOrderWrites && dueThrough is { } due && await NextStepsAsync(kind, due) is { } steps)
            {
                reply = await writeScheduler.EnqueueAsync(new WaitingWrite(steps));
            }

            if (reply?.Outcome != WriteOutcome.Done)
            {
                await context.DelayToNextPeriod(ExpirySweep.Period);
            }
        }
    }

    /// <summary>
    /// Returns the deletion of B+tree pages that must precede the next batch, or null. As long as pages of deleted
    /// trees or subtrees remain, the primary deletes as many pages as clients write. So no client makes garbage faster
    /// than it is deleted. If <paramref name="needsRoom"/> is true, all such pages are deleted first.
    /// </summary>
    public async ValueTask<CommandRequest?> NextPageDeletionsAsync(bool needsRoom)
    {
        if (!needsRoom && _pageDebt < MaxPageDebt)
        {
            return null;
        }

        CommandRequest? steps = await NextStepsAsync(TaskKind.DropTree, context.UtcNow)
            ?? await NextStepsAsync(TaskKind.DeleteSubtrees, context.UtcNow);
        if (steps is null)
        {
            _pageDebt = 0;
        }

        return steps;
    }

    /// <summary>Counts the B+tree pages that an applied batch wrote or deleted.</summary>
    public void OnApplied(Batch batch)
    {
        foreach (LoggedEntry entry in batch.Entries)
        {
            if (SystemKeys.IsPage(entry.Key))
            {
                long pages = entry.IsTombstone ? -1 : 1 + (entry.ValueBytes / BytesPerPage);
                _pageDebt = Math.Max(0, _pageDebt + pages);
            }
        }
    }

    private async ValueTask<CommandRequest?> NextStepsAsync(TaskKind kind, DateTimeOffset dueThrough)
    {
        IReadOnlyList<EntryHeader> due = await context.Store.ReadExpiredAsync(dueThrough, MaxTasksPerRequest, kind);
        Command[] steps = [.. due.Select(task => new ResumeTask(kind, SystemKeys.TaskIdOf(task.Key), dueThrough))];
        return steps is [] ? null : new CommandRequest([steps], ExpectedCost: ExpectedCost);
    }
}
