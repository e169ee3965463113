using System.CommandLine;
using Diststore.Server.Formats;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;

namespace Diststore.Silo.Settings;

/// <summary>The parsed arguments and settings of the process.</summary>
/// <param name="Nodes">The settings of each node.</param>
/// <param name="Configuration">The configuration for logging.</param>
/// <param name="Offline">The operation to run instead of the nodes, or <see langword="null"/>.</param>
/// <param name="Warning">A warning about exposed secrets, or <see langword="null"/>.</param>
/// <param name="StartTime">The first time of the node's clock; <see langword="null"/> for this machine's.</param>
internal sealed record StartupOptions(
    IReadOnlyList<SiloSettings> Nodes,
    IConfiguration Configuration,
    OfflineRequest? Offline,
    string? Warning,
    DateTimeOffset? StartTime
)
{
    /// <summary>
    /// The log level if the configuration sets none. A process with several nodes is a demo, and logs only warnings.
    /// Otherwise the logs would push the startup banner with its example commands off the screen.
    /// </summary>
    public LogLevel DefaultLogLevel => Nodes.Count > 1 ? LogLevel.Warning : LogLevel.Information;
}

/// <summary>Operations that start no node: on a backup, on the voters, or on the data of a stopped node.</summary>
internal enum OfflineAction
{
    /// <summary>Replaces the data of the cluster with a backup.</summary>
    Restore,

    /// <summary>
    /// Starts a new cluster with this node's data. As a safeguard, the argument must be the node's name.
    /// </summary>
    Source,

    /// <summary>Deletes the store of the node.</summary>
    Empty,

    /// <summary>Derives and prints the value of <c>Security:ClusterKey</c> for a gateway.</summary>
    GatewayKey,

    /// <summary>Shows or replaces the voters.</summary>
    Voters,

    /// <summary>Removes a node that is down from the membership.</summary>
    Forget,

    /// <summary>Adds an admin token by its hash.</summary>
    AddAdmin,

    /// <summary>Takes or releases the permit for a planned restart.</summary>
    RestartPermit,

    /// <summary>Releases the restart permit of the named node.</summary>
    ReleasePermit,
}

/// <summary>An operation that the process runs instead of its nodes.</summary>
/// <param name="Action">The operation.</param>
/// <param name="Argument">
/// The value of the operation's option, such as the file of <c>--restore</c>; empty for a flag such as <c>--empty</c>.
/// </param>
/// <param name="IsDryRun">Only check and describe what would change.</param>
/// <param name="FromCluster">The cluster of the backup to restore, if it is another one.</param>
internal sealed record OfflineRequest(
    OfflineAction Action,
    string Argument,
    bool IsDryRun = false,
    string? FromCluster = null
);

/// <summary>The command line of <c>diststored</c>.</summary>
internal sealed class SiloCommand : DaemonCommand
{
    private readonly Option<string> _nodesOption;
    private readonly Option<bool> _dryRunOption;
    private readonly Option<string> _fromClusterOption;
    private readonly Option<string> _timeOption;
    private readonly Dictionary<OfflineAction, Option> _operationOptions;

