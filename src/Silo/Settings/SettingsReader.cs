using System.Globalization;
using System.Net;
using Diststore.Settings;

namespace Diststore.Silo;

/// <summary>The parsed arguments and settings of the process.</summary>
/// <param name="Nodes">The settings of each node.</param>
/// <param name="Configuration">The configuration for logging.</param>
/// <param name="Offline">The operation to run instead of the nodes, or <see langword="null"/>.</param>
/// <param name="Warning">A warning about exposed secrets, or <see langword="null"/>.</param>
internal sealed record StartupOptions(IReadOnlyList<SiloSettings> Nodes, IConfiguration Configuration, OfflineRequest? Offline, string? Warning);

/// <summary>Operations on backups, the data of a stopped node and the voters.</summary>
internal enum OfflineAction
{
    /// <summary>Reads a backup completely.</summary>
    Verify,

    /// <summary>Replaces the data of the cluster with a backup.</summary>
    Restore,

    /// <summary>Starts a new cluster with the data of this node, which the request has to name.</summary>
    Source,

    /// <summary>Deletes the store of the node.</summary>
    Empty,

    /// <summary>Prints the key of a gateway.</summary>
    GatewayKey,

    /// <summary>Shows or replaces the voters.</summary>
    Voters,

    /// <summary>Removes a node that is down from the membership.</summary>
    Forget,
}

/// <summary>An operation that the process runs instead of its nodes.</summary>
/// <param name="Action">The operation.</param>
/// <param name="Argument">The value of its option.</param>
/// <param name="IsDryRun">Only check and describe what would change.</param>
internal sealed record OfflineRequest(OfflineAction Action, string Argument, bool IsDryRun = false);

/// <summary>Reads the arguments and settings of a silo process.</summary>
internal static class SettingsReader
{
    /// <summary>The maximum of <c>--nodes</c>.</summary>
    public const int MaxNodes = 32;

    private const string Section = CommandLine.Section;
    private const int FirstTrialRedisPort = 6381;
    private const string NodesArgument = "nodes";
    private const string DryRunArgument = "dry-run";

    private static readonly (string Option, OfflineAction Action)[] s_operations =
    [
        ("verify FILE", OfflineAction.Verify), ("restore FILE", OfflineAction.Restore), ("source NODE", OfflineAction.Source),
        ("empty", OfflineAction.Empty), ("gateway-key NAME", OfflineAction.GatewayKey), ("voters REQUEST", OfflineAction.Voters),
        ("forget NODE", OfflineAction.Forget),
    ];

    /// <summary>The settings of a node.</summary>
    public static SettingsReader<SiloSettings> Table { get; } = new();

    public static StartupOptions Read(string[] arguments)
    {
        CommandLine line = CommandLine.Parse(
            arguments,
            [$"{NodesArgument} N", $"{CommandLine.ConfigArgument} FILE", .. s_operations.Select(static one => one.Option), DryRunArgument],
            Table.Names);
        OfflineRequest? offline = ReadRequest(line.Given);
        if (offline is { Action: OfflineAction.Verify })
        {
            // Reading a backup does not depend on the settings of the node.
            return new StartupOptions([new SiloSettings()], new ConfigurationBuilder().Build(), offline, line.Warning);
        }

        IConfiguration configuration = SettingsSources.Read(line);
        IReadOnlyList<SiloSettings> nodes = Read(configuration, line.Given.GetValueOrDefault(NodesArgument));
        return ChangesData(offline) && nodes.Count > 1
            ? throw new ConfigurationException(
                "--restore, --source and --empty work on the data directory of one node. Remove --nodes.")
            : new StartupOptions(nodes, configuration, offline, line.WarningWith(nodes[0]));
    }

