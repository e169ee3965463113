using Diststore.Core.Model;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Configuration;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Storage;
using Diststore.Storage.Backups;
using Diststore.Storage.Files;

namespace Diststore.Silo.Hosting;

/// <summary>
/// Runs an operation that starts no node: on a backup, on the voters, or on the data of a stopped node.
/// </summary>
internal static class OfflineOperations
{
    /// <summary>Runs the request and returns the text for the operator.</summary>
    /// <exception cref="ConfigurationException">The request failed.</exception>
    public static async Task<string> RunAsync(OfflineRequest request, SiloSettings settings) =>
        request.Action switch
        {
            OfflineAction.GatewayKey => DeriveGatewayKey(request.Argument, settings),
            OfflineAction.Voters => await AskVotersAsync(settings, voters => voters.RunAsync(request.Argument)),
            OfflineAction.Forget => await AskVotersAsync(settings, voters => voters.ForgetAsync(request.Argument)),
            OfflineAction.AddAdmin => await AddAdminAsync(request.Argument, settings),
            OfflineAction.RestartPermit => await ChangeRestartPermitAsync(request.Argument, settings),
            OfflineAction.ReleasePermit => await AskVotersAsync(settings, voters =>
                voters.ReleaseRestartPermitOfAsync(request.Argument)
            ),
            OfflineAction.Empty => DeleteStore(settings, request.IsDryRun),
            _ => RestoreCluster(request, settings),
        };

    private static string DeriveGatewayKey(string gateway, SiloSettings settings)
    {
        if (!settings.HasClusterKey)
        {
            throw new ConfigurationException(
                "--gateway-key needs the cluster key. "
                    + "Name the node's settings with --config, or set Diststore:Security:ClusterKeyFile."
            );
        }

        if (!NodeNames.IsValid(gateway))
        {
            throw new ConfigurationException($"--gateway-key takes the gateway's name: {NodeNames.Format}.");
        }

        return ClusterKey.GatewayKey(settings.ClusterKeys, gateway);
    }

    private static async Task<string> AskVotersAsync(SiloSettings settings, Func<VoterOperator, Task<string>> ask)
    {
        using var voters = new VoterOperator(settings.Voter, settings);
        if (settings.Cluster.Join.Count == 0)
        {
            throw new ConfigurationException(
                "This command finds the voters in the settings of a node, but has found no Cluster:Join. "
                    + "Name the node's settings file with --config FILE. "
                    + "A node without that list is a cluster of its own."
            );
        }

        return await ask(voters);
    }

    // Returns one word, for scripts.
    private static async Task<string> ChangeRestartPermitAsync(string request, SiloSettings settings)
    {
        if (request is not ("take" or "release"))
        {
            throw new ConfigurationException($"--restart-permit needs 'take' or 'release', not '{request}'.");
        }

        if (settings.Cluster.Join.Count == 0)
        {
            return VoterOperator.PermitNotNeeded;
        }

        using var voters = new VoterOperator(settings.Voter, settings);
        TimeProvider time = TimeProvider.System;
        return request == "take"
            ? await voters.TakeRestartPermitAsync(settings.Masters.Eligible, Console.Error.WriteLine, time)
            : await voters.ReleaseRestartPermitAsync(time);
    }

    private static async Task<string> AddAdminAsync(string hash, SiloSettings settings)
    {
        if (settings.Cluster.Join.Count > 0)
        {
            return await AskVotersAsync(settings, voters => voters.AddAdminAsync(hash));
        }

        // StoreExists throws while the node runs, which would overwrite the file with its next change.
        ConfigurationException.ThrowIf(
            !StoreExists(settings),
            $"Nothing was changed: there is no store in {settings.DataPath}. Name the node's settings with --config."
        );
        OwnerImpersonation.Run(settings.DataPath, () =>
            StandaloneConfiguration.ChangeFile(settings.ConfigurationFile, saved => saved.Recover(hash))
        );
        return settings.RequiresTokens ? "Start the node." : "Start the node with Security:RequireTokens=true.";
    }

    // Begins a new cluster with a backup (--restore), or with the store of this node (--source).
    private static string RestoreCluster(OfflineRequest request, SiloSettings settings)
    {
        string? backupFile = request.Action == OfflineAction.Restore ? request.Argument : null;
        if (backupFile is null && request.Argument != settings.Node.Name)
        {
            throw new ConfigurationException(
                $"Nothing was changed: this node is {settings.Node.Name}, not {request.Argument}. "
                    + "To delete its store, so that it takes its data from the others, run 'diststore restore --empty'."
            );
        }

        if (!settings.Masters.Eligible)
        {
            throw new ConfigurationException(
                $"Nothing was changed: {settings.Node.Name} has Masters:Eligible=false, "
                    + "so a cluster cannot begin there. Use another node."
            );
        }

        if (request.IsDryRun)
        {
            return $"{DescribeRestore(backupFile, settings)} All nodes and gateways of the cluster must be stopped.";
        }

        // Prepare the data first. If that fails, nothing has changed.
        string report = "The store stays."; // --source keeps the node's own store
        if (backupFile is not null)
        {
            report = RestoreBackup(settings, backupFile, request.FromCluster);
        }

        NewClusterStore store = PrepareStoreForNewCluster(settings);
        report += $" The new cluster starts with {KeyCountText.Of(store.State.Entries)}.";
        if (store.IsSalvaged)
        {
            report += " Warning: the store had no file diststore.mark, so it may lack writes.";
        }

        if (settings.Cluster.Join.Count == 0)
        {
            // Without Cluster:Join, the only voter keeps its state in memory. So no former view has to be replaced.
            return report;
        }

        SaveFirstViewForNextStart(CreateFirstView(settings, store), settings);
        return $"{report}\nOn every other node run: diststore restore --empty\n"
            + "Or add --empty to the command that starts that node, and run it once.\n"
            + "Then start all nodes. The others sync from this one.";
    }

