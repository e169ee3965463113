using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Authorization;

/// <summary>
/// Checks the keys of an HTTP request against the <see cref="KeyRights"/> of its access token, and records the keys for
/// the audit log. <c>AccessMiddleware</c> adds an instance to the features of a request only if the request is audited
/// or its token has rules. A request without an instance can use all keys.
/// </summary>
internal sealed class RequestAccess(KeyRights rights)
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

    /// <summary>Returns the keys that the request's access token may read.</summary>
    public static PrefixSet ReadableOf(HttpContext context) => Of(context)?.Rights.Readable ?? PrefixSet.All;

    /// <summary>Returns the keys that the request's access token may write, by its role and its rules.</summary>
    public static PrefixSet WritableOf(HttpContext context) =>
        TokenPrincipal.Of(context) switch
        {
            null => PrefixSet.All,
            { Role: >= TokenRole.Write } token => token.Keys.Writable,
            _ => default,
        };

    /// <summary>
    /// Returns the error for a request that reads a key outside of its access token's prefix, or null.
    /// </summary>
    public static ApiProblem? ProblemWithReads(HttpContext context, IEnumerable<string> keys) =>
        Of(context)?.CheckAndRecord(keys, writes: false);

    /// <summary>
    /// Returns the error for a request that writes a key outside of its access token's prefix, or null. Also records
    /// the keys for the audit log.
    /// </summary>
    public static ApiProblem? ProblemWithWrites(HttpContext context, IEnumerable<string> keys) =>
        Of(context)?.CheckAndRecord(keys, writes: true);

    /// <summary>
    /// Returns the error if <paramref name="deletedPrefix"/> covers keys outside of the access token's prefix, or null.
    /// A listing would be narrowed to the token's prefix, but a deletion is refused. The response to a narrowed
    /// deletion would wrongly claim that no key with <paramref name="deletedPrefix"/> is left. Also records
    /// <paramref name="deletedPrefix"/> for the audit log.
    /// </summary>
    public static ApiProblem? ProblemWithDeletion(HttpContext context, string deletedPrefix)
    {
        Of(context)?.Keys = [AuditLog.Encode(deletedPrefix) + "*"];
        return ProblemWithPrefix(context, deletedPrefix, writes: true);
    }

    /// <summary>Returns the error if the request's access token covers only some keys with a prefix, or null.</summary>
    public static ApiProblem? ProblemWithPrefix(HttpContext context, string prefix, bool writes)
    {
        if (Of(context) is not { } access || access.Rights.For(writes).Contains(prefix))
        {
            return null;
        }

        access.Keys = [AuditLog.Encode(prefix) + "*"];
        return access.Refusal(writes);
    }

    /// <summary>
    /// Replaces the <paramref name="requestedPrefix"/> of a listing or a watch by the access token's prefix, if the
    /// token's prefix selects fewer keys. Returns the error if it spans no rule, or several.
    /// </summary>
    public static ApiProblem? NarrowToTokenPrefix(HttpContext context, ref string requestedPrefix)
    {
        if (ReadableOf(context).Below(requestedPrefix) is [string only])
        {
            requestedPrefix = only;
            return null;
        }

        RequestAccess access = Of(context)!;
        access.Keys = [AuditLog.Encode(requestedPrefix) + "*"];
        return access.Refusal(writes: false, "; ask for one prefix within these");
    }

    /// <summary>
    /// Returns the error if the request's access token cannot use the route, or the key in the path. Otherwise returns
    /// null.
    /// </summary>
    public ApiProblem? CheckRoute(HttpContext context)
    {
        if (KeyInPath(context) is { } key)
        {
            return CheckAndRecord([key], writes: RolePolicies.Of(context.GetEndpoint()) != RoleNames.Read);
        }

        bool cannotCheckKeys = context.GetEndpoint()!.GetKeySource() == KeySource.Unstated;
        return cannotCheckKeys && !rights.Readable.IsAll ? RouteRefusesPrefixTokens : null;
    }

    private KeyRights Rights => rights;

    // Returns the error for the first key that the access token does not allow, or null. Records that key in Keys. If
    // all keys are allowed, records those of a write.
    private ApiProblem? CheckAndRecord(IEnumerable<string> keys, bool writes)
    {
        if (keys.FirstOrDefault(key => !rights.For(writes).Contains(key)) is { } keyOutside)
        {
            Keys = [AuditLog.Encode(keyOutside)];
            return Refusal(writes);
        }

        if (writes)
        {
            Keys = [.. keys.Select(AuditLog.Encode)];
        }

        return null;
    }

    private ApiProblem Refusal(bool writes, string advice = "") =>
        ApiProblem.Forbidden($"the request's access token {rights.Describe(writes)}{advice}");
}
