using System.Diagnostics.Metrics;
using System.Net;
using Diststore.Connections;
using Diststore.Core;
using Diststore.Core.Nodes;
using Diststore.Redis;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Diststore.Settings;

#pragma warning disable CS1591 // The declaration of a setting describes it.

/// <summary>The settings that nodes and gateways share. The derived class of each program declares the abstract ones, and its own.</summary>
public abstract record CommonSettings
{
    /// <summary>The purpose of <see cref="HttpPort"/>.</summary>
    protected const string HttpPortText = "The port of the HTTP API without TLS.";

    /// <summary>The purpose of <see cref="HttpsPort"/>.</summary>
    protected const string HttpsPortText = "The port of the HTTP API with TLS. Used with Https:CertificateFile.";

    /// <summary>The purpose of the cluster key.</summary>
    protected const string ClusterKeyText =
        "The secret that nodes and gateways need to connect to each other. Required unless Node:Address is on loopback.";

    private const string Section = CommandLine.Section;
    private const string RedisPortFormat = "a port from 1 to 65535, or 0 for none";

    // The default is the full host name, because its first part may not be unique.
    [Setting("Node:Name", "Unique in the cluster, and the same after every restart. Responses carry it.",
        Default = "host name", Takes = NodeNames.Format, Parser = nameof(ParseName))]
    public string NodeName { get; set; } = Dns.GetHostName();

    public abstract IPAddress Address { get; set; }

    public abstract int HttpPort { get; set; }

    public abstract int HttpsPort { get; set; }

    public abstract long CopiesMaxBytes { get; set; }

    [Setting("Http:Enabled", "If false, the HTTP API is served with TLS only.")]
    public bool HttpEnabled { get; set; } = true;

    [Setting("Http:AllowedHosts", "Hosts that requests may name besides Node:Address; others get 421. Behind a proxy, add the public host.",
        Default = "on loopback: localhost and Node:Name; else any", Takes = DiststoreHttpOptions.HostsFormat, Parser = nameof(ParseHosts))]
    public IReadOnlyList<string>? AllowedHosts { get; set; }

    [Setting("Https:CertificateFile", "Serves the HTTP API with TLS. Reloaded when it changes, like the next two.",
        Takes = "a PEM file: the certificate, then its intermediate certificates")]
    public string? CertificateFile { get; set; }

    [Setting("Https:KeyFile", "Readable for the user of this process only. It can be the same file.",
        Takes = "a PEM file with the key of Https:CertificateFile, without a passphrase")]
    public string? KeyFile { get; set; }

    [Setting("Https:ClientCaFile", "If set, HTTPS clients need a certificate of one of these CAs.", Takes = "a PEM file with one or more CAs")]
    public string? ClientCaFile { get; set; }

    [NumberSetting("Redis:Port", 0, IPEndPoint.MaxPort,
        "The port of the Redis protocol, usually 6379. Reads return the newest value. Without tokens it listens on loopback only.", Takes = RedisPortFormat)]
    public int RedisPort { get; set; }

    [NumberSetting("Redis:CopiesPort", 0, IPEndPoint.MaxPort,
        "The same, usually 6380, but reads return what this machine has, at most Copies:MaxStaleness old.", Takes = RedisPortFormat)]
    public int RedisCopiesPort { get; set; }

    [Setting("Redis:AllowFlush", "If true, admins may send FLUSHALL, and FLUSHDB in database 0. Both also delete the keys of HTTP clients.")]
    public bool AllowsFlush { get; set; }

    [Setting("Cluster:Id", "The name of the cluster. All its nodes and gateways need the same one.", Takes = NodeNames.Format, Parser = nameof(ParseName))]
    public string ClusterId { get; set; } = "diststore";

    // A timer can run for at most 49 days, and some timers add up several of these bounds.
    [TimeSetting("Copies:MaxStaleness", "00:00:00.05", "1.00:00:00",
        "Reads return nothing older unless the request allows it. Use the same value on all nodes.")]
    public TimeSpan MaxStaleness { get; set; } = TimeSpan.FromSeconds(1);

    [SizeSetting("Limits:MaxValueBytes", "The largest value. Use the same limit on all nodes and gateways.", 1, DiststoreHttpOptions.MaxValueBytesUpperBound)]
    public int MaxValueBytes { get; set; } = 4 << 20;

    [NumberSetting("Limits:MaxConnections", 1, DiststoreHttpOptions.MaxConnectionsUpperBound,
        "Above it, the connection that has been idle longest is closed. If none is idle, the new one is closed.")]
    public int MaxConnections { get; set; } = 10_000;

