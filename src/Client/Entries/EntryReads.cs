using System.Net;
using System.Runtime.CompilerServices;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>Reads entries. Any node can serve these reads.</summary>
internal sealed class EntryReads(CallRunner runner, Session? session)
{
    public const string KeyPath = "/v1/kv/";
    public const int MaxKeysPerRequest = 1_000;

    // JSON can take six bytes for a character, and the body of a request has at most 8 MiB.
    private const int MaxKeyCharactersPerRequest = 1024 * 1024;

    /// <summary>
    /// Reads a key from the route that begins with <paramref name="path"/>. <paramref name="operation"/> is the call's
    /// name in metrics.
    /// </summary>
    public Task<DiststoreEntry?> GetAsync(
        string path,
        string key,
        ReadOptions? options,
        CancellationToken cancellationToken,
        string operation = "get",
        string query = ""
    )
    {
        Call call = ReadCall.Create(operation, HttpMethod.Get, path + Keys.ToSegment(key) + query, options, session);
        return runner.RunAsync(call, ParseAsync, cancellationToken);

        async ValueTask<ParsedResponse<DiststoreEntry?>?> ParseAsync(
            ServerResponse response,
            Problem? problem,
            CancellationToken attemptCancellation
        ) =>
            response.Status switch
            {
                200 => new(await ReadEntryAsync(response, key, attemptCancellation).ConfigureAwait(false)),
                404 when problem?.Code == DiststoreProblem.NoSuchKey => new(null),
                _ => null,
            };
    }

    public Task<ConditionalReadResult> GetIfChangedAsync(
        string key,
        EntryVersion knownVersion,
        ReadOptions? options,
        CancellationToken cancellationToken
    )
    {
        Call call = ReadCall
            .Create("get", HttpMethod.Get, KeyPath + Keys.ToSegment(key), options, session)
            .WithHeader("If-None-Match", knownVersion.ToEntityTag());
        return runner.RunAsync(call, ParseAsync, cancellationToken);

        async ValueTask<ParsedResponse<ConditionalReadResult>?> ParseAsync(
            ServerResponse response,
            Problem? problem,
            CancellationToken attemptCancellation
        )
        {
            switch (response.Status)
            {
                case 200:
                    DiststoreEntry entry = await ReadEntryAsync(response, key, attemptCancellation)
                        .ConfigureAwait(false);
                    return new(new ConditionalReadResult(ConditionalReadStatus.Changed, entry));
                case 304:
                    return new(new ConditionalReadResult(ConditionalReadStatus.Unchanged, Entry: null));
                case 404 when problem?.Code == DiststoreProblem.NoSuchKey:
                    return new(new ConditionalReadResult(ConditionalReadStatus.NotFound, Entry: null));
                default:
                    return null;
            }
        }
    }

    public Task<EntryInfo?> GetInfoAsync(string key, ReadOptions? options, CancellationToken cancellationToken)
    {
        Call call = ReadCall.Create("head", HttpMethod.Head, KeyPath + Keys.ToSegment(key), options, session);
        return runner.RunAsync(call, Parse, cancellationToken);

        // A response to HEAD has no body that could name the problem. But on this route a node sends 404 only for a
        // missing key.
        ParsedResponse<EntryInfo?>? Parse(ServerResponse response, Problem? problem) =>
            response.Status switch
            {
                200 => new(InfoFromHeaders(response, key, response.Length)),
                404 when response.IsFromNode => new(null),
                _ => null,
            };
    }

