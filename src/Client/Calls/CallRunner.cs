using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Net;
using Microsoft.Extensions.Logging;

namespace Diststore.Client;

/// <summary>The result that a call parsed from a response, or none if the response is a failure.</summary>
// Not a struct: generic async methods would then be compiled for each result type at startup.
internal sealed class ParsedResponse<T>
{
    // No implicit conversion: it would turn "no result" into the result null.
    public ParsedResponse(T value) => (IsResult, Value) = (true, value);

    private ParsedResponse() => Value = default!;

    public static ParsedResponse<T> None { get; } = new();

    public bool IsResult { get; }

    public T Value { get; }
}

/// <summary>The outcome of one attempt: a result or a failure.</summary>
internal sealed record Attempt<T>(ParsedResponse<T> Result, Failure? Failure, int Status);

/// <summary>Sends a call to one address after the other until it succeeds, cannot be retried or times out.</summary>
internal sealed partial class CallRunner : IDisposable
{
    // Larger bodies are sent with Expect: 100-continue (RFC 9110, section 10.1.1). Otherwise a server that rejects the
    // request closes the connection during the upload, and its response is lost.
    public const int LongBody = 1 << 20;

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
        int address = _endpoints.Next();
        try
        {
            var clock = new CallClock(Time, call.HasShortLivedKey);
            bool mayBeApplied = false;
            (Failure Failure, Uri Address)? lastReason = null;
            var token = new CallToken();
            TimeSpan remaining = timeout;
            TimeSpan attemptTime = GetAttemptTime(call, timeout);
            for (int attempt = 1; ; attempt++)
            {
                int current = address;
                TimeSpan limit = remaining < attemptTime ? remaining : attemptTime;
                (ParsedResponse<T> result, Failure? failure, int status) = await TryAsync(
                        call,
                        token,
                        current,
                        limit,
                        parse,
                        cancellationToken,
                        remaining - limit
                    )
                    .ConfigureAwait(false);
                if (failure is null)
                {
                    _endpoints.Succeeded(current);
                    operation.Ended(_endpoints[current], status, null);
                    return result.Value;
                }

                if (call.RetryCondition != RetryCondition.Always && failure.MayBeApplied)
                {
                    mayBeApplied = true;
                    call.Position?.OnUnknown();
                }

                // A server has said why.
                bool isOutweighed = failure.Kind == FailureKind.NotSent && lastReason?.Failure.Status is not null;
                lastReason = failure.IsLate || isOutweighed ? lastReason : (failure, _endpoints[current]);
                address = IsTransient(failure.Kind) ? _endpoints.MoveOn(current) : current;
                TimeSpan delay = _backoff.GetDelay(attempt, _endpoints.Count, failure.RetryAfter);
                if (CanRetry(call, failure.Kind) && clock.Elapsed + delay < timeout)
                {
                    operation.Retried(failure);
                    long elapsed = (long)clock.Elapsed.TotalMilliseconds;
                    LogRetry(
                        call.Operation,
                        (long)delay.TotalMilliseconds,
                        attempt,
                        _endpoints[current],
                        elapsed,
                        failure.Text
                    );
                    _options.OnRetry?.Invoke(new RetryInfo { Elapsed = clock.Elapsed, Reason = failure.Text });
                    await Task.Delay(delay, Time, CancellationToken.None)
                        .WaitAsync(cancellationToken)
                        .ConfigureAwait(false); // ends on the canceling thread
                    remaining = timeout - clock.Elapsed;

                    // The request may be slow at every address.
                    attemptTime *= failure.IsLate ? 2 : 1;

                    // A shorter attempt would time out at once, and the outcome of a write would be unknown.
                    if (remaining >= Backoff.Min)
                    {
                        continue;
                    }
                }

                // The last attempt gets only the remaining time. If it timed out, an earlier failure says more.
                bool isCutShort = limit < attemptTime && failure.IsLate;
                (failure, Uri failedAt) =
                    (isCutShort || isOutweighed) && lastReason is { } earlier
                        ? earlier
                        : (failure, _endpoints[current]);
                LogFailure(call.Operation, attempt, failedAt, failure.Text);
                operation.Ended(failedAt, failure.Status, failure.ErrorType, failure.Text);
                throw CreateException(call, failure, mayBeApplied, attempt, failedAt);
            }
        }
        catch (Exception e) when (e is not DiststoreException)
        {
            // The caller canceled the call, or an argument is invalid.
            operation.Ended(
                _endpoints[address],
                null,
                e is OperationCanceledException ? "cancelled" : e.GetType().FullName,
                e.Message
            );
            throw;
        }
    }

    /// <summary>
    /// Sends a call once, to one address. Once the response has begun, <c>bodyTime</c> is added to the limit.
    /// </summary>
    public async Task<Attempt<T>> TryAsync<T>(
        Call call,
        CallToken token,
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
        try
        {
            // A write whose position was outdated is sent once more, within the same attempt.
            for (bool mayRenew = true; ; mayRenew = false)
            {
                using HttpRequestMessage request = await CreateRequestAsync(call, token, address, linked.Token)
                    .ConfigureAwait(false);
                (isSent, body) = (true, request.Content as SendTrackingContent);
                HttpResponseMessage message = await _http.SendAsync(request, linked.Token).ConfigureAwait(false);
                var response = new ServerResponse(message, _options.MaxResponseBytes);
                try
                {
                    Problem? problem =
                        response.Status >= 400
                            ? await response.ReadProblemAsync(linked.Token).ConfigureAwait(false)
                            : null;
                    if (call.Position?.TryRenew(response, problem) == true && mayRenew)
                    {
                        continue;
                    }

                    if (
                        bodyTime > TimeSpan.Zero
                        && limit + bodyTime - Time.GetElapsedTime(began) is { Ticks: > 0 } left
                    )
                    {
                        deadline.CancelAfter(left);
                    }

                    ParsedResponse<T> result = await parse(response, problem, linked.Token).ConfigureAwait(false);
                    return new Attempt<T>(
                        result,
                        result.IsResult ? null : Failure.Of(response, problem),
                        response.Status
                    );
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

            return new Attempt<T>(
                ParsedResponse<T>.None,
                Failure.Of(e, isSent && body?.IsBegun != false, deadline.IsCancellationRequested),
                0
            );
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

    // A body that can be sent only once cannot be sent again with a new position. The server then sets the position.
    private Call WithPosition(Call call) =>
        call.IdempotencyKey is null || call.HasSingleUseBody
            ? call
            : call with
            {
                Position = new CallPosition(_position),
            };

    // An early end helps only if the call can then go to another address.
    private TimeSpan GetAttemptTime(Call call, TimeSpan timeout) =>
        call.IsLongRunning || !CanRetry(call, FailureKind.Unknown) ? timeout
        : _endpoints.Count > 1 && timeout / 2 < _options.AttemptTimeout ? timeout / 2
        : _options.AttemptTimeout;

    private static bool CanRetry(Call call, FailureKind kind) =>
        kind switch
        {
            FailureKind.NotSent => true,
            FailureKind.NothingDone => call.RetryCondition != RetryCondition.IfNotSent && !call.HasSingleUseBody,
            FailureKind.Unknown => call.RetryCondition is RetryCondition.Always or RetryCondition.WithKey
                && !call.HasSingleUseBody,
            _ => false,
        };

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
        (exception.Failure, exception.Address, exception.Attempts) = (failure, address, attempts);
        return exception;
    }

    [SuppressMessage(
        "Reliability",
        "CA2000:Dispose objects before losing scope",
        Justification = "The request disposes of its content."
    )]
    private async ValueTask<HttpRequestMessage> CreateRequestAsync(
        Call call,
        CallToken token,
        int address,
        CancellationToken cancellationToken
    )
    {
        // SocketsHttpHandler resends a request without a body when a pooled connection breaks, whatever the method. An
        // empty body prevents that for writes.
        HttpContent? content = call.Content?.Invoke()
            ?? (call.RetryCondition == RetryCondition.Always ? null : new ByteArrayContent([]));
        var request = new HttpRequestMessage(call.Method, _endpoints.Resolve(address, call.Target))
        {
            Version = HttpVersion.Version11,
            VersionPolicy = HttpVersionPolicy.RequestVersionOrHigher,
            Content = content is null ? null : new SendTrackingContent(content),
        };
        if (request.Content is { } body && (body.Headers.ContentLength ?? long.MaxValue) > LongBody)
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
