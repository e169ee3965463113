using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Registry;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Microsoft.Extensions.Logging;
using Orleans.Concurrency;
using Orleans.Placement;
using Orleans.Runtime.Placement;

namespace Diststore.Grains;

/// <summary>
/// Runs the registry on one node of the cluster. <see cref="MasterRegistry"/> decides, and the voters store the view.
/// </summary>
[GrainType(TypeName), Reentrant, KeepAlive, Immovable, RegistryPlacement]
internal sealed partial class MasterRegistryGrain(
    IViewStorage views,
    ITransport transport,
    Node node,
    NodeSettings settings,
    HostServices services,
    ClusterMembers members,
    TimeProvider time,
    EventRecorder events,
    ILogger<MasterRegistry> logger
) : Grain, IMasterRegistryGrain
{
    private const string TypeName = "masterregistry";

    // Created on activation. Grain scheduler only.
    private MasterRegistry _registry = null!;
    private IGrainTimer _timer = null!;

    private readonly RetryLog _tickLogFilter = new();

    /// <summary>The id of the only registry grain.</summary>
    public static GrainId Id { get; } =
        GrainId.Create(GrainType.Create(TypeName), GrainIdKeyExtensions.CreateIntegerKey(0));

    public override Task OnActivateAsync(CancellationToken cancellationToken)
    {
        _registry = new MasterRegistry(views, transport, time, new Random(), logger, ReadSettings, events);

        // A tick is the registry's periodic check of the masters. The period begins when a tick ends, so ticks never
        // overlap. With Interleave, calls to this grain can run while a tick awaits something.
        _timer = this.RegisterGrainTimer(
            static (self, _) => self.TickAsync(),
            this,
            new GrainTimerCreationOptions(MasterRegistry.TickPeriod, MasterRegistry.TickPeriod)
            {
                Interleave = true,
                KeepAlive = true,
            }
        );
        LogActivated();
        return Task.CompletedTask;
    }

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken)
    {
        // Deactivation at shutdown is normal, and is not logged. DirectoryFailure also occurs at shutdown, if the grain
        // directory stops before this grain.
        if (reason.ReasonCode is not (DeactivationReasonCode.ShuttingDown or DeactivationReasonCode.DirectoryFailure))
        {
            LogDeactivated(reason.ReasonCode);
        }

        return Task.CompletedTask;
    }

    public Task<MasterView?> ReadAsync() => _registry.ReadAsync();

    public async Task<StorageReport> CheckStorageAsync()
    {
        StorageReport report = await _registry.CheckStorageAsync();
        return report with { Configuration = services.Configuration?.Current.Version ?? default };
    }

    public Task<MasterView?> ElectAsync(string? writer) => _registry.ElectAsync(writer);

    public Task<MasterView?> RemoveFromInSyncAsync(long epoch, MasterId primary) =>
        _registry.RemoveFromInSyncAsync(epoch, primary);

    public Task<MasterView?> DropWitnessAsync(long epoch, string reason) => _registry.DropWitnessAsync(epoch, reason);

    public Task<MasterView?> AddToInSyncAsync(long epoch, MasterId primary, MasterId learner, long sequence) =>
        _registry.AddToInSyncAsync(epoch, primary, learner, sequence);

    public Task<ReportReply> ReportAsync(long epoch, string? reporter) => _registry.ReportAsync(epoch, reporter);

    public Task<MasterView?> HandOverAsync(long epoch, MasterId primary, long sequence) =>
        _registry.HandOverAsync(epoch, primary, sequence);

    public Task<MasterView?> LeaveAsync(long epoch, MasterId master, bool stops) =>
        _registry.LeaveAsync(epoch, master, stops);

    public Task<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss) =>
        _registry.ForceElectionAsync(node, acceptsDataLoss);

    public Task<RoleResult> StartMaintenanceAsync(string node, TimeSpan time) =>
        _registry.StartMaintenanceAsync(node, time);

    private RegistrySettings ReadSettings()
    {
        IClusterSettings cluster = services.Configuration?.Settings ?? settings;
        return new RegistrySettings(cluster.MinInSync, cluster.RestartGrace)
        {
            AllowsOneDisk = cluster.AllowsOneDisk,
            ReplyTimeout = settings.ReplyTimeout,
            IsCacheOnly = services.IsCacheOnly,
        };
    }

    // Moves the registry if it has chosen another node as its host. The grain must migrate. If it only deactivated, the
    // next call would activate it here again, because other nodes have cached this address.
    private void MoveIfMisplaced()
    {
        string chosen = _registry.ChooseNode(node.Name, node.KnownView);
        if (chosen != node.Name && members.Current.FindSilo(chosen) is { } silo)
        {
            RequestContext.Set(IPlacementDirector.PlacementHintKey, silo);
            MigrateOnIdle();
        }
    }

    private async Task TickAsync()
    {
        // The new pause begins when this tick ends.
        _timer.Change(_registry.NextTickPause(), MasterRegistry.TickPeriod);
        try
        {
            await _registry.TickAsync();
            if (_tickLogFilter.OnSuccess())
            {
                LogTickRecovered();
            }

            MoveIfMisplaced();
        }
        catch (Exception exception)
        {
            // Usually the voters, which store the view, are unavailable. The next tick starts over.
            string reason = ExceptionText.ReasonOf(exception);
            if (_tickLogFilter.OnFailure(reason))
            {
                LogTickFailed(reason);
            }
        }
    }

    [LoggerMessage(2001, LogLevel.Warning, "The registry cannot check the masters and will retry: {Reason}")]
    private partial void LogTickFailed(string reason);

    [LoggerMessage(2002, LogLevel.Information, "The registry checks the masters again")]
    private partial void LogTickRecovered();

    [LoggerMessage(2003, LogLevel.Information, "The registry runs on this node")]
    private partial void LogActivated();

    [LoggerMessage(2004, LogLevel.Information, "The registry leaves this node: {Reason}")]
    private partial void LogDeactivated(DeactivationReasonCode reason);
}
