using Diststore.Server.Access;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Authorization;

/// <summary>
/// Checks the keys of a request against the prefix of its token, and records them for the audit log. Every check of a
/// prefix is here. A request has this feature only if it is audited or if its token has a prefix. All other requests
/// can use all keys.
/// </summary>
/// <param name="prefix">The prefix of the request's token; null if there is none.</param>
internal sealed class RequestAccess(string? prefix)
{
    private static readonly ApiProblem RouteRefusesPrefixTokens = ApiProblem.Forbidden(
        "a token with a prefix cannot use this route"
    );

    /// <summary>
    /// The keys for the audit log: the written ones, or the refused one. They are percent-encoded, so they contain
    /// neither spaces nor control characters. A prefix ends with <c>*</c>, which an encoded key never contains.
    /// </summary>
    public IReadOnlyList<string> Keys { get; private set; } = [];

    /// <summary>Returns the access of a request; null if it can use all keys and is not audited.</summary>
    public static RequestAccess? Of(HttpContext context) => context.Features.Get<RequestAccess>();

    /// <summary>
    /// Returns the key in the path of a request; null if its route has none, or if the key is invalid.
    /// </summary>
    public static string? KeyInPath(HttpContext context)
    {
        if (context.GetEndpoint()?.GetKeySource() != KeySource.Path)
        {
            return null;
        }

        return RequestTarget.Of(context).TryGetKey(out string key, out _) ? key : null;
    }

    /// <summary>Returns the prefix to which the response is limited; null for none.</summary>
    public static string? PrefixOf(HttpContext context) => Of(context)?.Prefix;

    /// <summary>Returns the error for a request that reads a key outside of its token's prefix, or null.</summary>
    public static ApiProblem? ProblemWithReads(HttpContext context, IEnumerable<string> keys) =>
        Of(context)?.Check(keys, isRecorded: false);

    /// <summary>Returns the error for a request that writes a key outside of its token's prefix, or null.</summary>
    public static ApiProblem? ProblemWithWrites(HttpContext context, IEnumerable<string> keys) =>
        Of(context)?.Check(keys, isRecorded: true);

    /// <summary>
    /// Returns the error for a request that deletes keys by a prefix, or null. Unlike a listing, a deletion is not
    /// narrowed to the token's prefix. Otherwise its response would wrongly claim that no key is left.
    /// </summary>
    public static ApiProblem? ProblemWithDeletion(HttpContext context, string deletedPrefix)
    {
        if (Of(context) is not { } access)
        {
            return null;
        }

        access.Keys = [AuditLog.Encode(deletedPrefix) + "*"];
        return access.Includes(deletedPrefix) ? null : access.OutsidePrefixProblem();
    }

    /// <summary>
    /// Narrows the prefix of a listing or a watch to the one of the request's token. Returns the error if no key can
    /// have both, or null.
    /// </summary>
    public static ApiProblem? Narrow(HttpContext context, ref string requestedPrefix)
    {
        RequestAccess? access = Of(context);
        if (access?.Prefix is not { } tokenPrefix || access.Includes(requestedPrefix))
        {
            return null;
        }

        if (!tokenPrefix.StartsWith(requestedPrefix, StringComparison.Ordinal))
        {
            access.Keys = [AuditLog.Encode(requestedPrefix) + "*"];
            return access.OutsidePrefixProblem();
        }

        requestedPrefix = tokenPrefix;
        return null;
    }

    /// <summary>
    /// Returns the error if the request's token cannot use the route, or the key in the path. Otherwise returns null.
    /// </summary>
    public ApiProblem? CheckRoute(HttpContext context)
    {
        if (KeyInPath(context) is { } key)
        {
            return Check([key], isRecorded: true);
        }

        bool hasUnknownKeys = context.GetEndpoint()!.GetKeySource() == KeySource.Unstated;
        return hasUnknownKeys && prefix is not null ? RouteRefusesPrefixTokens : null;
    }

    private string? Prefix => prefix;

    private ApiProblem? Check(IEnumerable<string> keys, bool isRecorded)
    {
        if (keys.FirstOrDefault(key => !Includes(key)) is { } keyOutside)
        {
            Keys = [AuditLog.Encode(keyOutside)];
            return OutsidePrefixProblem();
        }

        if (isRecorded)
        {
            Keys = [.. keys.Select(AuditLog.Encode)];
        }

        return null;
    }

    private bool Includes(string key) => prefix is null || key.StartsWith(prefix, StringComparison.Ordinal);

    private ApiProblem OutsidePrefixProblem() =>
        ApiProblem.Forbidden($"the request's token is only for keys that begin with {AuditLog.Encode(prefix!)}");
}
