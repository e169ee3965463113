using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// Replaces expired entries by tombstones, and has the work of due rows done. The primary's clock alone decides what
/// has expired. Node scheduler only.
/// </summary>
internal sealed class ExpirySweep(NodeContext context, PrimaryRole primary)
{
    // The maximum number of entries that one round replaces.
    private const int MaxEntriesPerRound = 1024;
    private const int MaxDueRowsPerRound = 128;

    private static readonly TimeSpan SweepPeriod = TimeSpan.FromSeconds(1);

    // The work of due rows waits among the slow writes, like that of a client whose runs take this long. A step
    // takes less, but with that time a client would wait for a hundred steps after a command of one second.
    private static readonly TimeSpan DueRunTime = TimeSpan.FromMilliseconds(100);

    private byte[]? _lastDueRowError;

    /// <summary>Runs until the role ends. The cost depends only on the number of expired entries.</summary>
    public async Task RunAsync()
    {
        while (!primary.HasEnded)
        {
            IReadOnlyList<EntryHead> expired = [];
            if (primary.MayOrderWrites)
            {
                expired = await context.Store.ReadExpiredAsync(context.UtcNow, MaxEntriesPerRound);
            }

            bool wereWritten = await ExpireAsync([.. expired.Where(static entry => !InternalKeys.IsDueRow(entry.Key))]);
            string[] dueRows = [.. expired.Select(static entry => entry.Key).Where(InternalKeys.IsDueRow)];
            bool hasWorked = await DoNextStepsAsync(dueRows);

            // If there may be more to do, the next round starts at once. But the sweep pauses if its writes were
            // refused, for instance because too few masters are in sync.
            bool hasMoreEntries = expired.Count == MaxEntriesPerRound && dueRows.Length < expired.Count && wereWritten;
            if (!hasMoreEntries && !hasWorked)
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

    // Does one step of the work of the first due rows, as many as fit into a batch. Returns whether a step succeeded.
    // A row that is rewritten is due later than the others, so each row gets its turn.
    private async Task<bool> DoNextStepsAsync(string[] dueRows)
    {
        if (dueRows.Length == 0)
        {
            return false;
        }

        Command[] commands = [.. dueRows.Take(MaxDueRowsPerRound).Select(Command.OfDueRow)];
        Transaction run = Transaction.OfRun(commands, token: null, Command.MaxBytes) with { ClientTime = DueRunTime };
        WriteReply reply = await primary.Writes.EnqueueAsync(new WaitingWrite(run, context.Instruments));
        bool hasWorked = false;
        foreach (byte[]? stepReply in reply.Run?.Replies ?? [])
        {
            bool hasFailed = stepReply is [(byte)'-', ..];
            hasWorked |= !hasFailed;
            if (!stepReply.AsSpan().SequenceEqual(_lastDueRowError))
            {
                context.Log.DueRowReplied(stepReply);
            }

            _lastDueRowError = hasFailed ? stepReply : _lastDueRowError;
        }

        return hasWorked;
    }

    private Task<WriteReply> WriteTombstoneAsync(EntryHead entry)
    {
        var delete = Transaction.Of(new Write(entry.Key, Value: null));
        var write = new WaitingWrite(delete, context.Instruments, expiredVersion: entry.Version);
        return primary.Writes.EnqueueAsync(write);
    }
}
