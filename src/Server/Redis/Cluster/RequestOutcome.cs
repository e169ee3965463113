using Diststore.Core.Model.Entries;

namespace Diststore.Server.Redis.Cluster;

/// <summary>The outcome of a request.</summary>
/// <param name="Results">
/// The results of the pipelines that were evaluated; null after a failure. Empty if the request is fenced: no attempt
/// has had an effect, and none will.
/// </param>
/// <param name="Failure">The failure, or null.</param>
/// <param name="InDoubt">The idempotency token of a request that may still take effect.</param>
internal readonly record struct RequestOutcome(
    PipelineResult[]? Results,
    Failure? Failure = null,
    IdempotencyToken? InDoubt = null
)
{
    private static readonly Failure Fenced = Failure.NothingDone(
        "the primary has not answered, and a script or a large command is not sent twice; try again"
    );

    public PipelineOutcome Of(int index) =>
        Results is [] ? new(Result: null, Fenced) : new(Results?[index], Failure, InDoubt);
}

/// <summary>
/// The part of a <see cref="RequestOutcome"/> for one pipeline. A result covers at least one command.
/// </summary>
internal readonly record struct PipelineOutcome(
    PipelineResult? Result,
    Failure? Failure = null,
    IdempotencyToken? InDoubt = null
);
