using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>A response with its complete body.</summary>
/// <param name="Status">The HTTP status.</param>
/// <param name="Body">The bytes.</param>
/// <param name="ETag">The <c>ETag</c> header, or <see langword="null"/>.</param>
/// <param name="Node">The <c>Diststore-Node</c> header, or <see langword="null"/>.</param>
/// <param name="ContentType">The media type, or <see langword="null"/>.</param>
internal sealed record Answer(int Status, byte[] Body, string? ETag, string? Node, string? ContentType)
{
    /// <summary>The body as text.</summary>
    public string Text => Encoding.UTF8.GetString(Body);

    /// <inheritdoc/>
    public override string ToString() => $"{Status} {(Body.Length <= 300 ? Text.Trim() : $"({Body.Length} bytes)")}";
}

/// <summary>The HTTP API of one node or gateway. Request targets are sent unchanged.</summary>
internal sealed class HttpCalls : IDisposable
{
    /// <summary>The setting for tests that expect 503. By default, a request first waits 15 s for a primary.</summary>
    public const string ShortWait = "Limits:FailoverTimeout=00:00:03";

    private readonly HttpClient _client;

    /// <summary>Creates a client for one port.</summary>
    public HttpCalls(IPAddress address, int port, NetworkNamespace? network = null, string? token = null)
    {
        Url = $"http://{address}:{port}";
        var handler = new SocketsHttpHandler
        {
            UseProxy = false,
            // Do not reuse a connection from before a node's restart.
            PooledConnectionIdleTimeout = TimeSpan.FromSeconds(5),
            ConnectCallback = async (context, _) =>
                new NetworkStream(
                    await NetworkNamespace.ConnectAsync(network, context.DnsEndPoint.Parsed()),
                    ownsSocket: true
                ),
        };
        _client = new HttpClient(handler) { Timeout = TimeSpan.FromSeconds(20) };
        _client.DefaultRequestHeaders.Authorization = token is null ? null : new("Bearer", token);
    }

    /// <summary>Scheme, address and port, without a slash at the end.</summary>
    public string Url { get; }

    /// <summary>Sends a request.</summary>
    /// <param name="method">GET, POST ...</param>
    /// <param name="target">Path and query, exactly as they are sent.</param>
    /// <param name="content">The body, if any.</param>
    /// <param name="ifMatch">The <c>If-Match</c> header, if any.</param>
    public async Task<Answer> SendAsync(
        HttpMethod method,
        string target,
        HttpContent? content = null,
        string? ifMatch = null
    )
    {
        using HttpRequestMessage request = Request(method, target, content);
        if (ifMatch is not null)
        {
            request.Headers.IfMatch.ParseAdd(ifMatch);
        }

        using HttpResponseMessage response = await SendAsync(request, HttpCompletionOption.ResponseContentRead);
        byte[] body = await response.Content.ReadAsByteArrayAsync();
        string? node = response.Headers.TryGetValues("Diststore-Node", out IEnumerable<string>? values)
            ? values.First()
            : null;
        return new Answer(
            (int)response.StatusCode,
            body,
            response.Headers.ETag?.ToString(),
            node,
            response.Content.Headers.ContentType?.ToString()
        );
    }

    /// <summary>Sends a request and returns when the headers have arrived. The caller reads the body.</summary>
    public async Task<HttpResponseMessage> OpenAsync(HttpMethod method, string target)
    {
        using HttpRequestMessage request = Request(method, target, null);
        return await SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
    }

    /// <summary>Sends a GET request.</summary>
    public Task<Answer> FetchAsync(string target) => SendAsync(HttpMethod.Get, target);

    /// <summary>Posts a form with key and value.</summary>
    public Task<Answer> PostAsync(string key, string value) => SendAsync(HttpMethod.Post, "/", Form(key, value));

    /// <summary>Posts a form to this node alone.</summary>
    public Task<Answer> PostLocalAsync(string key, string value) =>
        SendAsync(HttpMethod.Post, "/local", Form(key, value));

    /// <summary>Reads a key with the plain route.</summary>
    public Task<Answer> GetAsync(string key) => FetchAsync("/get/" + Escape(key));

    /// <summary>Reads a key from this node alone.</summary>
    public Task<Answer> GetLocalAsync(string key) => FetchAsync("/getlocal/" + Escape(key));

    /// <summary>Reads a key with bounded freshness.</summary>
    public Task<Answer> ReadAsync(string key) => FetchAsync("/v1/kv/" + Escape(key));

    /// <summary>Reads a key with a strong read.</summary>
    public Task<Answer> ReadStrongAsync(string key) => FetchAsync($"/v1/kv/{Escape(key)}?consistency=strong");

    /// <summary>Writes once, with an optional condition.</summary>
    /// <param name="key">The key.</param>
    /// <param name="value">The value.</param>
    /// <param name="ifMatch">The entity tag that the key must have, or <see langword="null"/>.</param>
    public async Task<Answer> PutAsync(string key, string value, string? ifMatch = null)
    {
        using var body = new StringContent(value);
        return await SendAsync(HttpMethod.Put, "/v1/kv/" + Escape(key), body, ifMatch);
    }

