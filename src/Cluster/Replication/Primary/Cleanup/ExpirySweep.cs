using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.History;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Cleanup;

/// <summary>
/// Replaces the entries that have expired by the cluster's time with tombstones. Node scheduler only.
/// </summary>
internal sealed class ExpirySweep(
    NodeContext context,
    PrimaryState primary,
    WriteScheduler writeScheduler,
    TimeJumpDetector timeJumps
)
{
    /// <summary>The pause after a search that has found no more work.</summary>
    public static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    private const int MaxKeysPerRound = 1024;

    private static readonly Condition Always = new(IfMatch: null, IfNoneMatch: null);

    /// <summary>Runs until the role ends. The cost depends only on the number of expired entries.</summary>
    public async Task RunAsync()
    {
        while (!primary.HasEnded)
        {
            IReadOnlyList<EntryHeader> expired = [];
            if (primary.MayOrderWrites)
            {
                expired = await context.Store.ReadExpiredAsync(timeJumps.Read(), MaxKeysPerRound);
            }

            // The sweep also pauses if its write was refused, for instance because too few masters are in sync.
            // A jump of the time is recorded with the next batch, so it needs one even if no key has expired.
            bool needsBatch = expired.Count > 0 || timeJumps.HasJumped;
            bool isWritten = needsBatch && await ExpireAsync(expired.Select(static entry => entry.Key));
            if (!isWritten || !IsFullRound(expired))
            {
                await context.DelayToNextPeriod(Period);
            }
        }
    }

    /// <summary>
    /// Writes tombstones for those of the keys that have expired. Returns false if that has failed. A strong read must
    /// do this before it reports such a key as absent. Otherwise the key could return if the time is set back.
    /// </summary>
    public async Task<bool> ExpireAsync(IEnumerable<string> keys)
    {
        if (!primary.MayOrderWrites)
        {
            return false;
        }

        // Any transaction writes tombstones for the expired keys that it names, so this one needs no operations.
        var transaction = new Transaction(
            Operations: [],
            [.. keys.Select(static key => new KeyCondition(key, Always))]
        );
        WriteReply reply = await writeScheduler.EnqueueAsync(new WaitingWrite(CommandRequest.Of(transaction)));
        return reply.Outcome == WriteOutcome.Done;
    }

    private static bool IsFullRound(IReadOnlyList<EntryHeader> expired) =>
        expired.Count == MaxKeysPerRound
        || expired.Sum(static entry => entry.Key.Length) >= KeyRules.MaxCharactersPerStep;
}
