using Diststore.Server.Formats;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Routing.Matching;

namespace Diststore.Server.Http.Endpoints;

/// <summary>
/// Makes routing exact. By default it ignores the case and a final slash, so <c>GET /v1/kv/</c> with an empty key would
/// return a listing. The policy also keeps <c>POST /{key}</c> away from the paths of other routes. Thread-safe.
/// </summary>
internal sealed class ExactMatcherPolicy(EndpointDataSource source) : MatcherPolicy, IEndpointSelectorPolicy
{
    /// <summary>The route whose whole path is the key.</summary>
    public const string RootKeyPattern = "/{**key}";

    private static readonly string[] ReservedForLaterRoutes = ["docs", "orleans"];

    /// <inheritdoc/>
    public override int Order => 0;

    // All routes but the fallback, which has no methods.
    private RouteEndpoint[] Routes =>
        field ??= [.. source.Endpoints.OfType<RouteEndpoint>().Where(static route => MethodsOf(route).Count > 0)];

    private HashSet<string> FirstSegments =>
        field ??= new HashSet<string>(
            Routes
                .Select(PatternOf)
                .Where(static pattern => pattern != RootKeyPattern)
                .Select(static pattern => pattern.Split('/')[1])
                .Concat(ReservedForLaterRoutes),
            StringComparer.OrdinalIgnoreCase
        );

    /// <inheritdoc/>
    public bool AppliesToEndpoints(IReadOnlyList<Endpoint> endpoints) => true;

    /// <inheritdoc/>
    public Task ApplyAsync(HttpContext httpContext, CandidateSet candidates)
    {
        HttpRequest request = httpContext.Request;

        // The best candidate comes first.
        for (int index = 0; index < candidates.Count; index++)
        {
            if (candidates.IsValidCandidate(index) && Serves((RouteEndpoint)candidates[index].Endpoint, request))
            {
                break;
            }

            candidates.SetValidity(index, false);
        }

        return Task.CompletedTask;
    }

    /// <summary>Answers a request that no route serves: 405 if its path has other methods, otherwise 404.</summary>
    public Task RefuseAsync(HttpContext context)
    {
        HttpRequest request = context.Request;
        string[] allowed =
        [
            .. Routes
                .Where(route => HasPath(route, request.Path.Value!))
                .Where(route => !request.IsRead() || PatternOf(route) != RootKeyPattern) // an unknown path is not found
                .SelectMany(MethodsOf)
                .Distinct(),
        ];
        return Problems.WriteAsync(context, allowed.Length == 0 ? ApiProblem.NoRoute : ApiProblem.Method(allowed));
    }

    private static string PatternOf(RouteEndpoint route) => route.RoutePattern.RawText!;

    private static IReadOnlyList<string> MethodsOf(RouteEndpoint route) =>
        route.Metadata.GetMetadata<IHttpMethodMetadata>()?.HttpMethods ?? [];

    private bool Serves(RouteEndpoint route, HttpRequest request)
    {
        IReadOnlyList<string> methods = MethodsOf(route);
        bool isFallback = methods.Count == 0;
        return isFallback || (methods.Contains(request.Method) && HasPath(route, request.Path.Value!));
    }

    private bool HasPath(RouteEndpoint route, string path)
    {
        string pattern = PatternOf(route);
        if (pattern == RootKeyPattern)
        {
            return !IsReserved(path);
        }

        int keyStart = pattern.IndexOf('{', StringComparison.Ordinal);
        if (keyStart < 0)
        {
            return path == pattern;
        }

        if (path.AsSpan().StartsWith(pattern.AsSpan(0, keyStart)))
        {
            return true;
        }

        // "/get" is "/get/" with an empty key, but "/v1/kv" is a route of its own.
        return path == pattern[..(keyStart - 1)] && !Routes.Select(PatternOf).Contains(path);
    }

    // Compares the first segment as a lenient server would read it: decoded, in any case, after "//", "." and "..".
    // Otherwise a misspelled request for a backup would store a key and report success.
    private bool IsReserved(string path)
    {
        if (!PercentDecoder.TryDecode(path.AsSpan(1), plusIsSpace: false, "the key", out string key, out _))
        {
            // If the first segment is free, the route's handler says what is wrong with the key.
            key = path;
        }

        int depth = 0;
        foreach (string segment in key.Split('/', '\\'))
        {
            if (segment is "..")
            {
                depth = Math.Max(0, depth - 1);
            }
            else if (segment is not ("" or "."))
            {
                if (depth == 0 && FirstSegments.Contains(segment))
                {
                    return true;
                }

                depth++;
            }
        }

        return false;
    }
}
