using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Server.Connections.Cluster;

namespace Diststore.Cli.Commands;

/// <summary>Prints the <see cref="JoinFile"/> of this machine's cluster, or converts one for another role.</summary>
internal sealed class JoinFileCommand : CliCommand
{
    // All gateways share one key. Its name need not be that of a gateway.
    private const string GatewayKeyName = "gateway";

    private readonly Argument<string?> _file = new("file")
    {
        Description =
            "Convert this join file of a node, such as the output of init --print, or - for standard input. "
            + "Default: read this machine's settings.",
        HelpName = "FILE",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<bool> _cacheOnly = new("--cache-only")
    {
        Description = "For nodes that never become masters, as on web servers. They get no admin token.",
    };

    private readonly Option<bool> _gateway = new("--gateway")
    {
        Description = "For gateways. They get a gateway's key instead of the cluster key, and no admin token.",
    };

    public JoinFileCommand(SharedOptions shared)
        : base(
            "join-file",
            "Print what another machine needs to join this cluster. It does not expire, and has the secrets.",
            shared,
            "diststore join-file | ssh 10.0.0.12 diststore join -",
            "diststore join-file --gateway | ssh web diststore join -",
            "diststore join-file --cache-only | ssh web diststore join -",
            "diststore join-file cluster.join --gateway"
        )
    {
        AddParameters(_file, _cacheOnly, _gateway);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        MachineRole role = (parsed.GetValue(_cacheOnly), parsed.GetValue(_gateway)) switch
        {
            (true, true) => throw new UsageException("--cache-only and --gateway cannot be combined"),
            (true, false) => MachineRole.CacheOnly,
            (false, true) => MachineRole.Gateway,
            _ => MachineRole.Node,
        };
        JoinFile ofNode = parsed.GetValue(_file) is { } name
            ? await JoinFile.ReadAsync(Terminal, name, cancellationToken)
            : await ReadSettingsAsync(Shared.FolderOf(parsed), cancellationToken);
        if (ofNode.Role != MachineRole.Node)
        {
            throw new UsageException("this join file is that of a gateway or a cache-only node; give that of a node");
        }

        JoinFile file = ofNode with
        {
            Role = role,
            ClusterKey = role == MachineRole.Gateway ? DeriveGatewayKey(ofNode) : ofNode.ClusterKey,
            AdminToken = role == MachineRole.Node ? ofNode.AdminToken : null,
        };
        if (role != MachineRole.Node && file.Authority is { } authority)
        {
            file = file with { Authority = authority with { Key = null } };
        }

        await Terminal.Text.WriteLineAsync(file.ToLine());
        return ExitCode.Success;
    }

    private async Task<JoinFile> ReadSettingsAsync(SettingsFolder folder, CancellationToken cancellationToken)
    {
        ServerSettings settings = folder.ReadSettingsOfNode();
        RequireCarriable(settings);
        await new MachineSetup(Terminal, folder).ValidateAsync(settings, settings.Path, cancellationToken);
        return new JoinFile(
            MachineRole.Node,
            settings.Join,
            settings.ReadClusterKey()!,
            SharedOptions.ReadSecret(folder.AdminTokenPath),
            settings["Redis:Port"] is null ? JoinFile.DefaultRedisPort : settings.Redis.Port,
            settings["Redis:LocalCachePort"] is null
                ? JoinFile.DefaultRedisLocalCachePort
                : settings.Redis.LocalCachePort
        )
        {
            Authority = folder.ReadAuthority(),
            RequiresTls = settings.RequiresTls,
        };
    }

    private static string DeriveGatewayKey(JoinFile ofNode) =>
        ClusterKey.TryParse(ofNode.ClusterKey, out IReadOnlyList<string> keys)
            ? ClusterKey.GatewayKey(keys, GatewayKeyName)
            : throw new UsageException($"a cluster key takes {ClusterKey.Format}");

    // Throws if a machine could not join with what the file carries.
    private static void RequireCarriable(ServerSettings settings)
    {
        if (settings.Join is [] or [ServerSettings.Loopback])
        {
            throw new UsageException(
                "this node was set up for this machine alone, so others cannot join it. "
                    + "First run 'diststore init' with the addresses of one, three or five machines, this one included"
            );
        }

        if (!JoinFile.IsValidList(settings.Join))
        {
            throw new UsageException(
                $"a join file has only IPv4 addresses without ports, but Cluster:Join in {settings.Path} has others. "
                    + "Copy the settings and the secrets by hand"
            );
        }

        var defaults = new ServerSettings(settings.Path, isGateway: false, "{}");
        settings.Require("Cluster:Id", settings.Cluster.Id, defaults.Cluster.Id);
        settings.Require("Cluster:Port", settings.Cluster.Port, defaults.Cluster.Port);
        settings.Require("Silo:GatewayPort", settings.Silo.GatewayPort, defaults.Silo.GatewayPort);
    }
}
