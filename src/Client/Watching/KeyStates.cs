namespace Diststore.Client;

/// <summary>Turns the changes of some keys into whole states of these keys.</summary>
internal static class KeyStates
{
    // A burst of writes is published once, after a pause of this length.
    private static readonly TimeSpan QuietTime = TimeSpan.FromMilliseconds(50);

    // If changes keep arriving, the state is published after this time anyway.
    private static readonly TimeSpan MaxPublishDelay = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Publishes the first state, and the state after each burst of changes, until the watch fails. A state has only
    /// whole transactions. The calls of <paramref name="publish"/> do not overlap.
    /// </summary>
    public static async Task FollowAsync(
        DiststoreClient client,
        WatchOptions watch,
        TimeProvider time,
        Func<IEnumerable<DiststoreEntry>, Task> publish,
        CancellationToken cancellationToken
    )
    {
        // The entries are sorted, so that a state does not depend on the order in which the changes arrived.
        var entries = new SortedDictionary<string, DiststoreEntry>(StringComparer.Ordinal);
        List<Change> partial = []; // since the last end of a batch
        long? unpublishedSince = null; // the timestamp of the oldest change that is not published
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        watch = watch with { ReportBatchEnds = true };
        IAsyncEnumerator<Change> changes = client.FollowAsync(watch, stop.Token).GetAsyncEnumerator(stop.Token);
        await using var _ = changes.ConfigureAwait(false);
        while (true)
        {
            Task<bool> next = changes.MoveNextAsync().AsTask();
            if (unpublishedSince is { } since)
            {
                await ((Task)next)
                    .WaitAsync(QuietTime, time, CancellationToken.None)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                bool isQuiet = !next.IsCompleted;
                if (isQuiet || time.GetElapsedTime(since) >= MaxPublishDelay)
                {
                    try
                    {
                        await publish(entries.Values).ConfigureAwait(false);
                    }
                    catch
                    {
                        // The enumerator cannot be disposed while its MoveNextAsync is pending.
                        await stop.CancelAsync().ConfigureAwait(false);
                        await ((Task)next).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                        throw;
                    }

                    unpublishedSince = null;
                }
            }

            if (!await next.ConfigureAwait(false))
            {
                return;
            }

            if (changes.Current.Kind != ChangeKind.BatchEnd)
            {
                partial.Add(changes.Current);
            }
            else if (partial.Count > 0)
            {
                partial.ForEach(change => Apply(change, entries));
                partial.Clear();
                unpublishedSince ??= time.GetTimestamp();
            }
        }
    }

    private static void Apply(Change change, SortedDictionary<string, DiststoreEntry> entries)
    {
        switch (change.Kind)
        {
            case ChangeKind.Reset:
                entries.Clear();
                break;
            case ChangeKind.Put:
                entries[change.Key] = change.Entry!;
                break;
            case ChangeKind.Delete:
                entries.Remove(change.Key);
                break;
        }
    }
}
