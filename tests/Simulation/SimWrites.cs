using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;

namespace Diststore.Simulation;

/// <summary>Makes one attempt of a write. The pauses of <see cref="TestWrites"/> would take real time.</summary>
internal static class SimWrites
{
    public static ValueTask<WriteResult> WriteAsync(
        this Node node,
        Write write,
        CancellationToken cancellationToken = default
    ) => node.WriteAsync(Transaction.Of(write), token: null, cancellationToken);

    public static async ValueTask<WriteResult> WriteAsync(
        this Node node,
        Transaction transaction,
        IdempotencyToken? token = null,
        CancellationToken cancellationToken = default
    ) => (await node.WriteAsync(CommandRequest.Of(transaction, token), cancellationToken)).OfTransaction();
}
