using System.Diagnostics.CodeAnalysis;
using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace Diststore.Server.Connections;

/// <summary>
/// Limits the connections that Kestrel has accepted, but <see cref="ConnectionLimit"/> has not yet counted. Otherwise a
/// burst of connections would take all file descriptors for a moment, and the store could not open a file. Thread-safe.
/// </summary>
[SuppressMessage("Reliability", "CA1001", Justification = "A semaphore without a wait handle needs no disposal.")]
public sealed class AcceptLimit(SocketTransportFactory sockets) : IConnectionListenerFactory
{
    internal const int MaxUncounted = 32;

    private readonly SemaphoreSlim _uncounted = new(MaxUncounted);

    /// <inheritdoc/>
    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
        new PacedListenerFactory(sockets, _uncounted.WaitAsync).BindAsync(endpoint, cancellationToken);

    /// <summary>Must be called once for each accepted connection.</summary>
    internal void OnCounted() => _uncounted.Release();
}
