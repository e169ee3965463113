using System.Diagnostics.Metrics;
using System.Net;
using Diststore.Connections;
using Diststore.Core.Nodes;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using static Diststore.Settings.SettingValues;

namespace Diststore.Settings;

/// <summary>The settings that nodes and gateways share. Each program has a table with its own ones.</summary>
public abstract record CommonSettings
{
    /// <summary>The upper bound of memory settings, in bytes. It catches typing errors.</summary>
    public const long MostMemoryBytes = 1L << 40;

    private const string Section = CommandLine.Section;

    /// <summary>
    /// The name in responses. By default the full host name, because the first part may not be unique.
    /// </summary>
    public string NodeName { get; set; } = Dns.GetHostName();

    /// <summary>The address to listen on.</summary>
    public IPAddress Address { get; set; } = IPAddress.Loopback;

    /// <summary>The port of the HTTP API.</summary>
    public int HttpPort { get; set; }

    /// <summary>Whether the HTTP API is served without TLS.</summary>
    public bool HttpEnabled { get; set; } = true;

    /// <summary>The port of the HTTP API with TLS.</summary>
    public int HttpsPort { get; set; }

    /// <summary>The files of <see cref="Https"/>.</summary>
    public TlsFiles HttpsFiles { get; set; } = TlsFiles.None;

    /// <summary>The certificate of the HTTP API, or <see langword="null"/> if it is not served with TLS.</summary>
    public CertificateFiles? Https { get; private set; }

    /// <summary>The name of the cluster.</summary>
    public string ClusterId { get; set; } = "diststore";

    /// <summary>The largest value that clients may write, in bytes.</summary>
    public int MaxValueBytes { get; set; } = 4 << 20;

    /// <summary>The hosts that requests may name; <see langword="null"/> derives them from address and name.</summary>
    public IReadOnlyList<string>? AllowedHosts { get; set; }

    /// <summary>The limit of open HTTP connections.</summary>
    public int MaxConnections { get; set; } = 10_000;

    /// <summary>The limit of memory for requests and responses in flight, in bytes.</summary>
    public long MaxBytesInFlight { get; set; } = 256L << 20;

    /// <summary>The limit of concurrent change streams.</summary>
    public int MaxStreams { get; set; } = 1000;

    /// <summary>The memory limit for copies, in bytes.</summary>
    public long CopiesMaxBytes { get; set; } = 256L << 20;

