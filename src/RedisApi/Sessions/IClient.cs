using System.Net;

namespace Diststore.RedisApi.Sessions;

/// <summary>The two endpoints of a connection.</summary>
/// <param name="Address">The client's address.</param>
/// <param name="LocalAddress">The address that the client has connected to.</param>
/// <param name="Disconnect">Closes the connection soon. Thread-safe.</param>
/// <param name="Gone">Cancelled when the client has closed the connection.</param>
/// <param name="Wake">Makes the connection notice a mailbox that another thread has opened. Thread-safe.</param>
/// <param name="IsSocketClosing">
/// Asks the socket whether the client has closed. The connection misses that while unread commands lie before it.
/// Thread-safe.
/// </param>
internal sealed record Peer(
    IPEndPoint Address,
    EndPoint LocalAddress,
    Action Disconnect,
    CancellationToken Gone,
    Action? Wake = null,
    Func<bool>? IsSocketClosing = null
);

/// <summary>All that a session needs of its connection: access tokens, memory and the socket.</summary>
internal interface IClient
{
    /// <summary>
    /// Uses an access token from now on; none if <paramref name="token"/> is null. Returns null, and changes nothing,
    /// if the token is not valid, or if <paramref name="name"/> is neither its name nor "default".
    /// </summary>
    User? Authenticate(string name, string? token);

    /// <summary>
    /// Reserves memory for all that the session holds, and for further bytes. Returns false at the limit. But the reply
    /// of a write that is done always gets its memory.
    /// </summary>
    bool TryHold(int furtherBytes, bool isWriteDone = false);

    /// <summary>
    /// Counts the client as one that subscribes, tracks keys or blocks. Returns false if the process has too many.
    /// </summary>
    bool TryBecomeSubscriber();

    /// <summary>Reports a finished command to the stats, the logs and the pending pops.</summary>
    void Report(QueuedCommand command);

    /// <summary>
    /// Waits for a task. Meanwhile, sends replies and pushes, and receives commands. Returns false as soon as the
    /// client sends no more, there is no memory for its commands, or the host stops.
    /// </summary>
    Task<bool> WaitAsync(Task task);

    /// <summary>
    /// Returns true when the client has taken over the elements of a pop, whose reply is part of the next send. Returns
    /// false if that stays in doubt. See <c>PopDeliveryTracker</c>.
    /// </summary>
    Task<bool> ConfirmPopAsync(byte[] reply);

    /// <summary>Called when a blocking command begins. The client is then done with its earlier pops.</summary>
    void OnBlockingCommand();
}
