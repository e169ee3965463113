namespace Diststore.Client;

/// <summary>The condition under which a request can be sent again.</summary>
internal enum RetryCondition
{
    /// <summary>Always. The request changes nothing.</summary>
    Always = 0,

    /// <summary>Always, with the same idempotency key. The cluster applies the request only once.</summary>
    WithIdempotencyKey = 1,

    /// <summary>Only if the request was not sent, or if the server has responded that nothing was applied.</summary>
    IfNothingDone = 2,

    /// <summary>Only if the request was not sent.</summary>
    IfNotSent = 3,
}

/// <summary>A request that any address can serve.</summary>
/// <param name="Operation">The name in metrics and activities.</param>
/// <param name="Method">The HTTP method.</param>
/// <param name="Target">The percent-encoded path and query. It begins with a slash.</param>
/// <param name="RetryCondition">The condition under which the request can be sent again.</param>
internal sealed record Call(string Operation, HttpMethod Method, string Target, RetryCondition RetryCondition)
{
    public List<(string Name, string Value)> Headers { get; } = [];

    /// <summary>Creates the body for each attempt.</summary>
    public Func<HttpContent>? Content { get; init; }

    /// <summary>Indicates that the body can be sent only once, because its stream cannot seek.</summary>
    public bool HasSingleUseBody { get; init; }

    /// <summary>Indicates that one attempt may use all of the call's time, for example to send a large body.</summary>
    public bool IsLongRunning { get; init; }

    public string? IdempotencyKey { get; init; }

    /// <summary>
    /// Indicates that the cluster may forget the idempotency key after the call's timeout. That is safe for an
    /// idempotency key that the client has generated and does not reveal, because the caller then cannot repeat the
    /// call later.
    /// </summary>
    public bool HasShortLivedIdempotencyKey { get; init; }

    /// <summary>
    /// The log position that is sent with the idempotency key. <see cref="CallRunner"/> sets this property.
    /// </summary>
    public CallPosition? Position { get; init; }

    public TimeSpan? Timeout { get; init; }

    public Call WithCondition(WriteCondition? condition) =>
        condition is null ? this : WithHeader(condition.HeaderName, condition.HeaderValue);

    /// <summary>Adds a header to this call, unless the value is null. Returns this same call, not a copy.</summary>
    public Call WithHeader(string name, string? value)
    {
        if (value is not null)
        {
            Headers.Add((name, value));
        }

        return this;
    }
}
