namespace Diststore.Client;

/// <summary>
/// Wakes a contender (a caller that waits for a lease) when the lease's key changes. Not thread-safe.
/// </summary>
/// <remarks>Without a watch, the contender reads the key at an interval.</remarks>
internal sealed class KeySignal : IAsyncDisposable
{
    /// <summary>The interval at which the contender reads the key if there is no watch.</summary>
    public static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    private readonly CancellationTokenSource _stop = new();
    private readonly TimeProvider _time;
    private readonly IAsyncEnumerator<Change>? _changes;
    private Task<bool>? _nextChange;

    /// <summary>Creates a signal.</summary>
    /// <param name="client">The client.</param>
    /// <param name="key">The key.</param>
    /// <param name="position">The resume token after which the watch begins.</param>
    /// <param name="time">The clock.</param>
    /// <param name="isWatched">True to open a watch on the key, false if the contender polls the key.</param>
    public KeySignal(DiststoreClient client, string key, string position, TimeProvider time, bool isWatched)
    {
        _time = time;
        if (isWatched)
        {
            var options = new WatchOptions
            {
                Key = key,
                Since = position,
                IncludeValues = false,
            };
            _changes = client.WatchAsync(options, _stop.Token).GetAsyncEnumerator(CancellationToken.None);
            _nextChange = _changes.MoveNextAsync().AsTask();
        }
    }

    /// <summary>
    /// Waits until the key has changed, at most for <paramref name="maxWait"/>. Without a working watch, waits at most
    /// for <see cref="PollInterval"/>, so that the caller reads the key again.
    /// </summary>
    public async Task WaitAsync(TimeSpan maxWait, CancellationToken cancellationToken)
    {
        if (_nextChange is { IsFaulted: false })
        {
            await ((Task)_nextChange)
                .WaitAsync(maxWait, _time, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            if (_nextChange.IsCompletedSuccessfully)
            {
                _nextChange = _changes!.MoveNextAsync().AsTask();
            }
        }
        else
        {
            // There is no watch, or the watch failed, for example because the server has too many watches. The watch's
            // exception is ignored: a lasting problem also fails the contender's next read.
            await Task.Delay(maxWait < PollInterval ? maxWait : PollInterval, _time, cancellationToken)
                .ConfigureAwait(false);
        }
    }

    public async ValueTask DisposeAsync()
    {
        if (_changes is not null)
        {
            _stop.Cancel();
            await ((Task)_nextChange!).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await _changes.DisposeAsync().ConfigureAwait(false);
        }

        _stop.Dispose();
    }
}
