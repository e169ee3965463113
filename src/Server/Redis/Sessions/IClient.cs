using Diststore.Redis.Commands;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.PubSub;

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

/// <summary>
/// The connection of a <see cref="Session"/>. The connection provides authentication, memory and scheduling.
/// </summary>
internal interface IClient : ISubscriber
{
    /// <summary>The address and the port of the client.</summary>
    string Address { get; }

    /// <summary>The address and the port that the client has connected to.</summary>
    string LocalAddress { get; }

    /// <summary>The name of the client's access token; "default" without one.</summary>
    string UserName { get; }

    /// <summary>The timestamp of the client's last input; 0 before the first.</summary>
    long ReceivedAt { get; }

    /// <summary>The rights of the client's access token; all rights if the server requires no access token.</summary>
    Rights Rights { get; }

    /// <summary>True if clients need an access token.</summary>
    bool RequiresToken { get; }

    /// <summary>Cancelled when the client has closed the connection.</summary>
    CancellationToken Disconnected { get; }

    /// <summary>
    /// Uses an access token from now on. Returns false, and changes nothing, if that token is not valid, or if
    /// <paramref name="name"/> is neither the token's name nor "default".
    /// </summary>
    bool TryAuthenticate(string name, string token);

    /// <summary>Forgets the access token.</summary>
    void LogOut();

    /// <summary>
    /// Reserves memory for the waiting commands and their prepared replies. <paramref name="totalBytes"/> is the size
    /// of both together, including the bytes that are already reserved. Returns false at the memory limit.
    /// </summary>
    bool TryHoldCommands(int totalBytes);

    /// <summary>
    /// Counts the client as a subscriber: a client that subscribes, tracks keys or blocks. Returns false if the process
    /// has too many subscribers.
    /// </summary>
    bool TryBecomeSubscriber();

    /// <summary>Reports a finished command to the metrics, the stats and the audit log.</summary>
    /// <param name="info">The command.</param>
    /// <param name="keys">The stored keys that the command names.</param>
    /// <param name="failure">The failure; null if the command has succeeded.</param>
    /// <param name="isForwarded">True if another process was called for a read.</param>
    void OnCommand(CommandInfo info, string[] keys, Failure? failure, bool isForwarded = false);

    /// <summary>Logs that the connection is closed because a setup command has failed.</summary>
    void OnSetupFailed(string error);

    /// <summary>
    /// Reads the commands that have already arrived, and passes them to the session. Does not wait for input.
    /// </summary>
    void TakeArrivedCommands();

    /// <summary>
    /// Waits for a task while a command blocks. Meanwhile, sends the earlier replies and the pushes, and receives
    /// commands. Returns false as soon as the client sends no more or the host stops; the connection then ends.
    /// </summary>
    Task<bool> WaitWhileBlockedAsync(Task wakeUp);

    /// <summary>
    /// Returns true when the client has taken over all replies that the session has written so far, sent or not.
    /// Returns false if that stays in doubt. The session does not wait for the result.
    /// </summary>
    Task<bool> ConfirmRepliesAsync();

    /// <summary>Lets other connections run.</summary>
    ValueTask YieldAsync();
}
