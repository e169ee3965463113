namespace Diststore.Contracts;

/// <summary>
/// Carries the access token with which an operator has called a gateway. The gateway sends the access token with its
/// calls to nodes, and the nodes check the token again.
/// </summary>
public static class OperatorToken
{
    private const string ContextKey = "diststore.operator";

    /// <summary>
    /// Adds the <c>Authorization</c> header of an operator's request to all calls that begin in the current async
    /// context.
    /// </summary>
    public static void Attach(string? authorization)
    {
        if (authorization is not null)
        {
            RequestContext.Set(ContextKey, authorization);
        }
    }

    /// <summary>
    /// Returns the <c>Authorization</c> header that came with a grain call, and removes the header from Orleans'
    /// request context. Otherwise everything that the call starts would pass the header on, background work included.
    /// </summary>
    public static string? Take()
    {
        var authorization = RequestContext.Get(ContextKey) as string;
        if (authorization is not null)
        {
            RequestContext.Remove(ContextKey);
        }

        return authorization;
    }
}
