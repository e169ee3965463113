using System.Net;
using Diststore.Core.Concurrency;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Settings.Values;

namespace Diststore.Gateway;

/// <summary>Resolves the host names of the setting <c>Cluster:Join</c>. Thread-safe.</summary>
internal sealed class GatewayEndpoints(IReadOnlyList<HostAndPort> endpoints, NameCache names, TimeProvider time)
{
    /// <summary>The limit of addresses per name. Further ones are ignored.</summary>
    public const int MaxAddresses = 16;

    // The last resolved addresses of each endpoint. Each array is replaced and never modified, so readers need no lock.
    private readonly IPAddress[]?[] _addresses = new IPAddress[endpoints.Count][];

    /// <summary>The names with their addresses or errors, for log messages.</summary>
    public string Description => string.Join(", ", endpoints.Select(Describe));

    /// <summary>Returns all addresses of each name as <c>address:port</c>, IPv4 first.</summary>
    public async Task<string[]> ResolveAsync()
    {
        await Task.WhenAll(endpoints.Select((endpoint, index) => LookUpAsync(endpoint.Host, index)));
        var resolved = new List<string>();
        foreach ((int index, HostAndPort endpoint) in endpoints.Index())
        {
            foreach (IPAddress address in _addresses[index] ?? [])
            {
                resolved.Add(new IPEndPoint(address, endpoint.Port).ToString());
            }
        }

        return [.. resolved];
    }

    private string Describe(HostAndPort endpoint, int index)
    {
        if (names.ProblemOf(endpoint.Host) is { } problem)
        {
            return $"{endpoint} ({problem})";
        }

        if (_addresses[index] is not { } addresses)
        {
            return endpoint.ToString();
        }

        string[] texts = [.. addresses.Select(static address => address.ToString())];
        bool hostIsAddress = texts.Contains(endpoint.Host);
        return hostIsAddress ? endpoint.ToString() : $"{endpoint} ({string.Join(", ", texts)})";
    }

    private async Task LookUpAsync(string host, int index)
    {
        // A name that has never resolved must not hold up the others. Description reports its problem.
        Task<IPAddress[]> resolving = names.ResolveAsync(host);
        await resolving.WaitAsync(NameCache.SlowLookUp, time).IgnoreFailure();
        if (resolving.IsCompleted)
        {
            _addresses[index] = [.. (await resolving).Take(MaxAddresses)];
        }
    }
}
