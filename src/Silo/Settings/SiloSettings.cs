using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Connections;
using Diststore.Hosting;
using Diststore.Redis;
using Diststore.Settings;
using Diststore.Voters;

namespace Diststore.Silo;

/// <summary>The settings of one node.</summary>
internal sealed record SiloSettings : CommonSettings
{
    private const string DataFolder = "data"; // relative to the working directory

    private NodeSettings _node = new() { Name = "" }; // has the defaults of the protocol

    [Setting("Node:Address", "The address for HTTP, for the silo and for datagrams.",
        Takes = "the IPv4 address of this machine that other nodes can reach", Parser = nameof(ParseAddress))]
    public override IPAddress Address { get; set; } = IPAddress.Loopback;

    [PortSetting("Http:Port", HttpPortText)]
    public override int HttpPort { get; set; } = 8181;

    [PortSetting("Https:Port", HttpsPortText)]
    public override int HttpsPort { get; set; } = 8444;

    [PortSetting("Silo:Port", "The port where other nodes reach this one: TCP for calls, UDP for datagrams.")]
    public int SiloPort { get; set; } = 11111;

    [PortSetting("Silo:GatewayPort", "The port where gateways reach this node.")]
    public int GatewayPort { get; set; } = 30000;

    [Setting("Cluster:Join", "The nodes that keep the membership and the masters' view, the same list everywhere. Without it, the process is a cluster.",
        Takes = "1, 3 or 5 nodes with commas between them, each as host or host:port", Parser = nameof(ParseVoters))]
    public IReadOnlyList<string> Join { get; set; } = [];

    [PortSetting("Cluster:Port", "The port where a node of Cluster:Join answers the others. Entries without a port have this one.")]
    public int VoterPort { get; set; } = 12111;

    // Nodes() sets the full path.
    [Setting("Data:Path", "Holds the data of this node only; created if missing. The disk must honour fsync.",
        Default = "./data/NAME", Takes = "a directory; with --nodes, each node has a subdirectory")]
    public string? DataPath { get; set; }

    [SizeSetting("Data:MaxBytes", "Quota for replicated keys and values. Above it, writes get 507 and deletes still work. "
        + "Redis commands get OOM from 90 % on.", 0, long.MaxValue,
        Takes = "a size in bytes, KiB, MiB or GiB, or 0 for no limit")]
    public long DataMaxBytes { get => _node.DataMaxBytes; set => _node = _node with { DataMaxBytes = value }; }

    [SizeSetting("Data:LocalMaxBytes", "Quota for the local-only keys and values of this node. Above it, new ones get 507.", 0, long.MaxValue,
        Takes = "a size in bytes, KiB, MiB or GiB, or 0 for no local-only entries")]
    public long LocalMaxBytes { get => _node.LocalMaxBytes; set => _node = _node with { LocalMaxBytes = value }; }

    [SizeSetting("Data:CacheBytes", "Cache for data on disk. A master needs more memory than this: docs/performance.md.", 1 << 20)]
    public long DataCacheBytes { get; set; } = 64L << 20;

    [Setting("Multicast:Enabled", "If false, queries and invalidations go to each node by unicast.")]
    public bool MulticastEnabled { get; set; } = true;

    [Setting("Multicast:Group", "The multicast group of the nodes.",
        Takes = "an IPv4 multicast address, 224.0.0.0 to 239.255.255.255", Parser = nameof(ParseGroup))]
    public IPAddress MulticastGroup { get; set; } = new([239, 192, 74, 1]);

    [PortSetting("Multicast:Port", "The UDP port of the group.")]
    public int MulticastPort { get; set; } = 4983;

    [NumberSetting("Multicast:TimeoutMilliseconds", 1, 10_000, "Time to wait for answers to a who-has query before asking the primary.")]
    public int WhoHasMilliseconds
    {
        get => (int)_node.WhoHasTimeout.TotalMilliseconds;
        set => _node = _node with { WhoHasTimeout = TimeSpan.FromMilliseconds(value) };
    }

    [Setting("Masters:Eligible", "If false, this node votes, keeps copies and answers, but does not become a master. For a small third machine.")]
    public bool IsEligible { get => _node.IsEligible; set => _node = _node with { IsEligible = value }; }

    [NumberSetting("Masters:MinInSync", 1, 2, "With 2, writes are refused while only one master is in sync.", Takes = "1 or 2")]
    public int MinInSync { get => _node.MinInSync; set => _node = _node with { MinInSync = value }; }

    [TimeSetting("Masters:TombstoneRetention", "00:00:01", "366.00:00:00",
        "Time to keep tombstones, for watchers of changes and for a master that comes back.")]
    public TimeSpan TombstoneRetention { get => _node.TombstoneRetention; set => _node = _node with { TombstoneRetention = value }; }

    [TimeSetting("Masters:RestartGrace", "00:00:00", "1.00:00:00",
        "Time to reserve a master's place after an orderly stop. Until it is back, new writes are on one disk only.")]
    public TimeSpan RestartGrace { get => _node.RestartGrace; set => _node = _node with { RestartGrace = value }; }

