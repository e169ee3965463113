using System.Globalization;
using System.Text.Json;
using Diststore.Core.Model;
using Diststore.Core.Model.Views;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Settings;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Storage;
using Diststore.Storage.Files;

namespace Diststore.Silo.Hosting;

/// <summary>Runs an operation on a backup, the voters or the data of a stopped node.</summary>
internal static class OfflineOperations
{
    /// <summary>Runs the request and returns the text for the operator.</summary>
    /// <exception cref="ConfigurationException">The request failed.</exception>
    public static async Task<string> RunAsync(OfflineRequest request, SiloSettings settings) =>
        request.Action switch
        {
            OfflineAction.Verify => Verify(request.Argument),
            OfflineAction.GatewayKey => GatewayKey(request.Argument, settings),
            OfflineAction.Voters => await AskVotersAsync(settings, voters => voters.RunAsync(request.Argument)),
            OfflineAction.Forget => await AskVotersAsync(settings, voters => voters.ForgetAsync(request.Argument)),
            OfflineAction.Empty => Empty(settings, request.IsDryRun),
            _ => Begin(request, settings),
        };

    private static string GatewayKey(string gateway, SiloSettings settings) =>
        settings.HasClusterKey && NodeNames.IsValid(gateway)
            ? ClusterKey.GatewayKey(settings.ClusterKeys, gateway)
            : throw new ConfigurationException(
                settings.HasClusterKey
                    ? $"--gateway-key takes the gateway's name: {NodeNames.Format}."
                    : "--gateway-key needs the cluster key. Name the node's settings with --config, or set Diststore:Security:ClusterKeyFile."
            );

    private static async Task<string> AskVotersAsync(SiloSettings settings, Func<VoterOperator, Task<string>> ask)
    {
        using var voters = new VoterOperator(settings.Voter, settings);
        return settings.Cluster.Join.Count > 0
            ? await ask(voters)
            : throw new ConfigurationException(
                "Cluster:Join is not set, so the voters are unknown. Name the node's settings with --config FILE."
            );
    }

    // Begins a new cluster with a backup, or with the store of this node.
    private static string Begin(OfflineRequest request, SiloSettings settings)
    {
        string? backup = request.Action == OfflineAction.Restore ? request.Argument : null;
        if (backup is null && request.Argument != settings.Node.Name)
        {
            throw new ConfigurationException(
                $"Nothing was changed: this node is {settings.Node.Name}, not {request.Argument}. "
                    + "To delete its store, so that it takes its data from the others, run 'diststore restore --empty'."
            );
        }

        if (!settings.Masters.Eligible)
        {
            throw new ConfigurationException(
                $"Nothing was changed: {settings.Node.Name} has Masters:Eligible=false, so a cluster cannot begin there. Use another node."
            );
        }

        if (request.IsDryRun)
        {
            return $"{Describe(backup, settings)} All nodes and gateways of the cluster must be stopped.";
        }

        // Prepares the data first: if that fails, nothing has changed.
        string done = backup is null ? "The store stays." : Restore(settings, backup);
        BegunCluster begun = BeginCluster(settings);
        string entries = begun.State.Entries.ToString("N0", CultureInfo.InvariantCulture);
        done += $" The new cluster starts with {entries} {(begun.State.Entries == 1 ? "key" : "keys")}.";
        if (settings.Cluster.Join.Count == 0)
        {
            return done;
        }

        StoreFirstView(FirstView(settings, begun), settings);
        return $"{done}\nOn every other node run: diststore restore --empty\n"
            + "Or add --empty to the command that starts that node, and run it once.\nThen start all nodes. The others sync from this one.";
    }

    private static string Describe(string? file, SiloSettings settings)
    {
        bool exists = Exists(settings);
        if (file is null)
        {
            return $"This begins a new cluster with the store in {settings.DataPath}.";
        }

        BackupInfo backup = ReadBackup(file);
        string entries = backup.Entries.ToString("N0", CultureInfo.InvariantCulture);
        return $"{file} is a backup of the cluster '{backup.ClusterId}' with {entries} entries up to {backup.Applied}.\n"
            + $"This {(exists ? "replaces the" : "creates a")} store in {settings.DataPath}. Writes since the backup are lost.";
    }

    // The view names this node as the only master, because nodes that start before it would otherwise elect one with an
    // empty store.
    private static void StoreFirstView(MasterView view, SiloSettings settings)
    {
        try
        {
            VotersCluster.BeginWith(view, settings);
        }
        catch (Exception exception)
        {
            throw new ConfigurationException(
                $"The data is ready, but the masters' view was not replaced: {exception.GetBaseException().Message.Split('\n')[0].Trim()} "
                    + $"To try again, run 'diststore restore --source {settings.Node.Name}' here."
            );
        }
    }

    private static MasterView FirstView(SiloSettings settings, BegunCluster begun) =>
        new(
            begun.State.HighestEpoch + 1,
            Guid.NewGuid(),
            new MasterId(settings.Node.Name, begun.StoreId, Guid.NewGuid()),
            Other: null,
            OtherInSync: false,
            ClusterIdentity: begun.State.ClusterIdentity
        );

    private static string Empty(SiloSettings settings, bool isDryRun)
    {
        if (!Exists(settings))
        {
            return $"There is no store in {settings.DataPath}, so nothing is deleted. If the node has another directory, name it with --data or --config.";
        }

        if (isDryRun)
        {
            return $"This deletes the store in {settings.DataPath}, with its local-only entries. Data without another copy is lost.";
        }

        RocksStore.Wipe(settings.DataPath);
        return $"The store in {settings.DataPath} is deleted. Once started, {settings.Node.Name} syncs from the others.";
    }

    private static bool Exists(SiloSettings settings)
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

    private static string Verify(string file)
    {
        BackupInfo found = ReadBackup(file);
        var backup = new VerifiedBackup(
            found.ClusterId,
            found.Entries,
            found.Bytes,
            found.Applied.Sequence,
            found.Applied.Epoch
        );
        return JsonSerializer.Serialize(backup, OutputJson.Default.VerifiedBackup);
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

    private static string Restore(SiloSettings settings, string file)
    {
        try
        {
            using FileStream backup = File.OpenRead(file);
            BackupInfo restored = RocksStore.Restore(backup, OptionsOf(settings));
            string entries = restored.Entries.ToString("N0", CultureInfo.InvariantCulture);
            return $"Restored {entries} entries up to {restored.Applied} from {file} into {settings.DataPath}.";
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

    private static BegunCluster BeginCluster(SiloSettings settings)
    {
        try
        {
            return RocksStore.BeginCluster(OptionsOf(settings));
        }
        catch (StoreOpenException exception)
        {
            throw new ConfigurationException(
                $"Cannot start a new cluster with the store in {settings.DataPath}: {exception.Message}."
            );
        }
    }

    private static RocksStoreOptions OptionsOf(SiloSettings settings) =>
        NodeStore.OptionsOf(settings.ToHostedSettings(), TimeProvider.System, null);

    private static bool IsFileError(Exception exception) =>
        exception is IOException or UnauthorizedAccessException or NotSupportedException or ArgumentException;
}
