using System.Net;
using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Cluster.Paxos;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Grains.Hosting;
using Diststore.Server.Settings;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Storage.Files;

namespace Diststore.Silo.Membership;

/// <summary>
/// Completes a restore at the node's next start. A restore runs while the voters are stopped, so it only leaves a file
/// in the voter's folder. The restored node then makes itself the only master, unless the cluster has newer data. A
/// node whose store was emptied waits for a master.
/// </summary>
internal sealed partial class RestoreStartup(MetadataClient metadata, SiloSettings settings, TimeProvider time)
{
    // This file holds the first view of a restored cluster. A restore writes the file. The node's next successful start
    // stores the view at the voters, and deletes the file.
    private const string FirstViewFileName = "first-view.json";

    // This empty file marks a node whose store an operator has deleted. The node's next start deletes it.
    private const string EmptiedFileName = "emptied";

    // The longest time for which such a node waits for a master, and its pause between two looks.
    private static readonly TimeSpan MaxWaitForMaster = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan MasterCheckPause = TimeSpan.FromMilliseconds(500);

    // The time for which a restored node observes whether the former masters still run. It is long enough for a running
    // master to send an IAmAlive, and for the registry to store the committed position.
    internal static readonly TimeSpan ObservationTime =
        DiststoreGrainsExtensions.AliveReportPeriod + TimeSpan.FromSeconds(2);

    private readonly MetadataViewStorage _views = new(metadata, time);

    /// <summary>
    /// Saves the first view of a restored cluster in a file. At the next start of this node, <see cref="RunAsync"/>
    /// stores the view at the voters. The view cannot be stored there now, because all nodes, and so all voters, are
    /// stopped.
    /// </summary>
    public static void SaveFirstView(MasterView view, SiloSettings settings, TimeProvider time) =>
        WriteAsOwner(settings, FirstViewFileName, file =>
        {
            // If the file exists, the operator repeats a restore. The node's last start may have refused to replace the
            // voters' view. By repeating the restore, the operator allows the next start to replace that view.
            Guid replaceableTag = File.Exists(file) ? Read(file).RefusedTag : Guid.Empty;
            if (replaceableTag == Guid.Empty)
            {
                // No start has refused a view. The restore may replace the last view that this node's voter saved.
                replaceableTag = ReadSavedViewTag(settings.VoterPath);
            }

            Write(file, new FirstView(view, time.GetUtcNow(), replaceableTag));
        });

    /// <summary>
    /// Makes the next start of this node wait for a master. Otherwise, after a restore, the node would join the former
    /// cluster, report its masters as lost, and fail as soon as the restored node has replaced the view.
    /// </summary>
    public static void MarkAsEmptied(SiloSettings settings) =>
        WriteAsOwner(settings, EmptiedFileName, static file => DurableFiles.Write(file, []));

    /// <summary>Acts on the file that a restore has left, and deletes it. Does nothing without such a file.</summary>
    /// <param name="storeId">The id of this node's store.</param>
    /// <param name="isOnlyVoter">Returns whether this process is the only voter. A read can change that.</param>
    /// <param name="onWaiting">Called with each reason for waiting.</param>
    /// <param name="stop">Ends the wait.</param>
    /// <exception cref="ConfigurationException">The cluster has newer data, or its view has just changed.</exception>
    public async Task RunAsync(Guid storeId, Func<bool> isOnlyVoter, Action<string> onWaiting, CancellationToken stop)
    {
        // The first view applies only to the restored store. The operator may have emptied or replaced that store since
        // the restore.
        string file = Path.Combine(settings.VoterPath, FirstViewFileName);
        string emptiedFile = Path.Combine(settings.VoterPath, EmptiedFileName);
        FirstView? restore = File.Exists(file) ? Read(file) : null;
        if (restore?.View.Primary.StoreId == storeId)
        {
            StoredView stored = await _views.ReadAsync();

            // If this process is the only voter, the other nodes cannot have elected a master while this process was
            // stopped. With several voters, they can have.
            if (!isOnlyVoter())
            {
                onWaiting("a backup was restored here, so it looks for newer data on the other nodes");
                stored = await EnsureNoNewerDataAsync(restore, file, stored, stop);
            }

            if (!await _views.TryReplaceAsync(stored, restore.View, committed: null))
            {
                throw new ConfigurationException(
                    "The masters' view was changed by another node. Start this node again."
                );
            }

            // The emptied nodes wait for this one, so they cannot replace their silos that crashed. Orleans would try
            // to reach those silos, and log errors.
            var endpoint = new IPEndPoint(settings.Address, settings.Silo.Port);
            await FormerIncarnations.DeclareDeadAsync(metadata, name: null, endpoint);
        }
        else if (File.Exists(emptiedFile))
        {
            onWaiting("its store was emptied, so it waits for a master to copy the data from");
            await WaitForMasterAsync(onWaiting, stop);
        }

        DurableFiles.Delete(file);
        DurableFiles.Delete(emptiedFile);
    }

    // The file must belong to the node's user, even if root runs the command.
    private static void WriteAsOwner(SiloSettings settings, string fileName, Action<string> write) =>
        OwnerImpersonation.Run(settings.DataPath, () =>
        {
            DurableFiles.CreateFolder(settings.VoterPath);
            write(Path.Combine(settings.VoterPath, fileName));
            return true; // Run needs a result
        });

