using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Tests;

internal static class FirstAttempts
{
    /// <summary>
    /// Writes as a process does that has made the idempotency token: it fetches a position, if the write needs one.
    /// </summary>
    public static async Task<WriteResult> WriteWithPositionAsync(this Node node, Write write, IdempotencyToken? token)
    {
        WriteResult first = await node.WriteAsync(Transaction.Of(write), token);
        return first.Outcome == WriteOutcome.PositionExpired
            ? await node.WriteAsync(Transaction.Of(write), token! with { Position = first.Committed })
            : first;
    }
}
