using System.Diagnostics.Metrics;
using System.Net;
using System.Text;
using System.Text.Unicode;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Access;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Connections.Tls;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Server.Settings.Sections;
using Diststore.Server.Settings.Values;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Hosting;

/// <summary>The sections of settings that nodes and gateways share, and the files that they name.</summary>
public abstract record CommonSettings
{
    /// <summary>The maximum size of the file with the cluster key, in bytes.</summary>
    internal const int MaxKeyFileBytes = 64 * 1024;

#pragma warning disable CS1591 // The type of a section describes it.
    public NodeOptions Node { get; init; } = new();

    public HttpOptions Http { get; init; } = new();

    public HttpsOptions Https { get; init; } = new();

    public RedisOptions Redis { get; init; } = new();

    public abstract ClusterOptions Cluster { get; }

    public LocalCacheOptions LocalCache { get; } = new();

    public LimitsOptions Limits { get; } = new();

    public SecurityOptions Security { get; } = new();
#pragma warning restore CS1591

    /// <summary>The options of each section, by its name.</summary>
    public virtual Dictionary<string, object> Sections =>
        new(StringComparer.OrdinalIgnoreCase)
        {
            ["Node"] = Node,
            ["Http"] = Http,
            ["Https"] = Https,
            ["Redis"] = Redis,
            ["Cluster"] = Cluster,
            ["LocalCache"] = LocalCache,
            ["Limits"] = Limits,
            ["Security"] = Security,
        };

    /// <summary>The certificate of the HTTP API, or <see langword="null"/> if it is not served with TLS.</summary>
    public CertificateFiles? Certificate { get; private set; }

    /// <summary>The tokens and the cluster-wide settings that this process has in its own settings.</summary>
    public ConfigurationChange Local { get; private set; } = new();

    /// <summary>The cluster's configuration, as far as this process has read it.</summary>
    /// <remarks>The default is created late, because the command line never needs it, and must start quickly.</remarks>
    public ConfigurationCopy Configuration
    {
        get => field ??= new(requiresTokens: false);
        private set;
    }

    /// <summary>Warnings for the start, such as about secret files with loose permissions.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>The addresses of the host names that this process uses.</summary>
    public NameCache Names { get; } = new();

    /// <summary>The clients' share of the file descriptors; null until the settings are loaded.</summary>
    internal FileDescriptors? Descriptors { get; private set; }

    /// <summary>The file descriptors that clients must leave, mostly for the libraries of .NET.</summary>
    protected virtual int ReservedDescriptors => 512;

    /// <summary>The address of <c>Node:Address</c>.</summary>
    public IPAddress Address => IPAddress.Parse(Node.Address);

    /// <summary>True if the ports inside the cluster require a key.</summary>
    public bool HasClusterKey => Security.ClusterKey is not null;

    /// <summary>True if clients need an access token.</summary>
    public bool RequiresTokens =>
        Security.RequireTokens || Security.Tokens is not null || Security.TokensFile is not null;

    /// <summary>True if the ports for clients offer TLS.</summary>
    public bool HasCertificate => Https.CertificateFile is not null;

    /// <summary>
    /// The limits that must be the same in all processes. They are not cluster-wide settings, because buffers and
    /// watchdogs are built from them.
    /// </summary>
    public virtual Dictionary<string, string> ComparedLimits =>
        new()
        {
            ["Limits:MaxValueBytes"] = $"{Limits.MaxValueBytes}",
            ["Redis:MaxCommandTime"] = $"{Redis.MaxCommandTime}",
        };

    /// <summary>The address of the HTTP ports. Without access tokens it is on loopback, by default.</summary>
    public IPAddress HttpAddress =>
        RequiresTokens || Security.AllowInsecure || IPAddress.IsLoopback(Address) ? Address : IPAddress.Loopback;

    /// <summary>The URL of the HTTP API, with TLS if there is a certificate.</summary>
    public string Url =>
        HasCertificate
            ? $"https://{new IPEndPoint(HttpAddress, Https.Port)}"
            : $"http://{new IPEndPoint(ClientAddress, Http.Port)}";

