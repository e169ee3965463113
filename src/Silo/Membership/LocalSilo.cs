using System.Net;
using Microsoft.Extensions.Options;
using Orleans.Configuration;

namespace Diststore.Silo.Membership;

/// <summary>
/// The identity of this silo. A silo's address includes its <em>generation</em>, a number that must rise with each
/// start at the same endpoint. Orleans derives the generation from the clock, so a node that once ran with its clock in
/// the future could not join again. To prevent that, this class chooses a generation above every generation that the
/// membership table has for the endpoint.
/// </summary>
internal sealed class LocalSilo : ILocalSiloDetails
{
    private readonly Lazy<SiloAddress> _address;
    private int _highestFormerGeneration;

    public LocalSilo(IOptions<SiloOptions> silo, IOptions<ClusterOptions> cluster, IOptions<EndpointOptions> endpoints)
    {
        Name = silo.Value.SiloName;
        ClusterId = cluster.Value.ClusterId;
        DnsHostName = Dns.GetHostName();
        EndpointOptions ownEndpoints = endpoints.Value;
        Endpoint = new IPEndPoint(ownEndpoints.AdvertisedIPAddress!, ownEndpoints.SiloPort);
        _address = new Lazy<SiloAddress>(CreateAddress);
        const int gatewayGeneration = 0; // the address for gateways is the same in every incarnation
        var gatewayEndpoint = new IPEndPoint(Endpoint.Address, ownEndpoints.GatewayPort);
        GatewayAddress = ownEndpoints.GatewayPort == 0 ? null! : SiloAddress.New(gatewayEndpoint, gatewayGeneration);
    }

    public string Name { get; }

    public string ClusterId { get; }

    public string DnsHostName { get; }

    public SiloAddress SiloAddress => _address.Value;

    /// <summary>
    /// The address for gateways. Null if gateways are disabled, although Orleans' interface does not allow null.
    /// </summary>
    public SiloAddress GatewayAddress { get; }

    /// <summary>The endpoint for other silos.</summary>
    public IPEndPoint Endpoint { get; }

    /// <summary>Reads the former generations from the membership table. Call it before the silo starts.</summary>
    public async Task ObserveFormerIncarnationsAsync(IMembershipTable table)
    {
        await table.InitializeMembershipTableAsync(tryInitTableVersion: true);
        MembershipTableData rows = await table.ReadAllAsync();
        IEnumerable<SiloAddress> addresses = rows.Members.Select(static row => row.Item1.SiloAddress);
        _highestFormerGeneration = addresses
            .Where(address => address.Endpoint.Equals(Endpoint))
            .Select(static address => address.Generation)
            .DefaultIfEmpty()
            .Max();
    }

    private SiloAddress CreateAddress()
    {
        int fromClock = SiloAddress.AllocateNewGeneration();
        int fromTable = _highestFormerGeneration == int.MaxValue ? int.MaxValue : _highestFormerGeneration + 1;
        return SiloAddress.New(Endpoint, Math.Max(fromClock, fromTable));
    }
}
