using Diststore.Core.Model.Configuration;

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
/// <param name="TokenName">The token's name; null without a token.</param>
/// <param name="Keys">The stored keys and the channels that the token may use.</param>
/// <param name="Rights">The token's rights; all rights if the server requires no token.</param>
internal sealed record User(string? TokenName, KeyRights Keys, Rights Rights)
{
    public string Name => TokenName ?? "default";

    /// <summary>
    /// Returns whether this user may see the connections and commands of another. Their names and arguments can reveal
    /// keys, so only an admin sees those of other access tokens.
    /// </summary>
    public bool MaySee(User other) => this == other || Rights == Rights.Admin;
}
