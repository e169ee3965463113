using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.Cluster;

/// <summary>The outcome of a request.</summary>
/// <param name="Results">
/// The results of the first pipelines. The others were not evaluated, and never will be.
/// </param>
/// <param name="Failure">The failure of all pipelines, or null.</param>
internal sealed record RequestOutcome(PipelineResult[] Results, Failure? Failure = null)
{
    /// <summary>The reason why nothing was done, if a later attempt may succeed.</summary>
    public string? Refusal { get; init; }

    /// <summary>After an unknown outcome, completes when the request can no longer take effect.</summary>
    public Task? Fencing { get; init; }

    /// <inheritdoc cref="WriteResult.IsBehindLargeWrite"/>
    public bool IsBehindLargeWrite { get; init; }

    /// <summary>
    /// If the request was fenced at another primary than the one that may have begun it, the time since it was sent.
    /// </summary>
    public TimeSpan? LostWithPrimary { get; init; }

    /// <summary>If messages are on their way, waits for them. See <see cref="RedisCalls.DrainAsync"/>.</summary>
    public Task<int[]?>? Receivers { get; init; }

    public static RequestOutcome Refused(string? reason) =>
        new(Results: []) { Refusal = reason ?? ClusterCalls.NoAnswer };
}

/// <summary>The outcome of a pipeline, after all its attempts.</summary>
/// <param name="Result">The result of at least one command; null after a failure.</param>
/// <param name="Failure">The failure, or null.</param>
/// <param name="Fencing">See <see cref="RequestOutcome.Fencing"/>.</param>
internal readonly record struct PipelineOutcome(PipelineResult? Result, Failure? Failure = null, Task? Fencing = null)
{
    /// <summary>Returns the outcome of a pipeline whose wait has ended before it was done.</summary>
    public static PipelineOutcome NotDone(RequestWait wait) => new(Result: null, Failure.NothingDone(wait.Reason));
}
