using System.Runtime.CompilerServices;

namespace Diststore.Client;

/// <summary>A page of a list.</summary>
/// <param name="Entries">The entries.</param>
/// <param name="Next">The key after which the next page begins, or null on the last page.</param>
/// <param name="Id">The id from which changes after this page can be watched.</param>
internal sealed record ListPage<T>(IReadOnlyList<T> Entries, string? Next, string Id);

/// <summary>Lists the keys of the masters.</summary>
internal sealed class Listings(CallRunner runner, Session? session)
{
    public IAsyncEnumerable<EntryInfo> ListAsync(
        string prefix,
        ListOptions? options,
        CancellationToken cancellationToken
    ) => ListPagesAsync(prefix, options, "", static (entry, node) => entry.ToInfo(node), cancellationToken);

    public IAsyncEnumerable<DiststoreEntry> ListEntriesAsync(
        string prefix,
        ListOptions? options,
        CancellationToken cancellationToken
    ) =>
        ListPagesAsync(prefix, options, "&values=true", static (entry, node) => entry.ToEntry(node), cancellationToken);

    /// <summary>Reads one page of the entries that a watch selects, as puts.</summary>
    public async Task<ListPage<Change>> PageAsync(
        WatchOptions watch,
        string? after,
        TimeSpan timeout,
        CancellationToken cancellationToken
    )
    {
        // In the order of a listing, a key comes before all longer keys that begin with it.
        var options = new ListOptions { PageSize = watch.Key is null ? ListOptions.MaxPageSize : 1, Timeout = timeout };
        ListPage<Change> page = await PageAsync(
                watch.Key ?? watch.Prefix ?? "",
                after,
                options,
                watch.IncludeValues ? "&values=true" : "",
                static (entry, node) => entry.ToPut(node),
                cancellationToken
            )
            .ConfigureAwait(false);
        return watch.Key is null
            ? page
            : page with
            {
                Entries = [.. page.Entries.Where(entry => entry.Key == watch.Key)],
                Next = null,
            };
    }

    /// <summary>Returns the id of the latest change.</summary>
    public async Task<string> PositionAsync(CancellationToken cancellationToken)
    {
        var options = new ListOptions { PageSize = 1, Consistency = Consistency.Strong };
        return (
            await PageAsync("", null, options, "", static (entry, node) => entry.ToInfo(node), cancellationToken)
                .ConfigureAwait(false)
        ).Id;
    }

    public async Task<KeyCount> CountAsync(string prefix, ReadOptions? options, CancellationToken cancellationToken)
    {
        Keys.CheckPrefix(prefix);
        var total = new KeyCount(0, 0);
        for (string? after = null; ; )
        {
            string target = $"/v1/kv?count=true{Range(prefix, after)}";
            Call call = new Call("count", HttpMethod.Get, target, RetryCondition.Always)
            {
                Timeout = options?.Timeout,
            }.WithConsistency(options, session);
            (KeyCount page, string? next) = await runner
                .RunAsync<(KeyCount, string?)>(
                    call,
                    async (response, _, token) =>
                    {
                        if (response.Status != 200)
                        {
                            return ParsedResponse<(KeyCount, string?)>.None;
                        }

                        CountResponse body = await response
                            .ReadJsonAsync(ApiJson.Default.CountResponse, token)
                            .ConfigureAwait(false);
                        return new((new KeyCount(body.Count, body.Bytes), Next(body.Next, after)));
                    },
                    cancellationToken
                )
                .ConfigureAwait(false);
            total = new KeyCount(total.Keys + page.Keys, total.Bytes + page.Bytes);
            if (next is null)
            {
                return total;
            }

            after = next;
        }
    }

    private static string Range(string prefix, string? after) =>
        (prefix.Length > 0 ? $"&prefix={Keys.Escape(prefix)}" : "")
        + (after is null ? "" : $"&after={Keys.Escape(after)}");

    // Prevents an endless loop if a server repeats a page.
    private static string? Next(string? next, string? after) =>
        next is not null && next == after
            ? throw new FormatException($"The page after '{after}' does not advance.")
            : next;

    private async IAsyncEnumerable<T> ListPagesAsync<T>(
        string prefix,
        ListOptions? options,
        string query,
        Func<EntryBody, string?, T> read,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        string? after = options?.After;
        do
        {
            ListPage<T> page = await PageAsync(prefix, after, options, query, read, cancellationToken)
                .ConfigureAwait(false);
            foreach (T entry in page.Entries)
            {
                yield return entry;
            }

            after = page.Next;
        } while (after is not null);
    }

    private Task<ListPage<T>> PageAsync<T>(
        string prefix,
        string? after,
        ListOptions? options,
        string query,
        Func<EntryBody, string?, T> read,
        CancellationToken cancellationToken
    )
    {
        Keys.CheckPrefix(prefix);
        int limit = options?.PageSize ?? ListOptions.MaxPageSize;
        if (limit is < 1 or > ListOptions.MaxPageSize)
        {
            throw new ArgumentException(
                $"The page size must be 1 to {ListOptions.MaxPageSize}, but is {limit}.",
                nameof(options)
            );
        }

        ReadOptions? consistency = options?.Consistency == Consistency.Strong ? ReadOptions.Strong : null;
        string target = $"/v1/kv?limit={limit}{query}{Range(prefix, after)}";
        Call call = new Call("list", HttpMethod.Get, target, RetryCondition.Always)
        {
            Timeout = options?.Timeout,
        }.WithConsistency(consistency, session);
        return runner.RunAsync<ListPage<T>>(
            call,
            async (response, _, token) =>
            {
                if (response.Status != 200)
                {
                    return ParsedResponse<ListPage<T>>.None;
                }

                ListResponse body = await response
                    .ReadJsonAsync(ApiJson.Default.ListResponse, token)
                    .ConfigureAwait(false);
                T[] entries = [.. ApiJson.WithoutNull(body.Keys).Select(entry => read(entry, response.Node))];
                return new(new ListPage<T>(entries, Next(body.Next, after), body.Id));
            },
            cancellationToken
        );
    }
}
