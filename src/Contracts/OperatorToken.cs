using Orleans.Runtime;

namespace Diststore.Contracts;

/// <summary>
/// The token with which an operator has called a gateway. It goes along with the gateway's calls to nodes, which check
/// it themselves.
/// </summary>
public static class OperatorToken
{
    private const string Name = "diststore.operator";

    /// <summary>
    /// Adds the <c>Authorization</c> header of an operator's request to all calls that begin in this flow.
    /// </summary>
    public static void Attach(string? authorization)
    {
        if (authorization is not null)
        {
            RequestContext.Set(Name, authorization);
        }
    }

    /// <summary>
    /// Returns the header that came with a call, and removes it from the flow. Otherwise everything that the call
    /// starts would pass it on, background work included.
    /// </summary>
    public static string? Take()
    {
        var authorization = RequestContext.Get(Name) as string;
        if (authorization is not null)
        {
            RequestContext.Remove(Name);
        }

        return authorization;
    }
}
