using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Replication.Primary;

/// <summary>Replaces expired entries by tombstones. Only the primary's clock counts. Node scheduler only.</summary>
internal sealed class ExpirySweep(NodeContext context, PrimaryRole primary)
{
    /// <summary>Entries that one round replaces.</summary>
    private const int MaxEntriesPerRound = 1024;

    private static readonly TimeSpan SweepPeriod = TimeSpan.FromSeconds(1);

    /// <summary>Runs until the role ends. The cost depends only on the number of expired entries.</summary>
    public async Task RunAsync()
    {
        while (!primary.HasEnded)
        {
            IReadOnlyList<EntryHead> expired = primary.MayOrder
                ? await context.Store.ReadExpiredAsync(context.Time.GetUtcNow(), MaxEntriesPerRound)
                : [];

            // If the primary may not order, for instance with too few in sync, do not retry at once.
            bool isDone = await ExpireAsync(expired);
            if (expired.Count < MaxEntriesPerRound || !isDone)
            {
                await context.DelayToNextPeriod(SweepPeriod);
            }
        }
    }

    /// <summary>Writes tombstones for expired entries. Returns false if they could not be written.</summary>
    public async Task<bool> ExpireAsync(IReadOnlyList<EntryHead> expired)
    {
        if (!primary.MayOrder)
        {
            return false;
        }

        WriteReply[] replies = await Task.WhenAll(
            expired.Select(entry =>
                primary.Writes.EnqueueAsync(
                    new WaitingWrite(Transaction.Of(new Write(entry.Key, null)), context.Instruments, entry.Version)
                )
            )
        );
        return replies.All(static reply => reply.Status is WriteOutcome.Deleted or WriteOutcome.NotFound);
    }
}
