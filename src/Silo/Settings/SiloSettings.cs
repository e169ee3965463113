using System.Net;
using System.Text;
using Diststore.Cluster.Context;
using Diststore.Cluster.Paxos;
using Diststore.Core.Model.Commands;
using Diststore.Redis;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Sections;
using Diststore.Server.Settings.Values;
using Diststore.Silo.Configuration;
using Diststore.Silo.Settings.Sections;
using Diststore.Silo.Voters;
using Diststore.Storage;

namespace Diststore.Silo.Settings;

/// <summary>The settings of one node.</summary>
internal sealed record SiloSettings : CommonSettings
{
    /// <summary>The maximum of <c>--nodes</c>.</summary>
    public const int MaxNodes = 32;

    private const string DataFolder = "data"; // relative to the working directory
    private const int FirstRedisPort = 6381; // the default of Redis:Port with --nodes

    public override NodeClusterOptions Cluster { get; } = new();

    public SiloPortOptions Silo { get; init; } = new();

    public DataOptions Data { get; init; } = new();

    public HistoryOptions History { get; } = new();

    public MulticastOptions Multicast { get; } = new();

    public MastersOptions Masters { get; } = new();

    public override Dictionary<string, object> Sections =>
        new(base.Sections, StringComparer.OrdinalIgnoreCase)
        {
            ["Silo"] = Silo,
            ["Data"] = Data,
            ["History"] = History,
            ["Multicast"] = Multicast,
            ["Masters"] = Masters,
        };

    /// <summary>The time without progress after which a command ends this process.</summary>
    public TimeSpan StuckTime => (LargeLimits ?? CommandLimits.Normal).Time + CommandLimits.StuckMargin;

    /// <summary>
    /// A stopping silo waits this long, so that the responses to the calls that it routes still reach the gateways.
    /// Otherwise the outcome of a write would be unknown. A write can wait one reply timeout for the other master.
    /// </summary>
    public TimeSpan GatewayDrainTime => Masters.ReplyTimeout.Value + TimeSpan.FromSeconds(1);

    /// <summary>The full path of the data directory.</summary>
    public string DataPath => Path.GetFullPath(Data.Path ?? Path.Combine(DataFolder, Node.Name));

    /// <summary>
    /// The cluster keys, at most two. This node authenticates itself with the first, and accepts both from others.
    /// </summary>
    public IReadOnlyList<string> ClusterKeys => Security.ClusterKey?.Split(',', StringSplitOptions.TrimEntries) ?? [];

    /// <summary>The identity that this node proves to the others; <see langword="null"/> without a key.</summary>
    public PeerIdentity? Identity => ClusterKey.ParseSetting(Security.ClusterKey, PeerRole.Node, Node.Name);

    private CommandLimits? LargeLimits => CommandLimits.Large(Redis.MaxCommandTime.Value, Redis.MaxCommandBytes.Bytes);

    /// <summary>
    /// True if <c>Http:Port</c> was given as 0. Such a node is alone in its cluster, so it opens no UDP sockets.
    /// </summary>
    public bool TakesFreePorts { get; private set; }

    /// <summary>The ports on which the node listens.</summary>
    public IEnumerable<ListeningPort> Ports => ListeningPort.OfNode(this, Silo, Cluster);

    /// <summary>The multicast group, or <see langword="null"/> without multicast.</summary>
    public IPEndPoint? Group => Multicast.Enabled ? new(IPAddress.Parse(Multicast.Group), Multicast.Port) : null;

    /// <summary>The file with the cluster's configuration. All nodes of this process share it.</summary>
    public ConfigurationFile ConfigurationFile => new(SharedFolder ?? DataPath);

    public override Dictionary<string, string> ComparedLimits =>
        new(base.ComparedLimits) { ["Redis:MaxCommandBytes"] = $"{Redis.MaxCommandBytes}" };

    /// <summary>The folder for the state of the voter.</summary>
    public string VoterPath => Path.Combine(DataPath, "voter");

    /// <summary>The settings of the voter.</summary>
    public VoterOptions Voter =>
        new(new IPEndPoint(Address, Cluster.Port), Cluster.Join, VoterPath, ClusterKeys)
        {
            Timeouts = new VoterTimeouts(Masters.ReplyTimeout.Value),
            ReadOffer = () =>
            {
                SavedConfiguration? saved = ConfigurationFile.Read();
                string file = ConfigurationFile.FilePath;
                return new FoundingOffer(Node.Name, RequiresTokens, Local, saved?.Configuration, saved?.Origin, file);
            },
        };

