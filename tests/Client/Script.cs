using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Net;
using System.Text;

namespace Diststore.Client.Tests;

/// <summary>A request of the client.</summary>
internal sealed record Sent(string Method, Uri Uri, IReadOnlyDictionary<string, string> Headers, byte[] Body)
{
    public string Target => Uri.PathAndQuery;

    public string Text => Encoding.UTF8.GetString(Body);

    public string? Header(string name) => Headers.GetValueOrDefault(name);
}

/// <summary>Servers with scripted responses, in order. A request without one fails the test.</summary>
internal sealed class Script : HttpMessageHandler
{
    private readonly ConcurrentQueue<Func<Sent, CancellationToken, Task<HttpResponseMessage>>> _answers = new();

    public ConcurrentQueue<Sent> Sent { get; } = new();

    /// <summary>The only request.</summary>
    public Sent Only => Assert.Single(Sent);

    public Script Then(Func<Sent, CancellationToken, Task<HttpResponseMessage>> answer)
    {
        _answers.Enqueue(answer);
        return this;
    }

    public Script Answers(int status, string body = "", params (string Name, string Value)[] headers) =>
        Then((_, _) => Task.FromResult(Response(status, new ByteArrayContent(Encoding.UTF8.GetBytes(body)), headers)));

    public Script Answers(int status, Stream body, string contentType) =>
        Then((_, _) => Task.FromResult(Response(status, new StreamContent(body), [("Content-Type", contentType)])));

    /// <summary>A problem response.</summary>
    public Script Refuses(int status, string word, params (string Name, string Value)[] headers) =>
        Answers(
            status,
            $$"""{"type":"urn:diststore:problem:{{word}}","title":"t","status":{{status}},"detail":"because"}""",
            [("Content-Type", "application/problem+json"), .. headers]
        );

    public Script Throws(Exception error) => Then((_, _) => Task.FromException<HttpResponseMessage>(error));

    public Script NoConnection() => Throws(new HttpRequestException(HttpRequestError.ConnectionError, "refused"));

    public Script Loses() => Throws(new HttpRequestException(HttpRequestError.ResponseEnded, "lost"));

    /// <summary>Never responds. Completes <paramref name="arrived"/> when the request has arrived.</summary>
    public Script Hangs(TaskCompletionSource? arrived = null) =>
        Then(
            async (_, cancellationToken) =>
            {
                arrived?.TrySetResult();
                await new TaskCompletionSource().Task.WaitAsync(cancellationToken);
                throw new InvalidOperationException("this never ends");
            }
        );

    /// <summary>Creates a client of two servers that share this script, with minimal delays.</summary>
    public DiststoreClient Client(Action<DiststoreClientOptions>? configure = null, IMeterFactory? meters = null)
    {
        DiststoreClientOptions options = new DiststoreClientOptions
        {
            CreateHandler = () => this,
            FirstRetryDelay = TimeSpan.FromMilliseconds(1),
            MaxRetryDelay = TimeSpan.FromMilliseconds(1),
            RandomSource = static () => 0,
        }.AddAddresses("http://a:1", "http://b:2");
        configure?.Invoke(options);
        return new DiststoreClient(options, meterFactory: meters);
    }

    protected override async Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request,
        CancellationToken cancellationToken
    )
    {
        byte[] body = request.Content is null ? [] : await request.Content.ReadAsByteArrayAsync(cancellationToken);
        var headers = request
            .Headers.Concat(request.Content?.Headers.AsEnumerable() ?? [])
            .ToDictionary(
                static header => header.Key,
                static header => string.Join(", ", header.Value),
                StringComparer.OrdinalIgnoreCase
            );
        var sent = new Sent(request.Method.Method, request.RequestUri!, headers, body);
        Sent.Enqueue(sent);
        return _answers.TryDequeue(out Func<Sent, CancellationToken, Task<HttpResponseMessage>>? answer)
            ? await answer(sent, cancellationToken)
            // The client does not catch this exception.
            : throw new ArgumentException($"nothing is written for {sent.Method} {sent.Uri}");
    }

    private static HttpResponseMessage Response(int status, HttpContent content, (string Name, string Value)[] headers)
    {
        var response = new HttpResponseMessage((HttpStatusCode)status) { Content = content };
        foreach ((string name, string value) in headers.Prepend(("Diststore-Node", "n1")))
        {
            if (!response.Headers.TryAddWithoutValidation(name, value))
            {
                content.Headers.Remove(name);
                content.Headers.TryAddWithoutValidation(name, value);
            }
        }

        return response;
    }
}
