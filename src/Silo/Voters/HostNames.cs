using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Settings;

namespace Diststore.Silo.Voters;

/// <summary>Checks the host names in <c>Cluster:Join</c>.</summary>
internal static class HostNames
{
    private static readonly TimeSpan LookUpTimeout = TimeSpan.FromSeconds(1);

    /// <summary>Returns a clause for each host name that says what it resolves to. Leaves out IP addresses.</summary>
    public static Task<string[]> DescribeAsync(NameCache cache, IEnumerable<string> hostsWithPorts)
    {
        IEnumerable<string> names = hostsWithPorts
            .Select(HostOf)
            .Where(static host => !IPAddress.TryParse(host, out _));
        return Task.WhenAll(names.Distinct().Select(DescribeNameAsync));

        async Task<string> DescribeNameAsync(string name)
        {
            try
            {
                IPAddress[] found = await ResolveAsync(cache, name).WaitAsync(LookUpTimeout);
                IEnumerable<string> addresses = found
                    .Select(static address => $"{address}")
                    .Order(StringComparer.Ordinal);
                string resolves = cache.ProblemOf(name) is null ? "resolves" : "last resolved";
                return found.Length == 0
                    ? $"{name} does not resolve"
                    : $"{name} {resolves} to {string.Join(", ", addresses)}";
            }
            catch (TimeoutException)
            {
                return $"{name} does not resolve in time";
            }
        }
    }

    /// <summary>
    /// Refuses a host name that resolves both to this machine and to others, as the name of a Kubernetes service does.
    /// Otherwise the nodes on all these machines would take themselves for the same voter.
    /// </summary>
    /// <exception cref="ConfigurationException">There is such a name.</exception>
    public static async Task CheckAsync(NameCache cache, IEnumerable<string> hostsWithPorts)
    {
        IPAddress[] ownAddresses =
        [
            .. NetworkInterface
                .GetAllNetworkInterfaces()
                .SelectMany(static adapter => adapter.GetIPProperties().UnicastAddresses)
                .Select(static unicast => unicast.Address),
        ];
        await Task.WhenAll(hostsWithPorts.Select(HostOf).Select(CheckHostAsync));

        async Task CheckHostAsync(string host)
        {
            IPAddress[] found = await ResolveAsync(cache, host);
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

    private static string HostOf(string hostWithPort) => hostWithPort[..hostWithPort.LastIndexOf(':')];

    private static async Task<IPAddress[]> ResolveAsync(NameCache cache, string host)
    {
        IPAddress[] found = await cache.ResolveAsync(host);
        return Array.FindAll(found, static address => address.AddressFamily == AddressFamily.InterNetwork);
    }
}