    /// <summary>The addresses of <c>Http:Port</c>; none if all clients need TLS.</summary>
    public IReadOnlyList<IPAddress> PlainHttpAddresses => [.. WithLoopback(HttpAddress).Where(AllowsPlainClients)];

    /// <summary>The addresses of <c>Http:HealthPort</c>; none if it is not set.</summary>
    public IReadOnlyList<IPAddress> HealthAddresses => Http.HealthPort == 0 ? [] : WithLoopback(HttpAddress);

    /// <summary>
    /// The address of the Redis ports. If no access tokens are set, the ports listen only on a loopback address,
    /// because attackers scan the internet for open Redis ports.
    /// </summary>
    public IPAddress RedisAddress =>
        RequiresTokens || IPAddress.IsLoopback(Address) ? ClientAddress : IPAddress.Loopback;

    /// <summary>
    /// The address of <c>Redis:Port</c> for clients of Sentinel; <see langword="null"/> if no address is valid for the
    /// clients of other nodes.
    /// </summary>
    public Uri? RedisUrl
    {
        get
        {
            bool isUnknown = Redis.AnnouncedAddress is null && (IsWildcard(Address) || !RedisAddress.Equals(Address));
            if (Redis.Port == 0 || isUnknown)
            {
                return null;
            }

            HostAndPort? announced = Redis.AnnouncedAddress is { } given
                ? HostAndPort.TryParse(given, Redis.Port)
                : new HostAndPort(Node.Address, Redis.Port);
            return new Uri($"redis://{announced}");
        }
    }

    /// <summary>The ports of the Redis protocol that are set, with the names of their settings.</summary>
    public IEnumerable<(string Name, int Port)> RedisPorts
    {
        get
        {
            (string Name, int Port)[] settings =
            [
                ("Redis:Port", Redis.Port),
                ("Redis:LocalCachePort", Redis.LocalCachePort),
            ];
            return settings.Where(static setting => setting.Port != 0);
        }
    }

    /// <summary>The Redis ports as a text for the banner that a program prints when it starts.</summary>
    public string RedisPortsText
    {
        get
        {
            string port = Redis.Port == 0 ? "" : $"  Redis {RedisAddress}:{Redis.Port}";
            string localCachePort =
                Redis.LocalCachePort == 0 ? "" : $"  Redis local cache {RedisAddress}:{Redis.LocalCachePort}";
            return port + localCachePort;
        }
    }

    /// <summary>The name and the URL of the HTTP API, separated by a space.</summary>
    public string NameAndUrl => $"{Node.Name} {Url}";

    /// <summary>The problems that an operator should act on now, such as an expiring certificate.</summary>
    public IReadOnlyList<string> CurrentWarnings
    {
        get
        {
            IReadOnlyList<string> ofCertificate = Certificate?.Warnings ?? [];
            IEnumerable<string> ofLocal = LocalConfiguration.Compare(Local, Configuration);
            return [.. ofCertificate, .. ofLocal, .. Names.Warnings, .. Descriptors?.Warnings ?? []];
        }
    }

    /// <summary>True if the ports for clients also listen on 127.0.0.1.</summary>
    public bool ListensOnLoopback =>
        Node.ListenOnLoopback || (Security.PlainClients == PlainClients.Loopback && !IPAddress.IsLoopback(Address));

    /// <summary><see cref="HttpAddress"/>, unless clients would need TLS there and there is no certificate.</summary>
    protected IPAddress ClientAddress =>
        HasCertificate || AllowsPlainClients(HttpAddress) ? HttpAddress : IPAddress.Loopback;

    /// <summary>Returns the addresses of a port for clients: the given one, and 127.0.0.1 if that is set.</summary>
    public IReadOnlyList<IPAddress> WithLoopback(IPAddress address)
    {
        bool includesLoopback = IsWildcard(address) || address.Equals(IPAddress.Loopback);
        return ListensOnLoopback && !includesLoopback ? [address, IPAddress.Loopback] : [address];
    }

