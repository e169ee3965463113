using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Diststore.Server.Settings;

namespace Diststore.Silo.Voters;

/// <summary>Checks the host names in <c>Cluster:Join</c>.</summary>
internal static class HostNames
{
    /// <summary>
    /// Refuses a name that leads to this machine and to others, as the name of a service does. Each node would take
    /// itself for the voter.
    /// </summary>
    /// <exception cref="ConfigurationException">There is such a name.</exception>
    public static async Task CheckAsync(IEnumerable<string> listed)
    {
        IPAddress[] own =
        [
            .. NetworkInterface
                .GetAllNetworkInterfaces()
                .SelectMany(static card => card.GetIPProperties().UnicastAddresses)
                .Select(static one => one.Address),
        ];
        await Task.WhenAll(listed.Select(static entry => entry[..entry.LastIndexOf(':')]).Select(CheckOneAsync));

        async Task CheckOneAsync(string host)
        {
            IPAddress[] found = await ResolveAsync(host);
            if (found.Any(IsLocal) && !found.All(IsLocal))
            {
                throw new ConfigurationException(
                    $"Diststore:Cluster:Join has {host}, which names several machines: {string.Join(", ", found.AsEnumerable())}. Name each voter."
                );
            }
        }

        bool IsLocal(IPAddress address) => IPAddress.IsLoopback(address) || own.Contains(address);
    }

    private static async Task<IPAddress[]> ResolveAsync(string host)
    {
        try
        {
            return await Dns.GetHostAddressesAsync(host, AddressFamily.InterNetwork);
        }
        catch (SocketException)
        {
            return []; // it may be known later
        }
    }
}
