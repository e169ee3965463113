using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Core.Model.Commands;

namespace Diststore.Core.Model.Writes;

/// <summary>Sends and evaluates transactions without the senders of a process.</summary>
internal static class TestWrites
{
    public static ValueTask<WriteResult> WriteAsync(
        this IDiststore store,
        Write write,
        CancellationToken cancellationToken = default
    ) => store.WriteAsync(Transaction.Of(write), token: null, cancellationToken);

    public static async ValueTask<WriteResult> WriteAsync(
        this IDiststore store,
        Transaction transaction,
        IdempotencyToken? token = null,
        CancellationToken cancellationToken = default
    ) => (await store.WriteAsync(CommandRequest.Of(transaction, token), cancellationToken)).OfTransaction();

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
            Services = null!,
            Store = null!,
            Disk = null!,
            Transport = null!,
            Scheduler = null!,
            Clock = null!,
            Random = null!,
            Log = null!,
            Events = null!,
            Instruments = null!,
            Self = null!,
            Fail = null!,
        };
        return new PipelineEvaluator(keys, context, hasTimeLimit: false);
    }
}
