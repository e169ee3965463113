using Diststore.Server.Redis.Commands;

namespace Diststore.Server.Redis.Sessions;

/// <summary>What a client may do. Each level includes the lower ones.</summary>
internal enum Rights
{
    /// <summary>Only authenticate.</summary>
    None = 0,
    Read = 1,
    Write = 2,
    Admin = 3,
}

/// <summary>The connection of a <see cref="Session"/>: its token, its memory and its share of the processor.</summary>
internal interface IClient
{
    /// <summary>The address and the port of the client.</summary>
    string Address { get; }

    /// <summary>The rights of its token; all if no token is required.</summary>
    Rights Rights { get; }

    /// <summary>The prefix of the stored keys that it may use; empty for all.</summary>
    string Prefix { get; }

    /// <summary>Whether the process has tokens.</summary>
    bool RequiresToken { get; }

    /// <summary>Cancelled when the client has closed the connection.</summary>
    CancellationToken Gone { get; }

    /// <summary>
    /// Uses a token from now on. Returns false, and changes nothing, if it is not valid or has another name.
    /// </summary>
    bool TryAuthenticate(string name, string token);

    /// <summary>Forgets the token.</summary>
    void LogOut();

    /// <summary>Returns whether the replies that are not sent yet may have so many bytes.</summary>
    bool TryHoldReplies(int bytes);

    /// <summary>Returns whether the waiting commands, with their known replies, may have so many bytes.</summary>
    bool TryHoldCommands(int bytes);

    /// <summary>Returns whether the client may subscribe or track keys. Only a part of the connections may.</summary>
    bool TryBecomeSubscriber();

    /// <summary>Counts a command, and writes it to the audit log if that is due.</summary>
    /// <param name="info">The command.</param>
    /// <param name="keys">The stored keys that it names.</param>
    /// <param name="reply">Its reply; empty if that is no error.</param>
    /// <param name="isForwarded">Whether another process was called for a read.</param>
    void OnCommand(CommandInfo info, string[] keys, ReadOnlySpan<byte> reply, bool isForwarded = false);

    /// <summary>Logs the error of a setup command, for which the connection is closed.</summary>
    void OnSetupFailed(string error);

    /// <summary>Adds the commands that have arrived to the session, without waiting.</summary>
    void TakeArrivedCommands();

    /// <summary>Closes the connection soon. Unlike the other methods, it is thread-safe.</summary>
    void Disconnect();

    /// <summary>Lets other connections run.</summary>
    ValueTask YieldAsync();
}
