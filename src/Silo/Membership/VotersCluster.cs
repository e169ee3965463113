using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Paxos;
using Diststore.Grains.Hosting;
using Diststore.Server.Settings;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Storage.Files;

namespace Diststore.Silo.Membership;

/// <summary>A cluster of several processes. The processes that Cluster:Join lists are the voters.</summary>
internal sealed partial class VotersCluster(VoterProcess voter, SiloSettings settings)
    : Clustering(voter.Metadata, () => voter.Report.Own ?? $"{settings.Voter.Endpoint}")
{
    // BeginWith writes this file, and the next successful start deletes it.
    private const string FirstViewName = "first-view.json";

    // Masters report that they are alive, and store the committed position, at least once in this time.
    private static readonly TimeSpan ObservationTime =
        DiststoreGrainsExtensions.AliveReportPeriod + TimeSpan.FromSeconds(2);

    public override VoterReport Voters => Roster.WithNames(voter.Report);

    /// <summary>Starts the voter of this process.</summary>
    /// <exception cref="ConfigurationException">Its port or its folder cannot be used.</exception>
    public static async Task<VotersCluster> StartAsync(
        SiloSettings settings,
        ILoggerFactory loggers,
        EventRecorder? events
    )
    {
        VoterProcess process = await VoterProcess.StartAsync(settings.Voter, settings, loggers, events);
        return new VotersCluster(process, settings);
    }

    /// <summary>
    /// Makes the next start of this node replace the masters' view. That cannot be done now, because it needs a
    /// majority of the voters, and all nodes are stopped.
    /// </summary>
    public static void BeginWith(MasterView view, SiloSettings settings)
    {
        // Root may run the restore, and the file must belong to the node's user.
        OwnerImpersonation.Run(settings.DataPath, () =>
        {
            Directory.CreateDirectory(settings.VoterPath);
            string file = Path.Combine(settings.VoterPath, FirstViewName);

            // If this node has refused the last restore, its error has told the operator about the newer data. So a
            // repeated restore may replace that view.
            Guid knownTag = File.Exists(file) ? Read(file).Refused : Guid.Empty;
            if (knownTag == Guid.Empty)
            {
                knownTag = ReadSavedViewTag(settings.VoterPath);
            }

            Write(file, new FirstView(view, TimeProvider.System.GetUtcNow(), knownTag));
            return true; // Run needs a result
        });
    }

    public override async Task JoinAsync(Guid storeId, Action<string> onWaiting, CancellationToken stop)
    {
        await voter.JoinAsync(onWaiting, stop);
        string file = Path.Combine(settings.VoterPath, FirstViewName);
        if (!File.Exists(file))
        {
            return;
        }

        // The restored store may have been emptied or replaced before this start.
        FirstView first = Read(file);
        if (first.View.Primary.StoreId == storeId)
        {
            StoredView stored = await Views.ReadAsync();

            // If this process is the only voter, the other nodes cannot have elected a master while it was stopped.
            if (voter.Report.Voters.Length != 1)
            {
                onWaiting("a backup was restored here, so it looks for newer data on the other nodes");
                stored = await RefuseNewerDataAsync(first, file, stored, stop);
            }

            if (!await Views.TryReplaceAsync(stored, first.View, committed: null))
            {
                throw new ConfigurationException(
                    "The masters' view was changed by another node. Start this node again."
                );
            }
        }

        File.Delete(file);
    }

    // The other nodes may have kept running while this restored node was stopped. Throws if they have newer data.
    // Otherwise returns the view that was checked.
    private async Task<StoredView> RefuseNewerDataAsync(
        FirstView first,
        string file,
        StoredView before,
        CancellationToken stop
    )
    {
        SignsOfLife signsBefore = await voter.Metadata.GetSignsAsync();
        await Task.Delay(ObservationTime, TimeProvider.System, stop);
        MetadataValue metadata = await voter.Metadata.GetAsync();
        Guid tag = metadata.View.Tag;
        StoredView stored = await Views.ReadAsync();
        if (stored.Committed is null)
        {
            return stored;
        }

        if (before.View?.Primary != stored.View?.Primary)
        {
            throw RecordRefusal($"{stored.View?.Primary.Name} was elected just now");
        }

        if (await FindLiveMasterAsync(signsBefore, stored.View) is { } master)
        {
            throw RecordRefusal($"the master {master.Name} runs with its data");
        }

        if (tag != first.Known && stored.Committed.At > first.Restored)
        {
            throw RecordRefusal($"its last write is from {stored.Committed.At.UtcDateTime:u}");
        }

        return stored;

        ConfigurationException RecordRefusal(string reason)
        {
            Write(file, first with { Refused = tag });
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
    private static void Write(string file, FirstView first)
    {
        using (FileStream next = File.Create(file + ".new"))
        {
            JsonSerializer.Serialize(next, first, FirstViewJson.Default.FirstView);
            next.Flush(flushToDisk: true);
        }

        File.Move(file + ".new", file, overwrite: true);
    }

    private static FirstView Read(string file) =>
        JsonSerializer.Deserialize(File.ReadAllText(file), FirstViewJson.Default.FirstView)!;

    // Returns the tag of the view that this node's voter had when it stopped; empty if there is none.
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

    // A master is alive if it has sent a new report. Times are not compared, because the clocks may be wrong.
    private async Task<MasterId?> FindLiveMasterAsync(SignsOfLife before, MasterView? view)
    {
        SignsOfLife now = await voter.Metadata.GetSignsAsync();
        SignOfLife[] newReports = [.. now.Latest.Except(before.Latest)];
        return view?.InSyncSet.FirstOrDefault(master => newReports.Any(sign => sign.StoreId == master.StoreId));
    }

    public override ValueTask DisposeAsync() => voter.DisposeAsync();

    /// <summary>The content of the file that a restore leaves for the next start.</summary>
    /// <param name="View">The view with the restored store as the only master.</param>
    /// <param name="Restored">The time of the restore.</param>
    /// <param name="Known">
    /// The tag of the view that the restore may replace. While the voters have this tag, no later write was recorded.
    /// </param>
    /// <param name="Refused">The tag of the view that a start found to have newer data.</param>
    private sealed record FirstView(MasterView View, DateTimeOffset Restored, Guid Known, Guid Refused = default);

    [JsonSerializable(typeof(FirstView))]
    private sealed partial class FirstViewJson : JsonSerializerContext;
}
