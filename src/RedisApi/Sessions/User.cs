namespace Diststore.RedisApi.Sessions;

/// <summary>The rights of a client. Each level includes the lower ones.</summary>
internal enum Rights
{
    /// <summary>The client may only authenticate.</summary>
    None = 0,
    Read = 1,
    Write = 2,
    Admin = 3,
}

/// <summary>The access token of a client.</summary>
/// <param name="Name">The token's name; "default" without a token.</param>
/// <param name="Prefix">The prefix that the token requires of stored keys and of channels; empty for none.</param>
/// <param name="Rights">The token's rights; all rights if the server requires no token.</param>
internal sealed record User(string Name, string Prefix, Rights Rights)
{
    /// <summary>
    /// Returns whether this user may see the connections and commands of another. Their names and arguments can reveal
    /// keys, so only an admin sees those of other access tokens.
    /// </summary>
    public bool MaySee(User other) => this == other || Rights == Rights.Admin;
}
