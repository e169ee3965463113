namespace Diststore.Server.Access;

/// <summary>The names of the values of <see cref="TokenRole"/>, for claims and policies.</summary>
internal static class RoleNames
{
    public const string Read = "read";
    public const string Write = "write";
    public const string Admin = "admin";

    /// <summary>All names, in the order of <see cref="TokenRole"/>.</summary>
    public static readonly string[] All = [Read, Write, Admin];
}
