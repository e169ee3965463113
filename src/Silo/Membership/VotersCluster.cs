using System.Net;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Settings;
using Diststore.Silo.Configuration;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;

namespace Diststore.Silo.Membership;

/// <summary>A cluster of several processes. The processes that Cluster:Join lists are the voters.</summary>
internal sealed class VotersCluster(
    VoterProcess voter,
    SiloSettings settings,
    ILoggerFactory loggers,
    EventRecorder events
) : Clustering(voter.Metadata, new Roster(() => OwnAddressOf(voter, settings), settings.Masters.Eligible))
{
    private readonly RestartPermitMonitor _permit = new(voter.Metadata, TimeProvider.System);

    public override IReadOnlyList<string> Warnings => [.. _permit.Warnings, .. Roster.Warnings];

    public override VotersConfiguration Configuration { get; } =
        new(
            voter.Metadata,
            voter.AskFoundersAsync,
            () => OwnAddressOf(voter, settings),
            settings,
            events,
            loggers.CreateLogger<VotersConfiguration>()
        );

    public override VoterReport Voters => Roster.WithNames(voter.Report);

    public override string? VoterProblem => voter.NotCountedReason;

    /// <summary>Starts the voter of this process.</summary>
    /// <exception cref="ConfigurationException">The voter's port or folder cannot be used.</exception>
    public static async Task<VotersCluster> StartAsync(
        SiloSettings settings,
        ILoggerFactory loggers,
        EventRecorder? events
    )
    {
        VoterProcess process = await VoterProcess.StartAsync(settings.Voter, settings, loggers, events);
        return new VotersCluster(process, settings, loggers, events ?? EventRecorder.None);
    }

    public override async Task JoinAsync(Guid storeId, Action<string> onWaiting, CancellationToken stop)
    {
        await voter.JoinAsync(onWaiting, stop);
        var endpoint = new IPEndPoint(settings.Address, settings.Silo.Port);
        await FormerIncarnations.DeclareDeadAsync(voter.Metadata, settings.Node.Name, endpoint);

        var restore = new RestoreStartup(voter.Metadata, settings, TimeProvider.System);
        await restore.RunAsync(storeId, isOnlyVoter: () => voter.Report.Voters.Length == 1, onWaiting, stop);
    }

    public override async ValueTask DisposeAsync()
    {
        await Configuration.DisposeAsync();
        await voter.DisposeAsync();
    }

    private static string OwnAddressOf(VoterProcess voter, SiloSettings settings) =>
        voter.Report.Own ?? $"{settings.Voter.Endpoint}";
}
