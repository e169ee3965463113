using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace Diststore.Http.Routing;

/// <summary>One row of the <see cref="RouteTable"/>.</summary>
/// <param name="Methods">The methods, as <c>Allow</c> lists them.</param>
/// <param name="Path">The path. <c>{key}</c> at its end stands for a percent-encoded key.</param>
/// <param name="Serve">Handles a request.</param>
/// <param name="Role">The lowest role that a token needs; null if no token is needed.</param>
internal sealed record Route(
    string Methods, string Path, Func<HttpContext, RequestTarget, Task> Serve, TokenRole? Role = TokenRole.Admin)
{
    private readonly string[] _methods = Methods.Split(", ");

    /// <summary>Whether an <c>Idempotency-Key</c> is accepted. Other routes return 400 for one.</summary>
    public bool TakesIdempotencyKey { get; init; }

    /// <summary>Whether requests change nothing. Their responses end when the token is revoked.</summary>
    public bool IsReadOnly { get; init; } = Role == TokenRole.Read;

    /// <summary>How the keys of requests are found. Without it, tokens with a prefix cannot use the route.</summary>
    public KeySource Keys { get; init; } = Path.EndsWith("{key}", StringComparison.Ordinal) ? KeySource.Path : KeySource.Unstated;

    /// <summary>How requests are counted for <c>/v1/activity</c>.</summary>
    public RequestKind Kind { get; init; } =
        Role == TokenRole.Write ? RequestKind.Write
        : Path.EndsWith("{key}", StringComparison.Ordinal) ? RequestKind.Read
        : RequestKind.Uncounted;

    /// <summary>Where the key begins in the path; -1 if there is none.</summary>
    public int KeyStart { get; } = Path.IndexOf('{', StringComparison.Ordinal);

    /// <summary>Whether the route serves a method.</summary>
    public bool Takes(string method) => _methods.Contains(method);
}

/// <summary>All routes of the API. A new route is one row here and one operation in <c>openapi.json</c>.</summary>
internal sealed class RouteTable
{
    private readonly Dictionary<string, Route[]>.AlternateLookup<ReadOnlySpan<char>> _paths;
    private readonly (string Prefix, Route[] Routes)[] _keyPaths;
    private readonly Route[] _rawPost;
    private readonly HashSet<string> _reserved;

    public RouteTable(
        IDiststore diststore,
        INodeAccess nodes,
        IClusterActivity cluster,
        RequestActivity requests,
        IClusterEvents events,
        DiststoreHttpOptions options,
        MemoryLimiter memory,
        ConnectionLimit connections,
        RequestDelegate metrics,
        TimeProvider time,
        ILogger logger,
        CancellationToken stopping)
    {
        const string Get = "GET, HEAD";
        const TokenRole Read = TokenRole.Read;
        const TokenRole Write = TokenRole.Write;
        var writer = new IdempotentWriter(diststore, time);
        var keyWrites = new KeyWriteRoutes(writer, options, memory);
        var multiGets = new MultiGetRoutes(diststore, requests, options, memory);
        var transactions = new TransactionRoutes(writer, options, memory);
        var plain = new PlainRoutes(diststore, writer, nodes, options, memory);
        var service = new ServiceRoutes(nodes, metrics, time);
        var roles = new RoleRoutes(nodes, events);
        var activity = new ActivityRoutes(cluster);
        var changes = new ChangeRoutes(diststore, options, connections, time, logger, stopping);
        Routes =
        [
            new(Get, "/v1/kv/{key}", new KeyRoutes(diststore, options).InvokeAsync, Read),
            new("PUT, DELETE, PATCH, POST", "/v1/kv/{key}", keyWrites.InvokeAsync, Write) { TakesIdempotencyKey = true },
            new(Get, "/get/{key}", plain.GetAsync, Read),
            new(Get, "/getlocal/{key}", plain.GetLocalAsync, Read),
            new("POST", "/local/{key}", plain.PostLocalAsync, Write),
            new("DELETE", "/local/{key}", plain.DeleteLocalAsync, Write),
            new("POST", "/local", plain.PostLocalFormAsync, Write) { Keys = KeySource.Route },
            new("POST", "/{key}", plain.PostAsync, Write) { TakesIdempotencyKey = true },
            new("POST", "/", plain.PostFormAsync, Write) { TakesIdempotencyKey = true, Keys = KeySource.Route },
            new(Get, "/list", new NodeKeyRoutes(nodes, options, memory, time, stopping).InvokeAsync, Read) { Keys = KeySource.Route },
            new(Get, "/v1/kv", new ListRoutes(diststore).InvokeAsync, Read) { Keys = KeySource.Route, Kind = RequestKind.Read },
            new("DELETE", "/v1/kv", new PrefixDeleteRoutes(diststore).InvokeAsync, Write) { Keys = KeySource.Route },
            new("POST", "/v1/read", multiGets.InvokeAsync, Read) { Keys = KeySource.Route, Kind = RequestKind.Read },
            new("POST", "/v1/transaction", transactions.InvokeAsync, Write) { TakesIdempotencyKey = true, Keys = KeySource.Route },
            new(Get, "/v1/changes", changes.InvokeAsync, Read) { Keys = KeySource.Route },
            new(Get, "/v1/cluster", service.ClusterAsync, Read) { Keys = KeySource.None },
            new(Get, "/v1/activity", activity.ShowProcessesAsync, Read),
            new(Get, "/v1/hot", activity.ShowHotKeysAsync, Read),
            new(Get, "/v1/events", new EventRoutes(events).InvokeAsync, Read),
            new("POST", "/v1/cluster/backup", new BackupRoutes(nodes, events).InvokeAsync) { IsReadOnly = true },
            new("POST", "/v1/cluster/step-down", roles.StepDownAsync),
            new("POST", "/v1/cluster/maintenance", roles.MaintainAsync),
            new("POST", "/v1/cluster/force-election", roles.ForceAsync),
            new(Get, "/v1/access", ServiceRoutes.AccessAsync, Read) { Keys = KeySource.None },
            new(Get, "/metrics", service.MetricsAsync, Read) { Keys = KeySource.None },
            new(Get, "/health/live", ServiceRoutes.LiveAsync, Role: null),
            new(Get, "/health/ready", service.ReadyAsync, Role: null),
            new(Get, "/openapi/v1.json", ServiceRoutes.OpenApiAsync, Role: null),
            new(Get, "/", PageRoutes.RedirectBrowserAsync, Role: null) { Keys = KeySource.None },
            new(Get, "/ui/{key}", PageRoutes.InvokeAsync, Role: null) { Keys = KeySource.None, Kind = RequestKind.Uncounted },
        ];

        // "docs" and "orleans" are reserved for later routes.
        _reserved = new(["docs", "orleans", .. Routes.Select(static route => route.Path.Split('/')[1])], StringComparer.OrdinalIgnoreCase);
        _reserved.Remove("{key}");
        var paths = Routes.GroupBy(static route => route.Path).ToDictionary(static path => path.Key, static path => path.ToArray());
        paths.Remove("/{key}", out _rawPost!);
        _keyPaths = [.. paths.Where(static path => path.Key.EndsWith('}')).Select(static path => (path.Key[..^"{key}".Length], path.Value))];

        // "/get" is "/get/" with an empty key.
        Array.ForEach(_keyPaths, path => paths.TryAdd(path.Prefix[..^1], path.Routes));
        _paths = paths.GetAlternateLookup<ReadOnlySpan<char>>();
    }

