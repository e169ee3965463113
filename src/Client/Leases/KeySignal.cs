namespace Diststore.Client;

/// <summary>Ends the wait of a contender when the key changes. Not thread-safe.</summary>
/// <remarks>Without a watch, the contender reads the key at an interval.</remarks>
internal sealed class KeySignal : IAsyncDisposable
{
    /// <summary>The interval of reads without a watch.</summary>
    public static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    private readonly CancellationTokenSource _stop = new();
    private readonly TimeProvider _time;
    private readonly IAsyncEnumerator<Change>? _changes;
    private Task<bool>? _next;

    /// <summary>Creates a signal.</summary>
    /// <param name="client">The client.</param>
    /// <param name="key">The key.</param>
    /// <param name="position">The position from which on changes count.</param>
    /// <param name="time">The clock.</param>
    /// <param name="isWatched">Indicates whether to watch the key.</param>
    public KeySignal(DiststoreClient client, string key, string position, TimeProvider time, bool isWatched)
    {
        _time = time;
        if (isWatched)
        {
            _changes = client
                .WatchAsync(
                    new WatchOptions
                    {
                        Key = key,
                        Since = position,
                        IncludeValues = false,
                    },
                    _stop.Token
                )
                .GetAsyncEnumerator(CancellationToken.None);
            _next = _changes.MoveNextAsync().AsTask();
        }
    }

    /// <summary>Waits until the key has changed, at most for the given time.</summary>
    public async Task WaitAsync(TimeSpan max, CancellationToken cancellationToken)
    {
        if (_next is { IsFaulted: false })
        {
            await ((Task)_next)
                .WaitAsync(max, _time, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            _next = _next.IsCompletedSuccessfully ? _changes!.MoveNextAsync().AsTask() : _next;
        }
        else
        {
            // There is no watch, or it failed, for example because the server has too many. Reads report lasting
            // failures.
            await Task.Delay(max < PollInterval ? max : PollInterval, _time, cancellationToken).ConfigureAwait(false);
        }
    }

    public async ValueTask DisposeAsync()
    {
        if (_changes is not null)
        {
            _stop.Cancel();
            await ((Task)_next!).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await _changes.DisposeAsync().ConfigureAwait(false);
        }

        _stop.Dispose();
    }
}