    private static string DescribeRestore(string? backupFile, SiloSettings settings)
    {
        bool storeExists = StoreExists(settings);
        string content = storeExists ? $" {DescribeStore(settings)}" : "";
        if (backupFile is null)
        {
            return $"This begins a new cluster with the store in {settings.DataPath}.{content}";
        }

        BackupInfo backup = ReadBackup(backupFile);
        string effect = storeExists ? "replaces the" : "creates a";
        return $"{backupFile} is a backup of the cluster '{backup.ClusterId}', made {backup.MadeAt.UtcDateTime:s}Z, "
            + $"with {backup.Entries:N0} entries up to {backup.Applied}.\n"
            + $"This {effect} store in {settings.DataPath}.{content} Writes since the backup are lost.";
    }

    private static string DescribeStore(SiloSettings settings)
    {
        try
        {
            StoreState state = RocksStore.ReadState(settings.ToStoreOptions());
            return $"It has {KeyCountText.Of(state.Entries)} and {state.LocalOnlyEntries:N0} local-only ones, "
                + $"and its log ends at {state.Last}.";
        }
        catch (StoreOpenException exception)
        {
            return $"Its keys cannot be counted: {exception.Message}.";
        }
    }

    private static void SaveFirstViewForNextStart(MasterView view, SiloSettings settings)
    {
        try
        {
            RestoreStartup.SaveFirstView(view, settings, TimeProvider.System);
        }
        catch (Exception exception)
        {
            string reason = exception.GetBaseException().Message.Split('\n')[0].Trim();
            throw new ConfigurationException(
                $"The data is ready, but the masters' view was not replaced: {reason} "
                    + $"To try again, run 'diststore restore --source {settings.Node.Name}' here."
            );
        }
    }

    // The view names this node as the only master. Otherwise nodes that start before this node would elect a master
    // with an empty store.
    private static MasterView CreateFirstView(SiloSettings settings, NewClusterStore store) =>
        new(
            Epoch: store.State.HighestEpoch + 1,
            Timeline: Guid.NewGuid(),
            Primary: new MasterId(settings.Node.Name, store.StoreId, IncarnationId: Guid.NewGuid()),
            Other: null,
            OtherInSync: false,
            ClusterIdentity: store.State.ClusterIdentity
        );

    private static string DeleteStore(SiloSettings settings, bool isDryRun)
    {
        if (!StoreExists(settings))
        {
            return $"There is no store in {settings.DataPath}, so nothing is deleted. "
                + "If the node has another directory, name it with --data or --config.";
        }

        if (isDryRun)
        {
            return $"This deletes the store in {settings.DataPath}. {DescribeStore(settings)} "
                + "Data without another copy is lost.";
        }

        RocksStore.Wipe(settings.DataPath);
        if (settings.Cluster.Join.Count > 0)
        {
            RestoreStartup.MarkAsEmptied(settings);
        }

        return $"The store in {settings.DataPath} is deleted. "
            + $"Once started, {settings.Node.Name} syncs from the others.";
    }

    private static bool StoreExists(SiloSettings settings)
    {
        try
        {
            return RocksStore.Exists(settings.DataPath);
        }
        catch (StoreOpenException exception)
        {
            string remedy = exception.Problem == StoreOpenProblem.InUse ? "; stop the node first" : "";
            throw new ConfigurationException($"Nothing was changed: {exception.Message}{remedy}.");
        }
    }

    private static BackupInfo ReadBackup(string file)
    {
        try
        {
            using FileStream backup = File.OpenRead(file);
            return RocksStore.Verify(backup);
        }
        catch (InvalidDataException exception)
        {
            throw new ConfigurationException($"{file} is not a complete backup: {exception.Message}.");
        }
        catch (Exception exception) when (IsFileError(exception))
        {
            throw new ConfigurationException($"{file} cannot be read: {exception.Message}");
        }
    }

    private static string RestoreBackup(SiloSettings settings, string file, string? fromCluster)
    {
        try
        {
            using FileStream backup = File.OpenRead(file);
            DateTimeOffset now = TimeProvider.System.GetUtcNow();
            BackupInfo restored = RocksStore.Restore(backup, settings.ToStoreOptions(), fromCluster);
            bool isClockBehind = now < restored.MadeAt || StoreState.EpochAt(now) <= restored.Applied.Epoch;
            string warning = isClockBehind
                ? " Warning: this machine's clock is behind the backup, so fencing tokens may go back."
                : "";
            return $"Restored {restored.Entries:N0} entries up to {restored.Applied} from {file} into {settings.DataPath}."
                + warning;
        }
        catch (StoreOpenException exception)
        {
            throw new ConfigurationException($"{file} was not restored: {exception.Message}.");
        }
        catch (Exception exception) when (IsFileError(exception))
        {
            throw new ConfigurationException($"{file} was not restored: {exception.Message}");
        }
    }

    private static NewClusterStore PrepareStoreForNewCluster(SiloSettings settings)
    {
        try
        {
            return RocksStore.StartNewCluster(settings.ToStoreOptions());
        }
        catch (StoreOpenException exception)
        {
            throw new ConfigurationException(
                $"Cannot start a new cluster with the store in {settings.DataPath}: {exception.Message}."
            );
        }
    }

    private static bool IsFileError(Exception exception) =>
        exception is IOException or UnauthorizedAccessException or NotSupportedException or ArgumentException;
}
