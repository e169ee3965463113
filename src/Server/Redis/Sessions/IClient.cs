using Diststore.Server.Redis.Commands;

namespace Diststore.Server.Redis.Sessions;

/// <summary>The rights of a client. Each level includes the lower ones.</summary>
internal enum Rights
{
    /// <summary>The client may only authenticate.</summary>
    None = 0,
    Read = 1,
    Write = 2,
    Admin = 3,
}

/// <summary>The connection of a <see cref="Session"/>. It provides authentication, memory and scheduling.</summary>
internal interface IClient
{
    /// <summary>The address and the port of the client.</summary>
    string Address { get; }

    /// <summary>The rights of the client's access token; all rights if no token is required.</summary>
    Rights Rights { get; }

    /// <summary>
    /// The prefix to which the client's token limits its keys, in their stored form; empty for all keys.
    /// </summary>
    string Prefix { get; }

    /// <summary>True if clients need a token.</summary>
    bool RequiresToken { get; }

    /// <summary>Cancelled when the client has closed the connection.</summary>
    CancellationToken Disconnected { get; }

    /// <summary>
    /// Uses an access token from now on. Returns false, and changes nothing, if the token is not valid, or if
    /// <paramref name="name"/> is neither the token's name nor "default".
    /// </summary>
    bool TryAuthenticate(string name, string token);

    /// <summary>Forgets the token.</summary>
    void LogOut();

    /// <summary>
    /// Reserves memory for the unsent replies. The argument is their total size, including the bytes that are already
    /// reserved. Returns false at the memory limit.
    /// </summary>
    bool TryHoldReplies(int totalBytes);

    /// <summary>
    /// Reserves memory for the waiting commands and their prepared replies. The argument is their total size, including
    /// the bytes that are already reserved. Returns false at the memory limit.
    /// </summary>
    bool TryHoldCommands(int totalBytes);

    /// <summary>
    /// Counts the client as one that subscribes or tracks keys. Returns false if the process has too many of those.
    /// </summary>
    bool TryBecomeSubscriber();

    /// <summary>Counts a command, and writes it to the audit log if it is audited.</summary>
    /// <param name="info">The command.</param>
    /// <param name="keys">The stored keys that it names.</param>
    /// <param name="reply">Its reply. It may be left empty unless it is an error.</param>
    /// <param name="isForwarded">True if another process was called for a read.</param>
    void OnCommand(CommandInfo info, string[] keys, ReadOnlySpan<byte> reply, bool isForwarded = false);

    /// <summary>Logs that the connection is closed because a command with <see cref="Step.IsSetup"/> failed.</summary>
    void OnSetupFailed(string error);

    /// <summary>Adds the commands that have arrived to the session, without waiting.</summary>
    void TakeArrivedCommands();

    /// <summary>Closes the connection soon. Unlike the other methods, it is thread-safe.</summary>
    void Disconnect();

    /// <summary>Lets other connections run.</summary>
    ValueTask YieldAsync();
}