    [SizeSetting("Limits:MaxBytesInFlight",
        "Memory for request bodies and for responses to slow clients, at least 4 times Limits:MaxValueBytes. Above it, requests get 503.",
        DiststoreHttpOptions.BytesInFlightLowerBound, DiststoreHttpOptions.BytesInFlightUpperBound)]
    public long MaxBytesInFlight { get; set; } = 256L << 20;

    [NumberSetting("Limits:MaxStreams", 1, DiststoreHttpOptions.MaxStreamsUpperBound,
        "Concurrent watchers of changes, at most half of Limits:MaxConnections. Above it, new ones get 503.")]
    public int MaxStreams { get; set; } = 1000;

    [Setting("Security:AllowInsecure", "If true, no cluster key is required.")]
    public bool AllowInsecure { get; set; }

    [Setting("Security:Tokens", "Bearer tokens that allow everything. Without any token, the API is open. Put them into a file, see next.",
        Takes = "one or more bearer tokens without spaces, separated by commas", Parser = nameof(ParseTokens))]
    public IReadOnlyList<string> Tokens { get; set; } = [];

    [Setting("Security:TokensFile", "Bearer tokens with roles. Reloaded when it changes.",
        Takes = "a file with a line for each token: 'NAME read|write|admin SHA256-OF-THE-TOKEN [KEY-PREFIX]'", Parser = nameof(OpenTokens))]
    public TokensFile? TokensFile { get; set; }

    [Setting("Security:AuditWrites", "If true, the log has a line for each written key. Administrative and refused requests always have one.")]
    public bool AuditWrites { get; set; }

    /// <summary>The certificate of the HTTP API, or <see langword="null"/> if it is not served with TLS.</summary>
    public CertificateFiles? Https { get; private set; }

    /// <summary>Whether the ports inside the cluster require a key.</summary>
    public abstract bool HasClusterKey { get; }

    /// <summary>Whether the HTTP API requires a token.</summary>
    public bool HasTokens => Tokens.Count > 0 || TokensFile is not null;

    /// <summary>Warnings for the start, such as about secret files with loose permissions.</summary>
    public IReadOnlyList<string> Warnings { get; set; } = [];

    /// <summary>Adds a warning that the program prints when it starts.</summary>
    public void AddWarning(string warning) => Warnings = [.. Warnings, warning];

    /// <summary>The URL of the HTTP API, without TLS if possible.</summary>
    public string Url => HttpEnabled ? $"http://{new IPEndPoint(Address, HttpPort)}" : $"https://{new IPEndPoint(Address, HttpsPort)}";

    /// <summary>The address of the Redis protocol. Programs on the internet look for open ports of Redis, so others need a token.</summary>
    public IPAddress RedisAddress => HasTokens || IPAddress.IsLoopback(Address) ? Address : IPAddress.Loopback;

    /// <summary>The ports of the Redis protocol that are set, with the names of their settings.</summary>
    public IEnumerable<(string Name, int Port)> RedisPorts =>
        new[] { ("Redis:Port", RedisPort), ("Redis:CopiesPort", RedisCopiesPort) }.Where(static one => one.Item2 != 0);

    /// <summary>The same for the lines that a program prints when it starts.</summary>
    public string RedisPortsText =>
        (RedisPort == 0 ? "" : $"  Redis {RedisAddress}:{RedisPort}") + (RedisCopiesPort == 0 ? "" : $"  Redis copies {RedisAddress}:{RedisCopiesPort}");

    /// <summary>The name and the URL of the HTTP API, separated by a space.</summary>
    public string NameAndUrl => $"{NodeName} {Url}";

    /// <summary>The problems that an operator should act on now, such as an expiring certificate.</summary>
    public IReadOnlyList<string> CurrentWarnings => [.. Https?.Warnings ?? [], .. TokensFile is { IsOutdated: true } ? TokensFile.Warnings : []];

    /// <summary>Copies the settings of the HTTP API to its options.</summary>
    public void ApplyTo(DiststoreHttpOptions http)
    {
        ArgumentNullException.ThrowIfNull(http);
        (http.MaxValueBytes, http.Tokens, http.TokensFile, http.AuditsWrites) = (MaxValueBytes, Tokens, TokensFile, AuditWrites);
        (http.Name, http.MaxConnections, http.MaxBytesInFlight) = (NodeName, MaxConnections, MaxBytesInFlight);
        http.MaxChangeStreams = MaxStreams;
        http.AllowedHosts = DiststoreHttpOptions.HostsOf(Address, NodeName, AllowedHosts);
    }

    /// <summary>Serves the HTTP API from a host, with and without TLS as set.</summary>
    public void Listen(WebApplicationBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);
        if (HttpEnabled)
        {
            builder.ListenOn(Address, HttpPort);
        }

