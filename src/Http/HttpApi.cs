using System.Diagnostics;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Primitives;

namespace Diststore.Http;

/// <summary>Handles every request: checks it, then calls its route.</summary>
internal sealed partial class HttpApi(
    IDiststore diststore,
    INodeAccess nodes,
    IClusterActivity cluster,
    RequestActivity activity,
    IClusterEvents events,
    DiststoreHttpOptions options,
    MemoryLimiter memory,
    ConnectionLimit connections,
    TokenAuthenticator authenticator,
    AuditLog audit,
    RequestDelegate metrics,
    TimeProvider time,
    ILogger<HttpApi> logger,
    CancellationToken stopping)
{
    private readonly RouteTable _routes =
        new(diststore, nodes, cluster, activity, events, options, memory, connections, metrics, time, logger, stopping);
    private readonly HostCheck _hosts = new(options.AllowedHosts);

    /// <summary>Serves one request.</summary>
    public Task InvokeAsync(HttpContext context)
    {
        TrackedConnection? connection = context.Features.Get<TrackedConnection>();
        return connection?.Http2 is { } requests
            ? requests.ServeAsync(context, context => InvokeAsync(context, connection))
            : InvokeAsync(context, connection);
    }

    private Task InvokeAsync(HttpContext context, TrackedConnection? connection)
    {
        if (connection?.TryBegin() == false)
        {
            // The connection was idle and is being closed to make room for another one.
            context.Abort();
            return Task.CompletedTask;
        }

        if (authenticator.IsOpen && connection is { IsKnown: false })
        {
            connection.IsKnown = true;
        }

        Task serving;
        var request = new CountedRequest(time.GetTimestamp());
        try
        {
            serving = Dispatch(context, connection, ref request);
        }
        catch (Exception exception)
        {
            serving = FailAsync(context, exception);
        }

        // If the response did not fit into the memory limit, CompleteAsync waits for memory and repeats the read.
        if (!serving.IsCompletedSuccessfully || MemoryWait.Of(context) is not null)
        {
            return CompleteAsync(context, serving, connection, request);
        }

        End(context, connection, request);
        return serving;
    }

    private void End(HttpContext context, TrackedConnection? connection, in CountedRequest request)
    {
        if (connection is not null)
        {
            connection.End();
            activity.End(connection, request, context);
        }
    }

    // Dispatches a request again.
    private Task Dispatch(HttpContext context)
    {
        CountedRequest request = default;
        return Dispatch(context, connection: null, ref request);
    }

    // Without a connection, the request is not counted.
    private Task Dispatch(HttpContext context, TrackedConnection? connection, ref CountedRequest request)
    {
        string raw = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        if (!RequestTarget.TryParse(raw, out RequestTarget target, out string? problem))
        {
            NameTrace(context.Request, route: null);
            return Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
        }

        Route route = _routes.Find(context.Request, target.Path);
        target = target with { KeyStart = route.KeyStart };
        request = request with { Route = route };
        TokenPrincipal? principal = null;
        ApiProblem? refusal = Refusal(context.Request, target);
        refusal ??= authenticator.FindProblem(context.Request, route.Role, out principal);
        NameTrace(context.Request, refusal is null || principal is not null ? route : null);
        if (connection is not null && refusal is null)
        {
            request = activity.Admit(connection.Activity, request, target, principal?.Name);
        }

        return refusal is not null || principal?.Prefix is not null || audit.Includes(route)
            ? ServeCheckedAsync(context, route, target, principal, refusal)
            : ServeAsync(context, route, target, principal);
    }

    // Without a route, the client is unknown and its request is not traced. Otherwise it could flood the collector of traces.
    private static void NameTrace(HttpRequest request, Route? route)
    {
        if (RequestTrace.Current is not { } span)
        {
            return;
        }

        if (route is null)
        {
            span.IsAllDataRequested = false;
            span.ActivityTraceFlags &= ~ActivityTraceFlags.Recorded;
            return;
        }

        span.DisplayName = $"{request.Method} {route.Path}";
        span.SetTag("http.route", route.Path);
    }

    // Only for requests that are refused or audited, or whose token has a prefix. Others need no check of their keys.
    private async Task ServeCheckedAsync(
        HttpContext context, Route route, RequestTarget target, TokenPrincipal? principal, ApiProblem? refusal)
    {
        var access = new RequestAccess(principal?.Prefix);
        context.Features.Set(access);
        ApiProblem? outside = access.Check(route, target);
        refusal ??= outside;
        try
        {
            await (refusal is null ? ServeAsync(context, route, target, principal) : Problems.WriteAsync(context, refusal));
        }
        catch (Exception exception)
        {
            await FailAsync(context, exception);
        }

        audit.Record(context, route, target, principal, access);
    }

    private static Task ServeAsync(HttpContext context, Route route, RequestTarget target, TokenPrincipal? principal)
    {
        if (principal is not null)
        {
            context.Features.Set(principal);
            if (context.Features.Get<TrackedConnection>() is { IsKnown: false } connection)
            {
                connection.IsKnown = true;
            }
        }

        if (!route.TakesIdempotencyKey && context.Request.Headers.ContainsKey(KnownHeaders.IdempotencyKey))
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest(
                $"{KnownHeaders.IdempotencyKey} is not supported here, only for replicated writes of single keys and for transactions"));
        }

        Task serving = route.Serve(context, target);
        return principal is null || serving.IsCompleted || !route.IsReadOnly ? serving : AbortWhenRevoked(context, serving);
    }

    // Only for reads: the outcome of an aborted write would be unknown.
    private static async Task AbortWhenRevoked(HttpContext context, Task serving)
    {
        await using CancellationTokenRegistration revoked = context.Features.Get<TokenPrincipal>()?.Revoked.UnsafeRegister(
            static context => ((HttpContext)context!).Abort(), context) ?? default;
        await serving;
    }

    // Checks that do not depend on the route.
    private ApiProblem? Refusal(HttpRequest request, RequestTarget target)
    {
        // Kestrel decodes only "chunked". Other codings would be stored as part of the value (RFC 9112, section 6.1).
        StringValues coding = request.Headers.TransferEncoding;
        return coding.Count > 0 && !(coding.Count == 1 && "chunked".Equals(coding[0]?.Trim(), StringComparison.OrdinalIgnoreCase))
            ? new ApiProblem(
                StatusCodes.Status501NotImplemented,
                ProblemType.NotImplemented,
                "the only supported transfer coding is chunked",
                Closes: true)
            : _hosts.FindProblem(request, target);
    }

    private async Task CompleteAsync(HttpContext context, Task serving, TrackedConnection? connection, CountedRequest request)
    {
        try
        {
            await serving;
            if (MemoryWait.Of(context) is { } awaited)
            {
                await AbortWhenRevoked(context, awaited.ServeAsync(context, memory, Dispatch));
            }
        }
        catch (Exception exception)
        {
            await FailAsync(context, exception);
        }
        finally
        {
            End(context, connection, request);
        }
    }

    private Task FailAsync(HttpContext context, Exception exception)
    {
        if (context.RequestAborted.IsCancellationRequested)
        {
            // Only the audit log sees this status.
            context.Response.StatusCode = context.Response.HasStarted ? context.Response.StatusCode : StatusCodes.Status499ClientClosedRequest;
            return Task.CompletedTask;
        }

        if (exception is BadHttpRequestException refused)
        {
            return Problems.WriteAsync(context, refused.StatusCode == StatusCodes.Status413PayloadTooLarge
                ? ApiProblem.TooLarge(options.MaxValueBytes)
                : new ApiProblem(refused.StatusCode, ProblemType.FromStatus(refused.StatusCode), refused.Message, Closes: true));
        }

        if (exception is OperatorRefusedException)
        {
            // A node has refused the token that this gateway accepts.
            return Problems.WriteAsync(context, new ApiProblem(StatusCodes.Status403Forbidden, ProblemType.Forbidden, exception.Message));
        }

        if (exception is StoreFailedException)
        {
            // The node has logged the failure and is stopping.
            const string Why = "this node's store has failed, so the outcome of the request is unknown; ask another node";
            return ResponseWriter.WriteUnavailable(context, context.Request.IsRead() ? ProblemType.NotKnown : ProblemType.OutcomeUnknown, Why);
        }

        LogFailed(exception, context.Request.Method);
        return Problems.WriteAsync(context, new ApiProblem(
            StatusCodes.Status500InternalServerError, ProblemType.Failed, "internal error; see the server's log"));
    }

    [LoggerMessage(1000, LogLevel.Error, "A {Method} request failed.")]
    private partial void LogFailed(Exception exception, string method);
}