    public Task<OpenedEntry?> OpenAsync(
        string key,
        ValueRange? range,
        ReadOptions? options,
        CancellationToken cancellationToken
    )
    {
        Call call = ReadCall
            .Create("get", HttpMethod.Get, KeyPath + Keys.ToSegment(key), options, session)
            .WithHeader("Range", range?.ToHeader())
            .WithHeader("If-Range", range?.IfVersion?.ToEntityTag());
        return runner.RunAsync(call, ParseAsync, cancellationToken);

        async ValueTask<ParsedResponse<OpenedEntry?>?> ParseAsync(
            ServerResponse response,
            Problem? problem,
            CancellationToken attemptCancellation
        )
        {
            if (response.Status is not (200 or 206))
            {
                return problem?.Code == DiststoreProblem.NoSuchKey ? new(null) : null;
            }

            EntryInfo info = InfoFromHeaders(response, key, response.Length);
            long offset = 0;
            long? totalSize = response.Length;
            if (response.Status == 206)
            {
                offset = response.Range?.From ?? throw new FormatException("206 without Content-Range");
                totalSize = response.Range?.Length;
            }

            Stream content = await response.OpenAsync(readTimeout: null, attemptCancellation).ConfigureAwait(false);
            return new(new OpenedEntry(info, content, offset, totalSize));
        }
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
            // The server limits the size of a request and of a response, so a response may have the entries of only the
            // first keys. The loop then requests the rest.
            int keysRead = 0;
            while (keysRead < chunk.Length)
            {
                DiststoreEntry?[] page = await ReadManyAsync(KeysThatFit(chunk[keysRead..]), options, cancellationToken)
                    .ConfigureAwait(false);
                foreach (DiststoreEntry? entry in page)
                {
                    yield return new(chunk[keysRead], entry);
                    keysRead++;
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
        DiststoreEntry?[] page = await ReadManyAsync([.. keys], options, cancellationToken).ConfigureAwait(false);
        if (page.Length != keys.Count)
        {
            throw new DiststoreResponseException(
                $"The values of the {keys.Count} keys are too large for one snapshot. "
                    + $"Only {page.Length} of them fit."
            );
        }

        return page;
    }

    private static string[] KeysThatFit(string[] keys)
    {
        int count = 0;
        for (int characters = 0; count < keys.Length && characters < MaxKeyCharactersPerRequest; count++)
        {
            Keys.Check(keys[count]);
            characters += keys[count].Length;
        }

        return keys[..count];
    }

    private Task<DiststoreEntry?[]> ReadManyAsync(
        string[] keys,
        ReadOptions? options,
        CancellationToken cancellationToken
    )
    {
        Array.ForEach(keys, Keys.Check);
        byte[] body = JsonSerializer.SerializeToUtf8Bytes(new ReadRequest(keys), ApiJson.Default.ReadRequest);
        Call call = ReadCall.Create("get_many", HttpMethod.Post, "/v1/read", options, session) with
        {
            Content = () => ApiJson.Content(body),
        };
        return runner.RunJsonAsync(call, ApiJson.Default.ReadResponse, Parse, cancellationToken);

        DiststoreEntry?[] Parse(ReadResponse page, ServerResponse response)
        {
            DiststoreEntry?[] entries = [.. page.Entries.Select(entry => entry?.ToEntry(response.Node, response.Age))];
            // Next is the index of the first key that the response leaves out. It is null if all keys are answered.
            long answeredKeys = page.Next ?? keys.Length;
            if (entries.Length != answeredKeys || entries.Length == 0 || entries.Length > keys.Length)
            {
                throw new FormatException(
                    $"The server sent {entries.Length} entries for {keys.Length} keys, with {answeredKeys} as the next."
                );
            }

            return entries;
        }
    }

    private static async ValueTask<DiststoreEntry> ReadEntryAsync(
        ServerResponse response,
        string key,
        CancellationToken cancellationToken
    )
    {
        byte[] value = await response.ReadAsync(cancellationToken).ConfigureAwait(false);
        return new DiststoreEntry(InfoFromHeaders(response, key, value.Length), value);
    }

    private static EntryInfo InfoFromHeaders(ServerResponse response, string key, long? size)
    {
        if (!response.IsFromNode)
        {
            throw new FormatException($"The response {(HttpStatusCode)response.Status} has no Diststore-Node header.");
        }

        return new EntryInfo
        {
            Key = key,
            Version = response.Version,
            ContentType = response.ContentType ?? MediaTypes.Bytes,
            Size = size,
            ExpiresIn = response.ExpiresIn,
            Age = response.Age,
            Node = response.Node,
        };
    }
}
