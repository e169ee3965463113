namespace Diststore.Server.Redis.Sessions;

/// <summary>The access token behind a connection or an entry of the <see cref="SlowLog"/>.</summary>
/// <param name="Name">The name of the token.</param>
/// <param name="Prefix">The prefix that the token is limited to; empty for none.</param>
internal readonly record struct Owner(string Name, string Prefix)
{
    public static Owner Of(IClient client) => new(client.UserName, client.AllowedKeyPrefix);

    /// <summary>
    /// Returns whether a client may see this owner's connections and commands. Their names and arguments can reveal
    /// keys, so only an admin sees those of other tokens.
    /// </summary>
    public bool IsVisibleTo(IClient client) => this == Of(client) || client.Rights == Rights.Admin;
}
