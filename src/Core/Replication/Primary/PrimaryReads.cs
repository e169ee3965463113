using Diststore.Core.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Replication.Primary;

/// <summary>Reads that only the primary can answer. Node scheduler only.</summary>
internal sealed class PrimaryReads(NodeContext context, RoleManager roleManager, PrimaryRole primary)
{
    // Attempts of one read. It repeats if it finds expired entries.
    internal const int MaxFetchRounds = 3;

    /// <summary>
    /// Returns the entry of each key, or that it does not exist. Replies that do not fit into one
    /// message are <see langword="null"/>.
    /// </summary>
    public async Task<FetchReply?[]> FetchAsync(FetchRequest[] requests)
    {
        for (int round = 0; round < MaxFetchRounds; round++)
        {
            bool isCurrent = requests.Any(request =>
                request.IsStrong || context.Store.State.Applied.Sequence < request.MinSequence
            )
                ? primary.IsReady && await primary.Verifier.VerifyAsync()
                : await primary.Verifier.IsCurrentAsync(requests.Min(static request => request.MaxAge));
            ReadSource source = roleManager.ReadSource;
            Guid history = primary.View.History;
            LogPosition applied = context.Store.State.Applied;
            IReadOnlyList<Entry?> entries = isCurrent ? await ReadAsync(requests) : [];
            if (!isCurrent || primary.HasEnded)
            {
                break;
            }

            var shown = new ReadState(history, applied, source.Age(context.Time), context.Time.GetUtcNow());
            EntryHead[] expired =
            [
                .. entries
                    .Where((entry, i) => requests[i].IsStrong && shown.HasExpired(entry))
                    .Select(static entry => EntryHead.Of(entry!)),
            ];
            if (expired.Length == 0)
            {
                return
                [
                    .. requests.Select((request, i) => i < entries.Count ? Reply(request, entries[i], shown) : null),
                ];
            }

            // Write tombstones first. A later primary with a slower clock would otherwise see these entries as live.
            await primary.Expiry.ExpireAsync(expired);
        }

        return [.. requests.Select(_ => new FetchReply(FetchStatus.Unknown, View: primary.Newest))];
    }

    /// <summary>
    /// Reads many keys from one verified state, with one reading of the clock. If it finds expired entries, it writes
    /// their tombstones and reads again.
    /// </summary>
    public async Task<SnapshotReply> ReadSnapshotAsync(MultiGetRequest query)
    {
        string name = context.Settings.Name;
        for (int round = 0; round < MaxFetchRounds; round++)
        {
            if (!primary.IsReady || !await primary.Verifier.VerifyAsync() || primary.HasEnded)
            {
                return SnapshotReply.Without(SnapshotStatus.Unknown, name, primary.Newest);
            }

            ReadSource source = roleManager.ReadSource;
            ManyEntries read = await context.Store.ReadSnapshotAsync(
                query.Keys,
                query.EntryBytes(MultiGetRequest.MaxValueBytes)
            );
            if (primary.HasEnded)
            {
                return SnapshotReply.Without(SnapshotStatus.Unknown, name, primary.Newest);
            }

            DateTimeOffset now = context.Time.GetUtcNow();
            Entry?[] shown = [.. read.Entries.Select(static entry => entry is { IsTombstone: false } ? entry : null)];
            EntryHead[] expired =
            [
                .. shown
                    .OfType<Entry>()
                    .Where(entry => entry.HasExpired(now))
                    .Select(EntryHead.Of)
                    .DistinctBy(static head => head.Key),
            ];
            if (expired.Length == 0)
            {
                shown = shown[..MultiGetResult.Fit(shown, MultiGetRequest.MaxValueBytes)];
                return new SnapshotReply(SnapshotStatus.Read, shown, shown.Length, name, Age: source.Age(context.Time));
            }

            await primary.Expiry.ExpireAsync(expired);
        }

        return SnapshotReply.Without(SnapshotStatus.WritesPending, name);
    }

    private async ValueTask<IReadOnlyList<Entry?>> ReadAsync(FetchRequest[] requests) =>
        requests.Length == 1
            ? [await context.Store.ReadAsync(requests[0].Key)]
            : (
                await context.Store.ReadManyAsync(
                    [.. requests.Select(static request => request.Key)],
                    BatchLimits.MaxResponseBytes
                )
            ).Entries;

    private FetchReply Reply(FetchRequest request, Entry? entry, in ReadState shown) =>
        entry is { IsTombstone: false } && !shown.HasExpired(entry)
            ? new FetchReply(
                FetchStatus.Found,
                entry,
                null,
                entry.ExpiresAt - shown.Now,
                shown.Applied,
                shown.Age,
                History: shown.History
            )
            : new FetchReply(
                FetchStatus.NotFound,
                CompleteThrough: shown.Applied,
                Age: shown.Age,
                LocalHolders: request.IncludesLocalHolders ? primary.Invalidations.NameLocalHolders() : null
            );

    // The state from which all entries of one reply come.
    private readonly record struct ReadState(Guid History, LogPosition Applied, TimeSpan Age, DateTimeOffset Now)
    {
        public bool HasExpired(Entry? entry) => entry is { IsTombstone: false } && entry.HasExpired(Now);
    }
}
