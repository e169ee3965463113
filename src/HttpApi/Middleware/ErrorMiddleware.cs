using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace Diststore.HttpApi.Middleware;

/// <summary>
/// Turns an exception into an error response. ASP.NET's own exception handler is not used, because it would log an
/// error for each client that disconnects during a response.
/// </summary>
internal sealed partial class ErrorMiddleware(
    RequestDelegate next,
    ServerOptions options,
    ILogger<ErrorMiddleware> logger
)
{
    public async Task InvokeAsync(HttpContext context)
    {
        try
        {
            await next(context);
        }
        catch (Exception) when (context.RequestAborted.IsCancellationRequested)
        {
            // The client has gone, so only the metrics and the audit log see this status.
            if (context.Response.HasStarted)
            {
                context.Features.Set(BrokenResponse.ClientLeft);
            }
            else
            {
                context.Response.StatusCode = StatusCodes.Status499ClientClosedRequest;
            }
        }
        catch (Exception exception)
        {
            await Problems.WriteAsync(context, ToProblem(context.Request, exception));
        }
    }

    private ApiProblem ToProblem(HttpRequest request, Exception exception)
    {
        switch (exception)
        {
            case BadHttpRequestException { StatusCode: StatusCodes.Status413PayloadTooLarge }:
                return ApiProblem.ValueTooLarge(options.MaxValueBytes);
            case BadHttpRequestException { StatusCode: var status }:
                return new ApiProblem(
                    status,
                    ProblemType.FromStatus(status),
                    exception.Message,
                    ClosesConnection: true
                );
            case OperatorRefusedException:
                // This process is a gateway. The gateway has accepted the access token of an administrative request and
                // passed the request on to a node, but the node has refused the token.
                return ApiProblem.Forbidden(exception.Message);
            case StoreFailedException:
                // The node has logged the failure and is stopping.
                return ApiProblem.Unavailable(
                    request.IsRead() ? ProblemType.ReadUnavailable : ProblemType.OutcomeUnknown,
                    "this node's store has failed, so the outcome of the request is unknown; ask another node"
                );
            default:
                LogFailed(request.Method, ExceptionText.TraceOf(exception));
                return new ApiProblem(
                    StatusCodes.Status500InternalServerError,
                    ProblemType.Failed,
                    "internal error; see the server's log"
                );
        }
    }

    [LoggerMessage(1000, LogLevel.Error, "A {Method} request failed: {Trace}")]
    private partial void LogFailed(string method, string trace);
}
