using System.Net;
using Diststore.Server.Settings.Cluster;

namespace Diststore.Server.Settings;

/// <summary>Settings of the HTTP API. The Redis ports use the same name, access tokens and limits.</summary>
public sealed class ServerOptions
{
    /// <summary>Allows any host in <see cref="AllowedHosts"/>.</summary>
    public const string AnyHost = "*";

    /// <summary>The upper bound of <see cref="MaxWatchers"/>.</summary>
    public const int MaxWatchersUpperBound = 100_000;

    internal const string Localhost = "localhost";

    private const int MaxHosts = 64;

    /// <summary>
    /// The name of this node or gateway. It must equal the node name in the results of this process's reads and writes.
    /// </summary>
    public string Name { get; set; } = "";

    /// <summary>The maximum length of a value in bytes; default 4 MiB. A longer value returns 413.</summary>
    public int MaxValueBytes { get; set; } = 4 * 1024 * 1024;

    /// <summary>The access tokens and the cluster-wide settings. By default, requests need no token.</summary>
    public ConfigurationCopy Configuration { get; set; } = new(requiresTokens: false);

    /// <summary>If true, the audit log has a line for each written key; default false.</summary>
    public bool AuditsWrites { get; set; }

    /// <summary>
    /// The names and addresses of this server, without ports. Requests for another host return 421. <c>localhost</c>
    /// includes the loopback addresses. <see cref="AnyHost"/> or an empty list (the default) allows any host.
    /// </summary>
    public IReadOnlyList<string> AllowedHosts { get; set; } = [];

    /// <summary>
    /// The maximum number of connections; default 10,000. At the limit the connection that has been idle longest is
    /// closed, or the new connection if no connection is idle.
    /// </summary>
    public int MaxConnections { get; set; } = 10_000;

    /// <summary>Called for each new connection that finds <see cref="MaxConnections"/> reached.</summary>
    public Action? OnMaxConnections { get; set; }

    /// <summary>
    /// The maximum memory for request bodies and responses, in bytes; default 256 MiB. Beyond this limit, requests
    /// return 503. The limit must be at least four times <see cref="MaxValueBytes"/>.
    /// </summary>
    public long MaxClientMemory { get; set; } = 256L * 1024 * 1024;

    /// <summary>
    /// The maximum number of change streams, which are responses to watchers of the change feed; default 1,000. Further
    /// watchers get 503.
    /// </summary>
    public int MaxWatchers { get; set; } = 1000;

    /// <summary>The time limit of a large Redis command; default 15 seconds.</summary>
    public TimeSpan MaxCommandTime { get; set; } = TimeSpan.FromSeconds(15);

    /// <summary>The time for which Redis commands wait for a primary; default 15 seconds.</summary>
    public TimeSpan FailoverTimeout { get; set; } = TimeSpan.FromSeconds(15);

    /// <summary>If true (the default), the elements of blocking pops return after a failure.</summary>
    public bool RequeuesPops { get; set; } = true;

    /// <summary>The maximum duration of a TLS handshake.</summary>
    internal TimeSpan TlsHandshakeTimeout { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// The maximum number of concurrent listings of a node's keys (<c>/list</c>). Further listings return 503.
    /// </summary>
    internal int MaxNodeListings { get; set; } = 256;

    /// <summary>The maximum time for which a running listing retries while the node is busy.</summary>
    internal TimeSpan NodeListingRetryTime { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>The maximum time between two messages of a change stream.</summary>
    internal TimeSpan ChangeHeartbeat { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>The maximum time for which a change stream continues without a response from the primary.</summary>
    internal TimeSpan ChangeSourceTimeout { get; set; } = TimeSpan.FromSeconds(30);

    /// <summary>The maximum length of a form in bytes. Percent-encoding can triple the length of a value.</summary>
    internal long MaxFormBytes => (3L * MaxValueBytes) + (64 * 1024);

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

        return IPAddress.IsLoopback(listening) ? [Localhost, node] : [AnyHost];
    }

    /// <summary>Accepts up to 64 names or addresses, separated by commas, or <see cref="AnyHost"/>.</summary>
    public static bool AreValidHosts(string text)
    {
        string[] parts = text.Split(',', StringSplitOptions.TrimEntries);
        if (parts is [AnyHost])
        {
            return true;
        }

        return parts.Length <= MaxHosts && parts.All(IsHost);
    }

    private static bool IsHost(string host)
    {
        bool isAddress = IPAddress.TryParse(host.Trim('[', ']'), out _);
        bool isName = host.Length > 0 && host.All(IsHostNameCharacter);
        return isAddress || isName;
    }

    private static bool IsHostNameCharacter(char character) =>
        char.IsAsciiLetterOrDigit(character) || character is '.' or '-' or '_';
}
