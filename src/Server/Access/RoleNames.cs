using Diststore.Core.Model.Configuration;

namespace Diststore.Server.Access;

/// <summary>The names of the values of <see cref="TokenRole"/>, for claims and policies.</summary>
public static class RoleNames
{
#pragma warning disable CS1591 // TokenRole describes the roles.
    public const string Metrics = "metrics";
    public const string Read = "read";
    public const string Write = "write";
    public const string Admin = "admin";
#pragma warning restore CS1591

    /// <summary>All names, in the order of <see cref="TokenRole"/>.</summary>
    public static readonly string[] All = [Metrics, Read, Write, Admin];

    /// <summary>Returns "unknown" for a role that only a newer release knows.</summary>
    public static string Of(TokenRole role) => All.ElementAtOrDefault((int)role) ?? "unknown";

    /// <summary>Returns null for an unknown name.</summary>
    public static TokenRole? Parse(string name) => All.Contains(name) ? (TokenRole)Array.IndexOf(All, name) : null;
}
