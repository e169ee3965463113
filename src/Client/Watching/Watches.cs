using System.Runtime.CompilerServices;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>Watches changes across connections.</summary>
internal sealed class Watches(CallRunner runner, Listings listings, DiststoreClientOptions options)
{
    private const string Path = "/v1/changes";

    private enum LineKind
    {
        KeepAlive = 0,
        Position = 1,
        Change = 2,
        Gone = 3,
        End = 4,
        Broken = 5,
    }

    private TimeSpan WatchTimeout =>
        options.WatchTimeout == Timeout.InfiniteTimeSpan ? TimeSpan.MaxValue : options.WatchTimeout;

    public async IAsyncEnumerable<Change> WatchAsync(
        WatchOptions watch,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        string query = Query(watch);
        string? since = watch.Since;
        int address = runner.Endpoints.Current;
        long lastReceived = runner.Time.GetTimestamp();
        for (int attempt = 1; ; attempt++)
        {
            (Connection? opened, Failure? failure) = await ConnectAsync(
                    query,
                    since,
                    address,
                    attempt,
                    cancellationToken
                )
                .ConfigureAwait(false);
            if (opened is { } connection)
            {
                await using var _ = connection.ConfigureAwait(false);
                for (LineKind kind = default; kind is not (LineKind.End or LineKind.Broken); )
                {
                    (kind, Change? change, failure) = await connection
                        .NextAsync(since, cancellationToken)
                        .ConfigureAwait(false);
                    if (kind is LineKind.End && !watch.Live)
                    {
                        yield break;
                    }

                    if (kind is LineKind.End or LineKind.Broken)
                    {
                        continue;
                    }

                    // The server is alive. Reset this before the yield, because the caller may take any time.
                    attempt = 0;
                    if (kind == LineKind.Gone)
                    {
                        throw Gone(since);
                    }

                    since = change?.Id ?? since;
                    if (change is not null && (kind == LineKind.Change || watch.ReportPositions))
                    {
                        yield return change;
                    }

                    lastReceived = runner.Time.GetTimestamp();
                }
            }

            address = runner.Endpoints.MoveOn(address);
            TimeSpan delay = runner.Backoff.GetDelay(Math.Max(attempt, 1), runner.Endpoints.Count, failure?.RetryAfter);
            TimeSpan silence = runner.Time.GetElapsedTime(lastReceived) + delay;
            if (silence >= WatchTimeout)
            {
                throw Silent(silence, failure, runner.Endpoints[address], attempt);
            }

            await Task.Delay(delay, runner.Time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Streams the current entries, then changes. Starts over if the position is lost.</summary>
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
                do
                {
                    ListPage<Change> page = await ListAsync(watch, after, cancellationToken).ConfigureAwait(false);
                    // The changes after the first page's id include all changes made while later pages are read.
                    since ??= page.Id;
                    foreach (Change put in page.Entries)
                    {
                        yield return put;
                    }

                    after = page.Next;
                } while (after is not null);
                yield return new Change { Kind = ChangeKind.Ready, Id = since };
            }

            IAsyncEnumerator<Change> changes = WatchAsync(watch with { Since = since }, cancellationToken)
                .GetAsyncEnumerator(cancellationToken);
            await using var _ = changes.ConfigureAwait(false);
            while (await HasNextAsync(changes).ConfigureAwait(false))
            {
                attempt = 0;
                yield return changes.Current;
            }

            since = null;
            TimeSpan delay = runner.Backoff.GetDelay(Math.Max(attempt, 1), addresses: 1, retryAfter: null);
            await Task.Delay(delay, runner.Time, cancellationToken).ConfigureAwait(false);
        }
    }

    public Task<bool> CanResumeAsync(string id, CancellationToken cancellationToken) =>
        runner.RunAsync<bool>(
            new Call("head_changes", HttpMethod.Head, $"{Path}?since={Keys.Escape(id)}", RetryCondition.Always),
            // A response to HEAD has no body with a problem, only a status.
            static (response, _, _) =>
                new(
                    response is { Status: 200 or 410, Node: not null }
                        ? new ParsedResponse<bool>(response.Status == 200)
                        : ParsedResponse<bool>.None
                ),
            cancellationToken
        );

