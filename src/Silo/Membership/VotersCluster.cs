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

/// <summary>A cluster of several processes. Those of Cluster:Join are the voters.</summary>
internal sealed partial class VotersCluster(VoterProcess voter, SiloSettings settings)
    : Clustering(voter.Register, () => voter.Report.Own ?? $"{settings.Voter.Endpoint}")
{
    // What BeginWith has written, until the next start.
    private const string FirstViewName = "first-view.json";

    // Masters report that they are alive, and store the committed position, at least once in this time.
    private static readonly TimeSpan LookTime = DiststoreGrainsExtensions.AliveReportPeriod + TimeSpan.FromSeconds(2);

    public override VoterReport Voters => Roster.WithNames(voter.Report);

    /// <summary>Starts the voter of this process.</summary>
    /// <exception cref="ConfigurationException">Its port or its folder cannot be used.</exception>
    public static async Task<VotersCluster> StartAsync(
        SiloSettings settings,
        ILoggerFactory loggers,
        EventRecorder? events
    ) => new(await VoterProcess.StartAsync(settings.Voter, settings, loggers, events), settings);

    /// <summary>
    /// Makes the next start of this node replace the masters' view. The voters keep it, and while all nodes are stopped
    /// there is no majority of them.
    /// </summary>
    public static void BeginWith(MasterView view, SiloSettings settings)
    {
        // Root may run the restore, and the file must belong to the node's user.
        OwnerImpersonation.Run(settings.DataPath, () =>
        {
            Directory.CreateDirectory(settings.VoterPath);
            string file = Path.Combine(settings.VoterPath, FirstViewName);

            // If this node has refused the last restore, the operator knows what the cluster had then.
            Guid known =
                File.Exists(file) && Read(file).Refused is var refused && refused != Guid.Empty
                    ? refused
                    : ReadKnown(settings.VoterPath);
            Write(file, new FirstView(view, TimeProvider.System.GetUtcNow(), known));
            return true;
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

            // A lone voter was away, so nothing was elected without it.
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

    // The backup may have been forgotten here while the others went on. Returns the view that was checked.
    private async Task<StoredView> RefuseNewerDataAsync(
        FirstView first,
        string file,
        StoredView before,
        CancellationToken stop
    )
    {
        SignsOfLife signs = await voter.Register.GetSignsAsync();
        await Task.Delay(LookTime, TimeProvider.System, stop);
        Guid tag = (await voter.Register.GetAsync()).View.Tag;
        StoredView stored = await Views.ReadAsync();
        string? newer =
            stored.Committed is null ? null
            : before.View?.Primary != stored.View?.Primary ? $"{stored.View?.Primary.Name} was elected just now"
            : await FindLiveMasterAsync(signs, stored.View) is { } master
                ? $"the master {master.Name} runs with its data"
            : tag != first.Known && stored.Committed.At > first.Restored
                ? $"its last write is from {stored.Committed.At.UtcDateTime:u}"
            : null;
        if (newer is null)
        {
            return stored;
        }

        Write(file, first with { Refused = tag });
        throw new ConfigurationException(
            $"A backup was restored here, but the cluster has newer data: {newer}. To keep that, run 'diststore restore --empty' here and "
                + "start this node, which then copies it. To lose it and use the backup, stop all nodes, run 'diststore restore --source "
                + $"{settings.Node.Name}' here and 'diststore restore --empty' on all others, then start all."
        );
    }

    // A power loss must leave the former file or the new one. The node cannot start with a part of it.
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
    private static Guid ReadKnown(string path)
    {
        try
        {
            using VoterFolder folder = VoterFolder.Open(path);
            return folder.Saved?.Value?.View.Tag ?? Guid.Empty;
        }
        catch (Exception exception) when (exception is IOException or InvalidDataException)
        {
            return Guid.Empty; // the node says at its start what to do
        }
    }

    // Compares what each node reports, not clocks: a node that has reported again since then is alive.
    private async Task<MasterId?> FindLiveMasterAsync(SignsOfLife before, MasterView? view)
    {
        SignOfLife[] live = [.. (await voter.Register.GetSignsAsync()).Latest.Except(before.Latest)];
        return view?.InSyncSet.FirstOrDefault(master => live.Any(sign => sign.StoreId == master.StoreId));
    }

    public override ValueTask DisposeAsync() => voter.DisposeAsync();

    /// <summary>What a restore leaves for the next start.</summary>
    /// <param name="View">The view with the restored store as the only master.</param>
    /// <param name="Restored">When the store was restored.</param>
    /// <param name="Known">
    /// The tag of the former view, if this node's voter knew the last one. Nothing is newer while it stays.
    /// </param>
    /// <param name="Refused">The tag of the view that a start found to have newer data.</param>
    private sealed record FirstView(MasterView View, DateTimeOffset Restored, Guid Known, Guid Refused = default);

    [JsonSerializable(typeof(FirstView))]
    private sealed partial class FirstViewJson : JsonSerializerContext;
}
