using System.CommandLine;
using System.Net;
using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Server.Settings.Values;

namespace Diststore.Cli.Commands;

/// <summary>Begins a cluster on this machine, or changes the addresses that its node lists.</summary>
internal sealed class InitCommand : SetupCommand
{
    private readonly Argument<string[]> _addresses = new("addresses")
    {
        Description =
            "The IPv4 addresses of one, three or five machines, this one included. They become the voters. "
            + "Failover needs three. Default: 127.0.0.1. To grow from one to three, repeat the command with three.",
        HelpName = "ADDRESS",
        Arity = ArgumentArity.ZeroOrMore,
    };

    private readonly Option<bool> _print = new("--print")
    {
        Description = "Set up nothing, but print the join file of a new cluster. All its machines then run join.",
    };

    public InitCommand(SharedOptions shared)
        : base(
            "init",
            "Begin a cluster: make its secrets, and start the first node on this machine. The others follow with join.",
            shared,
            "diststore init",
            "diststore init 10.0.0.11 10.0.0.12 10.0.0.13",
            "diststore init --print 10.0.0.11 10.0.0.12 10.0.0.13",
            "diststore init --directory trial --redis-port 6390"
        )
    {
        AddParameters(_addresses, _print);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        string[] addresses = parsed.GetValue(_addresses) ?? [];
        if (addresses.Length > 0 && !JoinFile.IsValidList(addresses))
        {
            throw new UsageException(
                "init takes one, three or five different IPv4 addresses, with spaces between them"
            );
        }

        if (parsed.GetValue(_print))
        {
            return await PrintJoinFileAsync(parsed, addresses);
        }

        SettingsFolder folder = Shared.FolderOf(parsed);
        ServerSettings settings;
        using (folder.Lock())
        {
            settings = folder.ReadSettings() is { } existing
                ? await RepeatAsync(parsed, folder, existing, addresses, cancellationToken)
                : await CreateAsync(parsed, folder, addresses, cancellationToken);
            await new MachineSetup(Terminal, folder).RenewCertificateAsync(settings);
        }

        if (settings.HasCertificate && settings.Security.PlainClients == PlainClients.Loopback)
        {
            await ExplainAccessAsync(folder, settings);
        }

        string backups =
            folder.IsPackaged && PackagedService.HasSystemd
                ? """
                    Each node writes a daily backup to /var/backups/diststore/auto. Backups are not encrypted.
                    If the cluster is only a cache, run on each node: systemctl disable --now diststore-backup.timer
                    """
                : $"""
                    Nothing makes backups yet. Create a private folder for them, and let cron run this every hour:
                      diststore backup /var/backups/diststore/auto/ --keep 7 --auto{folder.Option}
                    """;
        await Terminal.Error.WriteLineAsync(
            $"""
            The admin token is in {folder.AdminTokenPath}. When all nodes run, give each program its own password:
              diststore token create NAME --role write{folder.Option}
            {backups}
            """
        );
        return await StartAsync(parsed, settings, cancellationToken);
    }

    private async Task ExplainAccessAsync(SettingsFolder folder, ServerSettings settings)
    {
        bool isLocal = IPAddress.IsLoopback(settings.Address);
        string machine = isLocal ? settings.Node.Name : settings.Node.Address;
        string loopback = isLocal ? settings.Node.Address : ServerSettings.Loopback;
        int port = settings.Http.Port;
        await Terminal.Error.WriteLineAsync(
            $"""
            To see the dashboard at http://127.0.0.1:{port}/ui/ on your own computer, run there:
              ssh -L {port}:{loopback}:{port} {machine}
            """
        );
        int redisPort = settings.Redis.Port;
        if (redisPort != 0)
        {
            string caFile = SettingsFolder.Quote(folder.CaPath);
            await Terminal.Error.WriteLineAsync(
                $"""
                Programs on other machines need a gateway on their machine, or TLS:
                  redis-cli --tls --cacert {caFile} -h {settings.Node.Address} -p {redisPort} --askpass
                """
            );
        }
    }

    private static void RequireListed(string own, string[] addresses)
    {
        if (!addresses.Contains(own))
        {
            throw new UsageException(
                $"the list lacks this machine's address, {own}. Nothing was changed. "
                    + "Run init on one of the listed machines, or use init --print"
            );
        }
    }

    private async Task<int> PrintJoinFileAsync(ParseResult parsed, string[] addresses)
    {
        if (addresses.Length < 3 || Machine.NamesMachine(parsed))
        {
            throw new UsageException(
                "--print takes three or five addresses. "
                    + "--address, --name, --http-port, --https-port and --health-port belong to each machine's join"
            );
        }

        JoinFile file = Machine.WithRedisPorts(parsed, JoinFile.ForNewCluster(addresses, Machine.UsesTls(parsed)));
        await Terminal.Text.WriteLineAsync(file.ToLine());
        return ExitCode.Success;
    }

    private async Task<ServerSettings> CreateAsync(
        ParseResult parsed,
        SettingsFolder folder,
        string[] addresses,
        CancellationToken cancellationToken
    )
    {
        string[] listed = addresses.Length > 0 ? addresses : [ServerSettings.Loopback];
        JoinFile file = JoinFile.ForNewCluster(listed, Machine.UsesTls(parsed));
        ServerSettings settings = Machine.NewSettings(parsed, file, folder);
        RequireListed(settings.Node.Address, file.Join);
        await new MachineSetup(Terminal, folder).CreateAsync(settings, file, cancellationToken);
        return settings;
    }

    // Keeps the secrets and the data. Returns the settings with the new list, if one is given.
    private async Task<ServerSettings> RepeatAsync(
        ParseResult parsed,
        SettingsFolder folder,
        ServerSettings existing,
        string[] addresses,
        CancellationToken cancellationToken
    )
    {
        if (existing.Role != MachineRole.Node)
        {
            throw new UsageException(
                $"{existing.Path} makes this machine a gateway or a cache-only node. Nothing was changed. "
                    + "Run init on a node that can be a master"
            );
        }

        folder.RequireSecretsHere(existing);
        if (addresses.Length == 0 || addresses.SequenceEqual(existing.Join))
        {
            Machine.RequireUnchanged(parsed, existing);
            return existing;
        }

        ServerSettings settings = existing.With("Cluster:Join", string.Join(',', addresses));
        bool leavesLoopback =
            existing.Node.Address == ServerSettings.Loopback && !addresses.Contains(existing.Node.Address);
        if (leavesLoopback)
        {
            string address = Machine.NodeAddress(parsed, addresses);
            settings = settings
                .With("Node:Address", address)
                .With("Node:ListenOnLoopback", ServerSettings.IsLoopback(address) ? "false" : "true");

            // The ports on 127.0.0.1 are those of the running node.
            LocalNetwork.RequireFreePorts(settings, skipped: IPAddress.Loopback);
        }

        RequireListed(settings.Node.Address, addresses);
        Machine.RequireUnchanged(parsed, settings);
        await new MachineSetup(Terminal, folder).ReplaceAsync(existing, settings, cancellationToken);
        await Terminal.Error.WriteLineAsync(
            $"The list is now {string.Join(", ", addresses)}. "
                + "Machines that have joined earlier get it with 'diststore join --update'."
        );
        if (leavesLoopback && !folder.IsPackaged)
        {
            await Terminal.Error.WriteLineAsync("The node has a new address. If it runs, stop it.");
        }

        return settings;
    }
}
