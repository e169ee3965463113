using System.Net;
using System.Net.Sockets;
using Orleans.Messaging;

namespace Diststore.Gateway;

/// <summary>
/// Resolves the silos' gateway endpoints from a list of names. Orleans reads them before it connects and then once per
/// period. The result has all addresses of a name, IPv4 first. Thread-safe.
/// </summary>
/// <param name="endpoints">The names or addresses.</param>
/// <param name="lookUp">Resolves a name.</param>
/// <param name="period">The refresh period of Orleans.</param>
/// <param name="time">The clock.</param>
internal sealed class GatewayEndpoints(
    IReadOnlyList<GatewayEndpoint> endpoints,
    Func<string, CancellationToken, Task<IPAddress[]>> lookUp,
    TimeSpan period,
    TimeProvider time
) : IGatewayListProvider
{
    /// <summary>The limit of names in the list.</summary>
    public const int MaxNames = 100;

    /// <summary>The limit of addresses per name. Further ones are ignored.</summary>
    public const int MaxAddresses = 16;

    /// <summary>The timeout for resolving a name. Afterwards its previous addresses are used.</summary>
    public static readonly TimeSpan LookUpTimeout = TimeSpan.FromSeconds(2);

    // By index in endpoints; arrays are replaced, not modified.
    private readonly IPAddress[]?[] _known = new IPAddress[endpoints.Count][];
    private readonly string?[] _problems = new string?[endpoints.Count];

    /// <inheritdoc/>
    public TimeSpan MaxStaleness => period;

    /// <inheritdoc/>
    public bool IsUpdatable => true;

    /// <summary>Parses <c>host,host:port</c>. Returns null if it is invalid or too long.</summary>
    public static IReadOnlyList<GatewayEndpoint>? TryParse(string text)
    {
        string[] texts = text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        GatewayEndpoint[] endpoints = [.. texts.Select(GatewayEndpoint.TryParse).OfType<GatewayEndpoint>()];
        return endpoints.Length == texts.Length && endpoints.Length <= MaxNames ? endpoints : null;
    }

    /// <summary>The names with their addresses or errors, for log messages.</summary>
    public string Description =>
        string.Join(
            ", ",
            endpoints.Select(
                (endpoint, index) =>
                    _problems[index] is { } problem ? $"{endpoint} ({problem})"
                    : _known[index] is { } addresses && !addresses.Any(address => address.ToString() == endpoint.Host)
                        ? $"{endpoint} ({string.Join(", ", addresses.Select(static address => address.ToString()))})"
                    : endpoint.ToString()
            )
        );

    /// <inheritdoc/>
    public Task InitializeGatewayListProvider() => Task.CompletedTask;

    /// <inheritdoc/>
    public async Task<IList<Uri>> GetGateways()
    {
        await Task.WhenAll(endpoints.Select((endpoint, index) => LookUpAsync(endpoint.Host, index)));
        return
        [
            .. endpoints.SelectMany(
                (endpoint, index) =>
                    (_known[index] ?? []).Select(address => new IPEndPoint(address, endpoint.Port).ToGatewayUri())
            ),
        ];
    }

    private async Task LookUpAsync(string host, int index)
    {
        if (IPAddress.TryParse(host, out IPAddress? literal))
        {
            _known[index] = [literal];
            return;
        }

        try
        {
            using var timeout = new CancellationTokenSource(LookUpTimeout, time);
            // IPv4 first, because silos listen on IPv4 addresses.
            IPAddress[] found = await lookUp(host, timeout.Token).WaitAsync(timeout.Token);
            _known[index] =
            [
                .. found
                    .OrderBy(static address => address.AddressFamily == AddressFamily.InterNetwork ? 0 : 1)
                    .Take(MaxAddresses),
            ];
            _problems[index] = found.Length > 0 ? null : "has no address";
        }
        catch (Exception exception)
            when (exception is SocketException or ArgumentException or OperationCanceledException)
        {
            _problems[index] = exception is OperationCanceledException ? "resolving it timed out" : exception.Message;
        }
    }
}
