using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Tests;

internal static class FirstAttempts
{
    /// <summary>
    /// Writes as a process does that has made the idempotency token: it fetches a position, if the write needs one.
    /// </summary>
    public static async Task<WriteResult> WriteWithPositionAsync(this Node node, Transaction transaction)
    {
        WriteResult first = await node.WriteAsync(transaction);
        return first.Outcome == WriteOutcome.PositionExpired
            ? await node.WriteAsync(transaction.WithPosition(first.Committed))
            : first;
    }
}
