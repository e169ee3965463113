using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Changes;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.HttpApi.Settings;
using Diststore.Server.Connections;
using Diststore.Server.Settings.Sections;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// <c>GET /v1/changes</c>: streams each key's latest change after a position, in log order. A <i>live</i> stream, the
/// default, then goes on with new changes as they are committed. With <c>live=false</c> the stream ends instead.
/// </summary>
internal sealed class ChangeRoutes(
    IDiststore diststore,
    HttpApiOptions options,
    LimitsOptions limits,
    ConnectionLimit connections,
    TimeProvider time,
    ClientScheduler scheduler,
    ILogger<ChangeFeed> logger,
    IHostApplicationLifetime lifetime
)
{
    private const string LastEventId = "Last-Event-ID";

    private readonly ChangeFeed _feed = new(diststore, scheduler, logger, lifetime.ApplicationStopping);

    private int _openStreams; // interlocked

    public Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> parameters = [null, null, null, null, null, null];
        if (
            !target.TryGetParameters(
                ["since", "live", "prefix", "key", "values", "batches"],
                parameters,
                out string? problem
            )
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        string? sinceText = parameters[0];
        string? live = parameters[1]?.ToLowerInvariant(); // Python and .NET write True
        string? prefix = parameters[2];
        string? key = parameters[3];
        string? values = parameters[4]?.ToLowerInvariant();
        string? batches = parameters[5]?.ToLowerInvariant();
        if (
            !TryGetSince(context.Request, sinceText, out ResumeToken since, out problem)
            || !TryGetFilter(prefix, key, values, out ChangeFilter filter, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        if (live is not (null or "true" or "false"))
        {
            return Problems.WriteBadRequestAsync(context, "the parameter live takes true or false");
        }

        if (batches is not (null or "true" or "false"))
        {
            return Problems.WriteBadRequestAsync(context, "the parameter batches takes true or false");
        }

        if (NarrowToTokenPrefix(context, ref filter) is { } denied)
        {
            return Problems.WriteAsync(context, denied);
        }

        var stream = new ChangeStream(context, since, filter, _feed, scheduler, options, limits, time)
        {
            MarksBatches = batches == "true",
        };
        return ServeWithinLimitsAsync(context, stream, isLive: live != "false");
    }

    // Limits the filter to the keys that the request's access token may read. Returns an error if the access token may
    // read none of the filter's keys; otherwise null.
    private static ApiProblem? NarrowToTokenPrefix(HttpContext context, ref ChangeFilter filter)
    {
        if (filter.IsKey)
        {
            return RequestAccess.ProblemWithReads(context, [filter.Text ?? ""]);
        }

        // HEAD only tells whether a position is still available, and reveals no key.
        string prefix = filter.Text ?? "";
        if (prefix is "" && context.Request.IsHead())
        {
            return null;
        }

        ApiProblem? denied = RequestAccess.NarrowToTokenPrefix(context, ref prefix);
        if (prefix.Length > 0)
        {
            filter = filter with { Text = prefix };
        }

        return denied;
    }

    private static bool TryGetFilter(
        string? prefix,
        string? key,
        string? values,
        out ChangeFilter filter,
        [NotNullWhen(false)] out string? problem
    )
    {
        filter = key is null ? ChangeFilter.OfPrefix(prefix ?? "") : ChangeFilter.OfKey(key);
        filter = filter with { OmitsValues = values == "false" };
        problem = null;
        if (prefix is not null && key is not null)
        {
            problem = "the parameters prefix and key do not go together";
        }
        else if (key is "")
        {
            problem = "the parameter key is empty; omit it to watch all keys";
        }
        else if (values is not (null or "true" or "false"))
        {
            problem = "the parameter values takes true or false";
        }

        return problem is null;
    }

    // Returns the position after which the stream begins. The header Last-Event-ID wins over the parameter "since": a
    // browser that reconnects sends its current position in the header, while its URL still has the first position.
    private static bool TryGetSince(
        HttpRequest request,
        string? parameter,
        out ResumeToken since,
        [NotNullWhen(false)] out string? problem
    )
    {
        string header = request.Headers[LastEventId].ToString();
        bool hasHeader = header.Length > 0;
        string? text = hasHeader ? header : parameter;
        problem = null;
        if (text is null or "" or "0")
        {
            since = ResumeToken.Start;
            return true;
        }

        if (ResumeToken.TryParse(text, out since))
        {
            return true;
        }

        string name = hasHeader ? LastEventId : "the parameter since";
        problem = $"{name} takes the id of a change, like 3-141";
        return false;
    }

    private async Task ServeWithinLimitsAsync(HttpContext context, ChangeStream stream, bool isLive)
    {
        if (Interlocked.Increment(ref _openStreams) > limits.MaxWatchers)
        {
            Interlocked.Decrement(ref _openStreams);
            await ResponseWriter.WriteUnavailableAsync(
                context,
                ProblemType.Busy,
                $"this process already serves {limits.MaxWatchers} streams of changes"
            );
            return;
        }

        // A second limit, ConnectionLimit.MaxSubscribers, counts streams of changes and Redis subscribers together.
        if (!connections.TryAddSubscriber())
        {
            Interlocked.Decrement(ref _openStreams);
            string detail = $"this process already serves {connections.MaxSubscribers} watchers and subscribers";
            await ResponseWriter.WriteUnavailableAsync(context, ProblemType.Busy, detail);
            return;
        }

        try
        {
            await WatchAsync(context, stream, isLive);
        }
        catch (OperationCanceledException)
        {
            // The client has disconnected, or this process is stopping. If the response has started,
            // WriteUnavailableAsync aborts the connection instead.
            await ResponseWriter.WriteUnavailableAsync(
                context,
                ProblemType.ReadUnavailable,
                "this process is stopping"
            );
        }
        finally
        {
            connections.RemoveSubscriber();
            Interlocked.Decrement(ref _openStreams);
        }
    }

    private async Task WatchAsync(HttpContext context, ChangeStream stream, bool isLive)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(
            context.RequestAborted,
            lifetime.ApplicationStopping
        );
        FeedPage first = await stream.StartAsync(ended.Token);
        if (first.Refusal is { } refusal)
        {
            await Problems.WriteAsync(context, ApiProblem.OfRead(refusal, first.Node));
            return;
        }

        ResponseWriter.SetStreamHeaders(context, stream.Format.ContentType, first.Node);
        if (context.Request.IsHead())
        {
            return;
        }

        // Send the headers now, even if no change follows.
        await context.Response.BodyWriter.FlushAsync();
        LogPosition? until = isLive ? null : await GetEndAsync(ended.Token);
        if (!await stream.RunAsync(until, ended.Token))
        {
            // After a clean end of the response, the client would assume that it has all changes.
            context.Abort();
        }
    }

    // Returns the position at which a stream with live=false ends: the primary's applied position, which every listing
    // reports. If no primary responds, the stream ends when a read finds no further change.
    private async Task<LogPosition> GetEndAsync(CancellationToken cancellationToken)
    {
        Reply<ListResult> listing = await diststore.ListAsync(ListQuery.OfTotals, cancellationToken);
        return listing.Value?.Position ?? new LogPosition(long.MaxValue, long.MaxValue);
    }
}