    /// <summary>Returns whether clients may connect to an address of this process without TLS.</summary>
    public bool AllowsPlainClients(IPAddress listening) =>
        Security.PlainClients switch
        {
            PlainClients.Anywhere => true,
            PlainClients.Loopback => IPAddress.IsLoopback(listening),
            _ => false,
        };

    /// <summary>Returns the options for <see cref="DiststoreServer.AddDiststoreServer"/>.</summary>
    public ServerOptions ToServerOptions() =>
        new()
        {
            Name = Node.Name,
            Configuration = Configuration,
            Limits = Limits,
            Redis = Redis,
            Descriptors = Descriptors,
            AuditsWrites = Security.AuditWrites,
        };

    /// <summary>Logs each change, and each own setting that is overruled. Call it before the first read.</summary>
    public void LogConfiguration(ILogger logger) =>
        LocalConfiguration.LogChanges(Local, Configuration, Node.Name, logger);

    /// <summary>Adds the guard of connections inside the cluster to a host.</summary>
    public void AddConnectionGuard(IServiceCollection services) =>
        services.AddSingleton(provider => new ConnectionGuard(
            Cluster.Id,
            ProductVersion.Release,
            TimeProvider.System,
            provider.GetRequiredService<ILogger<ConnectionGuard>>(),
            provider.GetRequiredService<IMeterFactory>().CreateFor(Node.Name, ConnectionGuard.MeterName),
            provider.GetService<EventRecorder>()
        ));

    /// <summary>Returns <c>Security:ClusterKey</c>, or the key in <c>Security:ClusterKeyFile</c>, or null.</summary>
    /// <exception cref="ConfigurationException">Both are set, or the file is invalid.</exception>
    public string? ReadClusterKey()
    {
        const string Setting = "Diststore:Security:ClusterKeyFile";
        if (Security.ClusterKeyFile is not { } path)
        {
            return Security.ClusterKey;
        }

        ConfigurationException.ThrowIf(
            HasClusterKey,
            $"Diststore:Security:ClusterKey and {Setting} are both set. Remove one."
        );

        // Such a file is refused and not decoded, because a running cluster may have made another key from its bytes.
        byte[] key = ConfigFile.ReadSecret(Setting, path, MaxKeyFileBytes, Warnings);
        ConfigurationException.ThrowIf(
            !Utf8.IsValid(key) || key.Contains((byte)0) || key.AsSpan().StartsWith(Encoding.UTF8.Preamble),
            $"{Setting} names {path}, which begins with a byte order mark, or is not UTF-8 text. Save it as UTF-8 "
                + "without that mark. If your other nodes run with this very file, see docs/reference/security.md."
        );
        return Encoding.UTF8.GetString(key).Trim();
    }

