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

    /// <summary>The rights of its token; all if no token is required.</summary>
    Rights Rights { get; }

    /// <summary>The prefix of the stored keys that it may use; empty for all.</summary>
    string Prefix { get; }

    /// <summary>True if clients need a token.</summary>
    bool RequiresToken { get; }

    /// <summary>Cancelled when the client has closed the connection.</summary>
    CancellationToken Disconnected { get; }

    /// <summary>
    /// Uses a token from now on. Returns false, and changes nothing, if it is not valid or has another name.
    /// </summary>
    bool TryAuthenticate(string name, string token);

    /// <summary>Forgets the token.</summary>
    void LogOut();

    /// <summary>Reserves memory for the unsent replies, given their total bytes. Returns false at the limit.</summary>
    bool TryHoldReplies(int bytes);

    /// <summary>
    /// Reserves memory for the waiting commands and their prepared replies, given their total bytes. Returns false at
    /// the limit.
    /// </summary>
    bool TryHoldCommands(int bytes);

    /// <summary>Counts the client as one that subscribes or tracks keys. Returns false at the limit.</summary>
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
