namespace Diststore.Server.Settings.Values;

/// <summary>The addresses on which a server accepts HTTP and Redis clients without TLS.</summary>
public enum PlainClients
{
    /// <summary>All addresses of the server.</summary>
    Anywhere,

    /// <summary>Only loopback addresses, which other machines cannot reach.</summary>
    Loopback,

    /// <summary>No address. All clients need TLS.</summary>
    Nowhere,
}
