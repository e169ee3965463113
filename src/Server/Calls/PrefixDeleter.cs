using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Server.Calls;

/// <summary>
/// Deletes keys by prefix: lists a page, and deletes its keys by ordinary transactions, on the condition that they
/// still have their versions from before the first page. So a failover is only a pause, and no later write is deleted.
/// Thread-safe.
/// </summary>
public sealed class PrefixDeleter(ClusterCalls cluster, TransactionSender sender)
{
    // Each running request holds a page in memory. The others wait, at most one for each connection.
    private const int MaxRunning = 16;

    private const string BehindDatabases = DatabasePrefixes.Reserved + "\U0010FFFF";

    // A request that has deleted keys begins no page after this time, so that it ends before its client gives up.
    private static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(2);

    private readonly ConcurrencyLimiter _running = new(MaxRunning, int.MaxValue, cluster.Times.MaxWait, cluster.Time);

    /// <summary>Deletes keys. One that is written meanwhile stays.</summary>
    /// <param name="prefix">The prefix; empty for all keys. See <see cref="DatabasePrefixes.AreSparedBy"/>.</param>
    /// <param name="limit">The maximum number of keys.</param>
    /// <param name="clientGroup">See <see cref="AbandonedWrites"/>.</param>
    /// <param name="clientGone">Cancelled when the client hangs up. It counts only until the first page.</param>
    /// <param name="writer">See <see cref="Transaction.Writer"/>.</param>
    public Task<PrefixDeleteResult> DeleteAsync(
        string prefix,
        int limit,
        object clientGroup,
        CancellationToken clientGone,
        string? writer = null
    ) =>
        _running.RunAsync(
            () => DeletePagesAsync(prefix, limit, clientGroup, writer, clientGone),
            static () => Failed(WriteOutcome.Busy, "too many deletes by prefix are running", deleted: 0)
        );

    private static PrefixDeleteResult Failed(WriteOutcome outcome, string? reason, int deleted)
    {
        // Any other outcome would tell the client that nothing was done.
        outcome = deleted > 0 ? WriteOutcome.Unknown : outcome;
        string? detail = deleted > 0 ? $"{reason}; {deleted} keys were deleted before; try again" : reason;
        return new(new WriteResult(outcome, Version: default, Node: "", detail), deleted, HasMore: true);
    }

    private async Task<PrefixDeleteResult> DeletePagesAsync(
        string prefix,
        int limit,
        object clientGroup,
        string? writer,
        CancellationToken clientGone
    )
    {
        long began = cluster.Time.GetTimestamp();
        int deleted = 0;
        string? after = null;
        LogPosition? start = null;
        while (true)
        {
            var query = new ListQuery(prefix, after, Math.Min(limit - deleted, ListQuery.MaxLimit), IsStrong: true);
            Reply<ListResult> page = await cluster.ListAsync(query, new CancellableClient(clientGone));
            if (page.IsRefused || clientGone.IsCancellationRequested)
            {
                return Failed(WriteOutcome.Unavailable, page.Refusal?.Text, deleted);
            }

            start ??= page.Value.Position;
            clientGone = CancellationToken.None;
            IEnumerable<Write> deletes = page
                .Value.Keys.Where(listed => listed.Version <= start && !IsSpared(listed.Key))
                .Select(static listed => new Write(listed.Key, Value: null, Condition: Condition.Is(listed.Version)));
            WriteResult[] results = await SendAsync(deletes, Transaction.MaxOperations, clientGroup, writer);
            deleted += results.Sum(static one =>
                one.Results?.Count(static key => key.Outcome == WriteOutcome.Deleted) ?? 0
            );
            WriteResult[] failures = Array.FindAll(results, static one => !one.IsAcknowledged);
            if (failures.Length > 0)
            {
                WriteResult worst = failures.MaxBy(static one => one.Outcome == WriteOutcome.Unknown);
                return Failed(worst.Outcome, worst.Detail, deleted);
            }

            // Otherwise each request would read all keys of the other databases.
            after = page.Value.Next;
            if (IsSpared(after) && KeyOrder.Instance.Compare(after, BehindDatabases) < 0)
            {
                after = BehindDatabases;
            }

            bool isTimeUp = deleted > 0 && cluster.Time.GetElapsedTime(began) >= MaxTime;
            if (after is null || deleted >= limit || isTimeUp)
            {
                LogPosition last = results.Select(static one => one.Version).Append(page.Value.Position).Max();
                return new(new WriteResult(WriteOutcome.Done, last, page.Node), deleted, HasMore: after is not null);
            }
        }

        bool IsSpared(string? key) => DatabasePrefixes.AreSparedBy(prefix) && DatabasePrefixes.IsReserved(key);
    }

    // A key that has changed fails its whole transaction, whose deletes are then sent one by one.
    private async Task<WriteResult[]> SendAsync(
        IEnumerable<Write> deletes,
        int perTransaction,
        object clientGroup,
        string? writer
    )
    {
        WriteResult[][] results = await Task.WhenAll(deletes.Chunk(perTransaction).Select(SendChunkAsync));
        return [.. results.SelectMany(static ofChunk => ofChunk)];

        async Task<WriteResult[]> SendChunkAsync(Write[] chunk)
        {
            WriteResult result = await sender.SendAsync(
                new Transaction(chunk, Conditions: [], Writer: writer),
                clientGroup,
                default
            );
            if (result.Outcome != WriteOutcome.ConditionFailed)
            {
                return [result];
            }

            return chunk.Length == 1 ? [] : await SendAsync(chunk, perTransaction: 1, clientGroup, writer);
        }
    }
}

/// <summary>The result of a delete by prefix.</summary>
/// <param name="Result">
/// <see cref="WriteOutcome.Done"/> with a version that includes all deletes, or why the request has failed.
/// </param>
/// <param name="Deleted">The number of keys that were surely deleted.</param>
/// <param name="HasMore">True if matching keys may remain.</param>
public sealed record PrefixDeleteResult(WriteResult Result, int Deleted, bool HasMore);