    private static OfflineRequest? ReadRequest(IReadOnlyDictionary<string, string?> given)
    {
        bool isDryRun = given.ContainsKey(DryRunArgument);
        OfflineRequest[] requests =
        [
            .. s_operations.Select(static one => (Name: one.Option.Split(' ')[0], one.Action)).Where(one => given.ContainsKey(one.Name))
                .Select(one => new OfflineRequest(one.Action, given[one.Name]!, isDryRun)),
        ];
        return requests switch
        {
            [_, _, ..] => throw new ConfigurationException(
                $"Only one of --{string.Join(", --", s_operations.Select(static one => one.Option))} is possible."),
            _ when isDryRun && !ChangesData(requests.FirstOrDefault()) => throw new ConfigurationException(
                $"--{DryRunArgument} needs --restore, --source or --empty."),
            _ => requests.FirstOrDefault(),
        };
    }

    private static bool ChangesData(OfflineRequest? request) => request?.Action is OfflineAction.Restore or OfflineAction.Source or OfflineAction.Empty;

    /// <summary>Returns the settings of each node. <paramref name="nodes"/> is the value of <c>--nodes</c>.</summary>
    public static IReadOnlyList<SiloSettings> Read(IConfiguration configuration, string? nodes)
    {
        int? count = nodes is null ? null : ParseNodes(nodes);

        // A trial has ports for Redis clients beside its usual HTTP ports. With other ones, a second trial may run on this machine.
        SiloSettings settings = count is not null && configuration[$"{Section}:Http:Port"] is null
            ? new SiloSettings { RedisPort = FirstTrialRedisPort, RedisCopiesPort = FirstTrialRedisPort + Math.Max(10, count.Value) }
            : new SiloSettings();
        Table.Apply(configuration, settings);
        CheckName(configuration, count);
        IReadOnlyList<SiloSettings> all = settings.Nodes(count);
        CheckTogether(settings, all.Count);
        all[0].Check();
        return all;
    }

    private static void CheckName(IConfiguration configuration, int? count)
    {
        if (count is not null && configuration[$"{Section}:Node:Name"] is not null)
        {
            throw new ConfigurationException($"{Section}:Node:Name cannot be combined with --nodes, which names the nodes node-1, node-2 and so on.");
        }
    }

    private static void CheckTogether(SiloSettings settings, int count)
    {
        (string Name, int Port)[] used =
        [
            ("Http:Port", settings.HttpPort),
            .. settings.Https is null ? [] : new[] { ("Https:Port", settings.HttpsPort) },
            .. settings.Join.Count > 0 ? new[] { ("Cluster:Port", settings.VoterPort) } : [],
            .. settings.RedisPorts,
            ("Silo:Port", settings.SiloPort),
        ];
        string names = string.Join(", ", used.Select(static one => one.Name));
        int[] ports = [.. used.Select(static one => one.Port), settings.GatewayPort];
        if (ports.Max() + count - 1 > IPEndPoint.MaxPort)
        {
            throw new ConfigurationException(
                $"{Section}:{names} and Silo:GatewayPort are the ports of the first of {count} nodes, and each node adds 1. "
                + $"Choose lower ones: the last must be at most {IPEndPoint.MaxPort}.");
        }

        Array.Sort(ports);
        if (ports.Zip(ports.Skip(1)).Any(next => next.Second - next.First < count))
        {
            string distance = count > 1 ? $" by at least {count}, the number of nodes" : "";
            throw new ConfigurationException($"{Section}:{names} and Silo:GatewayPort must differ{distance}.");
        }

        if (settings.Join.Count == 0 && !settings.IsEligible)
        {
            throw new ConfigurationException($"{Section}:Masters:Eligible=false needs Cluster:Join. Otherwise no node could become a master.");
        }

        if (settings.Join.Count > 0 && count > 1)
        {
            throw new ConfigurationException($"{Section}:Cluster:Join cannot be combined with --nodes, which runs a whole cluster in one process.");
        }
    }

    private static int ParseNodes(string value) =>
        int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out int count) && count is >= 1 and <= MaxNodes
            ? count
            : throw new ConfigurationException($"--nodes takes 1 to {MaxNodes}, not '{value}'.");
}