    private async Task WaitForMasterAsync(Action<string> onWaiting, CancellationToken stop)
    {
        long startedAt = time.GetTimestamp();
        IAmAliveTable reportsBefore = await metadata.GetIAmAliveTableAsync();
        while (time.GetElapsedTime(startedAt) < MaxWaitForMaster)
        {
            try
            {
                MasterView? view = (await _views.ReadAsync()).View;
                if (view is null || await FindLiveMasterAsync(reportsBefore, view) is not null)
                {
                    return;
                }
            }
            catch (Exception exception) when (exception is IOException or MetadataUnavailableException)
            {
                onWaiting(exception.Message);
            }

            await Task.Delay(MasterCheckPause, time, stop);
        }
    }

    // The other nodes may have kept running while this restored node was stopped. Observes them for ObservationTime,
    // and throws if they have newer data than the restore. Otherwise returns the stored view that was checked.
    private async Task<StoredView> EnsureNoNewerDataAsync(
        FirstView restore,
        string file,
        StoredView storedBefore,
        CancellationToken stop
    )
    {
        IAmAliveTable reportsBefore = await metadata.GetIAmAliveTableAsync();
        await Task.Delay(ObservationTime, time, stop);
        MetadataValue current = await metadata.GetAsync();
        Guid currentTag = current.View.Tag;
        StoredView stored = await _views.ReadAsync();
        if (stored.Committed is null)
        {
            // The voters know of no committed write, so there is no data to protect.
            return stored;
        }

        if (storedBefore.View?.Primary != stored.View?.Primary)
        {
            throw RecordRefusal($"{stored.View?.Primary.Name} was elected just now");
        }

        if (await FindLiveMasterAsync(reportsBefore, stored.View) is { } master)
        {
            throw RecordRefusal($"the master {master.Name} runs with its data");
        }

        // The cluster has newer data if the stored view is no longer the replaceable one, and a write was committed
        // after the restore.
        if (currentTag != restore.ReplaceableTag && stored.Committed.At > restore.RestoredAt)
        {
            throw RecordRefusal($"its last write is from {stored.Committed.At.UtcDateTime:u}");
        }

        return stored;

        // Returns the error for the operator. Also saves the current tag in the file, so that SaveFirstView allows a
        // repeated restore to replace this view.
        ConfigurationException RecordRefusal(string reason)
        {
            Write(file, restore with { RefusedTag = currentTag });
            return new ConfigurationException(
                $"A backup was restored here, but the cluster has newer data: {reason}. "
                    + "To keep that, run 'diststore restore --empty' here and start this node, which then copies it. "
                    + "To lose it and use the backup, stop all nodes, "
                    + $"run 'diststore restore --source {settings.Node.Name}' here "
                    + "and 'diststore restore --empty' on all others, then start all."
            );
        }
    }

    // Replaces the file atomically. Otherwise a power loss could leave a partial file, and the node could not start.
    private static void Write(string file, FirstView restore)
    {
        byte[] json = JsonSerializer.SerializeToUtf8Bytes(restore, FirstViewJson.Default.FirstView);
        DurableFiles.WriteAtomically(file + ".new", file, json);
    }

    private static FirstView Read(string file) =>
        JsonSerializer.Deserialize(File.ReadAllText(file), FirstViewJson.Default.FirstView)!;

    // Returns the tag of the last view that this node's voter saved; empty if the voter has saved none.
    private static Guid ReadSavedViewTag(string path)
    {
        try
        {
            using VoterFolder folder = VoterFolder.Open(path);
            return folder.Saved?.Value?.View.Tag ?? Guid.Empty;
        }
        catch (Exception exception) when (exception is IOException or InvalidDataException)
        {
            return Guid.Empty; // the node's next start reports the problem
        }
    }

    // Returns an in-sync master whose latest IAmAlive is not yet in reportsBefore, or null. The times in the reports
    // are not compared with this machine's clock, because the clocks may be wrong.
    private async Task<MasterId?> FindLiveMasterAsync(IAmAliveTable reportsBefore, MasterView? view)
    {
        IAmAliveTable reportsNow = await metadata.GetIAmAliveTableAsync();
        IAmAlive[] newReports = [.. reportsNow.Latest.Except(reportsBefore.Latest)];
        return view?.InSyncSet.FirstOrDefault(master => newReports.Any(report => report.StoreId == master.StoreId));
    }

    /// <summary>
    /// The content of the file that a restore leaves for the next start. A <em>tag</em> is a random id that changes
    /// with each write of the voters' view.
    /// </summary>
    /// <param name="View">The view with the restored store as the only master.</param>
    /// <param name="RestoredAt">The time of the restore.</param>
    /// <param name="ReplaceableTag">
    /// The tag of the view that the restore may replace. If the voters' view still has this tag, they have recorded no
    /// write since the restore.
    /// </param>
    /// <param name="RefusedTag">
    /// The tag of the view that <see cref="EnsureNoNewerDataAsync"/> refused to replace; empty without a refusal.
    /// </param>
    private sealed record FirstView(
        MasterView View,
        [property: JsonPropertyName("Restored")] DateTimeOffset RestoredAt,
        [property: JsonPropertyName("Known")] Guid ReplaceableTag,
        [property: JsonPropertyName("Refused")] Guid RefusedTag = default
    );

    [JsonSerializable(typeof(FirstView))]
    private sealed partial class FirstViewJson : JsonSerializerContext;
}
