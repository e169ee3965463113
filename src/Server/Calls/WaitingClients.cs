namespace Diststore.Server.Calls;

/// <summary>Stands for all clients whose work travels in one request.</summary>
/// <param name="waits">The wait of each client.</param>
public sealed class WaitingClients(params IEnumerable<RequestWait> waits) : IWaitingClient
{
    /// <summary>
    /// Called when a client has given up. If it is set, the request goes on waiting, because a write must learn its
    /// outcome.
    /// </summary>
    internal Action? OnAbandoned { get; set; }

    /// <inheritdoc/>
    public bool HasGivenUp(bool isDelayed)
    {
        bool isAbandoned = false;
        foreach (RequestWait wait in waits)
        {
            isAbandoned |= wait.HasClientGivenUp();
        }

        if (isAbandoned && OnAbandoned is not null)
        {
            OnAbandoned();
            return false;
        }

        return isAbandoned;
    }
}

/// <summary>A client that has given up when <paramref name="gone"/> is cancelled.</summary>
public sealed class CancellableClient(CancellationToken gone) : IWaitingClient
{
    /// <inheritdoc/>
    public bool HasGivenUp(bool isDelayed) => isDelayed && gone.IsCancellationRequested;
}
