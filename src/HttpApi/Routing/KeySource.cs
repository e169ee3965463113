namespace Diststore.HttpApi.Routing;

/// <summary>
/// Says where the requests of a route name the keys of entries. An access token can be limited to a key prefix, and
/// <c>RequestAccess</c> needs the keys of a request to check that limit.
/// </summary>
internal enum KeySource
{
    /// <summary>
    /// The route does not say where its keys are. An access token that is limited to a key prefix cannot use the route.
    /// </summary>
    Unstated = 0,

    /// <summary>Neither requests nor responses contain keys.</summary>
    None = 1,

    /// <summary>
    /// The key is at the end of the path. <c>AccessMiddleware</c> checks the key before the route's handler runs.
    /// </summary>
    Path = 2,

    /// <summary>
    /// The keys are in the query, in the body or in the response. The handler passes them to <c>RequestAccess</c>.
    /// </summary>
    Handler = 3,
}
