using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Authorization;

/// <summary>
/// An access token can be limited to the keys that begin with a <i>key prefix</i>. This class checks the keys of an
/// HTTP request against that limit, and records the keys for the audit log. <c>AccessMiddleware</c> adds an instance to
/// the features of a request only if the request is audited or its token has a key prefix. A request without an
/// instance can use all keys.
/// </summary>
/// <param name="prefix">The key prefix of the request's token; null if the request can use all keys.</param>
internal sealed class RequestAccess(string? prefix)
{
    private static readonly ApiProblem RouteRefusesPrefixTokens = ApiProblem.Forbidden(
        "an access token with a prefix cannot use this route"
    );

    /// <summary>
    /// The keys for the audit log: the written keys, or the one key for which the request was refused. The keys are
    /// percent-encoded, so they contain neither spaces nor control characters. If the request named a prefix instead of
    /// a key, the only element is the requested prefix followed by <c>*</c>. An encoded key never contains <c>*</c>.
    /// </summary>
    public IReadOnlyList<string> Keys { get; private set; } = [];

    /// <summary>Returns the instance of a request; null if the request can use all keys and is not audited.</summary>
    public static RequestAccess? Of(HttpContext context) => context.Features.Get<RequestAccess>();

    /// <summary>
    /// Returns the key in the path of a request; null if the route has no key in its path, or if the key is invalid.
    /// </summary>
    public static string? KeyInPath(HttpContext context)
    {
        if (context.GetEndpoint()?.GetKeySource() != KeySource.Path)
        {
            return null;
        }

        return RequestTarget.Of(context).TryGetKey(out string key, out _) ? key : null;
    }

    /// <summary>Returns the key prefix of the request's access token; null if the request can use all keys.</summary>
    public static string? PrefixOf(HttpContext context) => Of(context)?.Prefix;

    /// <summary>
    /// Returns the error for a request that reads a key outside of its access token's prefix, or null.
    /// </summary>
    public static ApiProblem? ProblemWithReads(HttpContext context, IEnumerable<string> keys) =>
        Of(context)?.CheckAndRecord(keys, recordsAllowedKeys: false);

    /// <summary>
    /// Returns the error for a request that writes a key outside of its access token's prefix, or null. Also records
    /// the keys for the audit log.
    /// </summary>
    public static ApiProblem? ProblemWithWrites(HttpContext context, IEnumerable<string> keys) =>
        Of(context)?.CheckAndRecord(keys, recordsAllowedKeys: true);

    /// <summary>
    /// Returns the error if <paramref name="deletedPrefix"/> covers keys outside of the access token's prefix, or null.
    /// A listing would be narrowed to the token's prefix, but a deletion is refused. The response to a narrowed
    /// deletion would wrongly claim that no key with <paramref name="deletedPrefix"/> is left. Also records
    /// <paramref name="deletedPrefix"/> for the audit log.
    /// </summary>
    public static ApiProblem? ProblemWithDeletion(HttpContext context, string deletedPrefix)
    {
        if (Of(context) is not { } access)
        {
            return null;
        }

        access.Keys = [AuditLog.Encode(deletedPrefix) + "*"];
        return access.IsWithinTokenPrefix(deletedPrefix) ? null : access.OutsidePrefixProblem();
    }

    /// <summary>
    /// Replaces the <paramref name="requestedPrefix"/> of a listing or a watch by the access token's prefix, if the
    /// token's prefix selects fewer keys. Returns the error if no key can begin with both prefixes, or null.
    /// </summary>
    public static ApiProblem? NarrowToTokenPrefix(HttpContext context, ref string requestedPrefix)
    {
        RequestAccess? access = Of(context);
        if (access?.Prefix is not { } tokenPrefix || access.IsWithinTokenPrefix(requestedPrefix))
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
    /// Returns the error if the request's access token cannot use the route, or the key in the path. Otherwise returns
    /// null.
    /// </summary>
    public ApiProblem? CheckRoute(HttpContext context)
    {
        if (KeyInPath(context) is { } key)
        {
            return CheckAndRecord([key], recordsAllowedKeys: true);
        }

        bool cannotCheckKeys = context.GetEndpoint()!.GetKeySource() == KeySource.Unstated;
        return cannotCheckKeys && prefix is not null ? RouteRefusesPrefixTokens : null;
    }

    private string? Prefix => prefix;

    // Returns the error for the first key outside of the access token's prefix, or null. Records that key in Keys. If
    // all keys are allowed, records them only if recordsAllowedKeys is true.
    private ApiProblem? CheckAndRecord(IEnumerable<string> keys, bool recordsAllowedKeys)
    {
        if (keys.FirstOrDefault(key => !IsWithinTokenPrefix(key)) is { } keyOutside)
        {
            Keys = [AuditLog.Encode(keyOutside)];
            return OutsidePrefixProblem();
        }

        if (recordsAllowedKeys)
        {
            Keys = [.. keys.Select(AuditLog.Encode)];
        }

        return null;
    }

    private bool IsWithinTokenPrefix(string key) => prefix is null || key.StartsWith(prefix, StringComparison.Ordinal);

    private ApiProblem OutsidePrefixProblem() =>
        ApiProblem.Forbidden($"the request's access token is only for keys that begin with {AuditLog.Encode(prefix!)}");
}
