using System.Net;
using System.Text;
using Diststore.Hosting;
using Diststore.Settings;
using Diststore.Voters;

namespace Diststore.Silo;

/// <summary>Where a node stores its data.</summary>
internal enum DataDurability
{
    /// <summary>On disk. A write is synced before it is acknowledged.</summary>
    Fsync,

    /// <summary>In memory. The data is lost when the process ends.</summary>
    Memory,
}

/// <summary>The validated settings of one node. <see cref="SettingsTable"/> has their names.</summary>
internal sealed record SiloSettings : CommonSettings
{
    private const string DataFolder = "data"; // relative to the working directory

    public SiloSettings() => (HttpPort, HttpsPort) = (8181, 8444);

    public int SiloPort { get; set; } = 11111;

    public int GatewayPort { get; set; } = 30000;

    /// <summary>The first voters, as host or host:port; empty if this process runs the whole cluster.</summary>
    public IReadOnlyList<string> Join { get; set; } = [];

    /// <summary>The settings of the voter.</summary>
    public VoterOptions Voter => new(new IPEndPoint(Address, VoterPort), Join, VoterPath ?? "", ClusterKeys);

    /// <summary>The port at which this node answers other voters.</summary>
    public int VoterPort { get; set; } = 12111;

    /// <summary>The folder for the state of the voter. <see cref="Nodes"/> sets the full path.</summary>
    public string? VoterPath { get; set; }

    /// <summary>The data directory. <see cref="Nodes"/> sets the full path.</summary>
    public string? DataPath { get; set; }

    public DataDurability Durability { get; set; } = DataDurability.Fsync;

    /// <summary>The quota for replicated keys and values, in bytes; 0 for no limit.</summary>
    public long DataMaxBytes { get; set; }

    /// <summary>The quota for local-only keys and values, in bytes.</summary>
    public long LocalMaxBytes { get; set; } = 64L << 20;

    public long DataCacheBytes { get; set; } = 64L << 20;

    public bool MulticastEnabled { get; set; } = true;

    public IPAddress MulticastGroup { get; set; } = new([239, 192, 74, 1]);

    public int MulticastPort { get; set; } = 4983;

    public TimeSpan WhoHasTimeout { get; set; } = TimeSpan.FromMilliseconds(100);

    public bool IsEligible { get; set; } = true;

    public int MinInSync { get; set; } = 1;

    public TimeSpan TombstoneRetention { get; set; } = TimeSpan.FromHours(1);

    public TimeSpan SyncRetention { get; set; } = TimeSpan.FromHours(6);

    public TimeSpan IdempotencyRetention { get; set; } = TimeSpan.FromMinutes(10);

    public TimeSpan RestartGrace { get; set; }

    public TimeSpan ReplyTimeout { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>The cluster keys: the one in use, and at most one other that is accepted too.</summary>
    public IReadOnlyList<string> ClusterKeys { get; set; } = [];

    /// <inheritdoc/>
    public override bool HasClusterKey => ClusterKeys.Count > 0;

    /// <summary>A warning if the ports inside the cluster are open, or <see langword="null"/>.</summary>
    public string? OpenPortsWarning => HasClusterKey
        ? null
        : $"there is no Diststore:Security:ClusterKey, so every program that reaches {Address}:{SiloPort} can read and change all data.";

    public NodeSettings ToNodeSettings() => new()
    {
        Name = NodeName,
        WhoHasTimeout = WhoHasTimeout,
        IsEligible = IsEligible,
        MinInSync = MinInSync,
        DataMaxBytes = DataMaxBytes,
        LocalMaxBytes = LocalMaxBytes,
        TombstoneRetention = TombstoneRetention,
        SyncRetention = SyncRetention,
        ReplyTimeout = ReplyTimeout,
        IdempotencyRetention = IdempotencyRetention,
        RestartGrace = RestartGrace,
        Url = Url,
        Warnings = () => CurrentWarnings,
        Version = ProductVersion.Text,
        RequiresToken = HasTokens,
        CopiesMaxBytes = CopiesMaxBytes,
        CopiesTimeToLive = CopiesTimeToLive,
        MaxStaleness = MaxStaleness,
        ClusterKeys = [.. ClusterKeys.Select(static key => (ReadOnlyMemory<byte>)Encoding.UTF8.GetBytes(key))],
    };

    public HostedNodeSettings ToHostedSettings() => new()
    {
        Node = ToNodeSettings(),
        ClusterId = ClusterId,
        DataPath = Durability == DataDurability.Memory ? null : DataPath,
        DataCacheBytes = DataCacheBytes,
        Endpoint = new IPEndPoint(Address, SiloPort),
        Group = MulticastEnabled ? new IPEndPoint(MulticastGroup, MulticastPort) : null,
        Texts = new OperatorTexts(
            "Diststore:Node:Name",
            "Diststore:Data:Path",
            "Either this node or the cluster may have the newer data, so first copy this node's directory and run 'diststore backup'. "
            + "If the data of this node does not count, run 'diststore restore --empty' here, and the node joins. If it counts and that of the cluster "
            + $"does not, stop all nodes and gateways, and run 'diststore restore --source {NodeName}' here and "
            + "'diststore restore --empty' on every other machine. Both commands take the node's --config."),
    };

    /// <summary>Returns these settings, or <paramref name="count"/> copies with consecutive names and ports.</summary>
    public IReadOnlyList<SiloSettings> Nodes(int? count) => count is null
        ? [this with
        {
            DataPath = Path.GetFullPath(DataPath ?? Path.Combine(DataFolder, NodeName)),
            VoterPath = Path.GetFullPath(VoterPath ?? Path.Combine(DataPath ?? Path.Combine(DataFolder, NodeName), "voter")),
        }]
        : [.. Enumerable.Range(0, count.Value).Select(i => this with
        {
            NodeName = $"node-{i + 1}",
            HttpPort = HttpPort + i,
            HttpsPort = HttpsPort + i,
            SiloPort = SiloPort + i,
            GatewayPort = GatewayPort + i,
            DataPath = Path.GetFullPath(Path.Combine(DataPath ?? DataFolder, $"node-{i + 1}")),
        })];
}
