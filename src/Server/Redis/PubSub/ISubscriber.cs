using Diststore.Redis.Commands;

namespace Diststore.Server.Redis.PubSub;

/// <summary>The connection of a <see cref="Mailbox"/>.</summary>
internal interface ISubscriber
{
    /// <summary>
    /// The prefix that the client's access token requires of each key; empty if all keys are allowed. The prefix is
    /// compared with the stored key, which <see cref="Databases.ToStored"/> builds from the key that the client sends.
    /// </summary>
    string AllowedKeyPrefix { get; }

    /// <summary>
    /// Reserves memory for the unsent replies. <paramref name="totalBytes"/> is the size of all unsent replies,
    /// including the bytes that are already reserved. Returns false at the memory limit.
    /// </summary>
    bool TryHoldReplies(int totalBytes);

    /// <summary>Closes the connection soon. Other threads may call only this method, and read properties.</summary>
    void Disconnect();
}
