using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;

namespace Diststore.RedisApi.Cluster;

/// <summary>The pipelines that travel in one request. It stands for all their clients. Not thread-safe.</summary>
internal sealed class PipelineRequest : IWaitingClient
{
    private readonly List<Command[]> _pipelines = [];
    private readonly List<CommandWait> _waits = [];

    public PipelineRequest() { }

    public PipelineRequest(Command[] pipeline, CommandWait wait) => Add(pipeline, wait);

    /// <inheritdoc cref="CommandRequest.ExpectedCost"/>
    public TimeSpan ExpectedCost { get; init; }

    public bool IsLarge { get; init; }

    /// <inheritdoc cref="CommandRequest.ReservationId"/>
    public Guid? ReservationId { get; init; }

    /// <summary>
    /// Called when a client has given up. If it is set, the request goes on waiting, because a write must learn its
    /// outcome.
    /// </summary>
    public Action? OnAbandoned { get; set; }

    public int Count => _pipelines.Count;

    /// <summary>Adds a pipeline, and returns its index.</summary>
    public int Add(Command[] pipeline, CommandWait wait)
    {
        _pipelines.Add(pipeline);
        _waits.Add(wait);
        return _pipelines.Count - 1;
    }

    public CommandRequest ToRequest(IdempotencyToken? token, int maxValueBytes, bool needsKeyReports) =>
        new(
            [.. _pipelines],
            token,
            maxValueBytes,
            ExpectedCost,
            IsLarge: IsLarge,
            ReservationId: ReservationId,
            NeedsKeyReports: needsKeyReports
        );

    public bool HasGivenUp(bool isDelayed)
    {
        bool isAbandoned = false;
        foreach (CommandWait wait in _waits)
        {
            isAbandoned |= wait.HasClientGivenUp();
        }

        if (isAbandoned && OnAbandoned is not null)
        {
            OnAbandoned();
            return false;
        }

        return isAbandoned;
    }
}
