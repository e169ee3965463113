using System.Net;
using Diststore.Server.Settings.Sections;

namespace Diststore.HttpApi.Settings;

/// <summary>The options that only the HTTP API has.</summary>
internal sealed class HttpApiOptions
{
    public const string Localhost = "localhost";

    /// <summary>
    /// The names and addresses of this server, without ports. Requests for another host return 421. <c>localhost</c>
    /// includes the loopback addresses. <see cref="HttpOptions.AnyHost"/> or an empty list allows any host.
    /// </summary>
    public IReadOnlyList<string> AllowedHosts { get; set; } = [];

    /// <summary>
    /// The maximum number of concurrent listings of a node's keys (<c>/list</c>). Further listings return 503.
    /// </summary>
    public int MaxNodeListings { get; set; } = 256;

    /// <summary>The maximum time for which a running listing retries while the node is busy.</summary>
    public TimeSpan NodeListingRetryTime { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>The maximum time between two messages of a change stream.</summary>
    public TimeSpan ChangeHeartbeat { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>The maximum time for which a change stream continues without a response from the primary.</summary>
    public TimeSpan ChangeSourceTimeout { get; set; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Returns the value of <see cref="AllowedHosts"/> for a server. If the operator has set
    /// <paramref name="allowed"/>, the listening address is added, because health checks use that address. Otherwise a
    /// server on a loopback address allows <c>localhost</c> and its node's name, and any other server allows any host.
    /// </summary>
    public static IReadOnlyList<string> HostsOf(IPAddress listening, string node, IReadOnlyList<string>? allowed = null)
    {
        if (allowed is not null)
        {
            return [.. allowed, listening.ToString()];
        }

        return IPAddress.IsLoopback(listening) ? [Localhost, node] : [HttpOptions.AnyHost];
    }
}