        if (Https is not null)
        {
            builder.ListenOn(Address, HttpsPort, Https);
        }
    }

    /// <summary>Serves the Redis protocol from a host that has the HTTP API, on the ports that are set.</summary>
    public void ListenForRedis(WebApplicationBuilder builder, Func<IServiceProvider, IDiststore> store)
    {
        foreach ((_, int port) in RedisPorts)
        {
            builder.ListenForRedis(new RedisPort(new IPEndPoint(RedisAddress, port), port == RedisCopiesPort, Https, !HttpEnabled), store, AllowsFlush);
        }
    }

    /// <summary>Adds the guard of connections inside the cluster to a host.</summary>
    public void AddConnectionGuard(IServiceCollection services) => services.AddSingleton(provider => new ConnectionGuard(
        ClusterId,
        TimeProvider.System,
        provider.GetRequiredService<ILogger<ConnectionGuard>>(),
        provider.GetRequiredService<IMeterFactory>().CreateFor(NodeName, ConnectionGuard.MeterName)));

    /// <summary>Opens the certificate for HTTPS.</summary>
    /// <exception cref="ConfigurationException">A file is missing or invalid.</exception>
    internal void OpenCertificate()
    {
        if ((CertificateFile ?? KeyFile ?? ClientCaFile) is null)
        {
            Https = HttpEnabled
                ? null
                : throw new ConfigurationException($"{Section}:Https:CertificateFile is missing. It is required with {Section}:Http:Enabled=false.");
            return;
        }

        try
        {
            SettingFile? authorities = ClientCaFile is null ? null : new("Https:ClientCaFile", ClientCaFile);
            Https = CertificateFiles.Open(Required("Https:CertificateFile", CertificateFile), Required("Https:KeyFile", KeyFile), authorities);
        }
        catch (InvalidDataException exception)
        {
            throw new ConfigurationException($"{Section}:{exception.Message}.");
        }

        static SettingFile Required(string name, string? path) => new(name, path ?? throw new ConfigurationException($"{Section}:{name} is missing."));
    }

    /// <summary>Checks settings that depend on each other, and the name if it is the host name.</summary>
    /// <exception cref="ConfigurationException">A setting is invalid.</exception>
    public void Check()
    {
        if (!NodeNames.IsValid(NodeName))
        {
            throw new ConfigurationException(
                $"{Section}:Node:Name takes {NodeNames.Format}. The host name '{NodeName}' is not valid, so set {Section}:Node:Name.");
        }

        if (MaxBytesInFlight < (long)DiststoreHttpOptions.ValuesInFlight * MaxValueBytes)
        {
            throw new ConfigurationException(DiststoreHttpOptions.BytesInFlightProblem(MaxBytesInFlight, MaxValueBytes));
        }

        if (RedisPort != 0 && RedisPort == RedisCopiesPort)
        {
            throw new ConfigurationException($"{Section}:Redis:Port and Redis:CopiesPort must differ.");
        }

        if (!HasClusterKey && !AllowInsecure && !IPAddress.IsLoopback(Address))
        {
            throw new ConfigurationException(
                $"{Section}:Security:ClusterKey is missing. It is required because {Section}:Node:Address={Address} is no loopback address. "
                + $"Set the same secret on every node, and what 'diststored --gateway-key NAME' prints on each gateway, "
                + $"or {Section}:Security:AllowInsecure=true.");
        }

        if (RedisPorts.Any() && !RedisAddress.Equals(Address))
        {
            AddWarning(
                $"the Redis protocol listens on {RedisAddress} only, and not on {Address}, because it needs no token. "
                + $"For clients on other machines, set {Section}:Security:TokensFile.");
        }
    }

    private static string? ParseName(string value) => NodeNames.IsValid(value) ? value : null;

    private static IReadOnlyList<string>? ParseHosts(string value) => DiststoreHttpOptions.TryParseHosts(value, out IReadOnlyList<string> hosts) ? hosts : null;

    // An empty list is invalid, because it would leave the API open.
    private static string[]? ParseTokens(string value)
    {
        string[] tokens = value.Split(',', StringSplitOptions.TrimEntries);
        return tokens.All(static token => token.Length > 0 && token.All(static c => c is > ' ' and < (char)127)) ? tokens : null;
    }

    private static TokensFile? OpenTokens(string path)
    {
        try
        {
            return path.Length > 0 ? TokensFile.Open(path) : null;
        }
        catch (InvalidDataException exception)
        {
            throw new ConfigurationException($"{Section}:{exception.Message}.");
        }
    }
}
