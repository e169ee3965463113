using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Writes;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.Cluster;

/// <summary>The outcome of a pipeline, after all its attempts. It has either a result or a failure.</summary>
/// <param name="Result">The result of at least one command.</param>
/// <param name="Failure">The failure.</param>
/// <param name="Fencing">After an unknown outcome, completes when the pipeline can no longer take effect.</param>
internal readonly record struct PipelineOutcome(PipelineResult? Result, Failure? Failure = null, Task? Fencing = null)
{
    private static readonly Failure BehindLargeCommand = Failure.NothingDone(RefusalText.LargeMustWait);

    /// <summary>True if a large command was not done only because another one runs. The caller may try again.</summary>
    public bool IsPostponed => ReferenceEquals(Failure, BehindLargeCommand);

    /// <summary>Returns the outcome of a pipeline whose wait has ended before it was done.</summary>
    public static PipelineOutcome NotDone(RequestWait wait) => new(Result: null, Failure.NothingDone(wait.Reason));

    /// <summary>Returns the outcome of <see cref="WriteSender.SendAsync"/>.</summary>
    public static PipelineOutcome Of(FencedResult sent) =>
        sent.Result switch
        {
            { Pipelines: [var result] } => new(result),
            { Outcome: WriteOutcome.Unknown, Detail: var reason } => new(
                Result: null,
                Failure.Unknown(reason!),
                sent.Fencing
            ),
            { Outcome: WriteOutcome.TooLarge, Detail: var reason } => new(Result: null, new Failure($"ERR {reason}")),
            { IsBehindLargeWrite: true } => new(Result: null, BehindLargeCommand),
            { Detail: var reason } => new(Result: null, Failure.NothingDone(reason)),
        };
}
