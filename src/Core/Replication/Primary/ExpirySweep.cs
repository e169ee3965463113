using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// Replaces expired entries by tombstones. The primary's clock alone decides what has expired. Node scheduler only.
/// </summary>
internal sealed class ExpirySweep(NodeContext context, PrimaryRole primary)
{
    // The maximum number of entries that one round replaces.
    private const int MaxEntriesPerRound = 1024;

    private static readonly TimeSpan SweepPeriod = TimeSpan.FromSeconds(1);

    /// <summary>Runs until the role ends. The cost depends only on the number of expired entries.</summary>
    public async Task RunAsync()
    {
        while (!primary.HasEnded)
        {
            IReadOnlyList<EntryHead> expired = [];
            if (primary.MayOrderWrites)
            {
                expired = await context.Store.ReadExpiredAsync(context.Time.GetUtcNow(), MaxEntriesPerRound);
            }

            // If a round found MaxEntriesPerRound entries, there may be more, so the next round starts at once. But the
            // sweep pauses if the tombstones were refused, for instance because too few masters are in sync.
            bool wereWritten = await ExpireAsync(expired);
            if (expired.Count < MaxEntriesPerRound || !wereWritten)
            {
                await context.DelayToNextPeriod(SweepPeriod);
            }
        }
    }

    /// <summary>Writes tombstones for expired entries. Returns false if a tombstone could not be written.</summary>
    public async Task<bool> ExpireAsync(IReadOnlyList<EntryHead> expired)
    {
        if (!primary.MayOrderWrites)
        {
            return false;
        }

        WriteReply[] replies = await Task.WhenAll(expired.Select(WriteTombstoneAsync));
        return replies.All(static reply => reply.Status is WriteOutcome.Deleted or WriteOutcome.NotFound);
    }

    private Task<WriteReply> WriteTombstoneAsync(EntryHead entry)
    {
        var delete = Transaction.Of(new Write(entry.Key, Value: null));
        var write = new WaitingWrite(delete, context.Instruments, expiredVersion: entry.Version);
        return primary.Writes.EnqueueAsync(write);
    }
}
