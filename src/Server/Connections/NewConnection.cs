namespace Diststore.Server.Connections;

/// <summary>One of the <see cref="NewConnections"/>. Its properties are written under the owner's lock.</summary>
/// <param name="owner">The set that counts this connection.</param>
/// <param name="address">The client's address.</param>
/// <param name="evict">Closes the connection.</param>
internal sealed class NewConnection(NewConnections owner, NewConnections.AddressLoad address, Action evict)
{
    public NewConnections Owner => owner;

    public NewConnections.AddressLoad Address => address;

    /// <summary>False after the connection was established, evicted or closed.</summary>
    public bool IsCounted { get; set; } = true;

    /// <summary>True after <see cref="Evict"/>. The socket closes a moment later. Written without the lock.</summary>
    public bool IsEvicted { get; private set; }

    /// <summary>The estimated memory of the connection, in bytes.</summary>
    public long Bytes { get; set; }

    /// <summary>
    /// The timestamp since which the server waits for the client to authenticate: that of the connect, of the first
    /// bytes, or of the beginning of the TLS handshake.
    /// </summary>
    public long Since { get; set; }

    /// <summary>True while the connection waits for its TLS handshake. Meanwhile it cannot be stalled.</summary>
    public bool IsQueued { get; set; }

    /// <summary>True after the TLS handshake. A pool may authenticate much later, at the first use.</summary>
    public bool HasFinishedHandshake { get; set; }

    /// <summary>Adds to <see cref="Bytes"/>. Takes no lock if the connection is no longer new.</summary>
    public void Charge(long bytes)
    {
        if (IsCounted && bytes > 0)
        {
            owner.Charge(this, bytes);
        }
    }

    public void Evict()
    {
        IsEvicted = true;
        evict();
    }
}
