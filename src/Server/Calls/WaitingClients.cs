namespace Diststore.Server.Calls;

/// <summary>Stands for all clients whose work travels in one request.</summary>
/// <param name="waits">The wait of each client.</param>
public sealed class WaitingClients(params IEnumerable<RequestWait> waits) : IWaitingClient
{
    /// <summary>
    /// Called when all clients have given up. If it is set, the request goes on waiting, because a write must learn its
    /// outcome. Otherwise the request ends when one client has given up, and the others send theirs again.
    /// </summary>
    internal Action? OnAbandoned { get; set; }

    /// <inheritdoc/>
    public bool HasGivenUp(bool isDelayed)
    {
        int gone = waits.Count(static wait => wait.HasClientGivenUp());
        if (gone == waits.Count())
        {
            OnAbandoned?.Invoke();
        }

        return gone > 0 && OnAbandoned is null;
    }
}

/// <summary>A client that has given up when <paramref name="gone"/> is cancelled.</summary>
public sealed class CancellableClient(CancellationToken gone) : IWaitingClient
{
    /// <inheritdoc/>
    public bool HasGivenUp(bool isDelayed) => isDelayed && gone.IsCancellationRequested;
}
