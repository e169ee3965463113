using System.Globalization;
using System.Net.Http.Headers;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace Diststore.Client;

/// <summary>A problem response (RFC 9457).</summary>
/// <param name="Code">
/// The problem's type without <see cref="TypePrefix"/>: a constant of <see cref="DiststoreProblem"/>.
/// </param>
/// <param name="Detail">The description.</param>
/// <param name="Failed">The indexes of the failed conditions of a transaction.</param>
internal sealed record Problem(string Code, string? Detail, int[] Failed)
{
    public const string TypePrefix = "urn:diststore:problem:";
}

/// <summary>A response is larger than the client accepts.</summary>
internal sealed class ResponseTooLargeException(string message) : IOException(message);

/// <summary>A response whose body is not read yet.</summary>
internal sealed class ServerResponse(HttpResponseMessage response, DiststoreClientOptions options) : IDisposable
{
    private const int MaxProblemBytes = 64 * 1024;
    private const int InitialBufferBytes = 4 * 1024;

    private bool _isBodyOpened;

    public int Status { get; } = (int)response.StatusCode;

    public string? Node => Header("Diststore-Node");

    /// <summary>True if a node has responded, and not a proxy.</summary>
    public bool IsFromNode => Node is not null;

    public EntryVersion? Version => EntryVersion.FromEntityTag(Header("ETag"));

    public long? Sequence => NumberHeader("Diststore-Sequence");

    public bool IsReplayed => Header("Idempotency-Replayed") == "true";

    public TimeSpan? RetryAfter => SecondsHeader("Retry-After");

    public TimeSpan? Age => SecondsHeader("Age");

    public TimeSpan? ExpiresIn => SecondsHeader("Diststore-Expires-In");

    public string? ContentType => Header("Content-Type");

    public long? Length => response.Content.Headers.ContentLength;

    public ContentRangeHeaderValue? Range => response.Content.Headers.ContentRange;

    /// <summary>Returns the first value of a header, or null.</summary>
    public string? Header(string name)
    {
        if (response.Headers.NonValidated.TryGetValues(name, out HeaderStringValues values))
        {
            return values.First();
        }

        return response.Content.Headers.NonValidated.TryGetValues(name, out values) ? values.First() : null;
    }

    /// <summary>Reads the whole body.</summary>
    /// <exception cref="ResponseTooLargeException">The body is larger than the client accepts.</exception>
    public async ValueTask<byte[]> ReadAsync(CancellationToken cancellationToken)
    {
        byte[]? body = await ReadUpToAsync(options.MaxResponseBytes, cancellationToken).ConfigureAwait(false);
        if (body is null)
        {
            throw new ResponseTooLargeException(
                $"The response exceeds {nameof(options.MaxResponseBytes)} ({options.MaxResponseBytes} bytes). "
                    + "Read a large value as a stream."
            );
        }

        return body;
    }

    /// <summary>Reads the body as JSON.</summary>
    /// <exception cref="JsonException">The body does not match the type.</exception>
    public async ValueTask<T> ReadJsonAsync<T>(JsonTypeInfo<T> type, CancellationToken cancellationToken) =>
        ApiJson.Parse(await ReadAsync(cancellationToken).ConfigureAwait(false), type);

    /// <summary>
    /// Reads the problem of an error response, or returns null if the response has no problem. Most routes send the
    /// problem as JSON. Some routes, such as <c>/get</c>, send the problem code in a header and the description as
    /// text.
    /// </summary>
    public async ValueTask<Problem?> ReadProblemAsync(CancellationToken cancellationToken)
    {
        if (Status < 400)
        {
            return null;
        }

        string? code = Header("Diststore-Problem");
        bool isJson = ContentType?.StartsWith(MediaTypes.Problem, StringComparison.OrdinalIgnoreCase) is true;
        if (code is null && !isJson)
        {
            return null;
        }

        byte[] body = await ReadUpToAsync(MaxProblemBytes, cancellationToken).ConfigureAwait(false) ?? [];
        if (code is not null)
        {
            return new Problem(code, Encoding.UTF8.GetString(body).TrimEnd(), []);
        }

        return body.Length > 0 ? ParseProblem(body) : null;
    }

    /// <summary>Returns the body as a stream. The caller must dispose it, which releases the connection.</summary>
    /// <param name="readTimeout">The time limit of each read, or null for the client's timeout.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    public async ValueTask<Stream> OpenAsync(TimeSpan? readTimeout, CancellationToken cancellationToken)
    {
        Stream stream = await response.Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false);
        _isBodyOpened = true;
        return new TimedStream(stream, readTimeout ?? options.Timeout, options.TimeProvider);
    }

    /// <summary>Releases the connection, unless the stream of <see cref="OpenAsync"/> owns it.</summary>
    public void Dispose()
    {
        if (!_isBodyOpened)
        {
            response.Dispose();
        }
    }

    private static Problem? ParseProblem(byte[] body)
    {
        ProblemResponse? problem = JsonSerializer.Deserialize(body, ApiJson.Default.ProblemResponse);
        if (problem?.Type is not { } type || !type.StartsWith(Problem.TypePrefix, StringComparison.Ordinal))
        {
            return null;
        }

        return new Problem(type[Problem.TypePrefix.Length..], problem.Detail, problem.Failed ?? []);
    }

    // Returns the body, or null if it is larger than limitBytes.
    private async ValueTask<byte[]?> ReadUpToAsync(int limitBytes, CancellationToken cancellationToken)
    {
        if (Length > limitBytes)
        {
            return null;
        }

        Stream stream = await response.Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false);
        await using var _ = stream.ConfigureAwait(false);
        // One byte more than the announced length. Otherwise the complete body would fill the buffer, and the loop
        // would enlarge the buffer only to see the end of the stream.
        byte[] body = new byte[Length is { } length ? length + 1 : InitialBufferBytes];
        int filled = 0;
        while (true)
        {
            int read = await stream.ReadAsync(body.AsMemory(filled), cancellationToken).ConfigureAwait(false);
            filled += read;
            if (read == 0)
            {
                return body.AsSpan(0, filled).ToArray();
            }

            if (filled > limitBytes)
            {
                return null;
            }

            if (filled == body.Length)
            {
                Array.Resize(ref body, (int)Math.Min(2L * body.Length, limitBytes + 1L));
            }
        }
    }

    private long? NumberHeader(string name) =>
        long.TryParse(Header(name), NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : null;

    private TimeSpan? SecondsHeader(string name) =>
        NumberHeader(name) is { } seconds && seconds < int.MaxValue ? TimeSpan.FromSeconds(seconds) : null;
}
