using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;

namespace Diststore.Server.Redis.Cluster;

/// <summary>
/// Sends the pipelines of one client, and remembers their cost and any write in doubt. Not thread-safe.
/// </summary>
/// <param name="sender">Sends the pipelines of all clients.</param>
/// <param name="clientGone">Cancelled when the client has gone.</param>
internal sealed class ClientPipelines(PipelineSender sender, CancellationToken clientGone)
{
    // After a command that took longer at the primary, the client's next pipeline waits there behind the faster
    // clients.
    private static readonly TimeSpan SlowCommandTime = TimeSpan.FromMilliseconds(5);

    private IdempotencyToken? _inDoubt; // of an earlier write, which is fenced before the next one
    private TimeSpan _writeCost;
    private TimeSpan _queryCost;

    /// <summary>True if an earlier write may still take effect.</summary>
    public bool IsInDoubt => _inDoubt is not null;

    /// <summary>Sends a pipeline. If its first command is a query, all must be.</summary>
    public async ValueTask<PipelineOutcome> SendAsync(Command[] pipeline)
    {
        PipelineOutcome outcome;
        if (pipeline[0].IsQuery)
        {
            outcome = await sender.QueryAsync(pipeline, _queryCost);

            // A query that has failed was probably slow. But if it already had the highest expected cost, the cost is
            // reset. Otherwise a client with quick queries could count as slow forever.
            TimeSpan costOfFailure =
                _queryCost == CommandLimits.Normal.Time ? TimeSpan.Zero : CommandLimits.Normal.Time;
            _queryCost = CostOf(outcome) ?? costOfFailure;
        }
        else
        {
            outcome = await sender.WriteAsync(pipeline, _inDoubt, _writeCost, clientGone);
            _inDoubt = outcome.InDoubt;
            _writeCost = CostOf(outcome) ?? _writeCost;
        }

        return outcome;
    }

    /// <summary>Sends a large command. Its cost is not remembered, because the primary pauses instead.</summary>
    public async Task<PipelineOutcome> SendLargeAsync(Command command)
    {
        PipelineOutcome outcome = await sender.SendLargeAsync(command, _inDoubt);
        _inDoubt = command.IsQuery ? _inDoubt : outcome.InDoubt;

        return outcome;
    }

    /// <summary>
    /// Sends one command, and returns a result that has its reply. Otherwise throws <see cref="CommandException"/>.
    /// </summary>
    public async Task<PipelineResult> SendAloneAsync(Command command)
    {
        PipelineOutcome outcome = await SendAsync([command]);
        if (outcome.Result?.Results[0].Reply is null)
        {
            throw (outcome.Failure ?? Failure.Unknown("the reply was lost")).ToException();
        }

        CommandContext.RequireNoError(Errors.TextOf(outcome.Result.Results[0]));
        return outcome.Result;
    }

    // Returns the time of the pipeline's slow commands; null if it has no result.
    private static TimeSpan? CostOf(PipelineOutcome outcome) =>
        outcome
            .Result?.Results.Select(static result => result.Time)
            .Where(static time => time > SlowCommandTime)
            .Aggregate(TimeSpan.Zero, static (sum, time) => sum + time);
}
