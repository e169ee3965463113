using System.Diagnostics;
using Diststore.Cluster.Context;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Records when a batch was ordered, persisted and applied, and adds these steps to the traces of the batch's writes.
/// An instance is created only for a batch with at least one traced write. Node scheduler only.
/// </summary>
internal sealed class BatchTrace(NodeContext context, IEnumerable<WaitingWrite> writes)
{
    private readonly DateTimeOffset _orderedAt = context.Time.GetUtcNow();
    private DateTimeOffset? _persistedAt;
    private DateTimeOffset? _persistedByOtherAt;

    /// <summary>Begins to record a batch. Returns <see langword="null"/> if none of its writes is traced.</summary>
    public static BatchTrace? Start(NodeContext context, IEnumerable<WaitingWrite> writes) =>
        writes.Any(static write => write.Trace is not null) ? new BatchTrace(context, writes) : null;

    public void OnPersisted() => _persistedAt = context.Time.GetUtcNow();

    public void OnPersistedByOther() => _persistedByOtherAt ??= context.Time.GetUtcNow();

    /// <summary>Adds the steps to the traces, after the batch was applied.</summary>
    /// <param name="otherMaster">
    /// The name of the other master; <see langword="null"/> if its acknowledgement was not required.
    /// </param>
    public void End(string? otherMaster)
    {
        DateTimeOffset now = context.Time.GetUtcNow();
        string self = context.Name;
        DateTimeOffset persistedAt = _persistedAt ?? now;

        // The batch was committed when the slower of the two masters had persisted it.
        DateTimeOffset committedAt = persistedAt;
        if (otherMaster is not null && _persistedByOtherAt > persistedAt)
        {
            committedAt = _persistedByOtherAt.Value;
        }

        foreach (WaitingWrite write in writes)
        {
            if (write.Trace is not { } trace)
            {
                continue;
            }

            RequestTrace.Add(trace.Parent, "order", self, trace.ArrivedAt, _orderedAt);
            ActivityContext commit = RequestTrace.Add(trace.Parent, "commit", self, _orderedAt, committedAt);
            RequestTrace.Add(commit, "persist", self, _orderedAt, persistedAt);
            if (otherMaster is not null && _persistedByOtherAt is { } persistedByOtherAt)
            {
                RequestTrace.Add(commit, "persist", otherMaster, _orderedAt, persistedByOtherAt);
            }

            RequestTrace.Add(trace.Parent, "apply", self, committedAt, now);
        }
    }
}

/// <summary>The trace of a write.</summary>
/// <param name="Parent">The parent of the spans for the steps of the write.</param>
/// <param name="ArrivedAt">The time at which the write reached the primary.</param>
internal sealed record WriteTrace(ActivityContext Parent, DateTimeOffset ArrivedAt);
