using System.Runtime.CompilerServices;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>
/// Reads the change feed. If a connection ends, the watch connects to the next address and resumes after the last
/// received change. The <see cref="Change.Id"/> of that change is the resume token. The variables named <c>since</c>
/// hold it.
/// </summary>
internal sealed class Watches(CallRunner runner, Listings listings, DiststoreClientOptions options)
{
    private const string Path = "/v1/changes";

    // The timeout of a connection attempt is multiplied by the attempt's number. This limit on the factor prevents an
    // overflow.
    private const int MaxTimeoutFactor = 1_000;

    /// <summary>The results of reading the next line of a response.</summary>
    private enum LineKind
    {
        /// <summary>An empty line, which shows that the server is alive.</summary>
        KeepAlive = 0,

        /// <summary>
        /// A resume token without a change: no watched key has changed since the previous resume token.
        /// </summary>
        Position = 1,

        /// <summary>A put, a delete, or the end of a batch.</summary>
        Change = 2,

        /// <summary>The server no longer has the next changes.</summary>
        Gone = 3,

        /// <summary>No line: the response has ended normally.</summary>
        End = 4,

        /// <summary>No line: the connection has failed, or was silent for too long.</summary>
        Broken = 5,
    }

    /// <summary>A watch fails if no server has sent a line for this time.</summary>
    private TimeSpan MaxSilence =>
        options.WatchTimeout == Timeout.InfiniteTimeSpan ? TimeSpan.MaxValue : options.WatchTimeout;

