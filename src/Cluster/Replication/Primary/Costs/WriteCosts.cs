using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Costs;

/// <summary>Measures the steps of each batch, and answers why writes are slow. Node scheduler only.</summary>
internal sealed class WriteCosts(NodeContext context)
{
    private readonly WriteTimeSplit _split = new(context);

    // The timestamps of the batch under way.
    private long _takenAt;
    private long _orderedAt;
    private long? _persistedAt;
    private long? _replicatedAt;

    public CostlyCommands Commands { get; } = new(context);

    public void OnTaken()
    {
        _takenAt = context.Timestamp;
        _persistedAt = null;
        _replicatedAt = null;
    }

    public void OnOrdered() => _orderedAt = context.Timestamp;

    public void OnPersisted() => _persistedAt = context.Timestamp;

    /// <summary>Notes that all required disks have the batch.</summary>
    public void OnReplicated() => _replicatedAt = context.Timestamp;

    /// <summary>Adds the batch, whose writes have their evaluations.</summary>
    /// <param name="writes">Its writes.</param>
    /// <param name="countQueued">Returns the number of the writes that wait for the next batches.</param>
    public void OnEnded(List<WaitingWrite> writes, Func<int> countQueued)
    {
        int count = 0;
        long bytes = 0;
        TimeSpan queued = TimeSpan.Zero;
        foreach (WaitingWrite write in writes)
        {
            int own = write.ArrivedAt is null ? 0 : write.Evaluation?.Pipelines?.Length ?? 0;
            count += own;
            bytes += write.SizeBytes;
            queued += own * context.Time.GetElapsedTime(write.ArrivedAt ?? _takenAt, _takenAt);
        }

        TimeSpan commit = context.TimeSince(_orderedAt);
        TimeSpan evaluation = context.Time.GetElapsedTime(_takenAt, _orderedAt);
        TimeSpan other =
            _persistedAt is { } persistedAt && _replicatedAt is { } replicatedAt
                ? context.Time.GetElapsedTime(persistedAt, replicatedAt)
                : TimeSpan.Zero;
        if (count > 0)
        {
            _split.Add(count, queued / count, evaluation, commit - other, other);
        }

        if (evaluation + commit >= CostlyCommands.MinTime)
        {
            AddCommands(writes, count, countQueued, evaluation, timePerByte: (double)commit.Ticks / Math.Max(1, bytes));
        }
    }

    public SlowReport Read(MasterView view) =>
        new(view.Primary.Name, view.Partner?.Name, _split.Read(), Commands.Read());

    private void AddCommands(
        List<WaitingWrite> writes,
        int count,
        Func<int> countQueued,
        TimeSpan evaluation,
        double timePerByte
    )
    {
        var waiting = new Lazy<int>(() => Math.Max(0, count - 1) + countQueued() + Commands.TakeWaiting());
        foreach (WaitingWrite write in writes)
        {
            // A slow disk delays all commands alike, so only a long one is charged for the commit.
            bool isLong = write.SizeBytes > write.Request.Pipelines.Length * (long)Write.LargeWriteBytes;
            if (write.Evaluation is { IsReplay: false, Pipelines: { } results })
            {
                Commands.Add(write.Request, results, () => waiting.Value, isLong ? timePerByte : 0);
                Commands.OnEvaluated(write.Request, results, evaluation);
            }
        }
    }
}
