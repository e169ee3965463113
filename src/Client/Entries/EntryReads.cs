using System.Net;
using System.Runtime.CompilerServices;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>Reads through any node.</summary>
internal sealed class EntryReads(CallRunner runner, Session? session, TimeSpan readTimeout)
{
    public const string KeyPath = "/v1/kv/";
    public const int MaxKeysPerRequest = 1_000;

    public Task<DiststoreEntry?> GetAsync(
        string path,
        string key,
        ReadOptions? options,
        CancellationToken cancellationToken,
        string operation = "get",
        string query = ""
    )
    {
        Call call = new Call(operation, HttpMethod.Get, path + Keys.ToSegment(key) + query, RetryCondition.Always)
        {
            Timeout = options?.Timeout,
        }.WithConsistency(options, session);
        return runner.RunAsync<DiststoreEntry?>(
            call,
            async (response, problem, token) =>
                response.Status switch
                {
                    200 => new(await ReadAsync(response, key, token).ConfigureAwait(false)),
                    404 when problem?.Code == DiststoreProblem.NoSuchKey => new(null),
                    _ => ParsedResponse<DiststoreEntry?>.None,
                },
            cancellationToken
        );
    }

    public Task<ConditionalReadResult> GetIfChangedAsync(
        string key,
        EntryVersion knownVersion,
        ReadOptions? options,
        CancellationToken cancellationToken
    )
    {
        Call call = new Call("get", HttpMethod.Get, KeyPath + Keys.ToSegment(key), RetryCondition.Always)
        {
            Timeout = options?.Timeout,
        }
            .WithConsistency(options, session)
            .WithHeader("If-None-Match", knownVersion.ToEntityTag());
        return runner.RunAsync<ConditionalReadResult>(
            call,
            async (response, problem, token) =>
                response.Status switch
                {
                    200 => new(
                        new ConditionalReadResult(
                            ConditionalReadStatus.Changed,
                            await ReadAsync(response, key, token).ConfigureAwait(false)
                        )
                    ),
                    304 => new(new ConditionalReadResult(ConditionalReadStatus.Unchanged, null)),
                    404 when problem?.Code == DiststoreProblem.NoSuchKey => new(
                        new ConditionalReadResult(ConditionalReadStatus.NotFound, null)
                    ),
                    _ => ParsedResponse<ConditionalReadResult>.None,
                },
            cancellationToken
        );
    }

    public Task<EntryInfo?> GetInfoAsync(string key, ReadOptions? options, CancellationToken cancellationToken)
    {
        Call call = new Call("head", HttpMethod.Head, KeyPath + Keys.ToSegment(key), RetryCondition.Always)
        {
            Timeout = options?.Timeout,
        }.WithConsistency(options, session);
        return runner.RunAsync<EntryInfo?>(
            call,
            (response, _, _) =>
                new(
                    response.Status switch
                    {
                        200 => new ParsedResponse<EntryInfo?>(Info(response, key, response.Length)),
                        // A response to HEAD has no problem body. On this route a node sends 404 only for a missing
                        // key.
                        404 when response.Node is not null => new ParsedResponse<EntryInfo?>(null),
                        _ => ParsedResponse<EntryInfo?>.None,
                    }
                ),
            cancellationToken
        );
    }

    public Task<OpenedEntry?> OpenAsync(
        string key,
        ValueRange? range,
        ReadOptions? options,
        CancellationToken cancellationToken
    )
    {
        Call call = new Call("get", HttpMethod.Get, KeyPath + Keys.ToSegment(key), RetryCondition.Always)
        {
            Timeout = options?.Timeout,
        }
            .WithConsistency(options, session)
            .WithHeader("Range", range?.ToHeader())
            .WithHeader("If-Range", range?.IfVersion?.ToEntityTag());
        return runner.RunAsync<OpenedEntry?>(
            call,
            async (response, problem, token) =>
            {
                if (response.Status is not (200 or 206))
                {
                    return problem?.Code == DiststoreProblem.NoSuchKey ? new(null) : ParsedResponse<OpenedEntry?>.None;
                }

                Stream content = await response.OpenAsync(token).ConfigureAwait(false);
                return new(
                    new OpenedEntry(
                        Info(response, key, response.Length),
                        new TimedStream(content, readTimeout, runner.Time),
                        response.Status == 206
                            ? response.Range?.From ?? throw new FormatException("206 without Content-Range")
                            : 0,
                        response.Status == 206 ? response.Range?.Length : response.Length,
                        response
                    )
                );
            },
            cancellationToken
        );
    }

