using System.Net;
using Microsoft.Extensions.Options;
using Orleans.Configuration;

namespace Diststore.Silo.Membership;

/// <summary>
/// The identity of this silo. Orleans derives the generation of an endpoint from the clock. After a run with its clock
/// in the future, a node could not join again. Here the generation is also above all that the membership table has.
/// </summary>
internal sealed class LocalSilo : ILocalSiloDetails
{
    private readonly Lazy<SiloAddress> _address;
    private int _highestGeneration;

    public LocalSilo(IOptions<SiloOptions> silo, IOptions<ClusterOptions> cluster, IOptions<EndpointOptions> endpoints)
    {
        Name = silo.Value.SiloName;
        ClusterId = cluster.Value.ClusterId;
        DnsHostName = Dns.GetHostName();
        EndpointOptions own = endpoints.Value;
        Endpoint = new IPEndPoint(own.AdvertisedIPAddress!, own.SiloPort);
        _address = new Lazy<SiloAddress>(() =>
            SiloAddress.New(
                Endpoint,
                Math.Max(SiloAddress.AllocateNewGeneration(), Math.Min(_highestGeneration, int.MaxValue - 1) + 1)
            )
        );
        GatewayAddress =
            own.GatewayPort == 0 ? null! : SiloAddress.New(new IPEndPoint(Endpoint.Address, own.GatewayPort), 0);
    }

    public string Name { get; }

    public string ClusterId { get; }

    public string DnsHostName { get; }

    public SiloAddress SiloAddress => _address.Value;

    /// <summary>Null if gateways are disabled, although Orleans declares it as non-null.</summary>
    public SiloAddress GatewayAddress { get; }

    /// <summary>The endpoint for other silos.</summary>
    public IPEndPoint Endpoint { get; }

    /// <summary>Reads the former generations from the membership table. Call it before the silo starts.</summary>
    public async Task ObserveFormerIncarnationsAsync(IMembershipTable table)
    {
        await table.InitializeMembershipTableAsync(true);
        MembershipTableData rows = await table.ReadAllAsync();
        _highestGeneration = rows
            .Members.Select(static row => row.Item1.SiloAddress)
            .Where(address => address.Endpoint.Equals(Endpoint))
            .Select(static address => address.Generation)
            .DefaultIfEmpty()
            .Max();
    }
}