    /// <summary>The age at which a copy is dropped.</summary>
    public TimeSpan CopiesTimeToLive { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>The default limit for the staleness of reads.</summary>
    public TimeSpan MaxStaleness { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Bearer tokens that allow everything. Without any and without a file of tokens, the API is open.
    /// </summary>
    public IReadOnlyList<string> Tokens { get; set; } = [];

    /// <summary>Whether a missing cluster key is accepted beyond loopback.</summary>
    public bool AllowInsecure { get; set; }

    /// <summary>Whether the ports inside the cluster require a key.</summary>
    public abstract bool HasClusterKey { get; }

    /// <summary>The file of bearer tokens with names and roles.</summary>
    public TokensFile? TokensFile { get; set; }

    /// <summary>Whether the HTTP API requires a token.</summary>
    public bool HasTokens => Tokens.Count > 0 || TokensFile is not null;

    /// <summary>Whether the audit log has a line for each written key.</summary>
    public bool AuditWrites { get; set; }

    /// <summary>Warnings about secret files with loose permissions, except the file of tokens.</summary>
    public IReadOnlyList<string> Warnings { get; set; } = [];

    /// <summary>Adds a warning that the program prints when it starts.</summary>
    public void AddWarning(string warning) => Warnings = [.. Warnings, warning];

    /// <summary>Returns the rows of these settings for the table of a program.</summary>
    /// <typeparam name="T">The program's settings.</typeparam>
    /// <param name="keyFormat">The valid values of the cluster key.</param>
    /// <param name="takeKey">Parses and stores the cluster key.</param>
    public static IReadOnlyList<Setting<T>> Table<T>(string keyFormat, Func<T, string, bool> takeKey)
        where T : CommonSettings =>
    [
        new("Node:Name", "host name", NameWords, (s, v) => IsName(v) && Do(s.NodeName = v)),
        new("Http:AllowedHosts", "on loopback: localhost and Node:Name; else any", DiststoreHttpOptions.HostsFormat,
            (s, v) => DiststoreHttpOptions.TryParseHosts(v, out IReadOnlyList<string> hosts) && Do(s.AllowedHosts = hosts)),
        new("Http:Enabled", "true", "true or false", (s, v) => TakeBool(v, x => s.HttpEnabled = x)),
        new("Https:CertificateFile", "none", "a PEM file: the certificate, then its intermediate certificates",
            (s, v) => v.Length > 0 && Do(s.HttpsFiles = s.HttpsFiles with { Certificate = v })),
        new("Https:KeyFile", "none", "a PEM file with the key of Https:CertificateFile, without a passphrase",
            (s, v) => v.Length > 0 && Do(s.HttpsFiles = s.HttpsFiles with { Key = v })),
        new("Https:ClientCaFile", "none", "a PEM file with one or more CAs",
            (s, v) => v.Length > 0 && Do(s.HttpsFiles = s.HttpsFiles with { Authorities = v })),
        new("Cluster:Id", "diststore", NameWords, (s, v) => IsName(v) && Do(s.ClusterId = v)),
        new("Copies:TimeToLive", "00:05:00", SpanWords + "from 00:00:00.001 to 366 days",
            (s, v) => TakeSpan(v, TimeSpan.FromMilliseconds(1), TimeSpan.FromDays(366), x => s.CopiesTimeToLive = x), "00:00:00.001", "366.00:00:00"),

        // A timer can run for at most 49 days, and some timers add up several of these bounds.
        new("Copies:MaxStaleness", "00:00:01", SpanWords + "from 00:00:00.05 to 1 day",
            (s, v) => TakeSpan(v, TimeSpan.FromMilliseconds(50), TimeSpan.FromDays(1), x => s.MaxStaleness = x), "00:00:00.05", "1.00:00:00"),
        new("Limits:MaxValueBytes", "4 MiB", BytesWords + "from 1 to 64 MiB",
            (s, v) => TakeBytes(v, 1, DiststoreHttpOptions.MaxValueBytesUpperBound, x => s.MaxValueBytes = (int)x), "1", "64 MiB"),
        new("Limits:MaxConnections", "10000", $"1 to {DiststoreHttpOptions.MaxConnectionsUpperBound}",
            (s, v) => TakeInt(v, 1, DiststoreHttpOptions.MaxConnectionsUpperBound, x => s.MaxConnections = x),
                "1", $"{DiststoreHttpOptions.MaxConnectionsUpperBound}"),
        new("Limits:MaxBytesInFlight", "256 MiB",
            BytesWords + $"from 1 MiB to 1024 GiB, at least {DiststoreHttpOptions.ValuesInFlight} times Limits:MaxValueBytes",
            (s, v) => TakeBytes(v, DiststoreHttpOptions.BytesInFlightLowerBound, DiststoreHttpOptions.BytesInFlightUpperBound, x => s.MaxBytesInFlight = x),
            "1 MiB", "1024 GiB"),
        new("Limits:MaxStreams", "1000", $"1 to {DiststoreHttpOptions.MaxStreamsUpperBound}",
            (s, v) => TakeInt(v, 1, DiststoreHttpOptions.MaxStreamsUpperBound, x => s.MaxStreams = x), "1", $"{DiststoreHttpOptions.MaxStreamsUpperBound}"),
        new("Security:ClusterKey", "none", keyFormat, takeKey),
        new("Security:ClusterKeyFile", "none", $"a file that holds only Security:ClusterKey, {keyFormat}", takeKey) { FileOf = "Security:ClusterKey" },
        new("Security:AllowInsecure", "false", "true or false", (s, v) => TakeBool(v, x => s.AllowInsecure = x)),
        new("Security:Tokens", "none", "one or more bearer tokens without spaces, separated by commas", (s, v) => TakeTokens(v, x => s.Tokens = x)),
        new("Security:TokensFile", "none",
            "a file of bearer tokens, a line each: a name, a role (read, write or admin), the token's SHA-256 and optionally a prefix of keys",
            (s, v) => v.Length > 0 && Do(s.TokensFile = OpenTokens(v))),
        new("Security:AuditWrites", "false", "true or false", (s, v) => TakeBool(v, x => s.AuditWrites = x)),
    ];

    /// <summary>The URL of the HTTP API, without TLS if possible.</summary>
    public string Url => HttpEnabled ? $"http://{new IPEndPoint(Address, HttpPort)}" : $"https://{new IPEndPoint(Address, HttpsPort)}";

    /// <summary>The name and the URL of the HTTP API, separated by a space.</summary>
    public string NameAndUrl => $"{NodeName} {Url}";

    /// <summary>The problems that an operator should act on now, such as an expiring certificate.</summary>
    public IReadOnlyList<string> CurrentWarnings => [.. Https?.Warnings ?? [], .. TokensFile?.Warnings ?? []];

    /// <summary>Copies the settings of the HTTP API to its options.</summary>
    public void ApplyTo(DiststoreHttpOptions http)
    {
        ArgumentNullException.ThrowIfNull(http);
        (http.MaxValueBytes, http.Tokens, http.TokensFile, http.AuditsWrites) = (MaxValueBytes, Tokens, TokensFile, AuditWrites);
        (http.Name, http.MaxConnections, http.MaxBytesInFlight) = (NodeName, MaxConnections, MaxBytesInFlight);

        // A watcher occupies its connection permanently. Half of the connections stay available for other requests.
        http.MaxChangeStreams = Math.Min(MaxStreams, Math.Max(1, MaxConnections / 2));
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
            builder.Services.ReloadCertificates(Https, NodeName);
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
        Https = HttpsFiles.Open();
        if (Https is null && !HttpEnabled)
        {
            throw new ConfigurationException($"{Section}:Https:CertificateFile is missing. It is required with {Section}:Http:Enabled=false.");
        }
    }

    /// <summary>Checks settings that depend on each other, and the name if it is the host name.</summary>
    /// <exception cref="ConfigurationException">A setting is invalid.</exception>
    public void Check()
    {
        if (!IsName(NodeName))
        {
            throw new ConfigurationException(
                $"{Section}:Node:Name takes {NameWords}. The host name '{NodeName}' is not valid, so set {Section}:Node:Name.");
        }

        if (MaxBytesInFlight < (long)DiststoreHttpOptions.ValuesInFlight * MaxValueBytes)
        {
            throw new ConfigurationException(DiststoreHttpOptions.BytesInFlightProblem(MaxBytesInFlight, MaxValueBytes));
        }

        if (!HasClusterKey && !AllowInsecure && !IPAddress.IsLoopback(Address))
        {
            throw new ConfigurationException(
                $"{Section}:Security:ClusterKey is missing. It is required because {Section}:Node:Address={Address} is no loopback address. "
                + $"Set the same secret on every node, and what 'diststored --gateway-key NAME' prints on each gateway, "
                + $"or {Section}:Security:AllowInsecure=true.");
        }
    }

    private static TokensFile OpenTokens(string path)
    {
        try
        {
            return TokensFile.Open(path);
        }
        catch (InvalidDataException exception)
        {
            throw new ConfigurationException($"{Section}:Security:TokensFile names {path}, {exception.Message}.");
        }
    }
}
