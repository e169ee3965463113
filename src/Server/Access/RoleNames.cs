using Diststore.Core.Model.Configuration;

namespace Diststore.Server.Access;

/// <summary>The names of the values of <see cref="TokenRole"/>, for claims and policies.</summary>
internal static class RoleNames
{
    public const string Metrics = "metrics";
    public const string Read = "read";
    public const string Write = "write";
    public const string Admin = "admin";

    /// <summary>All names, in the order of <see cref="TokenRole"/>.</summary>
    public static readonly string[] All = [Metrics, Read, Write, Admin];

    public static string Of(TokenRole role) => All.ElementAtOrDefault((int)role) ?? "unknown";

    /// <summary>Returns null for an unknown name.</summary>
    public static TokenRole? Parse(string name) => All.Contains(name) ? (TokenRole)Array.IndexOf(All, name) : null;
}
