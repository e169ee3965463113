namespace Diststore.Server.Access;

/// <summary>The rights of an access token. Each role includes those before it.</summary>
internal enum TokenRole
{
    /// <summary>Reads values, lists keys, watches changes, and reads metrics and the cluster's state.</summary>
    Read = 0,

    /// <summary>Writes and deletes keys, local-only ones too.</summary>
    Write = 1,

    /// <summary>Changes the roles of the masters and creates backups.</summary>
    Admin = 2,
}
