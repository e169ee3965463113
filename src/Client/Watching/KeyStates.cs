namespace Diststore.Client;

/// <summary>Turns the changes of some keys into whole states of these keys.</summary>
internal static class KeyStates
{
    // The writes of a transaction arrive as separate changes. The application should not see only a part of a
    // transaction. So a state is published only after a pause of this length between changes.
    private static readonly TimeSpan QuietTime = TimeSpan.FromMilliseconds(50);

    // If changes keep arriving, the state is published after this time anyway.
    private static readonly TimeSpan MaxPublishDelay = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Publishes the first state, and the state after each burst of changes, until the watch fails. The calls of
    /// <paramref name="publish"/> do not overlap.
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
        bool hasAllEntries = false;
        long? unpublishedSince = null; // the timestamp of the oldest change that is not published
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        IAsyncEnumerator<Change> changes = client.FollowAsync(watch, stop.Token).GetAsyncEnumerator(stop.Token);
        await using var _ = changes.ConfigureAwait(false);
        while (true)
        {
            Task<bool> next = changes.MoveNextAsync().AsTask();
            if (hasAllEntries && unpublishedSince is { } since)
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

            Change change = changes.Current;
            unpublishedSince ??= time.GetTimestamp();
            switch (change.Kind)
            {
                case ChangeKind.Reset:
                    entries.Clear();
                    hasAllEntries = false;
                    break;
                case ChangeKind.Put:
                    entries[change.Key] = change.Entry!;
                    break;
                case ChangeKind.Delete:
                    entries.Remove(change.Key);
                    break;
                case ChangeKind.Ready:
                    hasAllEntries = true;
                    break;
            }
        }
    }
}
