using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;

namespace Diststore.Cli.Commands;

/// <summary>Makes this machine a node or a gateway of the cluster that a <see cref="JoinFile"/> describes.</summary>
internal sealed class JoinCommand : SetupCommand
{
    private readonly Argument<string> _file = new("file")
    {
        Description = "A file with the output of join-file or init --print, or - for standard input.",
        HelpName = "FILE",
    };

    private readonly Option<bool> _fullNode = new("--full-node")
    {
        Description = "Let a machine that is not among the listed addresses become a node that can be a master.",
    };
    private readonly Option<bool> _update = new("--update")
    {
        Description = "On a machine that has joined: replace its admin token, its CA and its addresses.",
    };

    public JoinCommand(SharedOptions shared)
        : base(
            "join",
            "Set up this machine from a join file, and start its node or gateway. A repeat is harmless.",
            shared,
            "diststore join cluster.join",
            "diststore join - --redis-port 6390",
            "diststore join --update -"
        )
    {
        AddParameters(_file, _fullNode, _update);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        JoinFile file = await JoinFile.ReadAsync(Terminal, parsed.GetRequiredValue(_file), cancellationToken);
        SettingsFolder folder = Shared.FolderOf(parsed);
        var setup = new MachineSetup(Terminal, folder);
        ServerSettings? settings;
        using (folder.Lock())
        {
            settings = folder.ReadSettings();
            if (settings is null && parsed.GetValue(_update))
            {
                throw new UsageException(
                    "this machine has not joined, so it has nothing to update. To join, leave out --update"
                );
            }

            if (settings is null)
            {
                settings = Machine.NewSettings(parsed, file, folder);
                RequireOtherFounder(settings);
                RequireIntendedRole(settings, isFullNodeAllowed: parsed.GetValue(_fullNode));
                await setup.CreateAsync(settings, file, cancellationToken);
            }
            else
            {
                setup.RequireSameCluster(settings, file);
                Machine.RequireUnchanged(parsed, settings);
                List<string> changes = setup.DescribeUpdate(settings, file);
                if (parsed.GetValue(_update))
                {
                    var check = new AdminTokenCheck(Terminal, folder, settings);
                    await check.BeforeUpdateAsync(file.AdminToken, cancellationToken);
                    await setup.UpdateAsync(settings, file, cancellationToken);
                    string report = string.Join('\n', changes.DefaultIfEmpty("nothing has changed"));
                    return await PrintAsync(parsed, new DoneOutput(report), report);
                }

                await setup.RenewCertificateAsync(settings);
                if (changes.Count > 0)
                {
                    Terminal.Report(
                        "this machine keeps its admin token, CA and addresses; --update takes those of the file"
                    );
                }
            }
        }

        int exitCode = await StartAsync(parsed, settings, cancellationToken);
        string? token = SettingsFolder.ReadOrNull(folder.AdminTokenPath);
        await new AdminTokenCheck(Terminal, folder, settings).WarnIfRefusedAsync(token, cancellationToken);
        return exitCode;
    }

    // Otherwise a forgotten --gateway would give a web server all data and all secrets.
    private static void RequireIntendedRole(ServerSettings settings, bool isFullNodeAllowed)
    {
        if (settings.Role == MachineRole.Node && !settings.Join.Contains(settings.Node.Address) && !isFullNodeAllowed)
        {
            throw new UsageException(
                $"{settings.Node.Address} is not among the listed addresses, but this file would make it a possible master, "
                    + "with the cluster key and the admin token. Nothing was changed. For a machine that runs your "
                    + "programs, use 'diststore join-file --gateway'. For a further node, add --full-node to join"
            );
        }

        if (settings.Role != MachineRole.Node && isFullNodeAllowed)
        {
            throw new UsageException("--full-node needs the output of join-file without --gateway and --cache-only");
        }
    }

    // The only voter would begin an empty cluster with the key of the real one, which may have grown since.
    private static void RequireOtherFounder(ServerSettings settings)
    {
        if (settings.IsOnlyListedNode)
        {
            throw new UsageException(
                $"the join file lists only this machine, {settings.Node.Address}, so it would begin a second cluster. "
                    + "Nothing was changed. Get a new join file from a node that runs, "
                    + "or begin a new cluster with 'diststore init'"
            );
        }
    }
}