    /// <summary>The rows of the table.</summary>
    public IReadOnlyList<Route> Routes { get; }

    /// <summary>Returns the route for a request. If there is none, the returned one responds with 404 or 405.</summary>
    public Route Find(HttpRequest request, ReadOnlySpan<char> path)
    {
        Route[]? routes = FindPath(request, path);
        foreach (Route route in routes ?? [])
        {
            if (route.Takes(request.Method))
            {
                return route;
            }
        }

        // The role is still checked first, so clients without it get 401 or 403.
        ApiProblem problem = routes is null ? ApiProblem.NoRoute : ApiProblem.Method(string.Join(", ", routes.Select(static route => route.Methods)));
        TokenRole? role = path.StartsWith("/health/") || path.StartsWith("/openapi/") ? null
            : request.IsRead() || path is "/v1/read" ? TokenRole.Read
            : path.StartsWith("/v1/cluster/") ? TokenRole.Admin
            : TokenRole.Write;
        return new Route("", "", (context, _) => Problems.WriteAsync(context, problem), role)
        {
            TakesIdempotencyKey = true,
            Keys = KeySource.None,
            Kind = RequestKind.Uncounted,
        };
    }

    private Route[]? FindPath(HttpRequest request, ReadOnlySpan<char> path)
    {
        foreach ((string prefix, Route[] keyed) in _keyPaths)
        {
            if (path.StartsWith(prefix))
            {
                return keyed;
            }
        }

        // GET on an unknown path returns 404, not 405.
        return _paths.TryGetValue(path, out Route[]? routes) ? routes
            : request.IsRead() || IsReserved(path) ? null
            : _rawPost;
    }

    // Compares the first segment as a lenient server would read it: decoded, in any case, after "//", "." and "..".
    // Otherwise a misspelled request for a backup would store a key and report success.
    private bool IsReserved(ReadOnlySpan<char> path)
    {
        // A path that cannot be decoded is not reserved. Its route rejects it.
        _ = PercentDecoder.TryDecode(path[1..], plusIsSpace: false, "", out string decoded, out _);
        int depth = 0;
        foreach (string segment in decoded.Split('/', '\\'))
        {
            if (segment is "..")
            {
                depth = Math.Max(0, depth - 1);
            }
            else if (segment is not ("" or ".") && depth++ == 0 && _reserved.Contains(segment))
            {
                return true;
            }
        }

        return false;
    }
}