    /// <summary>Lists the keys that this node holds.</summary>
    public async Task<string[]> ListAsync() =>
        (await FetchAsync("/list")).Text.Split('\n', StringSplitOptions.RemoveEmptyEntries);

    /// <summary>Returns this node's view of the cluster.</summary>
    public async Task<ClusterView> ClusterAsync()
    {
        Answer answer = await FetchAsync("/v1/cluster");
        if (answer.Status == 503)
        {
            // A node that starts again. Tests that wait treat this like a refused connection.
            throw new HttpRequestException($"GET /v1/cluster of {Url}: {answer}");
        }

        Assert.True(answer.Status == 200, $"GET /v1/cluster of {Url}: {answer}");
        return ClusterView.Parse(JsonDocument.Parse(answer.Body).RootElement);
    }

    /// <summary>
    /// Sends a request until the answer is not 503, for tests that have harmed nodes. Repeating the request must be
    /// safe.
    /// </summary>
    public static Task<Answer> UntilKnownAsync(Func<Task<Answer>> send, Func<string>? explain = null) =>
        Eventually.GetAsync<Answer>(
            async () => await send() is var answer && answer.Status != 503 ? (answer, null) : (null, $"{answer}"),
            Eventually.Timeout,
            explain
        );

    /// <summary>
    /// Sends a request to healthy nodes. Repeats it after 503 only if the machine has just stood still. Repeating the
    /// request must be safe.
    /// </summary>
    public static Task<Answer> SteadyAsync(Func<Task<Answer>> send) =>
        Eventually.GetAsync<Answer>(
            async () =>
                await send() is var answer && (answer.Status != 503 || !Stalls.WasOneWithin(Eventually.Timeout))
                    ? (answer, null)
                    : (null, $"{answer}"),
            Eventually.Timeout
        );

    /// <summary>Waits until the list of events contains a text.</summary>
    public Task WaitForEventAsync(string words) =>
        Eventually.TrueAsync(
            async () => (await FetchAsync("/v1/events")).Text.Contains(words, StringComparison.Ordinal),
            what: words
        );

    /// <summary>Posts until the write is acknowledged. Retries after 503 only.</summary>
    public Task PostUntilDoneAsync(string key, string value, Func<string>? explain = null) =>
        Eventually.TrueAsync(
            async () =>
            {
                Answer answer = await PostAsync(key, value);
                Assert.True(answer.Status is 200 or 503, $"POST {key} at {Url}: {answer}");
                return answer.Status == 200 ? null : $"POST {key} at {Url}: {answer}";
            },
            Eventually.Timeout,
            explain
        );

    /// <summary>
    /// Puts a value until the write is acknowledged, or deletes the key if the value is null. Retries after 503 only.
    /// Repeating the write is safe.
    /// </summary>
    public Task PutUntilDoneAsync(string key, string? value, Func<string>? explain = null) =>
        Eventually.TrueAsync(
            async () =>
            {
                using StringContent? body = value is null ? null : new StringContent(value);
                Answer answer = await SendAsync(
                    value is null ? HttpMethod.Delete : HttpMethod.Put,
                    $"/v1/kv/{Escape(key)}",
                    body
                );
                bool isDone = answer.Status is 201 or 204 || (value is null && answer.Status == 404);
                Assert.True(isDone || answer.Status == 503, $"{key} at {Url}: {answer}");
                return isDone ? null : $"{key} at {Url}: {answer}";
            },
            Eventually.Timeout,
            explain
        );

    /// <inheritdoc/>
    public void Dispose() => _client.Dispose();

    // HttpClient does not wrap this exception if a node is killed just after its system has accepted the connection.
    private async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, HttpCompletionOption completion)
    {
        try
        {
            return await _client.SendAsync(request, completion);
        }
        catch (SocketException exception)
        {
            throw new HttpRequestException(HttpRequestError.ConnectionError, exception.Message, exception);
        }
    }

    // Otherwise .NET would normalize the path.
    private HttpRequestMessage Request(HttpMethod method, string target, HttpContent? content)
    {
        var exact = new UriCreationOptions { DangerousDisablePathAndQueryCanonicalization = true };
        return new HttpRequestMessage(method, new Uri(Url + target, exact)) { Content = content };
    }

    private static FormUrlEncodedContent Form(string key, string value) => new([new("key", key), new("value", value)]);

    private static string Escape(string key) => Uri.EscapeDataString(key);
}

/// <summary>Converts endpoints.</summary>
internal static class DnsEndPointExtensions
{
    /// <summary>Returns the endpoint of a literal address, without a name lookup.</summary>
    public static IPEndPoint Parsed(this DnsEndPoint endpoint) => new(IPAddress.Parse(endpoint.Host), endpoint.Port);
}

/// <summary>Requests to nodes that may be killed.</summary>
internal static class RequestExtensions
{
    /// <summary>Returns the response, or <see langword="null"/> if the connection broke or timed out.</summary>
    public static async Task<Answer?> OrNothingAsync(this Task<Answer> request)
    {
        try
        {
            return await request;
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException or IOException)
        {
            return null;
        }
    }
}
