using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Net;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.Logging;

namespace Diststore.Client;

/// <summary>
/// The result that a call's parser has read from a response. The parser returns null if the response is a failure.
/// </summary>
// This is a class, because a struct would make the runtime compile the generic async methods for each result type.
// Null can be a valid value, such as "the key does not exist". So there is no implicit conversion from T on purpose.
internal sealed class ParsedResponse<T>(T value)
{
    public T Value => value;
}

/// <summary>The outcome of one attempt: a result or a failure.</summary>
/// <param name="Result">The result, if the attempt succeeded.</param>
/// <param name="Failure">The failure, or null if the attempt succeeded.</param>
/// <param name="Status">The HTTP status, or null if the attempt ended with an exception.</param>
internal sealed record Attempt<T>(ParsedResponse<T>? Result, Failure? Failure, int? Status);

/// <summary>
/// Sends a call to one address after the other until the call succeeds, cannot be retried or times out.
/// </summary>
internal sealed partial class CallRunner(
    DiststoreClientOptions options,
    HttpMessageHandler handler,
    ClientInstruments instruments,
    ILogger logger
) : IDisposable
{
    // Request bodies above this size are sent with Expect: 100-continue (RFC 9110, section 10.1.1). Otherwise a server
    // that rejects the request closes the connection during the upload, and the server's response is lost.
    public const int LargeBodyBytes = 1 << 20;

    private readonly HttpMessageInvoker _http = new(handler);
    private readonly RecentPosition _recentPosition = new(options.TimeProvider);
    private volatile bool _isDisposed;

    public TimeProvider Time => options.TimeProvider;

    public Backoff Backoff { get; } = new(options.FirstRetryDelay, options.MaxRetryDelay, options.RandomSource);

    public EndpointSelector Endpoints { get; } = new(options);

    /// <summary>Starts to measure a call.</summary>
    public ClientInstruments.Operation StartMeasuring(Call call) => instruments.Start(call.Operation);

    /// <summary>Runs a call, with retries.</summary>
    /// <param name="call">The request.</param>
    /// <param name="parse">Parses a response. Returns null if the response is a failure.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="DiststoreException">The call failed.</exception>
    public async Task<T> RunAsync<T>(
        Call call,
        Func<ServerResponse, Problem?, CancellationToken, ValueTask<ParsedResponse<T>?>> parse,
        CancellationToken cancellationToken
    )
    {
        TimeSpan timeout = call.Timeout ?? options.Timeout;
        DiststoreClientOptions.CheckTimeout(timeout);
        call = WithIdempotencyPosition(call);
        ClientInstruments.Operation operation = instruments.Start(call.Operation);
        var state = new RetryState(call, timeout, Endpoints.SelectForNewCall());
        try
        {
            var clock = new CallClock(Time, includesSleep: call.HasShortLivedIdempotencyKey);
            var bearerToken = new CallBearerToken();
            state.AttemptTimeout = GetAttemptTimeout(call, timeout);
            while (true)
            {
                int addressIndex = state.NextAddressIndex;
                TimeSpan timeLimit = state.BeginAttempt();
                // timeLimit applies only until the response begins. Reading the response's body may take the rest of
                // the call's time.
                TimeSpan extraTimeForBody = state.Remaining - timeLimit;
                Attempt<T> attempt = await AttemptAsync(
                        call,
                        bearerToken,
                        addressIndex,
                        timeLimit,
                        parse,
                        cancellationToken,
                        extraTimeForBody
                    )
                    .ConfigureAwait(false);
                if (attempt.Failure is not { } failure)
                {
                    Endpoints.ReportSuccess(addressIndex);
                    operation.Ended(Endpoints[addressIndex], attempt.Status, errorType: null);
                    return attempt.Result!.Value;
                }

                state.RecordFailure(failure, Endpoints[addressIndex]);
                if (MaySucceedAtAnotherAddress(failure.Kind))
                {
                    state.NextAddressIndex = Endpoints.ReportFailureAndSelectNext(addressIndex);
                }

                TimeSpan delay = Backoff.GetDelay(state.Attempts, Endpoints.Count, failure.RetryAfter);
                if (!CanRetry(call, failure.Kind) || clock.Elapsed + delay >= timeout)
                {
                    throw Fail(call, state, operation);
                }

                operation.Retried(failure);
                ReportRetry(call, state.Attempts, addressIndex, failure, clock.Elapsed, delay);
                await DelayAsync(delay, cancellationToken).ConfigureAwait(false);
                state.Remaining = timeout - clock.Elapsed;
                if (failure.IsTimeout)
                {
                    // The request may be slow at every address, so the next attempt gets more time.
                    state.AttemptTimeout *= 2;
                }

                // With less time than a timer can measure, another attempt would time out at once. Such an attempt
                // could not succeed, but could make the outcome of a write unknown.
                if (state.Remaining < Backoff.MinDelay)
                {
                    throw Fail(call, state, operation);
                }
            }
        }
        catch (Exception e) when (e is not DiststoreException)
        {
            // The caller canceled the call, or an argument is invalid.
            string? errorType = e is OperationCanceledException ? "cancelled" : e.GetType().FullName;
            operation.Ended(Endpoints[state.NextAddressIndex], status: null, errorType, e.Message);
            throw;
        }
    }

    /// <summary>Runs a call whose result is in the status and the headers of the response, with retries.</summary>
    /// <exception cref="DiststoreException">The call failed.</exception>
    public Task<T> RunAsync<T>(
        Call call,
        Func<ServerResponse, Problem?, ParsedResponse<T>?> parse,
        CancellationToken cancellationToken
    ) => RunAsync(call, (response, problem, _) => ValueTask.FromResult(parse(response, problem)), cancellationToken);

    /// <summary>Runs a call whose result is in the JSON body of a response with the status 200, with retries.</summary>
    /// <exception cref="DiststoreException">The call failed.</exception>
    public Task<T> RunJsonAsync<TBody, T>(
        Call call,
        JsonTypeInfo<TBody> type,
        Func<TBody, ServerResponse, T> convert,
        CancellationToken cancellationToken
    )
    {
        return RunAsync(call, ParseAsync, cancellationToken);

        async ValueTask<ParsedResponse<T>?> ParseAsync(
            ServerResponse response,
            Problem? problem,
            CancellationToken attemptCancellation
        )
        {
            if (response.Status != 200)
            {
                return null;
            }

            TBody body = await response.ReadJsonAsync(type, attemptCancellation).ConfigureAwait(false);
            return new(convert(body, response));
        }
    }

    /// <summary>Runs a call whose result is the body of the response. The caller must dispose the stream.</summary>
    public Task<Stream> OpenAsync(Call call, CancellationToken cancellationToken)
    {
        return RunAsync(call, ParseAsync, cancellationToken);

        static async ValueTask<ParsedResponse<Stream>?> ParseAsync(
            ServerResponse response,
            Problem? problem,
            CancellationToken attemptCancellation
        )
        {
            if (response.Status != 200)
            {
                return null;
            }

            return new(await response.OpenAsync(readTimeout: null, attemptCancellation).ConfigureAwait(false));
        }
    }

    /// <summary>
    /// Makes one attempt of a call, at one address. The response must begin within <paramref name="timeLimit"/>. Once
    /// the response has begun, the deadline is extended by <paramref name="extraTimeForBody"/>.
    /// </summary>
    public async Task<Attempt<T>> AttemptAsync<T>(
        Call call,
        CallBearerToken bearerToken,
        int addressIndex,
        TimeSpan timeLimit,
        Func<ServerResponse, Problem?, CancellationToken, ValueTask<ParsedResponse<T>?>> parse,
        CancellationToken cancellationToken,
        TimeSpan extraTimeForBody = default
    )
    {
        ObjectDisposedException.ThrowIf(_isDisposed, typeof(DiststoreClient));
        cancellationToken.ThrowIfCancellationRequested();
        long began = Time.GetTimestamp();
        using var deadline = new CancellationTokenSource(timeLimit, Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        bool isSent = false;
        SendTrackingContent? body = null;
        bool wasResent = false;
        try
        {
            while (true)
            {
                using HttpRequestMessage request = await CreateRequestAsync(
                        call,
                        bearerToken,
                        addressIndex,
                        linked.Token
                    )
                    .ConfigureAwait(false);
                isSent = true;
                body = request.Content as SendTrackingContent;
                HttpResponseMessage message = await _http.SendAsync(request, linked.Token).ConfigureAwait(false);
                using var response = new ServerResponse(message, options);
                Problem? problem = await response.ReadProblemAsync(linked.Token).ConfigureAwait(false);

                // The primary refuses a write with a missing or expired Idempotency-Position, and responds with a
                // new position. This attempt then sends the write once more, with the new position.
                bool canResendWithNewPosition = call.Position?.TryRenew(response, problem) == true;
                if (canResendWithNewPosition && !wasResent)
                {
                    wasResent = true;
                    continue;
                }

                TimeSpan remaining = timeLimit + extraTimeForBody - Time.GetElapsedTime(began);
                if (extraTimeForBody > TimeSpan.Zero && remaining > TimeSpan.Zero)
                {
                    deadline.CancelAfter(remaining);
                }

                ParsedResponse<T>? result = await parse(response, problem, linked.Token).ConfigureAwait(false);
                Failure? failure = result is null ? Failure.Of(response, problem) : null;
                return new Attempt<T>(result, failure, response.Status);
            }
        }
        catch (Exception e) when (e is not (DiststoreException or ArgumentException))
        {
            // A canceled request can fail with any exception.
            if (cancellationToken.IsCancellationRequested)
            {
                throw new OperationCanceledException("The operation was canceled.", e, cancellationToken);
            }

            // The server cannot have applied the request before the client has begun to send the body.
            bool mayHaveArrived = isSent && (body is null || body.HasBegun);
            Failure failure = Failure.Of(e, mayHaveArrived, isTimeout: deadline.IsCancellationRequested);
            return new Attempt<T>(Result: null, failure, Status: null);
        }
    }

    public void Dispose()
    {
        _isDisposed = true;
        _http.Dispose();
    }

    // The other kinds of failure would be the same at every address.
    private static bool MaySucceedAtAnotherAddress(FailureKind kind) =>
        kind is FailureKind.NotSent or FailureKind.NothingDone or FailureKind.Unknown;

    private void ReportRetry(
        Call call,
        int attempts,
        int addressIndex,
        Failure failure,
        TimeSpan elapsed,
        TimeSpan delay
    )
    {
        long elapsedMs = (long)elapsed.TotalMilliseconds;
        long delayMs = (long)delay.TotalMilliseconds;
        LogRetry(call.Operation, delayMs, attempts, Endpoints[addressIndex], elapsedMs, failure.Text);
        bool isTimeout = failure.IsTimeout || Failure.IsConnectTimeout(failure.Cause);
        options.OnRetry?.Invoke(
            new RetryInfo
            {
                Elapsed = elapsed,
                Reason = failure.Text,
                IsTimeout = isTimeout,
            }
        );
    }

    // WaitAsync gets the cancellation token, so that a canceled call ends on the canceling thread. If Task.Delay got
    // the token, the call would continue on another thread.
    private Task DelayAsync(TimeSpan delay, CancellationToken cancellationToken) =>
        Task.Delay(delay, Time, CancellationToken.None).WaitAsync(cancellationToken);

    private Call WithIdempotencyPosition(Call call)
    {
        // Only a write with an idempotency key needs an Idempotency-Position (see CallPosition). If the primary refuses
        // the position, the write must be sent again. A write with a single-use body cannot be sent again, so it has no
        // position, and the server chooses a position for it.
        if (call.IdempotencyKey is null || call.HasSingleUseBody)
        {
            return call;
        }

        var position = new CallPosition(_recentPosition);
        return call with { Position = position };
    }

    private TimeSpan GetAttemptTimeout(Call call, TimeSpan timeout)
    {
        // Ending an attempt early helps only if the call can then be retried.
        if (call.IsLongRunning || !CanRetry(call, FailureKind.Unknown))
        {
            return timeout;
        }

        // The first attempt gets at most half of the call's time, so that there is time for a second address.
        if (Endpoints.Count > 1 && timeout / 2 < options.AttemptTimeout)
        {
            return timeout / 2;
        }

        return options.AttemptTimeout;
    }

    private static bool CanRetry(Call call, FailureKind kind) =>
        kind switch
        {
            FailureKind.NotSent => true,
            _ when call.HasSingleUseBody => false,
            FailureKind.NothingDone => call.RetryCondition != RetryCondition.IfNotSent,
            FailureKind.Unknown => call.RetryCondition is RetryCondition.Always or RetryCondition.WithIdempotencyKey,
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
            // If an earlier attempt had been applied, the primary would have returned the stored outcome of that
            // attempt, instead of evaluating and rejecting the last attempt. So the outcome is known, even if
            // mayBeApplied is true.
            FailureKind.RejectedByPrimary => new DiststoreRequestException(message, failure.Cause),
            _ when mayBeApplied => new DiststoreOutcomeUnknownException(
                $"{message.TrimEnd('.')}. One of the attempts may have been applied, or may still be.",
                call.HasShortLivedIdempotencyKey ? null : call.IdempotencyKey,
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
        CallBearerToken bearerToken,
        int addressIndex,
        CancellationToken cancellationToken
    )
    {
        HttpContent? content = call.Content?.Invoke();
        if (content is null && call.RetryCondition != RetryCondition.Always)
        {
            // SocketsHttpHandler resends a request without a body when a pooled connection breaks, whatever the method.
            // So a write without a body gets an empty body. (RetryCondition.Always marks a read, which may be resent.)
            content = new ByteArrayContent([]);
        }

        var request = new HttpRequestMessage(call.Method, Endpoints.Resolve(addressIndex, call.Target))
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

        if (call.IdempotencyKey is { } idempotencyKey)
        {
            request.Headers.TryAddWithoutValidation("Idempotency-Key", IdempotencyKeys.Quote(idempotencyKey));
        }

        call.Position?.AddTo(request);
        // Tells the cluster that no retry follows after the call's timeout, so the cluster can forget the idempotency
        // key early.
        if (call.HasShortLivedIdempotencyKey)
        {
            double seconds = Math.Ceiling((call.Timeout ?? options.Timeout).TotalSeconds);
            request.Headers.TryAddWithoutValidation(
                "Idempotency-Lifetime",
                seconds.ToString(CultureInfo.InvariantCulture)
            );
        }

        if (await bearerToken.GetAsync(options, cancellationToken).ConfigureAwait(false) is { } tokenText)
        {
            request.Headers.TryAddWithoutValidation("Authorization", $"Bearer {tokenText}");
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
