using System.Net.Mime;
using System.Text;
using Diststore.HttpApi.Routing;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.WebUtilities;

namespace Diststore.HttpApi.Responses;

/// <summary>Writes errors: problem details in JSON (RFC 9457) on <c>/v1</c>, otherwise one line of text.</summary>
internal static class Problems
{
    /// <summary>Responds with 400 and an explanation.</summary>
    public static Task WriteBadRequestAsync(HttpContext context, string detail) =>
        WriteAsync(context, ApiProblem.BadRequest(detail));

    /// <summary>Writes an error. Aborts the connection if a response has already started.</summary>
    public static Task WriteAsync(HttpContext context, ApiProblem error)
    {
        HttpResponse response = context.Response;
        context.Features.Set(error); // for the audit log
        if (response.HasStarted)
        {
            context.Features.Set(new BrokenResponse(error.Status));
            context.Abort();
            return Task.CompletedTask;
        }

        response.Clear();
        response.StatusCode = error.Status;
        bool isJson = context.Request.Path.StartsWithSegments("/v1", StringComparison.Ordinal);
        SetHeaders(response.Headers, error, isJson);
        if (error.ClosesConnection)
        {
            // On a connection that stays open, Kestrel would have to read the rest of the request's body.
            response.Headers.Connection = "close";
        }

        byte[] body;
        if (error.Status == StatusCodes.Status503ServiceUnavailable && IsEventSource(context.Request))
        {
            // A browser connects again after the end of a stream, but never after an error. The line is a comment.
            response.StatusCode = StatusCodes.Status200OK;
            body = Encoding.UTF8.GetBytes($": {error.Detail.ReplaceLineEndings(" ")}\n\n");
            response.ContentType = MediaTypeNames.Text.EventStream;
        }
        else if (isJson)
        {
            body = JsonText.Serialize(ToDetails(error));
            response.ContentType = MediaTypeNames.Application.ProblemJson;
        }
        else
        {
            body = Encoding.UTF8.GetBytes(error.Detail.ReplaceLineEndings(" ") + "\n");
            response.ContentType = KnownHeaders.PlainText;
        }

        response.ContentLength = body.Length;
        if (context.Request.IsHead())
        {
            return Task.CompletedTask;
        }

        return response.BodyWriter.WriteAsync(body).AsTask();
    }

    /// <summary>
    /// Returns true if the status says that a request was refused because of its access token, host or origin.
    /// </summary>
    public static bool IsRefusal(int status) =>
        status
            is StatusCodes.Status401Unauthorized
                or StatusCodes.Status403Forbidden
                or StatusCodes.Status421MisdirectedRequest;

    // With live=false, the client would take an empty stream for complete.
    private static bool IsEventSource(HttpRequest request) =>
        request.Headers.Accept == MediaTypeNames.Text.EventStream
        && request.Path == "/v1/changes"
        && !request.IsHead()
        && !string.Equals(request.Query["live"], "false", StringComparison.OrdinalIgnoreCase);

    private static void SetHeaders(IHeaderDictionary headers, ApiProblem error, bool isJson)
    {
        headers.XContentTypeOptions = KnownHeaders.NoSniff;

        // Responses with a stored value have this header, so browsers block them for web pages of other origins. Errors
        // need the header too. Otherwise a foreign web page could tell a missing key from an existing one.
        headers[KnownHeaders.ResourcePolicy] = KnownHeaders.SameOrigin;
        switch (error.Status)
        {
            case StatusCodes.Status401Unauthorized:
                headers.WWWAuthenticate = "Bearer";
                break;
            case StatusCodes.Status405MethodNotAllowed:
                headers.Allow = error.Allow;
                break;
            case StatusCodes.Status416RangeNotSatisfiable:
                headers.ContentRange = $"bytes */{error.Size}";
                break;
        }

        if (ProblemType.IsTransient(error.Type))
        {
            headers.RetryAfter = "1";
        }

        // Assigning null sets no header.
        headers[KnownHeaders.IdempotencyPosition] = error.Position?.ToString();
        if (error.CacheControl.Count > 0)
        {
            headers.CacheControl = error.CacheControl;
        }
        else if (isJson)
        {
            headers.CacheControl = KnownHeaders.NoStore;
        }

        if (!isJson)
        {
            headers[KnownHeaders.Problem] = error.Type;
        }

        if (error.Read is { } read)
        {
            NodeHeaders.Set(headers, read);
        }
        else
        {
            NodeHeaders.Set(headers, error.Node);
        }
    }

    private static ProblemDetails ToDetails(ApiProblem error)
    {
        var details = new ProblemDetails
        {
            Type = ProblemType.Namespace + error.Type,
            Title = ReasonPhrases.GetReasonPhrase(error.Status),
            Status = error.Status,
            Detail = error.Detail,
        };
        if (error.Failed is not null)
        {
            details.Extensions["failed"] = error.Failed;
        }

        return details;
    }
}
