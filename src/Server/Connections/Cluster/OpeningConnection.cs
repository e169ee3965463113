using Microsoft.AspNetCore.Connections;

namespace Diststore.Server.Connections.Cluster;

/// <summary>
/// The state of a connection during its handshakes, stored in its features. Aborts the connection after a timeout.
/// </summary>
internal sealed class OpeningConnection : IDisposable
{
    private readonly CancellationTokenSource _timeout;
    private readonly CancellationTokenRegistration _abort;

    public OpeningConnection(ConnectionContext connection, TimeSpan timeout, TimeProvider time)
    {
        _timeout = new CancellationTokenSource(timeout, time);
        _abort = _timeout.Token.UnsafeRegister(
            static state =>
                ((ConnectionContext)state!).Abort(new ConnectionAbortedException("the handshake took too long")),
            connection
        );
        connection.Features.Set(this);
    }

    /// <summary>Cancelled when the connection has not been opened in time.</summary>
    public CancellationToken Timeout => _timeout.Token;

    /// <summary>True if the connection was not opened in time. It can also be read after the disposal.</summary>
    public bool HasTimedOut => _timeout.IsCancellationRequested;

    /// <summary>True if the peer was refused for its protocol number.</summary>
    public bool HasOtherProtocol { get; set; }

    /// <summary>True if all handshakes are complete.</summary>
    public bool IsOpen { get; private set; }

    /// <summary>
    /// The reason why the peer was refused, if known. The text has no subject, as in "has another cluster key", because
    /// <see cref="ConnectionGuard"/> logs it after the word "it".
    /// </summary>
    public string? Problem { get; set; }

    /// <summary>Returns the feature of a connection that is being opened.</summary>
    public static OpeningConnection Of(ConnectionContext connection) => connection.Features.Get<OpeningConnection>()!;

    /// <summary>Replaces the remaining time.</summary>
    public void RestartTimeout(TimeSpan timeout) => _timeout.CancelAfter(timeout);

    /// <summary>Ends the timeout, because the connection is open.</summary>
    public void Complete()
    {
        _abort.Dispose();
        IsOpen = true;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _abort.Dispose();
        _timeout.Dispose();
    }
}
