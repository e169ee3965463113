using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;
using Diststore.Cli.Transfer;

namespace Diststore.Cli.Setup;

/// <summary>
/// Writes the secrets and the settings of this machine, for <c>init</c> and <c>join</c>. The settings come last, and
/// a machine without them starts nothing. So a command that was killed can be repeated. No step deletes data. The
/// caller holds the <see cref="SettingsFolder.Lock"/>.
/// </summary>
internal sealed class MachineSetup(Terminal terminal, SettingsFolder folder)
{
    /// <summary>Returns the advice for a machine that has the wrong role, or the key of another cluster.</summary>
    public string HowToStartOver(ServerSettings settings)
    {
        string advice =
            $"To start over on this machine, stop {settings.Program}, and delete {settings.Path}, "
            + $"{folder.CaPath} and all files in {folder.SecretsPath}";
        if (settings.IsGateway)
        {
            return advice;
        }

        return $"{advice}. Move the content of {settings.Data.Path ?? "./data"} away, "
            + "but keep it if this node has had any writes, because it may be their only copy";
    }

    /// <summary>Sets up a machine that has no settings. Overwrites the secrets of a failed attempt.</summary>
    public async Task CreateAsync(ServerSettings settings, JoinFile file, CancellationToken cancellationToken)
    {
        if (folder.HasData)
        {
            throw new UsageException(
                $"{folder.DataPath} has data, but this machine has no settings. Nothing was changed. "
                    + $"Bring back {folder.SettingsPath(isGateway: false)} and the secrets, or move the data away"
            );
        }

        LocalNetwork.RequireFreePorts(settings);
        string name = settings.Node.Name;
        string? certificate = file.Authority?.Issue(name, settings.Node.Address, current: null);
        if (settings.HasCertificate && certificate is null && !folder.HasOperatorsCertificate)
        {
            string alternative = settings.IsGateway ? ", or allow clear text with --no-tls" : "";
            throw new UsageException(
                $"clients at {settings.Node.Address} need TLS, but this join file cannot issue a certificate. "
                    + $"Nothing was changed. Put a certificate and its key into {folder.CertificatePath}{alternative}"
            );
        }

        await folder.ReplaceAsync(folder.KeyPath, file.ClusterKey);
        await folder.ReplaceAdminTokenAsync(file.AdminToken);
        await WriteAuthorityAsync(file.Authority);
        if (!folder.HasOperatorsCertificate)
        {
            await folder.ReplaceAsync(folder.CertificatePath, certificate);
        }

        await using AtomicFile pending = await SettingsFolder.WriteSettingsAsync(settings);
        await ValidateAsync(settings, pending.Content.Name, cancellationToken);
        ListedNodes nodes = await ListedNodes.ProbeAsync(settings, cancellationToken);
        if (nodes.OfAnotherCluster is [_, ..] others)
        {
            throw new CommandFailedException(
                ExitCode.Refused,
                $"the cluster at {string.Join(" and ", others)} has another key, so this machine was not set up. "
                    + "To join that cluster, run 'diststore join-file' there, and give its output to 'diststore join'"
            );
        }

        // Cloned machines share a host name. Of two nodes with one name, either may be the one that has to exit.
        ServerHealth[] replies = settings.IsGateway
            ? []
            : await ServerHealth.AskAsync(folder, settings, nodes.Answering, cancellationToken);
        if (replies.Any(reply => reply.Name == name))
        {
            throw new UsageException(
                $"the cluster has a node named {name} already, so this machine was not set up. "
                    + "Choose a name with --name"
            );
        }

        pending.Complete(overwrite: false);
    }

    /// <summary>Issues the node's certificate again if its address or its CA has changed.</summary>
    public async Task RenewCertificateAsync(ServerSettings settings)
    {
        if (settings.Https.CertificateFile != folder.CertificatePath || folder.HasOperatorsCertificate)
        {
            return;
        }

        string? current = SettingsFolder.ReadOrNull(folder.CertificatePath);
        if (folder.ReadAuthority()?.Issue(settings.Node.Name, settings.Node.Address, current) is { } renewed)
        {
            await folder.ReplaceAsync(folder.CertificatePath, renewed);
        }
    }

