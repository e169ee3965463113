using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;

namespace Diststore.Cli.Redis;

/// <summary>
/// One pass over the keys of a server, with a progress bar. Many keys are visited at once. If a server is unavailable,
/// the visit of a key is repeated.
/// </summary>
/// <param name="server">The server.</param>
/// <param name="terminal">Shows the progress.</param>
/// <param name="activity">The word before the bar.</param>
internal sealed class KeyWalk(RedisClient server, Terminal terminal, string activity) : IDisposable
{
    // Limits the size of the keys that are visited at once. A large collection counts as the pieces that it holds.
    private const int MaxBytesAtOnce = 16 << 20;
    private const int MaxCollectionBytes = 4 * PieceReader.PieceBytes;

    // Each entry of a stream is a command. Otherwise the commands of many small streams would queue beyond the timeout.
    private const int MinStreamBytes = MaxBytesAtOnce / 32;

    private readonly Lock _lock = new();
    private readonly ProgressLine _line = new(terminal); // guarded by _lock, as are the counts
    private long _totalKeys;
    private long _keys;
    private long _bytes;

    /// <summary>The keys to visit; null for all.</summary>
    public KeyName[]? Names { get; init; }

    /// <summary>Limits the pass to the keys of this type.</summary>
    public string? Type { get; init; }

    /// <summary>The least size that a key counts as. It limits the number of keys that are visited at once.</summary>
    public int MinKeyBytes { get; init; }

    /// <summary>The number of keys that match, if the caller knows it.</summary>
    public long? TotalKeys { get; init; }

    /// <summary>Visits the name of each key, but not those that the server <paramref name="except"/> has too.</summary>
    public Task VisitNamesAsync(Func<KeyName, Task> visit, RedisClient? except = null)
    {
        return VisitPagesAsync(page => Task.WhenAll(page.Select(key => CountAsync(() => VisitOneAsync(key)))));

        async Task VisitOneAsync(KeyName key)
        {
            if (except is null || !await except.HasAsync(key))
            {
                await visit(key);
            }
        }
    }

    /// <summary>Visits each key that still exists, and passes the others to <paramref name="onMissing"/>.</summary>
    public Task VisitAsync(Func<KeyHeader, Task> visit, Func<KeyName, Task>? onMissing = null) =>
        VisitPagesAsync(async page =>
        {
            KeyHeader?[] headers = await Task.WhenAll(
                page.Select(key => server.RepeatAsync(() => server.HeadWithSizeAsync(key)))
            );
            IEnumerable<KeyName> missing = onMissing is null ? [] : page.Where((_, i) => headers[i] is null);
            List<Task> visits = [.. missing.Select(key => CountAsync(() => onMissing!(key)))];
            long bytes = 0;
            foreach (KeyHeader key in headers.OfType<KeyHeader>())
            {
                visits.Add(CountAsync(() => visit(key)));
                bytes += Math.Max(MinKeyBytes, WeightOf(key));
                if (bytes >= MaxBytesAtOnce)
                {
                    await Task.WhenAll(visits);
                    bytes = 0;
                }
            }

            await Task.WhenAll(visits);
        });

    /// <summary>Adds to the progress. The bytes show that a large key advances. Thread-safe.</summary>
    public void Advance(long keys, long bytes)
    {
        lock (_lock)
        {
            _keys += keys;
            _bytes += bytes;
            _line.ReportShare(activity, _keys, _totalKeys, _bytes);
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _line.Dispose();

    private static long WeightOf(KeyHeader key) =>
        key.Type switch
        {
            "string" => key.SizeBytes,
            "stream" => Math.Clamp(key.SizeBytes, MinStreamBytes, MaxCollectionBytes),
            _ => Math.Min(key.SizeBytes, MaxCollectionBytes),
        };

    // A page ends before the next one begins. Otherwise a key that the scan repeats could be written twice at once.
    private async Task VisitPagesAsync(Func<KeyName[], Task> visit)
    {
        IAsyncEnumerable<KeyName[]> pages;
        if (Names is null)
        {
            SortedDictionary<int, long> counts = await server.CountKeysAsync();
            _totalKeys = TotalKeys ?? counts.Values.Sum();
            pages = server.ScanAsync(counts.Keys, Type);
        }
        else
        {
            _totalKeys = Names.Length;
            pages = Names.Chunk(RedisClient.KeysPerScan).ToAsyncEnumerable();
        }

        await foreach (KeyName[] page in pages)
        {
            await visit(page);
        }
    }

    private async Task CountAsync(Func<Task> visit)
    {
        await server.RepeatAsync(visit);
        Advance(keys: 1, bytes: 0);
    }
}