    public async IAsyncEnumerable<Change> WatchAsync(
        WatchOptions watch,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        string query = Query(watch);
        string? since = watch.Since;
        int addressIndex = runner.Endpoints.CurrentIndex;
        long lastLineAt = runner.Time.GetTimestamp();
        for (int attempt = 1; ; attempt++)
        {
            Attempt<Stream> connectAttempt = await ConnectAsync(query, since, addressIndex, attempt, cancellationToken)
                .ConfigureAwait(false);
            Failure? failure = connectAttempt.Failure;
            if (connectAttempt.Result?.Value is { } body)
            {
                await using var _ = body.ConfigureAwait(false);
                var connection = new Connection(new LineReader(body, options.MaxChangeBytes));
                while (true)
                {
                    Line line = await connection.NextAsync(since, cancellationToken).ConfigureAwait(false);
                    if (line.Kind is LineKind.End && !watch.Live)
                    {
                        yield break;
                    }

                    if (line.Kind is LineKind.End or LineKind.Broken)
                    {
                        failure = line.Failure;
                        break;
                    }

                    // The server has responded, so the backoff starts over.
                    attempt = 0;
                    if (line.Kind == LineKind.Gone)
                    {
                        throw ChangesGoneError(since);
                    }

                    if (line.Change is { } change)
                    {
                        since = change.Id;
                        if (line.Kind == LineKind.Change || watch.ReportPositions)
                        {
                            yield return change;
                        }
                    }

                    // The timestamp is taken after the yield, so that the caller's processing time does not count as
                    // silence of the server.
                    lastLineAt = runner.Time.GetTimestamp();
                }
            }

            addressIndex = runner.Endpoints.ReportFailureAndSelectNext(addressIndex);
            // If this connection has delivered a line, attempt was reset to 0. The backoff counts attempts from 1.
            TimeSpan delay = runner.Backoff.GetDelay(Math.Max(attempt, 1), runner.Endpoints.Count, failure?.RetryAfter);
            TimeSpan silence = runner.Time.GetElapsedTime(lastLineAt) + delay;
            if (silence >= MaxSilence)
            {
                throw SilenceError(silence, failure, runner.Endpoints[addressIndex], attempt);
            }

            await Task.Delay(delay, runner.Time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Streams the current entries, then changes. If the server no longer has the next changes, starts over with the
    /// current entries.
    /// </summary>
    public async IAsyncEnumerable<Change> FollowAsync(
        WatchOptions watch,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        Check(watch);
        if (!watch.Live)
        {
            throw new ArgumentException($"To follow keys, {nameof(WatchOptions.Live)} must be true.", nameof(watch));
        }

        string? since = watch.Since;
        for (int attempt = 1; ; attempt++)
        {
            if (since is null)
            {
                yield return new Change { Kind = ChangeKind.Reset };
                string? after = null;
                string? first = null;
                do
                {
                    ListPage<Change> page = await ReadPageAsync(watch, after, cancellationToken).ConfigureAwait(false);
                    // The watch begins at the first page, so it also shows the changes that are made while the later
                    // pages are read. No batch can end for this watcher before the last page, which follows the tilde.
                    first ??= page.Id;
                    since = watch.ReportBatchEnds && page.Id != first ? $"{first}~{page.Id}" : first;
                    foreach (Change put in page.Entries)
                    {
                        yield return put;
                    }

                    after = page.Next;
                } while (after is not null);
                yield return new Change { Kind = ChangeKind.Ready, Id = since };
                if (watch.ReportBatchEnds && since == first)
                {
                    yield return new Change { Kind = ChangeKind.BatchEnd, Id = since }; // all pages show one state
                }
            }

            IAsyncEnumerator<Change> changes = WatchAsync(watch with { Since = since }, cancellationToken)
                .GetAsyncEnumerator(cancellationToken);
            await using var _ = changes.ConfigureAwait(false);
            while (await TryMoveNextAsync(changes).ConfigureAwait(false))
            {
                attempt = 0;
                yield return changes.Current;
            }

            since = null;
            // The server no longer has the next changes, so the loop starts over. If a change has arrived in this
            // round, attempt was reset to 0. The backoff counts attempts from 1.
            TimeSpan delay = runner.Backoff.GetDelay(Math.Max(attempt, 1), addressCount: 1, retryAfter: null);
            await Task.Delay(delay, runner.Time, cancellationToken).ConfigureAwait(false);
        }
    }

    public Task<bool> CanResumeAsync(string id, CancellationToken cancellationToken)
    {
        var call = new Call("head_changes", HttpMethod.Head, $"{Path}?since={Keys.Escape(id)}", RetryCondition.Always);
        return runner.RunAsync(call, Parse, cancellationToken);

        // A response to HEAD has no body, and so no problem code. The status 410 means that the changes are gone.
        static ParsedResponse<bool>? Parse(ServerResponse response, Problem? problem) =>
            response.Status switch
            {
                200 when response.IsFromNode => new(true),
                410 when response.IsFromNode => new(false),
                _ => null,
            };
    }

    /// <summary>Returns the query parameters of a watch, each with a leading ampersand.</summary>
    private static string Query(WatchOptions watch)
    {
        Check(watch);
        string live = watch.Live ? "" : "&live=false";
        string values = watch.IncludeValues ? "" : "&values=false";
        string key = watch.Key is null ? "" : $"&key={Keys.Escape(watch.Key)}";
        string prefix = string.IsNullOrEmpty(watch.Prefix) ? "" : $"&prefix={Keys.Escape(watch.Prefix)}";
        string batches = watch.ReportBatchEnds ? "&batches=true" : "";
        return live + values + key + prefix + batches;
    }

    private static void Check(WatchOptions watch)
    {
        if (watch is { Prefix: not null, Key: not null })
        {
            throw new ArgumentException(
                $"{nameof(WatchOptions.Key)} and {nameof(WatchOptions.Prefix)} cannot be combined.",
                nameof(watch)
            );
        }

        if (watch.Key is not null)
        {
            Keys.Check(watch.Key);
        }
        else if (watch.Prefix is not null)
        {
            Keys.CheckPrefix(watch.Prefix);
        }
    }

    // Returns false if the next changes are no longer available.
    private static async ValueTask<bool> TryMoveNextAsync(IAsyncEnumerator<Change> changes)
    {
        try
        {
            return await changes.MoveNextAsync().ConfigureAwait(false);
        }
        catch (DiststoreChangesGoneException)
        {
            return false;
        }
    }

    private static DiststoreChangesGoneException ChangesGoneError(string? since) =>
        new(
            $"The changes after '{since}' are no longer available. Read the current entries and watch from there.",
            since
        );

    private static DiststoreUnavailableException SilenceError(
        TimeSpan silence,
        Failure? failure,
        Uri? address,
        int attempts
    ) =>
        new($"The watch received nothing for {silence}: {failure?.Text ?? "The responses end early."}", failure?.Cause)
        {
            Failure = failure,
            Address = address,
            Attempts = attempts,
        };

    /// <summary>
    /// Reads a page of the current entries. While the cluster is unavailable, repeats the call for up to
    /// <see cref="MaxSilence"/>. That can be longer than the timeout of one call.
    /// </summary>
    private async Task<ListPage<Change>> ReadPageAsync(
        WatchOptions watch,
        string? after,
        CancellationToken cancellationToken
    )
    {
        long started = runner.Time.GetTimestamp();
        TimeSpan remaining = MaxSilence;
        int attempts = 0;
        while (true)
        {
            try
            {
                TimeSpan timeout = remaining < options.Timeout ? remaining : options.Timeout;
                return await listings.ReadPageAsync(watch, after, timeout, cancellationToken).ConfigureAwait(false);
            }
            catch (DiststoreUnavailableException e)
            {
                attempts += e.Attempts;
                TimeSpan delay = runner.Backoff.GetDelay(attempts, runner.Endpoints.Count, e.Failure?.RetryAfter);
                TimeSpan silence = runner.Time.GetElapsedTime(started) + delay;
                remaining = MaxSilence - silence;
                if (remaining < Backoff.MinDelay)
                {
                    throw SilenceError(silence, e.Failure, e.Address, attempts);
                }

                await Task.Delay(delay, runner.Time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private async Task<Attempt<Stream>> ConnectAsync(
        string query,
        string? since,
        int addressIndex,
        int attempt,
        CancellationToken cancellationToken
    )
    {
        // The time limit grows with each attempt. Otherwise no attempt would succeed while all servers are slow.
        long grownTicks = options.AttemptTimeout.Ticks * Math.Clamp(attempt, 1, MaxTimeoutFactor);
        TimeSpan timeLimit = TimeSpan.FromTicks(Math.Min(options.Timeout.Ticks, grownTicks));
        string parameters = since is null ? query : $"&since={Keys.Escape(since)}{query}";
        string target = parameters.Length == 0 ? Path : $"{Path}?{parameters.TrimStart('&')}";
        Call call = new Call("watch", HttpMethod.Get, target, RetryCondition.Always).WithHeader(
            "Accept",
            MediaTypes.JsonLines
        );

        ClientInstruments.Operation operation = runner.StartMeasuring(call);
        Attempt<Stream> result = await runner
            .AttemptAsync(call, new CallBearerToken(), addressIndex, timeLimit, ParseAsync, cancellationToken)
            .ConfigureAwait(false);
        Failure? failure = result.Failure;
        operation.Ended(runner.Endpoints[addressIndex], result.Status, failure?.ErrorType, failure?.Text);
        if (failure?.Kind is FailureKind.NotEvaluated or FailureKind.RejectedByPrimary)
        {
            string message = $"The watch at {runner.Endpoints[addressIndex]} was rejected: {failure.Text}";
            throw new DiststoreRequestException(message, failure.Cause)
            {
                Failure = failure,
                Address = runner.Endpoints[addressIndex],
                Attempts = 1,
            };
        }

        return result;

        async ValueTask<ParsedResponse<Stream>?> ParseAsync(
            ServerResponse response,
            Problem? problem,
            CancellationToken attemptCancellation
        )
        {
            if (problem?.Code == DiststoreProblem.Gone)
            {
                throw ChangesGoneError(since);
            }

            bool isJsonLines =
                response.ContentType?.StartsWith(MediaTypes.JsonLines, StringComparison.OrdinalIgnoreCase) == true;
            if (response.Status != 200 || !isJsonLines)
            {
                return null;
            }

            return new(await response.OpenAsync(options.WatchIdleTimeout, attemptCancellation).ConfigureAwait(false));
        }
    }

    /// <summary>A line of a response, or the end of the response.</summary>
    private readonly record struct Line(LineKind Kind, Change? Change = null, Failure? Failure = null);

    /// <summary>A response that is read line by line.</summary>
    private sealed class Connection(LineReader lines)
    {
        /// <summary>Reads the next line. <paramref name="since"/> is used only in the message of an error.</summary>
        public async ValueTask<Line> NextAsync(string? since, CancellationToken cancellationToken)
        {
            try
            {
                if (await lines.ReadAsync(cancellationToken).ConfigureAwait(false) is not { } line)
                {
                    return new Line(LineKind.End);
                }

                return Parse(line);
            }
            catch (Exception e) when (e is LineTooLongException or JsonException or FormatException)
            {
                // A retry would not help, because every address would send the same line.
                throw new DiststoreResponseException($"The change after '{since}' cannot be read: {e.Message}", e);
            }
            catch (Exception e) when (!cancellationToken.IsCancellationRequested)
            {
                return new Line(LineKind.Broken, Failure: Failure.Of(e, mayHaveArrived: true, isTimeout: false));
            }
            catch (Exception e) when (e is not OperationCanceledException)
            {
                // The caller has canceled the watch. A canceled read can fail with any exception.
                throw new OperationCanceledException("The operation was canceled.", e, cancellationToken);
            }
        }

        private static Line Parse(ReadOnlyMemory<byte> line)
        {
            if (line.Span.Trim("\r "u8).IsEmpty)
            {
                return new Line(LineKind.KeepAlive);
            }

            EntryBody body = ApiJson.Parse(line.Span, ApiJson.Default.EntryBody);
            if (body.Gone)
            {
                return new Line(LineKind.Gone);
            }

            string id = body.Id ?? throw EntryBody.Missing("id");
            if (body.BatchEnd)
            {
                return new Line(LineKind.Change, new Change { Kind = ChangeKind.BatchEnd, Id = id });
            }

            if (body.Key is not { } key)
            {
                return new Line(LineKind.Position, new Change { Kind = ChangeKind.Position, Id = id });
            }

            if (body.Deleted)
            {
                var delete = new Change
                {
                    Kind = ChangeKind.Delete,
                    Id = id,
                    Key = key,
                    Version = EntryVersion.ParseOrNull(body.Version),
                };
                return new Line(LineKind.Change, delete);
            }

            Change put = body.ToPut(node: null);
            return new Line(LineKind.Change, put with { Id = id });
        }
    }
}
