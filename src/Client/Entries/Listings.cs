using System.Runtime.CompilerServices;

namespace Diststore.Client;

/// <summary>A page of a list.</summary>
/// <param name="Entries">The entries.</param>
/// <param name="Next">The key after which the next page begins, or null on the last page.</param>
/// <param name="Id">The resume token for a watch of the changes that were made after this page was read.</param>
internal sealed record ListPage<T>(IReadOnlyList<T> Entries, string? Next, string Id);

/// <summary>Lists the keys of the masters.</summary>
internal sealed class Listings(CallRunner runner, Session? session)
{
    public IAsyncEnumerable<EntryInfo> ListAsync(
        string prefix,
        ListOptions? options,
        CancellationToken cancellationToken
    ) => ListPagesAsync(prefix, options, includeValues: false, ToInfo, cancellationToken);

    public IAsyncEnumerable<DiststoreEntry> ListEntriesAsync(
        string prefix,
        ListOptions? options,
        CancellationToken cancellationToken
    ) => ListPagesAsync(prefix, options, includeValues: true, ToEntry, cancellationToken);

    /// <summary>
    /// Reads one page of the entries that a watch selects. Each entry is returned as a change of the kind
    /// <see cref="ChangeKind.Put"/>.
    /// </summary>
    public async Task<ListPage<Change>> ReadPageAsync(
        WatchOptions watch,
        string? after,
        TimeSpan timeout,
        CancellationToken cancellationToken
    )
    {
        // For a single key, a page of one entry is enough: the key sorts before all longer keys that have it as their
        // prefix.
        var options = new ListOptions
        {
            PageSize = watch.Key is null ? ListOptions.MaxPageSize : 1,
            Timeout = timeout,
            Consistency = Consistency.Strong,
        };
        string? keyOrPrefix = watch.Key ?? watch.Prefix;
        string prefix = keyOrPrefix ?? "";
        ListPage<Change> page = await ReadPageAsync(
                prefix,
                after,
                options,
                watch.IncludeValues,
                ToPut,
                cancellationToken
            )
            .ConfigureAwait(false);
        if (watch.Key is null)
        {
            return page;
        }

        // If the watched key does not exist, the page may hold a longer key with that prefix. No further page can have
        // the watched key.
        return page with
        {
            Entries = [.. page.Entries.Where(entry => entry.Key == watch.Key)],
            Next = null,
        };
    }

    /// <summary>Returns the resume token of the latest change. A page without keys has it, for any bearer token.</summary>
    public Task<string> GetPositionAsync(CancellationToken cancellationToken) =>
        runner.RunJsonAsync(
            new Call("list", HttpMethod.Get, "/v1/kv?limit=0", RetryCondition.Always),
            ApiJson.Default.ListResponse,
            static (body, _) => body.Id,
            cancellationToken
        );

    public async Task<KeyCount> CountAsync(string prefix, ReadOptions? options, CancellationToken cancellationToken)
    {
        Keys.CheckPrefix(prefix);
        var total = new KeyCount(Keys: 0, Bytes: 0);
        string? after = null;
        do
        {
            CountResponse page = await CountPageAsync(prefix, after, options, cancellationToken).ConfigureAwait(false);
            total = new KeyCount(total.Keys + page.Count, total.Bytes + page.Bytes);
            after = page.Next;
        } while (after is not null);

        return total;
    }

    /// <summary>Reads a page of a Redis collection.</summary>
    public Task<ElementsResponse> ReadElementsAsync(string key, long offset, CancellationToken cancellationToken)
    {
        string target = $"/v1/elements/{Keys.ToSegment(key)}?offset={offset}&limit={ListOptions.MaxPageSize}";
        var call = new Call("elements", HttpMethod.Get, target, RetryCondition.Always);
        return runner.RunJsonAsync(call, ApiJson.Default.ElementsResponse, static (body, _) => body, cancellationToken);
    }

    private Task<CountResponse> CountPageAsync(
        string prefix,
        string? after,
        ReadOptions? options,
        CancellationToken cancellationToken
    )
    {
        string target = $"/v1/kv?count=true{RangeQuery(prefix, after)}";
        Call call = ReadCall.Create("count", HttpMethod.Get, target, options, session);
        return runner.RunJsonAsync(call, ApiJson.Default.CountResponse, Parse, cancellationToken);

        CountResponse Parse(CountResponse body, ServerResponse response)
        {
            CheckAdvances(body.Next, after);
            return body;
        }
    }

    private static EntryInfo ToInfo(EntryBody entry, string? node) => entry.ToInfo(node);

    private static DiststoreEntry ToEntry(EntryBody entry, string? node) => entry.ToEntry(node);

    private static Change ToPut(EntryBody entry, string? node) => entry.ToPut(node);

    /// <summary>Returns the query parameters that select the keys, each with a leading ampersand.</summary>
    private static string RangeQuery(string prefix, string? after)
    {
        string prefixQuery = prefix.Length > 0 ? $"&prefix={Keys.Escape(prefix)}" : "";
        string afterQuery = after is null ? "" : $"&after={Keys.Escape(after)}";
        return prefixQuery + afterQuery;
    }

    // Throws if the next page would begin where the current page began. Without this check, a faulty server could cause
    // an endless loop.
    internal static void CheckAdvances(string? next, string? after)
    {
        if (next is not null && next == after)
        {
            throw new FormatException($"The page after '{after}' does not advance.");
        }
    }

    private async IAsyncEnumerable<T> ListPagesAsync<T>(
        string prefix,
        ListOptions? options,
        bool includeValues,
        Func<EntryBody, string?, T> convert,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        string? after = options?.After;
        do
        {
            ListPage<T> page = await ReadPageAsync(prefix, after, options, includeValues, convert, cancellationToken)
                .ConfigureAwait(false);
            foreach (T entry in page.Entries)
            {
                yield return entry;
            }

            after = page.Next;
        } while (after is not null);
    }

    private Task<ListPage<T>> ReadPageAsync<T>(
        string prefix,
        string? after,
        ListOptions? options,
        bool includeValues,
        Func<EntryBody, string?, T> convert,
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

        var read = new ReadOptions
        {
            Consistency = options?.Consistency ?? default,
            MaxStale = options?.MaxStale,
            Timeout = options?.Timeout,
        };
        string valuesQuery = includeValues ? "&values=true" : "";
        string matchQuery = options?.Match is { } match ? $"&match={Keys.Escape(match)}" : "";
        string target = $"/v1/kv?limit={limit}{valuesQuery}{matchQuery}{RangeQuery(prefix, after)}";
        Call call = ReadCall.Create("list", HttpMethod.Get, target, read, session);
        return runner.RunJsonAsync(call, ApiJson.Default.ListResponse, Parse, cancellationToken);

        ListPage<T> Parse(ListResponse body, ServerResponse response)
        {
            ApiJson.CheckNoNulls(body.Keys);
            T[] entries = [.. body.Keys.Select(entry => convert(entry, response.Node))];
            CheckAdvances(body.Next, after);
            return new ListPage<T>(entries, body.Next, body.Id);
        }
    }
}
