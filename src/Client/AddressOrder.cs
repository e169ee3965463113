namespace Diststore.Client;

/// <summary>The order in which a client uses its addresses. It keeps to one address until that fails.</summary>
public enum AddressOrder
{
    /// <summary>Begins with a random address. This spreads clients with the same list over the servers.</summary>
    Random = 0,

    /// <summary>
    /// Prefers the first address, for example a node on the same machine. While it fails, the client uses the others
    /// and tries the first one again with one call every 10 seconds.
    /// </summary>
    AsListed = 1,
}
