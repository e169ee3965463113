using System.Net;
using Microsoft.AspNetCore.Connections;

namespace Diststore.Server.Connections;

/// <summary>Creates listeners that wait before each accept. Meanwhile clients stay in the kernel's queue.</summary>
internal sealed class PacedListenerFactory(IConnectionListenerFactory inner, Func<CancellationToken, Task> wait)
    : IConnectionListenerFactory
{
    public async ValueTask<IConnectionListener> BindAsync(
        EndPoint endpoint,
        CancellationToken cancellationToken = default
    ) => new Listener(await inner.BindAsync(endpoint, cancellationToken), wait);

    private sealed class Listener(IConnectionListener inner, Func<CancellationToken, Task> wait) : IConnectionListener
    {
        public EndPoint EndPoint => inner.EndPoint;

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
        {
            await wait(cancellationToken);
            return await inner.AcceptAsync(cancellationToken);
        }

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) =>
            inner.UnbindAsync(cancellationToken);

        public ValueTask DisposeAsync() => inner.DisposeAsync();
    }
}
