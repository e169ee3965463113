using System.Collections.Frozen;
using Microsoft.AspNetCore.Http;
using Microsoft.Net.Http.Headers;

namespace Diststore.Http.Security;

/// <summary>
/// Knows the origins of the nodes that were alive within a day. Their pages may use this node too, so that the page at
/// <c>/ui/</c> goes on when its node is lost. Nodes serve no other pages: a stored value that is opened has an origin of
/// its own. Thread-safe.
/// </summary>
internal sealed class NodeOrigins
{
    // The cluster is asked at most once in this time, however many requests come.
    private static readonly TimeSpan RefreshPeriod = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan Memory = TimeSpan.FromDays(1);

    private readonly INodeAccess _nodes;
    private readonly TimeProvider _time;
    private readonly SharedResult<IReadOnlyCollection<string>> _refresh;
    private volatile FrozenDictionary<string, long> _seenAt = FrozenDictionary<string, long>.Empty; // timestamps

    public NodeOrigins(INodeAccess nodes, TimeProvider time)
    {
        (_nodes, _time) = (nodes, time);
        _refresh = new SharedResult<IReadOnlyCollection<string>>(RefreshAsync, RefreshPeriod, time);
    }

    /// <summary>Returns the origins.</summary>
    public Task<IReadOnlyCollection<string>> GetAsync() => _refresh.GetAsync();

    /// <summary>Returns whether an origin is that of a node.</summary>
    public async ValueTask<OriginCheck> CheckAsync(string origin)
    {
        Task refresh = _refresh.GetAsync();
        if (!IsKnown(origin))
        {
            await refresh;
        }

        return new OriginCheck(origin, IsKnown(origin));
    }

    private bool IsKnown(string origin) => _seenAt.TryGetValue(origin, out long at) && _time.GetElapsedTime(at) < Memory;

    private async Task<IReadOnlyCollection<string>> RefreshAsync()
    {
        ClusterStatus status = await _nodes.GetStatusAsync();
        Dictionary<string, long> seenAt = new(_seenAt.Where(one => _time.GetElapsedTime(one.Value) < Memory), StringComparer.OrdinalIgnoreCase);
        foreach (string url in status.Nodes.Select(static node => node.Url).OfType<string>())
        {
            seenAt[url.TrimEnd('/')] = _time.GetTimestamp();
        }

        _seenAt = seenAt.ToFrozenDictionary(StringComparer.OrdinalIgnoreCase);
        return seenAt.Keys;
    }
}

/// <summary>The origin of a request from another page, as a feature of the request.</summary>
/// <param name="Origin">The origin, from the request.</param>
/// <param name="IsNode">Whether it is that of a node.</param>
internal sealed record OriginCheck(string Origin, bool IsNode)
{
    /// <summary>Answers a browser that asks what a page may send (Fetch standard, section 3.2.2).</summary>
    public static Task AnswerPreflightAsync(HttpContext context)
    {
        context.Response.StatusCode = StatusCodes.Status204NoContent;
        IHeaderDictionary headers = context.Response.Headers;
        headers.AccessControlAllowMethods = "GET, HEAD, PUT, POST, DELETE, PATCH";
        headers.AccessControlAllowHeaders = "Authorization, Cache-Control, Content-Type, Idempotency-Key, "
            + "Idempotency-Lifetime, Idempotency-Position, Idempotency-Repeat, If-Match, If-None-Match, Range";
        headers.AccessControlMaxAge = "600";
        return Task.CompletedTask;
    }

    /// <summary>Lets the page read the response, also if that becomes an error.</summary>
    public void Allow(HttpResponse response) => response.OnStarting(() =>
    {
        response.Headers.AccessControlAllowOrigin = Origin;
        response.Headers.AccessControlExposeHeaders = "*";
        response.Headers.Vary = HeaderNames.Origin;
        response.Headers[KnownHeaders.ResourcePolicy] = "cross-origin";
        return Task.CompletedTask;
    });
}
