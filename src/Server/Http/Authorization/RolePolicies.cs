using Diststore.Server.Access;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Authorization;

/// <summary>
/// The authorization policies, one for each <see cref="TokenRole"/>. A policy has the name of its role.
/// </summary>
internal static class RolePolicies
{
    /// <summary>Adds the policies. A route without a policy refuses every request.</summary>
    public static void Configure(AuthorizationOptions options)
    {
        foreach (string role in RoleNames.All)
        {
            options.AddPolicy(role, policy => policy.RequireRole(role));
        }

        // ASP.NET uses the fallback policy for a route without authorization, and the default policy for a route that
        // requires authorization but names no policy. Both refuse, so a forgotten role cannot open a route.
        options.FallbackPolicy = new AuthorizationPolicyBuilder().RequireAssertion(static _ => false).Build();
        options.DefaultPolicy = options.FallbackPolicy;
    }

    /// <summary>Returns the policy of a route; null if it has none.</summary>
    public static string? Of(Endpoint? route) => route?.Metadata.GetMetadata<IAuthorizeData>()?.Policy;

    /// <summary>Returns true if the audit log records all requests of a route, and not only the refused ones.</summary>
    public static bool RecordsAllRequestsOf(this AuditLog audit, Endpoint route) =>
        Of(route) switch
        {
            RoleNames.Admin => true,
            RoleNames.Write => audit.IncludesWrites,
            _ => false,
        };
}
