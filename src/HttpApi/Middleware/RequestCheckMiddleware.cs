using System.Globalization;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.HttpApi.Settings;
using Diststore.Server.Access;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Primitives;

namespace Diststore.HttpApi.Middleware;

/// <summary>Checks the target, transfer coding, host and origin of every request.</summary>
internal sealed class RequestCheckMiddleware(RequestDelegate next, HttpApiOptions options, TokenAuthenticator tokens)
{
    private static readonly ApiProblem UnknownCoding = new(
        StatusCodes.Status501NotImplemented,
        ProblemType.NotImplemented,
        "the only supported transfer coding is chunked",
        ClosesConnection: true
    );

    private static readonly ApiProblem ChangedPath = ApiProblem.BadRequest(
        "a proxy has changed the key, probably at // or /../; use the command diststore for this key"
    );

    private readonly HostCheck _hosts = new(options.AllowedHosts);

    public Task InvokeAsync(HttpContext context)
    {
        if (FindProblem(context) is { } problem)
        {
            return Problems.WriteAsync(context, problem);
        }

        return next(context);
    }

    private ApiProblem? FindProblem(HttpContext context)
    {
        string raw = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        if (!RequestTarget.TryParse(raw, out RequestTarget target, out string? problem))
        {
            return ApiProblem.BadRequest(problem);
        }

        // Kestrel decodes only "chunked". With a further coding like gzip, the encoded bytes would be stored as the
        // value (RFC 9112, section 6.1).
        StringValues coding = context.Request.Headers.TransferEncoding;
        if (coding.Count > 0 && !coding.ToString().Trim().Equals("chunked", StringComparison.OrdinalIgnoreCase))
        {
            return UnknownCoding;
        }

        if (IsPathChanged(context.Request, target))
        {
            return ChangedPath;
        }

        return _hosts.FindProblem(context.Request, target, requiresTokens: !tokens.AllowsEveryRequest);
    }

    // If nginx removes a prefix from the path, it also shortens "a//b" and "a/c/../b" to "a/b", even if the slashes are
    // percent-encoded. The dashboard would then show, overwrite or delete another key.
    private static bool IsPathChanged(HttpRequest request, RequestTarget target) =>
        request.Headers.TryGetValue(KnownHeaders.PathLength, out StringValues length)
        && length != Uri.UnescapeDataString(target.Path).Length.ToString(CultureInfo.InvariantCulture);
}