    /// <summary>Throws unless a join file has the role and the key of this machine.</summary>
    public void RequireSameCluster(ServerSettings settings, JoinFile file)
    {
        folder.RequireSecretsHere(settings);
        if (settings.Role != file.Role)
        {
            string command = settings.Role switch
            {
                MachineRole.Gateway => "diststore join-file --gateway",
                MachineRole.CacheOnly => "diststore join-file --cache-only",
                _ => "diststore join-file",
            };
            throw new UsageException(
                "this machine has another role than the join file. Nothing was changed. "
                    + $"To keep its role, give it the output of '{command}'. "
                    + $"To change its role, it must first leave the cluster. {HowToStartOver(settings)}"
            );
        }

        if (settings.ReadClusterKey() != file.ClusterKey)
        {
            throw new UsageException(
                "this machine has another cluster key than the join file. Nothing was changed. "
                    + $"Use a new join file of its own cluster. {HowToStartOver(settings)}"
            );
        }
    }

    /// <summary>Returns the changes that <see cref="UpdateAsync"/> would make, as lines for the operator.</summary>
    public List<string> DescribeUpdate(ServerSettings settings, JoinFile file)
    {
        List<string> changes =
        [
            .. file.Join.Except(settings.Join).Select(static address => $"added the address {address}"),
            .. settings.Join.Except(file.Join).Select(static address => $"removed the address {address}"),
        ];
        if (HasOtherAdminToken(file))
        {
            changes.Add("replaced the admin token");
        }

        if (file.Authority is not null && file.Authority != folder.ReadAuthority())
        {
            changes.Add("replaced the CA");
        }

        return changes;
    }

    /// <summary>Replaces the admin token, the CA and the addresses with those of a join file.</summary>
    public async Task UpdateAsync(ServerSettings settings, JoinFile file, CancellationToken cancellationToken)
    {
        if (!settings.Join.SequenceEqual(file.Join))
        {
            await ReplaceAsync(settings, settings.With("Cluster:Join", string.Join(',', file.Join)), cancellationToken);
        }

        if (HasOtherAdminToken(file))
        {
            await folder.ReplaceAdminTokenAsync(file.AdminToken);
        }

        if (file.Authority is not null)
        {
            await WriteAuthorityAsync(file.Authority);
            await RenewCertificateAsync(settings);
        }
    }

    /// <summary>Validates changed settings, and puts them in place. Stops the service if its address changes.</summary>
    public async Task ReplaceAsync(ServerSettings former, ServerSettings settings, CancellationToken cancellationToken)
    {
        if (settings.IsOnlyListedNode && former.OtherHosts.Length > 0)
        {
            await RequireOnlyVoterAsync(former, cancellationToken);
        }

        await using AtomicFile pending = await SettingsFolder.WriteSettingsAsync(settings);
        if (folder.IsPackaged)
        {
            // The service may be able to read a file that was written by hand only through its owner or group.
            string[] arguments = [$"--reference={settings.Path}", pending.Content.Name];
            await new ExternalProgram(terminal, "chown").RunAsync(arguments, cancellationToken);
        }

        await ValidateAsync(settings, pending.Content.Name, cancellationToken);

        // The stop comes first. Otherwise a repeat after a kill could not tell that the server has the former address.
        if (settings.Node.Address != former.Node.Address && folder.IsPackaged)
        {
            await new PackagedService(terminal, settings.Program).StopAsync(cancellationToken);
        }

        pending.Complete(overwrite: true);
    }

    /// <summary>Throws if the server's program would refuse the settings in a file, or their secrets.</summary>
    public Task ValidateAsync(ServerSettings settings, string file, CancellationToken cancellationToken) =>
        new ExternalProgram(terminal, settings.Program).RunAsync(
            ["--config", file, "--where"],
            cancellationToken,
            ExitCode.Usage
        );

    // A node that lists only itself begins a second cluster with the same key, as soon as it starts with an empty disk.
    private async Task RequireOnlyVoterAsync(ServerSettings settings, CancellationToken cancellationToken)
    {
        string[] voters = await new Daemon(terminal).ReadVoterHostsAsync(settings.Path, cancellationToken);
        if (!voters.SequenceEqual([settings.Node.Address]))
        {
            throw new UsageException(
                "the new list has only this machine, which is not known to be the only voter. Nothing was changed. "
                    + "If the list comes from an old join file, get a new one. "
                    + "To shrink the cluster, first run 'diststore voters remove'"
            );
        }
    }

    private bool HasOtherAdminToken(JoinFile file) =>
        file.AdminToken is not null && file.AdminToken != SettingsFolder.ReadOrNull(folder.AdminTokenPath);

    private async Task WriteAuthorityAsync(CertificateAuthority? authority)
    {
        await folder.ReplaceAsync(folder.CaPath, authority?.Certificates);
        await folder.ReplaceAsync(folder.CaKeyPath, authority?.Key);
    }
}
