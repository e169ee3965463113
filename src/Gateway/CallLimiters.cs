using Diststore.Cluster.Nodes.Writes;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Gateway;

/// <summary>Limits the gateway's calls that carry values, and so their memory. Thread-safe.</summary>
internal sealed class CallLimiters(TimeProvider time)
{
    /// <summary>Limits the concurrent reads that are not batched. Each can return a value of any size.</summary>
    public const int MaxSingleReads = 128;

    /// <summary>Limits the queued reads. Further reads are refused.</summary>
    public const int MaxWaitingReads = 4096;

    private const TaskCreationOptions OnThreadPool = TaskCreationOptions.RunContinuationsAsynchronously;

    /// <summary>The time after which a queued read is refused.</summary>
    public static readonly TimeSpan MaxReadWait = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan MaxWriteWait = TimeSpan.FromSeconds(2);

    private readonly WriteForwardingLimiter _writes = new(MaxWriteWait, time, OnThreadPool);

    public static ReadResult TooManyReads =>
        new(ReadOutcome.Busy, Entry: null, Node: "", "too many reads wait already");

    public ConcurrencyLimiter Reads { get; } = new(MaxSingleReads, MaxWaitingReads, MaxReadWait, time, OnThreadPool);

    /// <summary>Limits the reads at a named node separately, because their longer timeout would delay others.</summary>
    public ConcurrencyLimiter LocalReads { get; } =
        new(MaxSingleReads, MaxWaitingReads, MaxReadWait, time, OnThreadPool);

    /// <summary>Runs a write within the limit, or refuses it as busy.</summary>
    public Task<WriteResult> WriteAsync(CommandRequest request, Func<Task<WriteResult>> write) =>
        _writes.RunAsync(request, write, static () =>
            new(WriteOutcome.Busy, Version: default, Node: "", WriteForwardingLimiter.RejectionMessage)
        );
}
