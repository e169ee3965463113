using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Routing;

/// <summary>Adds metadata to routes, and reads it for the middleware.</summary>
internal static class RouteMetadata
{
    /// <summary>
    /// Says where a request names the keys of entries. Without this call, an access token that is limited to a prefix
    /// of keys cannot use the route.
    /// </summary>
    public static T WithKeys<T>(this T route, KeySource source)
        where T : IEndpointConventionBuilder => route.WithMetadata(new KeysMetadata(source));

    /// <summary>Counts the route's requests in the statistics that <c>/v1/activity</c> shows.</summary>
    public static T CountedAs<T>(this T route, RequestKind kind)
        where T : IEndpointConventionBuilder => route.WithMetadata(new KindMetadata(kind));

    /// <summary>
    /// Accepts an <c>Idempotency-Key</c>. A route without this call returns 400 for a request with that header.
    /// </summary>
    public static T WithIdempotencyKey<T>(this T route)
        where T : IEndpointConventionBuilder => route.WithMetadata(new IdempotencyMetadata());

    /// <summary>
    /// Aborts a running request if its access token is revoked. Routes that write do not use this, because the client
    /// of an aborted write would not know its outcome.
    /// </summary>
    public static T AbortedOnRevocation<T>(this T route)
        where T : IEndpointConventionBuilder => route.WithMetadata(new RevocationMetadata());

    public static KeySource GetKeySource(this Endpoint route) =>
        route.Metadata.GetMetadata<KeysMetadata>()?.Source ?? KeySource.Unstated;

    public static RequestKind GetRequestKind(this Endpoint route) =>
        route.Metadata.GetMetadata<KindMetadata>()?.Kind ?? RequestKind.Uncounted;

    public static bool TakesIdempotencyKey(this Endpoint route) =>
        route.Metadata.GetMetadata<IdempotencyMetadata>() is not null;

    public static bool IsAbortedOnRevocation(this Endpoint route) =>
        route.Metadata.GetMetadata<RevocationMetadata>() is not null;

    private sealed record KeysMetadata(KeySource Source);

    private sealed record KindMetadata(RequestKind Kind);

    private sealed class IdempotencyMetadata;

    private sealed class RevocationMetadata;
}