    private static string Query(WatchOptions watch)
    {
        Check(watch);
        return (watch.Live ? "" : "&live=false")
            + (watch.IncludeValues ? "" : "&values=false")
            + (watch.Key is { } key ? $"&key={Keys.Escape(key)}" : "")
            + (watch.Prefix is { Length: > 0 } prefix ? $"&prefix={Keys.Escape(prefix)}" : "");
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

    private static async ValueTask<bool> HasNextAsync(IAsyncEnumerator<Change> changes)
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

    private static DiststoreChangesGoneException Gone(string? since) =>
        new(
            $"The changes after '{since}' are no longer available. Read the current entries and watch from there.",
            since
        );

    private static DiststoreUnavailableException Silent(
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
    /// Reads a page of the current entries. Tries for as long as a watch does, which can be longer than a call may
    /// take.
    /// </summary>
    private async Task<ListPage<Change>> ListAsync(
        WatchOptions watch,
        string? after,
        CancellationToken cancellationToken
    )
    {
        long started = runner.Time.GetTimestamp();
        TimeSpan remaining = WatchTimeout;
        for (int attempts = 0; ; )
        {
            try
            {
                TimeSpan timeout = remaining < options.Timeout ? remaining : options.Timeout;
                return await listings.PageAsync(watch, after, timeout, cancellationToken).ConfigureAwait(false);
            }
            catch (DiststoreUnavailableException e)
            {
                attempts += e.Attempts;
                TimeSpan delay = runner.Backoff.GetDelay(attempts, runner.Endpoints.Count, e.Failure?.RetryAfter);
                TimeSpan silence = runner.Time.GetElapsedTime(started) + delay;
                remaining = WatchTimeout - silence;
                if (remaining < Backoff.Min)
                {
                    throw Silent(silence, e.Failure, e.Address, attempts);
                }

                await Task.Delay(delay, runner.Time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private async Task<(Connection? Connection, Failure? Failure)> ConnectAsync(
        string query,
        string? since,
        int address,
        int attempt,
        CancellationToken cancellationToken
    )
    {
        // The server may be slow for a reason that all addresses share.
        TimeSpan limit = TimeSpan.FromTicks(
            Math.Min(options.Timeout.Ticks, options.AttemptTimeout.Ticks * Math.Clamp(attempt, 1, 1000))
        );
        string parameters = (since is null ? "" : $"&since={Keys.Escape(since)}") + query;
        Call call = new Call(
            "watch",
            HttpMethod.Get,
            parameters.Length == 0 ? Path : $"{Path}?{parameters[1..]}",
            RetryCondition.Always
        ).WithHeader("Accept", MediaTypes.JsonLines);
        ClientInstruments.Operation operation = runner.Start(call);
        (ParsedResponse<Connection> result, Failure? failure, int status) = await runner
            .TryAsync<Connection>(call, new CallToken(), address, limit, ParseAsync, cancellationToken)
            .ConfigureAwait(false);
        operation.Ended(runner.Endpoints[address], status == 0 ? null : status, failure?.ErrorType, failure?.Text);
        return failure?.Kind is FailureKind.NotEvaluated or FailureKind.RejectedByPrimary
            ? throw new DiststoreRequestException(
                $"The watch at {runner.Endpoints[address]} was rejected: {failure.Text}",
                failure.Cause
            )
            {
                Failure = failure,
                Address = runner.Endpoints[address],
                Attempts = 1,
            }
            : (result.Value, failure);

        async ValueTask<ParsedResponse<Connection>> ParseAsync(
            ServerResponse response,
            Problem? problem,
            CancellationToken token
        )
        {
            if (problem?.Code == DiststoreProblem.Gone)
            {
                throw Gone(since);
            }

            if (
                response.Status != 200
                || response.ContentType?.StartsWith(MediaTypes.JsonLines, StringComparison.OrdinalIgnoreCase)
                    is not true
            )
            {
                return ParsedResponse<Connection>.None;
            }

            var stream = new TimedStream(
                await response.OpenAsync(token).ConfigureAwait(false),
                options.WatchIdleTimeout,
                runner.Time
            );
            return new(new Connection(stream, new LineReader(stream, options.MaxChangeBytes), response));
        }
    }

    /// <summary>A response that is read line by line.</summary>
    private sealed class Connection(Stream stream, LineReader lines, ServerResponse response) : IAsyncDisposable
    {
        public async ValueTask<(LineKind Kind, Change? Change, Failure? Failure)> NextAsync(
            string? since,
            CancellationToken cancellationToken
        )
        {
            try
            {
                return await lines.ReadAsync(cancellationToken).ConfigureAwait(false) is { } line
                    ? Read(line)
                    : (LineKind.End, null, null);
            }
            catch (Exception e) when (e is LineTooLongException or JsonException or FormatException)
            {
                // Every address would send the same.
                throw new DiststoreResponseException($"The change after '{since}' cannot be read: {e.Message}", e);
            }
            catch (Exception e) when (!cancellationToken.IsCancellationRequested)
            {
                return (LineKind.Broken, null, Failure.Of(e, isSent: true, isLate: false));
            }
            catch (Exception e) when (e is not OperationCanceledException)
            {
                throw new OperationCanceledException("The operation was canceled.", e, cancellationToken);
            }
        }

        public async ValueTask DisposeAsync()
        {
            await stream.DisposeAsync().ConfigureAwait(false);
            response.Dispose();
        }

        private static (LineKind Kind, Change? Change, Failure? Failure) Read(ReadOnlyMemory<byte> line)
        {
            if (line.Span.Trim("\r "u8).IsEmpty)
            {
                return (LineKind.KeepAlive, null, null);
            }

            EntryBody body = ApiJson.Parse(line.Span, ApiJson.Default.EntryBody);
            if (body.Gone)
            {
                return (LineKind.Gone, null, null);
            }

            string id = body.Id ?? throw EntryBody.Missing("id");
            if (body.Key is not { } key)
            {
                return (LineKind.Position, new Change { Kind = ChangeKind.Position, Id = id }, null);
            }

            Change change = body.Deleted
                ? new Change
                {
                    Kind = ChangeKind.Delete,
                    Key = key,
                    Version = EntryVersion.OfText(body.Version),
                }
                : body.ToPut(node: null);
            return (LineKind.Change, change with { Id = id }, null);
        }
    }
}
