using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Net;
using Microsoft.Extensions.Logging;

namespace Diststore.Client;

/// <summary>The result that a call parsed from a response, or none if the response is a failure.</summary>
// This is a class, because a struct would make the runtime compile the generic async methods for each result type.
internal sealed class ParsedResponse<T>
{
    // There is no implicit conversion from T, because it could turn "no result" into the valid result null.
    public ParsedResponse(T value)
    {
        IsResult = true;
        Value = value;
    }

    private ParsedResponse() => Value = default!;

    public static ParsedResponse<T> None { get; } = new();

    public bool IsResult { get; }

    public T Value { get; }
}

/// <summary>The outcome of one attempt: a result or a failure.</summary>
/// <param name="Result">The result, if the attempt succeeded.</param>
/// <param name="Failure">The failure, or null if the attempt succeeded.</param>
/// <param name="Status">The HTTP status, or null if the attempt ended with an exception.</param>
internal sealed record Attempt<T>(ParsedResponse<T> Result, Failure? Failure, int? Status);

/// <summary>Sends a call to one address after the other until it succeeds, cannot be retried or times out.</summary>
internal sealed partial class CallRunner : IDisposable
{
    // Larger bodies are sent with Expect: 100-continue (RFC 9110, section 10.1.1). Otherwise a server that rejects the
    // request closes the connection during the upload, and its response is lost.
    public const int LargeBodyBytes = 1 << 20;

    private readonly HttpMessageInvoker _http;
    private readonly DiststoreClientOptions _options;
    private readonly EndpointSelector _endpoints;
    private readonly Backoff _backoff;
    private readonly ClientInstruments _instruments;
    private readonly ILogger _logger;
    private readonly RecentPosition _position;
    private volatile bool _isDisposed;

    public CallRunner(
        DiststoreClientOptions options,
        HttpMessageHandler handler,
        ClientInstruments instruments,
        ILogger logger
    )
    {
        _options = options;
        _http = new HttpMessageInvoker(handler);
        _endpoints = new EndpointSelector(options);
        _backoff = new Backoff(options.FirstRetryDelay, options.MaxRetryDelay, options.RandomSource);
        _instruments = instruments;
        _logger = logger;
        _position = new RecentPosition(options.TimeProvider);
    }

    public TimeProvider Time => _options.TimeProvider;

    public Backoff Backoff => _backoff;

    public EndpointSelector Endpoints => _endpoints;

    /// <summary>Starts to measure a call.</summary>
    public ClientInstruments.Operation Start(Call call) => _instruments.Start(call.Operation);

    /// <summary>Runs a call, with retries.</summary>
    /// <param name="call">The request.</param>
    /// <param name="parse">Parses a response. Returns no result if the response is a failure.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="DiststoreException">The call failed.</exception>
    public async Task<T> RunAsync<T>(
        Call call,
        Func<ServerResponse, Problem?, CancellationToken, ValueTask<ParsedResponse<T>>> parse,
        CancellationToken cancellationToken
    )
    {
        TimeSpan timeout = call.Timeout ?? _options.Timeout;
        DiststoreClientOptions.CheckTimeout(timeout);
        call = WithPosition(call);
        ClientInstruments.Operation operation = _instruments.Start(call.Operation);
        var state = new RetryState(call, timeout, _endpoints.Next());
        try
        {
            var clock = new CallClock(Time, includesSleep: call.HasShortLivedKey);
            var token = new CallBearerToken();
            state.AttemptTimeout = GetAttemptTimeout(call, timeout);
            while (true)
            {
                int address = state.NextAddress;
                TimeSpan limit = state.BeginAttempt();
                TimeSpan bodyTime = state.Remaining - limit;
                Attempt<T> attempt = await TryAsync(call, token, address, limit, parse, cancellationToken, bodyTime)
                    .ConfigureAwait(false);
                if (attempt.Failure is not { } failure)
                {
                    _endpoints.Succeeded(address);
                    operation.Ended(_endpoints[address], attempt.Status, errorType: null);
                    return attempt.Result.Value;
                }

                state.RecordFailure(failure, _endpoints[address]);
                if (IsTransient(failure.Kind))
                {
                    state.NextAddress = _endpoints.MoveOn(address);
                }

                TimeSpan delay = _backoff.GetDelay(state.Attempts, _endpoints.Count, failure.RetryAfter);
                if (!CanRetry(call, failure.Kind) || clock.Elapsed + delay >= timeout)
                {
                    throw Fail(call, state, operation);
                }

                operation.Retried(failure);
                long elapsedMs = (long)clock.Elapsed.TotalMilliseconds;
                long delayMs = (long)delay.TotalMilliseconds;
                LogRetry(call.Operation, delayMs, state.Attempts, _endpoints[address], elapsedMs, failure.Text);
                _options.OnRetry?.Invoke(new RetryInfo { Elapsed = clock.Elapsed, Reason = failure.Text });

                // With WaitAsync, a canceled call ends on the thread that cancels it. Task.Delay would use another one.
                await Task.Delay(delay, Time, CancellationToken.None)
                    .WaitAsync(cancellationToken)
                    .ConfigureAwait(false);
                state.Remaining = timeout - clock.Elapsed;
                if (failure.IsTimeout)
                {
                    // The request may be slow at every address.
                    state.AttemptTimeout *= 2;
                }

                // A shorter attempt would time out at once, and the outcome of a write would be unknown.
                if (state.Remaining < Backoff.Min)
                {
                    throw Fail(call, state, operation);
                }
            }
        }
        catch (Exception e) when (e is not DiststoreException)
        {
            // The caller canceled the call, or an argument is invalid.
            string? errorType = e is OperationCanceledException ? "cancelled" : e.GetType().FullName;
            operation.Ended(_endpoints[state.NextAddress], status: null, errorType, e.Message);
            throw;
        }
    }

