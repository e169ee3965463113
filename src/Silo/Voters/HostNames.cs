using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Diststore.Server.Settings;

namespace Diststore.Silo.Voters;

/// <summary>Checks the host names in <c>Cluster:Join</c>.</summary>
internal static class HostNames
{
    /// <summary>
    /// Refuses a host name that resolves both to this machine and to others, as the name of a Kubernetes service does.
    /// Otherwise the nodes on all these machines would take themselves for the same voter.
    /// </summary>
    /// <exception cref="ConfigurationException">There is such a name.</exception>
    public static async Task CheckAsync(IEnumerable<string> hostsWithPorts)
    {
        IPAddress[] ownAddresses =
        [
            .. NetworkInterface
                .GetAllNetworkInterfaces()
                .SelectMany(static adapter => adapter.GetIPProperties().UnicastAddresses)
                .Select(static unicast => unicast.Address),
        ];
        IEnumerable<string> hosts = hostsWithPorts.Select(static entry => entry[..entry.LastIndexOf(':')]);
        await Task.WhenAll(hosts.Select(CheckHostAsync));

        async Task CheckHostAsync(string host)
        {
            IPAddress[] found = await ResolveAsync(host);
            if (found.Any(IsLocal) && !found.All(IsLocal))
            {
                string addresses = string.Join(", ", found.AsEnumerable());
                throw new ConfigurationException(
                    $"Diststore:Cluster:Join has {host}, which names several machines: {addresses}. Name each voter."
                );
            }
        }

        bool IsLocal(IPAddress address) => IPAddress.IsLoopback(address) || ownAddresses.Contains(address);
    }

    private static async Task<IPAddress[]> ResolveAsync(string host)
    {
        try
        {
            return await Dns.GetHostAddressesAsync(host, AddressFamily.InterNetwork);
        }
        catch (SocketException)
        {
            return []; // the name may resolve later
        }
    }
}
