using System.Net.Http.Headers;
using System.Runtime.CompilerServices;
using System.Text;

namespace Diststore.Client;

/// <summary>Operations on a single node. Writes with an unknown outcome are not retried.</summary>
public sealed class NodeOperations
{
    // Keys have at most 1,024 bytes. Percent-encoding can triple them.
    private const int MaxLineBytes = 4 * 1024;

    private readonly CallRunner _runner;
    private readonly EntryReads _reads;
    private readonly TimeSpan _readTimeout;
    private readonly string _query;

    internal NodeOperations(CallRunner runner, EntryReads reads, TimeSpan readTimeout, string? node)
    {
        _runner = runner;
        _reads = reads;
        _readTimeout = readTimeout;
        _query = node is null ? "" : $"?node={Keys.Escape(node)}";
    }

    /// <summary>Reads a master's entry, a copy or a local-only entry, or returns null.</summary>
    /// <exception cref="DiststoreException">The node is unknown or did not respond.</exception>
    public Task<DiststoreEntry?> GetAsync(string key, CancellationToken cancellationToken = default) =>
        _reads.GetAsync("/getlocal/", key, null, cancellationToken, "get_local", _query);

    /// <summary>Stores bytes as a local-only entry. See <see cref="DiststoreClient.GetAnywhereAsync"/>.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    public Task PutAsync(
        string key,
        ReadOnlyMemory<byte> value,
        string? contentType = null,
        CancellationToken cancellationToken = default
    )
    {
        MediaTypeHeaderValue type = MediaTypeHeaderValue.Parse(contentType ?? MediaTypes.Bytes);
        var call = new Call(
            "put_local",
            HttpMethod.Post,
            $"/local/{Keys.ToSegment(key)}{_query}",
            RetryCondition.IfNotSent
        )
        {
            Content = () => new ReadOnlyMemoryContent(value) { Headers = { ContentType = type } },
        };
        return _runner.RunAsync<bool>(
            call,
            static (response, _, _) =>
                new(
                    response is { Status: 200, Node: not null }
                        ? new ParsedResponse<bool>(true)
                        : ParsedResponse<bool>.None
                ),
            cancellationToken
        );
    }

    /// <summary>Stores text as a local-only entry.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    public Task PutAsync(
        string key,
        string text,
        string? contentType = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(text);
        return PutAsync(key, Encoding.UTF8.GetBytes(text), contentType ?? MediaTypes.Text, cancellationToken);
    }

    /// <summary>Deletes a local-only entry.</summary>
    /// <returns>True if the entry existed.</returns>
    /// <exception cref="DiststoreOutcomeUnknownException">The delete may have been applied.</exception>
    public Task<bool> DeleteAsync(string key, CancellationToken cancellationToken = default) =>
        _runner.RunAsync<bool>(
            new Call(
                "delete_local",
                HttpMethod.Delete,
                $"/local/{Keys.ToSegment(key)}{_query}",
                RetryCondition.IfNotSent
            ),
            static (response, problem, _) =>
                new(
                    response is { Status: 204, Node: not null } ? new ParsedResponse<bool>(true)
                    : problem?.Code == DiststoreProblem.NoSuchKey ? new ParsedResponse<bool>(false)
                    : ParsedResponse<bool>.None
                ),
            cancellationToken
        );

    /// <summary>Streams the keys of the node in order.</summary>
    /// <exception cref="DiststoreException">The node did not respond, or the list is incomplete.</exception>
    public async IAsyncEnumerable<string> ListKeysAsync(
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        ServerResponse? listing = null;
        var call = new Call("list_local", HttpMethod.Get, $"/list{_query}", RetryCondition.Always);
        Stream stream = await _runner
            .RunAsync<Stream>(
                call,
                async (response, _, token) =>
                {
                    listing = response;
                    return response.Status != 200
                        ? ParsedResponse<Stream>.None
                        : new(
                            new TimedStream(
                                await response.OpenAsync(token).ConfigureAwait(false),
                                _readTimeout,
                                _runner.Time
                            )
                        );
                },
                cancellationToken
            )
            .ConfigureAwait(false);
        using ServerResponse? ended = listing;
        await using var _ = stream.ConfigureAwait(false);
        var lines = new LineReader(stream, MaxLineBytes);
        while (await NextAsync(lines, cancellationToken).ConfigureAwait(false) is { } line)
        {
            yield return line;
        }
    }

    private static async ValueTask<string?> NextAsync(LineReader lines, CancellationToken cancellationToken)
    {
        try
        {
            // Only line feeds, carriage returns and percent signs are encoded.
            return await lines.ReadAsync(cancellationToken).ConfigureAwait(false) is { } line
                ? Uri.UnescapeDataString(Encoding.UTF8.GetString(line.Span))
                : null;
        }
        catch (IOException e)
        {
            throw new DiststoreUnavailableException($"The list of keys is incomplete: {e.Message}", e);
        }
    }
}
