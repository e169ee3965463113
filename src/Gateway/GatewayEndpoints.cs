using System.Net;
using System.Net.Sockets;

namespace Diststore.Gateway;

/// <summary>Resolves the host names of the setting <c>Cluster:Join</c>. Thread-safe.</summary>
/// <param name="endpoints">The names or addresses.</param>
/// <param name="lookUp">Resolves a name.</param>
/// <param name="time">The clock.</param>
internal sealed class GatewayEndpoints(
    IReadOnlyList<GatewayEndpoint> endpoints,
    Func<string, CancellationToken, Task<IPAddress[]>> lookUp,
    TimeProvider time
)
{
    /// <summary>The limit of names in the list.</summary>
    public const int MaxNames = 100;

    /// <summary>The limit of addresses per name. Further ones are ignored.</summary>
    public const int MaxAddresses = 16;

    /// <summary>The timeout for resolving a name. After a timeout, the name keeps its previous addresses.</summary>
    public static readonly TimeSpan LookUpTimeout = TimeSpan.FromSeconds(2);

    // For endpoints[i], _addresses[i] has the addresses that were last resolved, and _problems[i] the error of the last
    // look-up. The addresses of a name are replaced as a whole and never modified, so readers need no lock.
    private readonly IPAddress[]?[] _addresses = new IPAddress[endpoints.Count][];
    private readonly string?[] _problems = new string?[endpoints.Count];

    /// <summary>
    /// Parses a list such as <c>host,host:port</c>. Returns null if an item is invalid, or if there are more than
    /// <see cref="MaxNames"/> items.
    /// </summary>
    public static IReadOnlyList<GatewayEndpoint>? TryParse(string text)
    {
        string[] texts = text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        GatewayEndpoint[] endpoints = [.. texts.Select(GatewayEndpoint.TryParse).OfType<GatewayEndpoint>()];
        bool areAllValid = endpoints.Length == texts.Length;
        return areAllValid && endpoints.Length <= MaxNames ? endpoints : null;
    }

    /// <summary>The names with their addresses or errors, for log messages.</summary>
    public string Description => string.Join(", ", endpoints.Select(Describe));

    /// <summary>Returns all addresses of each name as <c>address:port</c>, IPv4 first.</summary>
    public async Task<string[]> ResolveAsync()
    {
        await Task.WhenAll(endpoints.Select((endpoint, index) => LookUpAsync(endpoint.Host, index)));
        var resolved = new List<string>();
        foreach ((int index, GatewayEndpoint endpoint) in endpoints.Index())
        {
            foreach (IPAddress address in _addresses[index] ?? [])
            {
                resolved.Add(new IPEndPoint(address, endpoint.Port).ToString());
            }
        }

        return [.. resolved];
    }

    private string Describe(GatewayEndpoint endpoint, int index)
    {
        if (_problems[index] is { } problem)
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
        if (IPAddress.TryParse(host, out IPAddress? literal))
        {
            _addresses[index] = [literal];
            return;
        }

        try
        {
            using var timeout = new CancellationTokenSource(LookUpTimeout, time);
            IPAddress[] found = await lookUp(host, timeout.Token).WaitAsync(timeout.Token);

            // IPv4 first, because silos listen on IPv4 addresses.
            var ordered = found.OrderBy(static address => address.AddressFamily == AddressFamily.InterNetwork ? 0 : 1);
            _addresses[index] = [.. ordered.Take(MaxAddresses)];
            _problems[index] = found.Length > 0 ? null : "has no address";
        }
        catch (Exception exception)
            when (exception is SocketException or ArgumentException or OperationCanceledException)
        {
            _problems[index] = exception is OperationCanceledException ? "resolving it timed out" : exception.Message;
        }
    }
}
