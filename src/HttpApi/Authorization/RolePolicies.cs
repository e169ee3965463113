using Diststore.Core.Model.Configuration;
using Diststore.Server.Access;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Authorization;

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
        // requires authorization but names no policy. Both policies refuse every request. So if a developer forgets to
        // give a route a role, the route is closed and not open to all.
        options.FallbackPolicy = new AuthorizationPolicyBuilder().RequireAssertion(static _ => false).Build();
        options.DefaultPolicy = options.FallbackPolicy;
    }

    /// <summary>
    /// Returns the name of a route's policy, which is the name of the required role; null if the route has no policy.
    /// </summary>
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
