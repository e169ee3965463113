using System.Diagnostics.CodeAnalysis;
using System.Net;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Connections;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Changes;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Http.Endpoints;

/// <summary>
/// <c>GET /v1/changes</c>: streams each key's latest change after a position in log order, then new changes as they are
/// committed.
/// </summary>
internal sealed partial class ChangeRoutes(
    IDiststore diststore,
    ServerOptions options,
    ConnectionLimit connections,
    TimeProvider time,
    ILogger<ChangeRoutes> logger,
    IHostApplicationLifetime lifetime
)
{
    private const string LastEventId = "Last-Event-ID";

    private readonly ChangeFeed _feed = new(diststore, options, time, lifetime.ApplicationStopping);

    private int _open; // running streams; interlocked

    public Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        HttpRequest request = context.Request;
        Span<string?> values = [null, null, null, null, null];
        if (
            !target.TryGetParameters(["since", "live", "prefix", "key", "values"], values, out string? problem)
            || !TryGetSince(request, values[0], out ResumeToken since, out problem)
            || !TryGetFilter(values[2], values[3], values[4], out ChangeFilter filter, out problem)
        )
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
        }

        if (values[1] is not (null or "true" or "false"))
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest("the parameter live takes true or false"));
        }

        return Narrow(context, ref filter) is { } denied
            ? Problems.WriteAsync(context, denied)
            : InvokeAsync(context, since, filter, isLive: values[1] != "false");
    }

    private static ApiProblem? Narrow(HttpContext context, ref ChangeFilter filter)
    {
        string text = filter.Text ?? "";
        ApiProblem? denied = filter.IsKey
            ? RequestAccess.ProblemWithReads(context, [text])
            : RequestAccess.Narrow(context, ref text);
        filter = text.Length > 0 ? filter with { Text = text } : filter;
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
        filter = (key is null ? ChangeFilter.OfPrefix(prefix ?? "") : ChangeFilter.OfKey(key)) with
        {
            OmitsValues = values == "false",
        };
        problem =
            prefix is not null && key is not null ? "the parameters prefix and key do not go together"
            : key is "" ? "the parameter key is empty; omit it to watch all keys"
            : values is not (null or "true" or "false") ? "the parameter values takes true or false"
            : null;
        return problem is null;
    }

    // A browser that reconnects sends its position in Last-Event-ID. The URL still has its first position.
    private static bool TryGetSince(
        HttpRequest request,
        string? parameter,
        out ResumeToken since,
        [NotNullWhen(false)] out string? problem
    )
    {
        string? resumed =
            request.Headers.TryGetValue(LastEventId, out var header) && header.ToString() is { Length: > 0 } id
                ? id
                : null;
        since = ResumeToken.Start;
        problem =
            (resumed ?? parameter) is null or "" or "0" || ResumeToken.TryParse((resumed ?? parameter)!, out since)
                ? null
                : $"{(resumed is null ? "the parameter since" : LastEventId)} takes the id of a change, like 3-141";
        return problem is null;
    }

    private async Task InvokeAsync(HttpContext context, ResumeToken since, ChangeFilter filter, bool isLive)
    {
        if (Interlocked.Increment(ref _open) > options.MaxChangeStreams)
        {
            Interlocked.Decrement(ref _open);
            await ResponseWriter.WriteUnavailable(
                context,
                ProblemType.Busy,
                $"this process already serves {options.MaxChangeStreams} streams of changes"
            );
            return;
        }

        if (!connections.TryAddSubscriber())
        {
            Interlocked.Decrement(ref _open);
            string why = $"this process already serves {connections.MaxSubscribers} watchers and subscribers";
            await ResponseWriter.WriteUnavailable(context, ProblemType.Busy, why);
            return;
        }

        try
        {
            await ServeAsync(context, since, filter, isLive);
        }
        catch (OperationCanceledException)
        {
            // The client disconnected, or this process is stopping. A response that has started is aborted.
            await ResponseWriter.WriteUnavailable(context, ProblemType.NotKnown, "this process is stopping");
        }
        finally
        {
            connections.RemoveSubscriber();
            Interlocked.Decrement(ref _open);
        }
    }

    private async Task ServeAsync(HttpContext context, ResumeToken since, ChangeFilter filter, bool isLive)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(
            context.RequestAborted,
            lifetime.ApplicationStopping
        );
        var watcher = new ChangeWatcher(ended, filter);
        try
        {
            await ServeAsync(
                context,
                new ChangeSource(diststore, _feed, watcher, since, ended.Token),
                isLive,
                ended.Token
            );
        }
        finally
        {
            _feed.Release(watcher);
            if (watcher.IsEvicted)
            {
                LogEvicted(
                    context.Connection.RemoteIpAddress,
                    context.Connection.RemotePort,
                    options.ChangeHoldGrace.TotalSeconds,
                    since
                );
            }
        }
    }

    private async Task ServeAsync(
        HttpContext context,
        ChangeSource source,
        bool isLive,
        CancellationToken cancellationToken
    )
    {
        // The first page decides the status. The stream reads it again from the cache.
        ChangesResult first = (await source.ReadAsync(TimeSpan.Zero, Timeout.InfiniteTimeSpan))!.Result;
        source.Release();
        await (
            first.Outcome switch
            {
                ChangesOutcome.Gone => Problems.WriteAsync(
                    context,
                    new ApiProblem(
                        StatusCodes.Status410Gone,
                        ProblemType.Gone,
                        first.Detail ?? "the position is too old or belongs to another history; list the keys again",
                        Node: first.Node
                    )
                ),
                ChangesOutcome.Unavailable => ResponseWriter.WriteUnavailable(
                    context,
                    ProblemType.NotKnown,
                    first.Detail ?? "no primary responds",
                    first.Node
                ),
                ChangesOutcome.Busy => ResponseWriter.WriteUnavailable(
                    context,
                    ProblemType.Busy,
                    first.Detail ?? "too many reads of changes are running",
                    first.Node
                ),
                _ => StreamAsync(context, source, first.Node, isLive, cancellationToken),
            }
        );
    }

    private async Task StreamAsync(
        HttpContext context,
        ChangeSource source,
        string node,
        bool isLive,
        CancellationToken cancellationToken
    )
    {
        ChangeFormat format = ChangeFormat.Of(context.Request);
        ResponseWriter.SetStreamHeaders(context, format.ContentType, node);
        if (context.Request.IsHead())
        {
            return;
        }

        ResumeToken start = source.Position;
        var sink = new StreamSink(context.Response.BodyWriter, options.ChangeReadTimeout, time, cancellationToken);
        try
        {
            // Send the headers now, even if no change follows.
            await sink.FlushAsync();
            LogPosition? until = isLive ? null : await source.GetEndAsync();
            if (!await new ChangeStream(source, format, sink, options, time, logger).RunAsync(until, cancellationToken))
            {
                // A clean end would mean that the client has all changes.
                context.Abort();
            }
        }
        catch (ClientTooSlowException)
        {
            ConnectionInfo client = context.Connection;
            LogTooSlow(
                client.RemoteIpAddress,
                client.RemotePort,
                options.ChangeReadTimeout.TotalSeconds,
                start,
                source.Position
            );
            context.Abort();
        }
    }

    [LoggerMessage(
        1001,
        LogLevel.Warning,
        "Disconnected the watcher {Address}:{Port}: it read nothing for {Seconds} s. It started after {Since} and reached about {Position}."
    )]
    private partial void LogTooSlow(
        IPAddress? address,
        int port,
        double seconds,
        ResumeToken since,
        ResumeToken position
    );

    [LoggerMessage(
        1003,
        LogLevel.Warning,
        "Disconnected the watcher {Address}:{Port}: it held a page for over {Seconds} s while others waited for memory. It started after {Since}."
    )]
    private partial void LogEvicted(IPAddress? address, int port, double seconds, ResumeToken since);
}