    [TimeSetting("Masters:IdempotencyRetention", "00:00:01", "1.00:00:00",
        "Minimum time during which a repeated write with the same Idempotency-Key is not applied again.")]
    public TimeSpan IdempotencyRetention { get => _node.IdempotencyRetention; set => _node = _node with { IdempotencyRetention = value }; }

    [TimeSetting("Masters:ReplyTimeout", "00:00:00.05", "00:00:04", "Time to wait for a reply of the other master before it counts as lost.")]
    public TimeSpan ReplyTimeout { get => _node.ReplyTimeout; set => _node = _node with { ReplyTimeout = value }; }

    [SizeSetting("Copies:MaxBytes", "Memory for copies.", 1 << 20)]
    public override long CopiesMaxBytes { get => _node.CopiesMaxBytes; set => _node = _node with { CopiesMaxBytes = value }; }

    // The key in use, and at most one other that is accepted too.
    [Setting("Security:ClusterKey", ClusterKeyText, Takes = ClusterKey.Format, Parser = nameof(ParseKeys))]
    [Setting("Security:ClusterKeyFile", "Use it instead of Security:ClusterKey.",
        Takes = $"a file that holds only Security:ClusterKey, {ClusterKey.Format}", Parser = nameof(ParseKeys), FileOf = "Security:ClusterKey")]
    public IReadOnlyList<string> ClusterKeys { get; set; } = [];

    /// <summary>The folder for the state of the voter.</summary>
    public string VoterPath => Path.Combine(DataPath!, "voter");

    /// <summary>The settings of the voter.</summary>
    public VoterOptions Voter => new(new IPEndPoint(Address, VoterPort), Join, VoterPath, ClusterKeys);

    /// <inheritdoc/>
    public override bool HasClusterKey => ClusterKeys.Count > 0;

    /// <summary>A warning if the ports inside the cluster are open, or <see langword="null"/>.</summary>
    public string? OpenPortsWarning => HasClusterKey
        ? null
        : $"there is no Diststore:Security:ClusterKey, so every program that reaches {Address}:{SiloPort} can read and change all data.";

    public NodeSettings ToNodeSettings() => _node with
    {
        Name = NodeName,
        Url = Url,
        Warnings = () => CurrentWarnings,
        Version = ProductVersion.Text,
        RequiresToken = HasTokens,
        Commands = CommandEvaluator.Instance,
        MaxStaleness = MaxStaleness,
        ClusterKeys = [.. ClusterKeys.Select(static key => (ReadOnlyMemory<byte>)Encoding.UTF8.GetBytes(key))],
    };

    public HostedNodeSettings ToHostedSettings() => new()
    {
        Node = ToNodeSettings(),
        ClusterId = ClusterId,
        DataPath = DataPath!,
        DataCacheBytes = DataCacheBytes,
        Endpoint = new IPEndPoint(Address, SiloPort),
        Group = MulticastEnabled ? new IPEndPoint(MulticastGroup, MulticastPort) : null,
    };

    /// <summary>Returns these settings, or those of <paramref name="count"/> nodes with consecutive ports.</summary>
    public IReadOnlyList<SiloSettings> Nodes(int? count) => count is null
        ? [this with { DataPath = Path.GetFullPath(DataPath ?? Path.Combine(DataFolder, NodeName)) }]
        : [.. NodeFolders.Choose(count.Value, Named).Select((name, i) => Named(name) with
        {
            HttpPort = HttpPort + i,
            HttpsPort = HttpsPort + i,
            SiloPort = SiloPort + i,
            GatewayPort = GatewayPort + i,
            RedisPort = RedisPort == 0 ? 0 : RedisPort + i,
            RedisCopiesPort = RedisCopiesPort == 0 ? 0 : RedisCopiesPort + i,
        })];

    private SiloSettings Named(string name) => this with { NodeName = name, DataPath = Path.GetFullPath(Path.Combine(DataPath ?? DataFolder, name)) };

    // The parser of .NET also accepts "1" and "1.2", which are most likely mistakes.
    private static IPAddress? ParseAddress(string value) =>
        value.Count(static c => c == '.') == 3 && IPAddress.TryParse(value, out IPAddress? address)
        && address.AddressFamily == AddressFamily.InterNetwork && !address.Equals(IPAddress.Any) ? address : null;

    private static IPAddress? ParseGroup(string value) => ParseAddress(value) is { } group && group.GetAddressBytes()[0] is >= 224 and <= 239 ? group : null;

    private static string[]? ParseVoters(string value)
    {
        string[] entries = value.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        bool isValid = entries.Length is 0 or 1 or 3 or 5
            && entries.Distinct(StringComparer.OrdinalIgnoreCase).Count() == entries.Length
            && entries.All(static entry => HasPort(entry) || Uri.CheckHostName(entry) is UriHostNameType.Dns or UriHostNameType.IPv4);
        return isValid ? entries : null;

        static bool HasPort(string entry) => entry.LastIndexOf(':') is > 0 and int colon
            && ushort.TryParse(entry[(colon + 1)..], NumberStyles.None, CultureInfo.InvariantCulture, out ushort port) && port > 0;
    }

    private static IReadOnlyList<string>? ParseKeys(string value) => ClusterKey.TryParse(value, out IReadOnlyList<string> keys) ? keys : null;
}