    /// <summary>Reads any number of keys, in requests of the maximum size.</summary>
    public async IAsyncEnumerable<KeyValuePair<string, DiststoreEntry?>> GetManyAsync(
        IEnumerable<string> keys,
        ReadOptions? options,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        foreach (string[] chunk in keys.Chunk(MaxKeysPerRequest))
        {
            for (int done = 0; done < chunk.Length; )
            {
                MultiGetPage page = await ReadManyAsync(chunk[done..], options, cancellationToken)
                    .ConfigureAwait(false);
                foreach (DiststoreEntry? entry in page.Entries)
                {
                    yield return new(chunk[done++], entry);
                }
            }
        }
    }

    /// <summary>Reads keys from one snapshot.</summary>
    public async Task<IReadOnlyList<DiststoreEntry?>> GetSnapshotAsync(
        IReadOnlyList<string> keys,
        ReadOptions? options,
        CancellationToken cancellationToken
    )
    {
        if (keys.Count > MaxKeysPerRequest)
        {
            throw new ArgumentException(
                $"A snapshot can have at most {MaxKeysPerRequest} keys, but {keys.Count} were given.",
                nameof(keys)
            );
        }

        if (keys.Count == 0)
        {
            return [];
        }

        options = (options ?? new ReadOptions()) with { Consistency = Consistency.Strong };
        MultiGetPage page = await ReadManyAsync([.. keys], options, cancellationToken).ConfigureAwait(false);
        return page.Entries.Count == keys.Count
            ? page.Entries
            : throw new DiststoreResponseException(
                $"The values of the {keys.Count} keys are too large for one snapshot. Only {page.Entries.Count} of them fit."
            );
    }

    private Task<MultiGetPage> ReadManyAsync(string[] keys, ReadOptions? options, CancellationToken cancellationToken)
    {
        Array.ForEach(keys, Keys.Check);
        byte[] body = JsonSerializer.SerializeToUtf8Bytes(new ReadRequest(keys), ApiJson.Default.ReadRequest);
        Call call = new Call("get_many", HttpMethod.Post, "/v1/read", RetryCondition.Always)
        {
            Timeout = options?.Timeout,
            Content = () => ApiJson.Content(body),
        }.WithConsistency(options, session);
        return runner.RunAsync<MultiGetPage>(
            call,
            async (response, _, token) =>
            {
                if (response.Status != 200)
                {
                    return ParsedResponse<MultiGetPage>.None;
                }

                ReadResponse page = await response
                    .ReadJsonAsync(ApiJson.Default.ReadResponse, token)
                    .ConfigureAwait(false);
                DiststoreEntry?[] entries =
                [
                    .. page.Entries.Select(entry => entry?.ToEntry(response.Node, response.Age)),
                ];
                long next = page.Next ?? keys.Length;
                return entries.Length == next && entries.Length is > 0 && entries.Length <= keys.Length
                    ? new(new MultiGetPage(entries))
                    : throw new FormatException(
                        $"The server sent {entries.Length} entries for {keys.Length} keys, with {next} as the next."
                    );
            },
            cancellationToken
        );
    }

    private static async ValueTask<DiststoreEntry?> ReadAsync(
        ServerResponse response,
        string key,
        CancellationToken cancellationToken
    )
    {
        byte[] value = await response.ReadAsync(cancellationToken).ConfigureAwait(false);
        return new DiststoreEntry(Info(response, key, value.Length), value);
    }

    private static EntryInfo Info(ServerResponse response, string key, long? size) =>
        new()
        {
            Key = key,
            Version = response.Version,
            ContentType = response.ContentType ?? MediaTypes.Bytes,
            Size = size,
            ExpiresIn = response.ExpiresIn,
            Age = response.Age,
            // Trust only a node. A proxy may have responded.
            Node = response.Node
                ?? throw new FormatException(
                    $"The response {(HttpStatusCode)response.Status} has no Diststore-Node header."
                ),
        };

    private sealed record MultiGetPage(IReadOnlyList<DiststoreEntry?> Entries);
}
