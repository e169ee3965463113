using System.Globalization;
using System.Text;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.WebUtilities;

namespace Diststore.Http.Responses;

/// <summary>Writes errors: problem details in JSON (RFC 9457) on <c>/v1</c>, otherwise one line of text.</summary>
internal static class Problems
{
    /// <summary>Writes an error. Aborts the connection if a response has already started.</summary>
    public static Task WriteAsync(HttpContext context, ApiProblem error)
    {
        HttpResponse response = context.Response;
        if (response.HasStarted)
        {
            context.Abort();
            return Task.CompletedTask;
        }

        response.Clear();
        response.StatusCode = error.Status;
        RequestAccess.Of(context)?.Problem = error.Type;
        byte[] body = Describe(error, response.Headers, IsV1(context));
        response.ContentLength = body.Length;
        if (error.Closes && !Http2Requests.Includes(context.Request))
        {
            // Otherwise Kestrel would read the rest of the body before the next request. HTTP/2 has no such header.
            response.Headers.Connection = "close";
        }

        return context.Request.IsHead() ? Task.CompletedTask : response.BodyWriter.WriteAsync(body).AsTask();
    }

    // Sets the headers of an error response and returns its body.
    private static byte[] Describe(ApiProblem error, IHeaderDictionary headers, bool json)
    {
        headers.XContentTypeOptions = KnownHeaders.NoSniff;

        // As with stored values. Otherwise a page of another origin could tell a missing key from an existing one.
        headers[KnownHeaders.ResourcePolicy] = KnownHeaders.SameOrigin;
        headers.ContentType = json ? "application/problem+json" : KnownHeaders.PlainText;
        switch (error.Status)
        {
            case StatusCodes.Status401Unauthorized:
                headers.WWWAuthenticate = "Bearer";
                break;
            case StatusCodes.Status405MethodNotAllowed:
                headers.Allow = error.Allow;
                break;
            case StatusCodes.Status416RangeNotSatisfiable:
                headers.ContentRange = string.Create(CultureInfo.InvariantCulture, $"bytes */{error.Size}");
                break;
        }

        if (ProblemType.IsTransient(error.Type))
        {
            headers.RetryAfter = "1";
        }

        headers[KnownHeaders.IdempotencyPosition] = error.Position?.ToString();
        headers.CacheControl = error.CacheControl.Count > 0 || !json ? error.CacheControl : KnownHeaders.NoStore;
        if (!json)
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

        return json ? Json(error) : Encoding.UTF8.GetBytes(error.Detail.ReplaceLineEndings(" ") + "\n");
    }

    private static bool IsV1(HttpContext context)
    {
        string raw = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;

        // Even a target that is refused has a path.
        _ = RequestTarget.TryParse(raw, out RequestTarget target, out _);
        return target.Path is "/v1" || target.Path.StartsWith("/v1/");
    }

    private static byte[] Json(ApiProblem error) => JsonText.Object(json =>
    {
        json.WriteString("type", ProblemType.Namespace + error.Type);
        json.WriteString("title", ReasonPhrases.GetReasonPhrase(error.Status));
        json.WriteNumber("status", error.Status);
        json.WriteString("detail", error.Detail);
        if (error.Failed is { } failed)
        {
            json.WriteStartArray("failed");
            Array.ForEach(failed, json.WriteNumberValue);
            json.WriteEndArray();
        }
    });
}
