namespace Diststore.Client;

/// <summary>
/// The order in which a client uses its addresses. The client stays with an address until a request to that address
/// fails.
/// </summary>
public enum AddressOrder
{
    /// <summary>Begins with a random address. So clients that have the same list use different servers.</summary>
    Random = 0,

    /// <summary>
    /// Prefers the first address, for example a node on the same machine. After the first address has failed, the
    /// client uses the other addresses. Every 10 seconds, one call tries the first address again.
    /// </summary>
    AsListed = 1,
}
