using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Server.Calls;

/// <summary>
/// Deletes keys by prefix for HTTP clients, with one <see cref="DeletePage"/> after the other. A page deletes only the
/// versions from before the first one. So a failover is only a pause, and no later write is deleted. Thread-safe.
/// </summary>
public sealed class PrefixDeleter(ClusterCalls cluster, WriteSender writes)
{
    // More requests would delay other writes for too long. The others wait, at most one for each connection.
    private const int MaxRunning = 16;

    // A request that has deleted keys begins no page after this time, so that it ends before its client gives up.
    private static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(2);

    private readonly ConcurrencyLimiter _running = new(MaxRunning, int.MaxValue, cluster.Times.MaxWait, cluster.Time);

    /// <summary>Deletes keys. One that is written meanwhile stays.</summary>
    /// <param name="prefix">The prefix; empty for all keys. See <see cref="DatabasePrefixes.AreSparedBy"/>.</param>
    /// <param name="limit">The maximum number of keys.</param>
    /// <param name="clientGroup">See <see cref="AbandonedWrites"/>.</param>
    /// <param name="clientGone">Cancelled when the client hangs up. It counts only until the first page.</param>
    /// <param name="writer">See <see cref="Command.Writer"/>.</param>
    /// <param name="origin">See <see cref="Command.Origin"/>.</param>
    public Task<PrefixDeleteResult> DeleteAsync(
        string prefix,
        int limit,
        object clientGroup,
        CancellationToken clientGone,
        string? writer = null,
        CommandOrigin? origin = null
    ) =>
        _running.RunAsync(
            () => DeletePagesAsync(prefix, limit, clientGroup, writer, origin, clientGone),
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
        CommandOrigin? origin,
        CancellationToken clientGone
    )
    {
        long began = cluster.Time.GetTimestamp();
        var client = new CancellableClient(clientGone);
        RequestWait wait = writes.Calls.BeginWrite(client);
        if (!await wait.UntilAsync(writes.Calls.Abandoned.Of(clientGroup)))
        {
            return Failed(WriteOutcome.Unavailable, wait.Reason, deleted: 0);
        }

        Reply<ListResult> start = await cluster.ListAsync(ListQuery.OfTotals, client);
        if (start.IsRefused || clientGone.IsCancellationRequested)
        {
            return Failed(WriteOutcome.Unavailable, start.Refusal?.Text, deleted: 0);
        }

        SparedKeys spared = DatabasePrefixes.AreSparedBy(prefix) ? SparedKeys.Reserved : SparedKeys.None;
        PrefixDeletion? remaining = new([prefix], spared, start.Value.Position.Sequence);
        int deleted = 0;
        while (true)
        {
            var page = new DeletePage(remaining, Math.Min(limit - deleted, DeletePage.MaxLimit))
            {
                Writer = writer,
                Origin = origin,
            };
            WriteResult result = await writes.RunAsync(
                page,
                writes.Calls.BeginWrite(client: null),
                CancellationToken.None
            );
            if (!result.IsAcknowledged)
            {
                return Failed(result.Outcome, result.Detail, deleted);
            }

            (int count, remaining) = page.Read(result.Pipelines![0].Results[0].Reply!);
            deleted += count;
            bool isTimeUp = deleted > 0 && cluster.Time.GetElapsedTime(began) >= MaxTime;
            if (remaining is null || deleted >= limit || isTimeUp)
            {
                LogPosition last = result.Version > start.Value.Position ? result.Version : start.Value.Position;
                return new(result with { Version = last }, deleted, HasMore: remaining is not null);
            }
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