    /// <summary>Returns whether an address stands for all addresses of this machine.</summary>
    protected static bool IsWildcard(IPAddress address) =>
        address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any);

    /// <summary>Sets the defaults of a gateway, whose ports differ so that it can share a machine with a node.</summary>
    protected void UseGatewayPorts()
    {
        Http.Port = 8080;
        Https.Port = 8443;
    }

    /// <summary>Binds and validates the settings, and reads the files that they name.</summary>
    /// <exception cref="ConfigurationException">A setting is unknown or invalid.</exception>
    protected void Load(IConfiguration configuration)
    {
        SettingsBinder.Bind(configuration, Sections);
        Security.ClusterKey = ReadClusterKey();
        if (Validate().FirstOrDefault() is { } problem)
        {
            throw new ConfigurationException($"Diststore:{problem}.");
        }

        OpenCertificate();
        Local = LocalConfiguration.Read(configuration, Security, Warnings);
        Configuration = new ConfigurationCopy(RequiresTokens);
        Descriptors = new FileDescriptors(
            FileDescriptors.ProcessLimit,
            ReservedDescriptors,
            Limits.MaxConnections,
            TimeProvider.System
        );
        if (!HttpAddress.Equals(Address))
        {
            Warnings.Add(
                $"the ports for clients listen on {HttpAddress} only, and not on {Address}, "
                    + "because they need no access token. For clients on other machines, require tokens. "
                    + "Diststore:Security:AllowInsecure=true opens HTTP without them."
            );
        }
        else if (RedisPorts.Any() && !RedisAddress.Equals(ClientAddress))
        {
            Warnings.Add(
                $"the Redis protocol listens on {RedisAddress} only, and not on {Address}, "
                    + "because it needs no access token. "
                    + "For clients on other machines, require tokens."
            );
        }
    }

    /// <summary>
    /// Returns the problems that the validation attributes of single settings cannot find. Each problem begins with the
    /// name of the setting.
    /// </summary>
    protected virtual IEnumerable<string> Validate()
    {
        IPAddress? address = HostAndPort.ParseAddress(Node.Address);
        if (address is null)
        {
            yield return "Node:Address takes an IP address, without leading zeros";
        }
        else if (!HasClusterKey && !Security.AllowInsecure && !IPAddress.IsLoopback(address))
        {
            yield return "Security:ClusterKey is missing. "
                + $"It is required because Diststore:Node:Address={address} is no loopback address. "
                + "Set the same secret on every node, and what 'diststored --gateway-key NAME' prints on each gateway, "
                + "or Diststore:Security:AllowInsecure=true";
        }

        if (Security.PlainClients == PlainClients.Loopback && address is not null && IsWildcard(address))
        {
            yield return $"Security:PlainClients cannot be Loopback, because Node:Address={address} listens on all "
                + "addresses at once. Set one address of this machine";
        }

        if (Http.AllowedHosts is { } hosts && !HttpOptions.AreValidHosts(hosts))
        {
            yield return "Http:AllowedHosts takes hosts without a port, separated by commas, or * for any";
        }

        bool needsCertificate =
            Security.PlainClients == PlainClients.Nowhere
            || Https.KeyFile is not null
            || Https.ClientCaFile is not null;
        if (needsCertificate && !HasCertificate)
        {
            yield return "Https:CertificateFile is missing. "
                + "Security:PlainClients=Nowhere and the other files of Https need it";
        }

        if (HasCertificate && Https.KeyFile is null)
        {
            yield return "Https:KeyFile is missing";
        }

        if (Redis.Port != 0 && Redis.Port == Redis.LocalCachePort)
        {
            yield return "Redis:Port and Redis:LocalCachePort must differ";
        }

        if (Redis.AnnouncedAddress is { } announced && HostAndPort.TryParse(announced) is null)
        {
            yield return "Redis:AnnouncedAddress takes a host, or host:port";
        }

        if (LocalCache.MaxBytes.Bytes > 0 && LocalCache.MaxBytes.Bytes < ByteSize.FromMiB(1).Bytes)
        {
            yield return "LocalCache:MaxBytes takes at least 1 MiB";
        }

        if (Limits.MaxClientMemory.Bytes < 4 * Limits.MaxValueBytes.Bytes)
        {
            yield return "Limits:MaxClientMemory takes at least 4 times Limits:MaxValueBytes";
        }

        if (Security.Tokens is { } tokens && !tokens.TrueForAll(IsValidAccessToken))
        {
            yield return "Security:Tokens takes bearer tokens without spaces, separated by commas";
        }
    }

    // An access token consists of printable ASCII characters, without spaces.
    private static bool IsValidAccessToken(string text) => text.Length > 0 && !text.ContainsAnyExceptInRange('!', '~');

    private void OpenCertificate()
    {
        try
        {
            if (Https is { CertificateFile: { } certificate, KeyFile: { } key })
            {
                SettingFile? authorities = Https.ClientCaFile is { } path
                    ? new SettingFile("Https:ClientCaFile", path)
                    : null;
                Certificate = new CertificateFiles(
                    new SettingFile("Https:CertificateFile", certificate),
                    new SettingFile("Https:KeyFile", key),
                    authorities,
                    TimeProvider.System
                );
            }
        }
        catch (InvalidDataException exception)
        {
            throw new ConfigurationException($"Diststore:{exception.Message}.");
        }
    }
}