    /// <summary>A warning if no cluster key protects the ports between the nodes, or <see langword="null"/>.</summary>
    public string? OpenPortsWarning =>
        HasClusterKey
            ? null
            : "there is no Diststore:Security:ClusterKey, "
                + $"so every program that reaches {Address}:{Silo.Port} can read and change all data.";

    // The store opens up to 512 files. The rest is for connections to nodes, voters and gateways.
    protected override int ReservedDescriptors => base.ReservedDescriptors + 768;

    // With --nodes, the folder that has the data directories of all nodes.
    private string? SharedFolder { get; init; }

    /// <summary>
    /// Returns the settings of each node. <paramref name="nodeCount"/> is the value of <c>--nodes</c>, if it is given.
    /// </summary>
    /// <exception cref="ConfigurationException">A setting is unknown or invalid.</exception>
    public static IReadOnlyList<SiloSettings> Read(IConfiguration configuration, int? nodeCount)
    {
        var settings = new SiloSettings();
        if (nodeCount is null)
        {
            if ((configuration["Diststore:Node:Name"] ?? configuration["Diststore:Data:Path"]) is null)
            {
                settings.Node.Name = NodeFolders.ChooseName(DataFolder, hostName: settings.Node.Name);
            }

            settings.Load(configuration);
            settings.CheckPorts(nodeCount: 1);
            if (settings.Http.Port == 0)
            {
                settings.TakesFreePorts = true;
                settings.Multicast.Enabled = false;
            }

            return [settings];
        }

        if (configuration["Diststore:Node:Name"] is not null)
        {
            throw new ConfigurationException(
                "Diststore:Node:Name cannot be combined with --nodes, which names the nodes node-1, node-2 and so on."
            );
        }

        // With --nodes, the Redis ports get default values, but only if the HTTP port has its default too. If the user
        // has chosen an HTTP port, another process on this machine probably occupies all default ports.
        if (configuration["Diststore:Http:Port"] is null)
        {
            settings.Redis.Port = FirstRedisPort;

            // Redis.Port and Redis.LocalCachePort each begin a range with one port for each node. The second range
            // begins behind the first, and at least 10 ports above Redis.Port.
            settings.Redis.LocalCachePort = FirstRedisPort + Math.Max(10, nodeCount.Value);
        }

        // A placeholder, which ForNode replaces. Load validates Node.Name, and the default, the machine's host name,
        // may be invalid.
        settings.Node.Name = NodeFolders.NameOf(1);
        settings.Load(configuration);
        if (settings.Http.Port == 0)
        {
            throw new ConfigurationException("Diststore:Http:Port can be 0 only for a single node. Remove --nodes.");
        }

        // The index affects only the ports. Choose uses only a node's name and store, so any index will do.
        string[] names = NodeFolders.Choose(nodeCount.Value, name => settings.ForNode(name, index: 0));
        if (settings.Cluster.Join.Count > 0 && names.Length > 1)
        {
            throw new ConfigurationException(
                "Diststore:Cluster:Join cannot be combined with --nodes, which runs a whole cluster in one process."
            );
        }

        settings.CheckPorts(names.Length);
        return [.. names.Select(settings.ForNode)];
    }

    public HostServices ToHostServices() =>
        new()
        {
            Commands = new CommandEngine(),
            CommandThread = new CommandThread(TimeProvider.System, onStuck: Environment.FailFast, StuckTime),
            NewQueryThread = static () => new CommandThread(TimeProvider.System),
            IsStandalone = Cluster.Join.Count == 0 && SharedFolder is null, // --nodes runs a whole cluster
        };

    public NodeSettings ToNodeSettings() =>
        new()
        {
            Name = Node.Name,
            Url = Url,
            RedisUrl = RedisUrl?.OriginalString,
            Version = ProductVersion.Text,
            ComparedLimits = ComparedLimits,
            LargeLimits = LargeLimits,
            ClusterKeys = [.. ClusterKeys.Select(static key => (ReadOnlyMemory<byte>)Encoding.UTF8.GetBytes(key))],
            LocalMaxBytes = Data.LocalMaxBytes.Bytes,
            LocalCacheMaxBytes = LocalCache.MaxBytes.Bytes,
            MaxStaleness = LocalCache.MaxStaleness.Value,
            UsesMulticast = Multicast.Enabled,
            WhoHasTimeout = TimeSpan.FromMilliseconds(Multicast.TimeoutMilliseconds),
            IsEligible = Masters.Eligible,
            ReplyTimeout = Masters.ReplyTimeout.Value,
        };

