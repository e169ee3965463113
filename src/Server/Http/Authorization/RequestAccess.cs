using Diststore.Server.Access;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Authorization;

/// <summary>
/// The keys that a request can use, and those that it names. Every check of a token's prefix is here. A feature of the
/// requests that are audited or whose token has a prefix; all others can use all keys.
/// </summary>
/// <param name="prefix">The prefix of the request's token; null if there is none.</param>
internal sealed class RequestAccess(string? prefix)
{
    private static readonly ApiProblem NotForPrefixes = ApiProblem.Forbidden(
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
    /// Returns the error for a request that deletes keys by a prefix, or null. Deletions are not narrowed: their
    /// response would claim that no key is left.
    /// </summary>
    public static ApiProblem? ProblemWithDeletion(HttpContext context, string deleted)
    {
        if (Of(context) is not { } access)
        {
            return null;
        }

        access.Keys = [AuditLog.Encode(deleted) + "*"];
        return access.Includes(deleted) ? null : access.Outside();
    }

    /// <summary>
    /// Narrows the prefix of a listing or a watch to the one of the request's token. Returns the error if no key can
    /// have both, or null.
    /// </summary>
    public static ApiProblem? Narrow(HttpContext context, ref string listed)
    {
        if (Of(context) is not { Prefix: { } own } access || access.Includes(listed))
        {
            return null;
        }

        if (!own.StartsWith(listed, StringComparison.Ordinal))
        {
            access.Keys = [AuditLog.Encode(listed) + "*"];
            return access.Outside();
        }

        listed = own;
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

        bool isUnstated = context.GetEndpoint()!.GetKeySource() == KeySource.Unstated;
        return isUnstated && prefix is not null ? NotForPrefixes : null;
    }

    private string? Prefix => prefix;

    private ApiProblem? Check(IEnumerable<string> keys, bool isRecorded)
    {
        if (keys.FirstOrDefault(key => !Includes(key)) is { } foreign)
        {
            Keys = [AuditLog.Encode(foreign)];
            return Outside();
        }

        Keys = isRecorded ? [.. keys.Select(AuditLog.Encode)] : Keys;
        return null;
    }

    private bool Includes(string key) => prefix is null || key.StartsWith(prefix, StringComparison.Ordinal);

    private ApiProblem Outside() =>
        ApiProblem.Forbidden($"the request's token is only for keys that begin with {AuditLog.Encode(prefix!)}");
}
