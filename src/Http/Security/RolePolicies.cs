using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;

namespace Diststore.Http.Security;

/// <summary>The authorization policies, one for each <see cref="TokenRole"/>. A policy has the name of its role.</summary>
internal static class RolePolicies
{
    public const string Read = "read";
    public const string Write = "write";
    public const string Admin = "admin";

    /// <summary>All names, in the order of <see cref="TokenRole"/>.</summary>
    public static readonly string[] Names = [Read, Write, Admin];

    /// <summary>Adds the policies. A route without a policy refuses every request.</summary>
    public static void Configure(AuthorizationOptions options)
    {
        foreach (string role in Names)
        {
            options.AddPolicy(role, policy => policy.RequireRole(role));
        }

        options.FallbackPolicy = new AuthorizationPolicyBuilder().RequireAssertion(static _ => false).Build();
        options.DefaultPolicy = options.FallbackPolicy;
    }

    /// <summary>Returns the policy of a route; null if it has none.</summary>
    public static string? Of(Endpoint? route) => route?.Metadata.GetMetadata<IAuthorizeData>()?.Policy;
}
