using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Formats;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Routing.Matching;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// Makes routing exact. ASP.NET's routing ignores upper and lower case and a final slash. So <c>GET /v1/kv/</c>, a read
/// of an empty key, would return the listing of <c>GET /v1/kv</c>. This policy also restricts <c>POST /{key}</c>, whose
/// pattern matches every path: that route does not serve a path whose first segment belongs to another route.
/// Thread-safe.
/// </summary>
internal sealed class ExactMatcherPolicy(EndpointDataSource source) : MatcherPolicy, IEndpointSelectorPolicy
{
    /// <summary>The pattern of the route <c>POST /{key}</c>, whose whole path is the key.</summary>
    public const string RootKeyPattern = "/{**key}";

    private static readonly string[] SegmentsOfFutureRoutes = ["docs", "orleans"];

    /// <inheritdoc/>
    public override int Order => 0;

    // All routes except the fallback route. The fallback answers unmatched requests, and is the only route without HTTP
    // methods.
    private RouteEndpoint[] Routes => field ??= FindRoutes();

    // POST /{key} does not serve a path that begins with one of these segments, like "v1" or "health".
    private HashSet<string> ReservedSegments => field ??= FindReservedSegments();

    /// <inheritdoc/>
    public bool AppliesToEndpoints(IReadOnlyList<Endpoint> endpoints) => true;

    /// <inheritdoc/>
    public Task ApplyAsync(HttpContext httpContext, CandidateSet candidates)
    {
        HttpRequest request = httpContext.Request;

        // The candidates are sorted, the best first. Reject them until one matches exactly.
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

    /// <summary>
    /// Answers a request that no route serves: 405 if a route serves the same path with another method, otherwise 404.
    /// </summary>
    public Task RefuseAsync(HttpContext context)
    {
        HttpRequest request = context.Request;
        IEnumerable<RouteEndpoint> routes = Routes.Where(route => MatchesPath(route, request.Path.Value!));
        if (request.IsRead())
        {
            // POST /{key} matches nearly every path, but a read of an unknown path must return 404 and not 405.
            routes = routes.Where(static route => PatternOf(route) != RootKeyPattern);
        }

        string[] allowed = [.. routes.SelectMany(MethodsOf).Distinct()];
        ApiProblem problem = allowed.Length == 0 ? ApiProblem.NoRoute : ApiProblem.MethodNotAllowed(allowed);
        return Problems.WriteAsync(context, problem);
    }

    private static string PatternOf(RouteEndpoint route) => route.RoutePattern.RawText!;

    private static IReadOnlyList<string> MethodsOf(RouteEndpoint route) =>
        route.Metadata.GetMetadata<IHttpMethodMetadata>()?.HttpMethods ?? [];

    private RouteEndpoint[] FindRoutes() =>
        [.. source.Endpoints.OfType<RouteEndpoint>().Where(static route => MethodsOf(route).Count > 0)];

    private HashSet<string> FindReservedSegments()
    {
        var segments = new HashSet<string>(SegmentsOfFutureRoutes, StringComparer.OrdinalIgnoreCase);
        foreach (string pattern in Routes.Select(PatternOf))
        {
            if (pattern != RootKeyPattern)
            {
                // A pattern starts with a slash, so its first segment has the index 1.
                segments.Add(pattern.Split('/')[1]);
            }
        }

        return segments;
    }

    private bool Serves(RouteEndpoint route, HttpRequest request)
    {
        IReadOnlyList<string> methods = MethodsOf(route);
        bool isFallback = methods.Count == 0;
        if (isFallback)
        {
            return true;
        }

        return methods.Contains(request.Method) && MatchesPath(route, request.Path.Value!);
    }

    private bool MatchesPath(RouteEndpoint route, string path)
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

        // A path without the slash before the key matches too, with an empty key: "/get" matches "/get/{**key}". This
        // does not apply if the path is a route of its own, like "/v1/kv".
        string patternBeforeSlash = pattern[..(keyStart - 1)];
        return path == patternBeforeSlash && !Routes.Select(PatternOf).Contains(path);
    }

    // Returns true if the path begins with a reserved segment, or has no segment. Interprets the path as a lenient
    // server would: decoded, in upper or lower case, and with "//", "." and ".." resolved. Otherwise a misspelled
    // request like "POST //V1/cluster/backup", or a form that is posted to "//", would store a key and report success.
    private bool IsReserved(string path)
    {
        if (!PercentDecoder.TryDecode(path.AsSpan(1), plusIsSpace: false, "the key", out string key, out _))
        {
            // The path cannot be decoded, so check the raw path. If the raw path is not reserved, PlainRoutes.PostAsync
            // reports the invalid key.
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
                if (depth == 0 && ReservedSegments.Contains(segment))
                {
                    return true;
                }

                depth++;
            }
        }

        return depth == 0;
    }
}
