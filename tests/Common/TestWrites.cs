using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Core.Model.Commands;
using Microsoft.Extensions.Logging.Abstractions;

#pragma warning disable IDE0130 // each test that has a Write gets these extensions
namespace Diststore.Core.Model.Writes;

#pragma warning restore IDE0130

/// <summary>Sends and evaluates transactions without the senders of a process.</summary>
internal static class TestWrites
{
    private const int MaxAttempts = 40;

    public static ValueTask<WriteResult> WriteAsync(
        this IDiststore store,
        Write write,
        CancellationToken cancellationToken = default
    ) => store.WriteAsync(Transaction.Of(write), token: null, cancellationToken);

    /// <summary>Repeats the write for a while if it finds no primary, because a test's node has often just started.</summary>
    public static async ValueTask<WriteResult> WriteAsync(
        this IDiststore store,
        Transaction transaction,
        IdempotencyToken? token = null,
        CancellationToken cancellationToken = default
    )
    {
        var request = CommandRequest.Of(transaction, token);
        WriteResult result = await store.WriteAsync(request, cancellationToken);
        for (int attempt = 1; attempt < MaxAttempts && result.FoundNoPrimary; attempt++)
        {
            await Task.Delay(NodeContext.RetryPause, TimeProvider.System, CancellationToken.None);
            result = await store.WriteAsync(request, cancellationToken);
        }

        return result.OfTransaction();
    }

    public static CommandRequest AsRequest(this Write write, IdempotencyToken? token = null) =>
        CommandRequest.Of(Transaction.Of(write), token);

    /// <summary>The opposite of <see cref="WriteResult.OfTransaction"/>.</summary>
    public static WriteResult AsResultOfRequest(this WriteResult own) =>
        own with
        {
            Outcome = WriteOutcome.Done,
            Pipelines = [new([new(CommandStatus.Ok, TransactionReply.Of(own))], Versions: [])],
        };

    public static Transaction[] ListTransactions(this CommandRequest request) =>
        [.. request.Commands.OfType<Transaction>()];

    /// <summary>Returns an evaluator that can run only transactions, which need nothing of a node but its clock.</summary>
    public static PipelineEvaluator EvaluatorOn(KeySpace keys)
    {
        var context = new NodeContext
        {
            Time = TimeProvider.System,
            Settings = null!,
            Services = new HostServices(),
            Store = null!,
            Disk = null!,
            Transport = null!,
            Scheduler = null!,
            Clock = null!,
            Random = null!,
            Log = NullLogger.Instance,
            Events = null!,
            Instruments = null!,
            Self = null!,
            Fail = null!,
        };
        return new PipelineEvaluator(keys, context, hasTimeLimit: false);
    }
}