    public RocksStoreOptions ToStoreOptions() =>
        new()
        {
            Path = DataPath,
            ClusterId = Cluster.Id,
            TimeProvider = TimeProvider.System,
            NodeName = Node.Name,
            CacheBytes = Data.CacheBytes.Bytes,
        };

    protected override IEnumerable<string> Validate()
    {
        if (ParseIPv4(Node.Address) is not { } address || address.Equals(IPAddress.Any))
        {
            yield return "Node:Address takes the IPv4 address of this machine that other nodes can reach, without leading zeros";
        }

        if (!IsMulticastAddress(Multicast.Group))
        {
            yield return "Multicast:Group takes an IPv4 multicast address, 224.0.0.0 to 239.255.255.255";
        }

        if (Data.Path is { } path && (path.Length == 0 || path.Contains('\0')))
        {
            yield return "Data:Path takes a directory";
        }

        if (Http.Port == 0 && Cluster.Join.Count > 0)
        {
            yield return "Http:Port can be 0 only for a single node. Remove Cluster:Join, or choose a port";
        }

        if (Https.Port == 0)
        {
            yield return "Https:Port can be 0 on a gateway only. For free ports on a node, set only Http:Port=0";
        }

        if (LocalCache.MaxBytes.Bytes == 0)
        {
            yield return "LocalCache:MaxBytes can be 0 on a gateway only";
        }

        if (Cluster.Join.Count == 0 && !Masters.Eligible)
        {
            yield return "Masters:Eligible=false needs Cluster:Join. Otherwise no node could become a master";
        }

        if (HasClusterKey && Identity is null)
        {
            yield return "Security:ClusterKey, or the file of Diststore:Security:ClusterKeyFile, takes "
                + ClusterKey.Format;
        }

        foreach (string problem in base.Validate())
        {
            yield return problem;
        }
    }

    private static bool IsMulticastAddress(string text)
    {
        byte? firstByte = ParseIPv4(text)?.GetAddressBytes()[0];
        return firstByte is >= 224 and <= 239;
    }

    private static IPAddress? ParseIPv4(string text) => text.Contains(':') ? null : HostAndPort.ParseAddress(text);

    // Returns the settings of one of several nodes. Their ports are consecutive.
    private SiloSettings ForNode(string name, int index) =>
        this with
        {
            Node = Node with { Name = name },
            SharedFolder = Path.GetFullPath(Data.Path ?? DataFolder),
            Data = Data with { Path = Path.Combine(Data.Path ?? DataFolder, name) },
            Http = Http with
            {
                Port = Http.Port + index,
                HealthPort = Http.HealthPort == 0 ? 0 : Http.HealthPort + index,
            },
            Https = Https with { Port = Https.Port + index },
            Silo = Silo with { Port = Silo.Port + index, GatewayPort = Silo.GatewayPort + index },
            Redis = Redis with
            {
                Port = Redis.Port == 0 ? 0 : Redis.Port + index,
                LocalCachePort = Redis.LocalCachePort == 0 ? 0 : Redis.LocalCachePort + index,
            },
        };

    // With several nodes, each port setting is the first of nodeCount consecutive ports. Throws if such a range goes
    // beyond the highest port, or overlaps the range of another setting.
    private void CheckPorts(int nodeCount)
    {
        (string, int)[] ports = [.. Ports.Select(static port => (port.Setting, port.Number))];
        foreach ((string name, int port) in ports)
        {
            if (port + nodeCount - 1 > IPEndPoint.MaxPort)
            {
                throw new ConfigurationException(
                    $"Diststore:{name} is too high for {nodeCount} nodes: each node adds 1."
                );
            }

            foreach ((string otherName, int otherPort) in ports)
            {
                bool overlaps = otherName != name && Math.Abs(otherPort - port) < nodeCount;
                if (overlaps)
                {
                    string distance = nodeCount > 1 ? $" by at least {nodeCount}, the number of nodes" : "";
                    throw new ConfigurationException(
                        $"Diststore:{name} and Diststore:{otherName} must differ{distance}."
                    );
                }
            }
        }
    }
}