    public SiloCommand()
        : base(
            "diststored",
            "Runs one node of a cluster. With an option such as --restore, it does only that task, and exits.\n"
                + "Give it the node's usual settings in that case too."
        )
    {
        AddShortForm("--data", "DIRECTORY", "Data:Path");
        _nodesOption = AddOption(
            "--nodes",
            "N",
            "Run N nodes (1 to 32) in one process, with consecutive names and ports."
        );
        _operationOptions = new()
        {
            [OfflineAction.Restore] = AddOption("--restore", "FILE", "Replace the data of the cluster with a backup."),
            [OfflineAction.Source] = AddOption("--source", "NODE", "Start a new cluster with the data of this node."),
            [OfflineAction.Empty] = AddFlag("--empty", "Delete the node's store, which then syncs from the others."),
            [OfflineAction.GatewayKey] = AddOption("--gateway-key", "NAME", "Print a gateway's Security:ClusterKey."),
            [OfflineAction.Voters] = AddOption(
                "--voters",
                "REQUEST",
                "Show or change the voters: show, new, add HOST..., remove HOST..., replace OLD NEW."
            ),
            [OfflineAction.Forget] = AddOption("--forget", "NODE", "Stop reporting a node that will not come back."),
            [OfflineAction.AddAdmin] = AddOption("--add-admin", "SHA256", "Add the admin token that has this hash."),
            [OfflineAction.RestartPermit] = AddOption(
                "--restart-permit",
                "REQUEST",
                "Let one node restart at a time: take (waits for the others) or release."
            ),
            [OfflineAction.ReleasePermit] = AddOption(
                "--release-permit",
                "NODE",
                "Release that node's restart permit."
            ),
        };
        _dryRunOption = AddFlag(
            "--dry-run",
            "With --restore, --source or --empty: only check, and say what would change."
        );
        _fromClusterOption = AddOption("--from-cluster", "NAME", "With --restore: accept a backup of this cluster.");
        ExitWithInputOption = AddFlag("--exit-with-input", "Exit at once when standard input ends.");
        _timeOption = AddOption("--time", "TIME", "Begin the clock at this time, for 'diststore restore --match'.");
        _timeOption.Hidden = true;
    }

    /// <summary>The option that ends this process with its parent, even if that is killed.</summary>
    public Option<bool> ExitWithInputOption { get; }

    /// <summary>Reads the arguments and the settings.</summary>
    /// <exception cref="ConfigurationException">An argument or a setting is unknown or invalid.</exception>
    public StartupOptions Read(ParseResult parsed)
    {
        IConfiguration configuration = ReadConfiguration(parsed);
        OfflineRequest? offline = ReadRequest(parsed);
        int? nodeCount = parsed.GetValue(_nodesOption) is { } text ? ParseNodeCount(text) : null;
        IReadOnlyList<SiloSettings> nodes = SiloSettings.Read(configuration, nodeCount);
        if (ChangesData(offline) && nodes.Count > 1)
        {
            throw new ConfigurationException(
                "--restore, --source and --empty work on the data directory of one node. Remove --nodes."
            );
        }

        return new StartupOptions(nodes, configuration, offline, WarningOf(parsed, nodes[0]), ReadStartTime(parsed));
    }

    private static bool ChangesData(OfflineRequest? request) =>
        request?.Action is OfflineAction.Restore or OfflineAction.Source or OfflineAction.Empty;

    private static int ParseNodeCount(string text)
    {
        if (!int.TryParse(text, out int count) || count < 1 || count > SiloSettings.MaxNodes)
        {
            throw new ConfigurationException($"--nodes takes 1 to {SiloSettings.MaxNodes}.");
        }

        return count;
    }

    private DateTimeOffset? ReadStartTime(ParseResult parsed)
    {
        if (parsed.GetValue(_timeOption) is not { } text)
        {
            return null;
        }

        return Rfc3339.Parse(text) ?? throw new ConfigurationException("--time takes a time as in RFC 3339.");
    }

    private OfflineRequest? ReadRequest(ParseResult parsed)
    {
        bool isDryRun = parsed.GetValue(_dryRunOption);
        OfflineRequest? request = null;
        foreach ((OfflineAction action, Option option) in _operationOptions)
        {
            var given = parsed.GetResult(option);
            if (given is null || given.Implicit)
            {
                continue;
            }

            if (request is not null)
            {
                throw new ConfigurationException(
                    $"{_operationOptions[request.Action].Name} and {option.Name} cannot be combined."
                );
            }

            string argument = given.Tokens.Count == 1 ? given.Tokens[0].Value : "";
            request = new OfflineRequest(action, argument, isDryRun, parsed.GetValue(_fromClusterOption));
        }

        if (isDryRun && !ChangesData(request))
        {
            throw new ConfigurationException("--dry-run needs --restore, --source or --empty.");
        }

        return request;
    }
}
