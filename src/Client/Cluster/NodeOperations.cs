using System.Runtime.CompilerServices;
using System.Text;

namespace Diststore.Client;

/// <summary>Operations on a single node. Writes with an unknown outcome are not retried.</summary>
public class NodeOperations
{
    // The limit for a line of the list of keys. Percent-encoding can triple the size of a key.
    private const int MaxLineBytes = 4 * Keys.MaxBytes;

    private readonly CallRunner _runner;
    private readonly EntryReads _reads;
    private readonly string _nodeQuery;

#pragma warning disable CS8618 // A mock overrides the members that use the fields.
    /// <summary>Creates an instance for a mock, which must override each member that the test calls.</summary>
    protected NodeOperations() { }
#pragma warning restore CS8618

    internal NodeOperations(CallRunner runner, EntryReads reads, string? node)
    {
        _runner = runner;
        _reads = reads;
        _nodeQuery = node is null ? "" : $"?node={Keys.Escape(node)}";
    }

    /// <summary>
    /// Reads a key from this node only: from a master's store, the local cache or a local-only entry. Returns null if
    /// the node does not have the key.
    /// </summary>
    /// <exception cref="DiststoreException">The node is unknown or did not respond.</exception>
    public virtual Task<DiststoreEntry?> GetAsync(string key, CancellationToken cancellationToken = default) =>
        _reads.GetAsync("/getlocal/", key, options: null, cancellationToken, operation: "get_local", _nodeQuery);

    /// <summary>Stores bytes as a local-only entry. See <see cref="DiststoreClient.GetAnywhereAsync"/>.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    public virtual Task PutAsync(
        string key,
        ReadOnlyMemory<byte> value,
        string? contentType = null,
        CancellationToken cancellationToken = default
    )
    {
        string type = MediaTypes.ForHeader(contentType);
        var call = new Call(
            "put_local",
            HttpMethod.Post,
            $"/local/{Keys.ToSegment(key)}{_nodeQuery}",
            RetryCondition.IfNotSent
        )
        {
            Content = () => new ReadOnlyMemoryContent(value).WithType(type),
        };
        return _runner.RunAsync(call, Parse, cancellationToken);

        static ParsedResponse<bool>? Parse(ServerResponse response, Problem? problem) =>
            response.Status == 200 && response.IsFromNode ? new(true) : null;
    }

    /// <summary>Stores text as a local-only entry.</summary>
    /// <exception cref="DiststoreOutcomeUnknownException">The write may have been applied.</exception>
    public virtual Task PutAsync(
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
    public virtual Task<bool> DeleteAsync(string key, CancellationToken cancellationToken = default)
    {
        string target = $"/local/{Keys.ToSegment(key)}{_nodeQuery}";
        var call = new Call("delete_local", HttpMethod.Delete, target, RetryCondition.IfNotSent);
        return _runner.RunAsync(call, Parse, cancellationToken);

        static ParsedResponse<bool>? Parse(ServerResponse response, Problem? problem) =>
            response.Status switch
            {
                204 when response.IsFromNode => new(true),
                _ when problem?.Code == DiststoreProblem.NoSuchKey => new(false),
                _ => null,
            };
    }

    /// <summary>Streams the keys of the node in order.</summary>
    /// <exception cref="DiststoreException">The node did not respond, or the list is incomplete.</exception>
    public virtual async IAsyncEnumerable<string> ListKeysAsync(
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        var call = new Call("list_local", HttpMethod.Get, $"/list{_nodeQuery}", RetryCondition.Always);
        Stream body = await _runner.OpenAsync(call, cancellationToken).ConfigureAwait(false);
        await using var _ = body.ConfigureAwait(false);
        var lines = new LineReader(body, MaxLineBytes);
        while (await ReadKeyAsync(lines, cancellationToken).ConfigureAwait(false) is { } key)
        {
            yield return key;
        }
    }

    private static async ValueTask<string?> ReadKeyAsync(LineReader lines, CancellationToken cancellationToken)
    {
        try
        {
            if (await lines.ReadAsync(cancellationToken).ConfigureAwait(false) is not { } line)
            {
                return null;
            }

            // The server percent-encodes the line feeds, carriage returns and percent signs in a key.
            return Uri.UnescapeDataString(Encoding.UTF8.GetString(line.Span));
        }
        catch (IOException e)
        {
            throw new DiststoreUnavailableException($"The list of keys is incomplete: {e.Message}", e);
        }
    }
}