    /// <summary>Runs a call whose result is in the status and the headers of the response, with retries.</summary>
    /// <exception cref="DiststoreException">The call failed.</exception>
    public Task<T> RunAsync<T>(
        Call call,
        Func<ServerResponse, Problem?, ParsedResponse<T>> parse,
        CancellationToken cancellationToken
    ) => RunAsync(call, (response, problem, _) => ValueTask.FromResult(parse(response, problem)), cancellationToken);

    /// <summary>
    /// Sends a call once, to one address. Once the response has begun, <c>bodyTime</c> is added to the limit.
    /// </summary>
    public async Task<Attempt<T>> TryAsync<T>(
        Call call,
        CallBearerToken token,
        int address,
        TimeSpan limit,
        Func<ServerResponse, Problem?, CancellationToken, ValueTask<ParsedResponse<T>>> parse,
        CancellationToken cancellationToken,
        TimeSpan bodyTime = default
    )
    {
        ObjectDisposedException.ThrowIf(_isDisposed, typeof(DiststoreClient));
        cancellationToken.ThrowIfCancellationRequested();
        long began = Time.GetTimestamp();
        using var deadline = new CancellationTokenSource(limit, Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        bool isSent = false;
        SendTrackingContent? body = null;
        bool hasRenewedPosition = false;
        try
        {
            while (true)
            {
                using HttpRequestMessage request = await CreateRequestAsync(call, token, address, linked.Token)
                    .ConfigureAwait(false);
                isSent = true;
                body = request.Content as SendTrackingContent;
                HttpResponseMessage message = await _http.SendAsync(request, linked.Token).ConfigureAwait(false);
                var response = new ServerResponse(message, _options.MaxResponseBytes);
                try
                {
                    Problem? problem = null;
                    if (response.Status >= 400)
                    {
                        problem = await response.ReadProblemAsync(linked.Token).ConfigureAwait(false);
                    }

                    // A write whose position was outdated is sent once more, within the same attempt.
                    bool isRenewed = call.Position?.TryRenew(response, problem) == true;
                    if (isRenewed && !hasRenewedPosition)
                    {
                        hasRenewedPosition = true;
                        continue;
                    }

                    if (bodyTime > TimeSpan.Zero)
                    {
                        TimeSpan remaining = limit + bodyTime - Time.GetElapsedTime(began);
                        if (remaining > TimeSpan.Zero)
                        {
                            deadline.CancelAfter(remaining);
                        }
                    }

                    ParsedResponse<T> result = await parse(response, problem, linked.Token).ConfigureAwait(false);
                    Failure? failure = result.IsResult ? null : Failure.Of(response, problem);
                    return new Attempt<T>(result, failure, response.Status);
                }
                finally
                {
                    response.Release();
                }
            }
        }
        catch (Exception e) when (e is not (DiststoreException or ArgumentException))
        {
            // A canceled request can fail with any exception.
            if (cancellationToken.IsCancellationRequested)
            {
                throw new OperationCanceledException("The operation was canceled.", e, cancellationToken);
            }

            // The server cannot have applied a request whose body the client has not begun to send.
            bool mayHaveArrived = isSent && (body is null || body.HasBegun);
            Failure failure = Failure.Of(e, mayHaveArrived, isTimeout: deadline.IsCancellationRequested);
            return new Attempt<T>(ParsedResponse<T>.None, failure, Status: null);
        }
    }

    public void Dispose()
    {
        _isDisposed = true;
        _http.Dispose();
    }

    // Indicates whether another address may succeed.
    private static bool IsTransient(FailureKind kind) =>
        kind is FailureKind.NotSent or FailureKind.NothingDone or FailureKind.Unknown;

    private Call WithPosition(Call call)
    {
        // A single-use body cannot be sent again with a new position. The server then sets the position.
        if (call.IdempotencyKey is null || call.HasSingleUseBody)
        {
            return call;
        }

        var position = new CallPosition(_position);
        return call with { Position = position };
    }

    private TimeSpan GetAttemptTimeout(Call call, TimeSpan timeout)
    {
        // Ending an attempt early helps only if the call can then be retried.
        if (call.IsLongRunning || !CanRetry(call, FailureKind.Unknown))
        {
            return timeout;
        }

        // Leaves time for a second address.
        if (_endpoints.Count > 1 && timeout / 2 < _options.AttemptTimeout)
        {
            return timeout / 2;
        }

        return _options.AttemptTimeout;
    }

    private static bool CanRetry(Call call, FailureKind kind) =>
        kind switch
        {
            FailureKind.NotSent => true,
            _ when call.HasSingleUseBody => false,
            FailureKind.NothingDone => call.RetryCondition != RetryCondition.IfNotSent,
            FailureKind.Unknown => call.RetryCondition is RetryCondition.Always or RetryCondition.WithKey,
            _ => false,
        };

    // Logs and measures the failure of a call, and returns the exception to throw.
    private DiststoreException Fail(Call call, RetryState state, ClientInstruments.Operation operation)
    {
        (Failure failure, Uri address) = state.GetFailureToReport();
        LogFailure(call.Operation, state.Attempts, address, failure.Text);
        operation.Ended(address, failure.Status, failure.ErrorType, failure.Text);
        return CreateException(call, failure, state.MayBeApplied, state.Attempts, address);
    }

    private static DiststoreException CreateException(
        Call call,
        Failure failure,
        bool mayBeApplied,
        int attempts,
        Uri address
    )
    {
        string count = attempts == 1 ? "1 attempt" : $"{attempts} attempts";
        string message = $"The operation '{call.Operation}' failed after {count}, at {address}: {failure.Text}";
        DiststoreException exception = failure.Kind switch
        {
            // The primary evaluated the write, so no earlier attempt was applied.
            FailureKind.RejectedByPrimary => new DiststoreRequestException(message, failure.Cause),
            _ when mayBeApplied => new DiststoreOutcomeUnknownException(
                $"{message.TrimEnd('.')}. One of the attempts may have been applied, or may still be.",
                call.HasShortLivedKey ? null : call.IdempotencyKey,
                failure.Cause
            ),
            FailureKind.NotEvaluated => new DiststoreRequestException(message, failure.Cause),
            FailureKind.ResponseTooLarge or FailureKind.InvalidResponse => new DiststoreResponseException(
                message,
                failure.Cause
            ),
            _ => new DiststoreUnavailableException(message, failure.Cause),
        };
        exception.Failure = failure;
        exception.Address = address;
        exception.Attempts = attempts;
        return exception;
    }

    [SuppressMessage(
        "Reliability",
        "CA2000:Dispose objects before losing scope",
        Justification = "The request disposes of its content."
    )]
    private async ValueTask<HttpRequestMessage> CreateRequestAsync(
        Call call,
        CallBearerToken token,
        int address,
        CancellationToken cancellationToken
    )
    {
        HttpContent? content = call.Content?.Invoke();
        if (content is null && call.RetryCondition != RetryCondition.Always)
        {
            // SocketsHttpHandler resends a request without a body when a pooled connection breaks, whatever the method.
            // An empty body prevents that for writes.
            content = new ByteArrayContent([]);
        }

        var request = new HttpRequestMessage(call.Method, _endpoints.Resolve(address, call.Target))
        {
            Version = HttpVersion.Version11,
            VersionPolicy = HttpVersionPolicy.RequestVersionOrHigher,
            Content = content is null ? null : new SendTrackingContent(content),
        };
        long? length = request.Content?.Headers.ContentLength;
        bool mayBeLarge = length is null || length > LargeBodyBytes;
        if (request.Content is not null && mayBeLarge)
        {
            request.Headers.ExpectContinue = true;
        }

        foreach ((string name, string value) in call.Headers)
        {
            request.Headers.TryAddWithoutValidation(name, value);
        }

        if (call.IdempotencyKey is { } key)
        {
            request.Headers.TryAddWithoutValidation("Idempotency-Key", IdempotencyKeys.Quote(key));
        }

        call.Position?.AddTo(request);
        if (call.HasShortLivedKey)
        {
            double seconds = Math.Ceiling((call.Timeout ?? _options.Timeout).TotalSeconds);
            request.Headers.TryAddWithoutValidation(
                "Idempotency-Lifetime",
                seconds.ToString(CultureInfo.InvariantCulture)
            );
        }

        if (await token.GetAsync(_options, cancellationToken).ConfigureAwait(false) is { } bearer)
        {
            request.Headers.TryAddWithoutValidation("Authorization", $"Bearer {bearer}");
        }

        return request;
    }

    [LoggerMessage(
        1,
        LogLevel.Debug,
        "Retrying {Operation} in {Delay} ms. Attempt {Attempt} at {Address} failed after {Elapsed} ms: {Failure}"
    )]
    private partial void LogRetry(string operation, long delay, int attempt, Uri address, long elapsed, string failure);

    [LoggerMessage(2, LogLevel.Warning, "{Operation} failed after {Attempts} attempts, at {Address}: {Failure}")]
    private partial void LogFailure(string operation, int attempts, Uri address, string failure);
}
