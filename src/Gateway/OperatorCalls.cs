using Diststore.Cluster.Gateways;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Gateway;

/// <summary>
/// Turns the requests of operators, and those for one node's own entries, into grain calls. An administrative call
/// throws <see cref="OperatorRefusedException"/> if the node refuses the operator's access token. Thread-safe.
/// </summary>
internal sealed partial class OperatorCalls(
    NodePool<NodeGrains> nodes,
    Router<NodeGrains> router,
    CallLimiters limiters,
    StatsReporter reporter,
    ILogger<OperatorCalls> logger
) : IClusterAdmin, INamedNodeEntries, IClusterStats, IClusterEvents, IConfigurationChanger
{
    private const string NoReplyReason = "the node did not answer, so the outcome is unknown; check GET /v1/cluster";

    public string? NotReadyReason => nodes.NotReadyReason;

    public Availability Availability => nodes.Availability;

    public async ValueTask<ReadResult> GetLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    )
    {
        return await limiters.LocalReads.RunAsync(GetAsync, static () => CallLimiters.TooManyReads);

        async Task<ReadResult> GetAsync()
        {
            CallResult<ReadResult> call = await ReadAsync(node, grains => grains.Data.GetLocalAsync(key));
            var failure = call.Outcome == CallOutcome.NoSuchNode ? ReadOutcome.UnknownNode : ReadOutcome.Unavailable;
            return call.HasReply ? call.Reply : new(failure, Entry: null, Node: "", ReasonOf(call.Outcome, node));
        }
    }

    public async ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken = default
    ) =>
        await limiters.WriteAsync(CommandRequest.Of(Transaction.Of(new Write(key, value, contentType))), async () =>
            router.ToWriteResult(
                await SendOnceAsync(node, grains => grains.Data.PutLocalAsync(key, value, contentType))
            )
        );

    public async ValueTask<WriteResult> DeleteLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    ) => router.ToWriteResult(await SendOnceAsync(node, grains => grains.Data.DeleteLocalAsync(key)));

    public async ValueTask<Reply<KeysResult>> GetKeysAsync(
        string? node,
        string? after,
        CancellationToken cancellationToken = default
    )
    {
        var call = await ReadAsync(
            node,
            grains => grains.Data.GetKeysAsync(after),
            isFinal: static page => !page.IsRefused
        );
        RefusalCode code = call.Outcome == CallOutcome.NoSuchNode ? RefusalCode.UnknownNode : RefusalCode.Unavailable;
        return call.Reply ?? new Refusal(code, ReasonOf(call.Outcome, node));
    }

    public ValueTask<Reply<Guid>> StartBackupAsync(CancellationToken cancellationToken = default) =>
        router.AskAsync(Destination.AnyNode, static grains => grains.Admin.StartBackupAsync());

    public async ValueTask<BackupPart> ReadBackupAsync(
        string node,
        Guid id,
        CancellationToken cancellationToken = default
    )
    {
        var call = await router.CallNamedAsync(node, grains => grains.Admin.ReadBackupAsync(id));
        return call.Reply ?? new BackupPart(Bytes: null);
    }

    public async ValueTask EndBackupAsync(string node, Guid id) =>
        await router.CallNamedAsync(node, grains => grains.Admin.EndBackupAsync(id));

    public async Task<ClusterStats> GetStatsAsync()
    {
        var call = await router.ReadAsync(Destination.AnyNode, static grains => grains.Admin.GetStatsAsync());
        ClusterStats stats = call.Reply ?? new ClusterStats(Node: "", Members: []);

        // The nodes know this gateway only as of its last report.
        return stats with
        {
            Gateways = [reporter.Status, .. stats.Gateways ?? []],
        };
    }

    public async Task<HotKeys> GetHotKeysAsync()
    {
        var call = await router.ReadAsync(Destination.AnyNode, static grains => grains.Admin.GetHotKeysAsync());
        return call.Reply ?? new HotKeys(Node: "", RequestsPerSecond: 0, Keys: [], Ranks: []);
    }

    public async ValueTask<EventList> GetEventsAsync(int limit, CancellationToken cancellationToken = default)
    {
        var call = await router.ReadAsync(Destination.AnyNode, grains => grains.Admin.GetEventsAsync(limit));
        return call.Reply ?? new EventList(Node: "", Events: []);
    }

    public async ValueTask<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken = default)
    {
        var call = await router.ReadAsync(Destination.AnyNode, static grains => grains.Admin.GetStatusAsync());
        return call.Reply ?? new ClusterStatus(Masters: null, Nodes: [], Node: "", Availability);
    }

    public async ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellationToken = default) =>
        node is null
            ? RoleResult.Refused(RefusalCode.NotAllowed, "a gateway has no role; name the node with ?node=NAME")
            : await ChangeRoleAsync(node, static grains => grains.Admin.StepDownAsync());

    public ValueTask<RoleResult> ForceElectionAsync(
        string node,
        bool acceptsDataLoss,
        CancellationToken cancellationToken = default
    ) => ChangeRoleAsync(node: null, grains => grains.Admin.ForceElectionAsync(node, acceptsDataLoss));

    public ValueTask<RoleResult> StartMaintenanceAsync(
        string node,
        TimeSpan time,
        CancellationToken cancellationToken = default
    ) => ChangeRoleAsync(node: null, grains => grains.Admin.MaintainAsync(node, time));

    public async ValueTask<bool> ReportAsync(OperatorRequest request)
    {
        try
        {
            var call = await router.SendOnceAsync(Destination.AnyNode, async grains =>
            {
                await grains.Admin.ReportAsync(request);
                return true;
            });
            return call.HasReply;
        }
        catch (OperatorRefusedException exception)
        {
            // The operator's request has already been carried out, so only its event is lost.
            LogNotRecorded(exception.Message);
            return false;
        }
    }

    public async Task<ConfigurationResult> ChangeAsync(ConfigurationChange change)
    {
        var call = await router.SendOnceAsync(Destination.AnyNode, grains =>
            grains.Admin.ChangeConfigurationAsync(change)
        );
        return call.Reply ?? new ConfigurationResult { Doubt = $"{router.NoAnswerReason}; repeat the change later" };
    }

    // In the methods below, a node of null means any node.
    private ValueTask<CallResult<T>> ReadAsync<T>(
        string? node,
        Func<NodeGrains, Task<T>> call,
        Func<T, bool>? isFinal = null
    ) => node is null ? router.ReadAsync(Destination.AnyNode, call, isFinal) : router.CallNamedAsync(node, call);

    private ValueTask<CallResult<T>> SendOnceAsync<T>(string? node, Func<NodeGrains, Task<T>> call) =>
        node is null ? router.SendOnceAsync(Destination.AnyNode, call) : router.CallNamedAsync(node, call);

    private async ValueTask<RoleResult> ChangeRoleAsync(string? node, Func<NodeGrains, Task<RoleResult>> change)
    {
        CallResult<RoleResult> call = await SendOnceAsync(node, change);
        return call.Outcome switch
        {
            CallOutcome.Replied => call.Reply!,
            CallOutcome.NoSuchNode => RoleResult.Refused(RefusalCode.UnknownNode, ReasonOf(call.Outcome, node)),
            CallOutcome.NoReply => new RoleResult(Doubt: NoReplyReason),
            _ => new RoleResult(Doubt: router.NoAnswerReason),
        };
    }

    private string ReasonOf(CallOutcome failure, string? node) =>
        failure switch
        {
            CallOutcome.NoSuchNode => $"there is no live node named {node}",
            CallOutcome.NoReply => "the node does not answer",
            _ => router.NoAnswerReason,
        };

    [LoggerMessage(2021, LogLevel.Debug, "No node has recorded an operator's request: {Reason}")]
    private partial void LogNotRecorded(string reason);
}
