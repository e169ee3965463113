using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Replication;
using Diststore.Cluster.Replication.Primary;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Nodes.Handlers;

/// <summary>Passes the calls for the primary to the parts of that role, or refuses them. Thread-safe.</summary>
internal sealed class PrimaryHandler(NodeContext context, RoleManager roleManager, GatewayInvalidationFeed gatewayFeed)
    : IPrimary,
        ISyncSource
{
    public Task<WriteReply> WriteAsync(ForwardedWrite request, CancellationToken cancellationToken) =>
        HandleAsync(
            primary => primary.WriteScheduler.WriteAsync(request, cancellationToken),
            static view => WriteReply.Failed(WriteOutcome.NotPrimary, view)
        );

    public Task<Reply<PipelineResult[]>> QueryAsync(CommandRequest request) =>
        HandleAsync(primary => primary.Queries.RunAsync(request));

    public Task<Reply<Entry?[]>> ReadSnapshotAsync(MultiGetRequest query) =>
        HandleAsync(primary => primary.Reads.ReadSnapshotAsync(query));

    public Task<Reply<ListResult>> ListAsync(ListQuery query) =>
        HandleAsync(primary => primary.Listings.ListAsync(query));

    public Task<Reply<ChangesResult>> ReadChangesAsync(ChangesQuery query) =>
        HandleAsync(primary => primary.Watchers.ReadChangesAsync(query));

    public Task<Reply<InvalidationReply>> GetInvalidationsAsync(InvalidationRequest request) =>
        HandleAsync(primary => primary.Invalidations.HandleAsync(request));

    public Task<Reply<GatewayInvalidationReply>> PollAsync(GatewayInvalidationRequest request) =>
        HandleAsync<GatewayInvalidationReply>(async primary =>
            await gatewayFeed.HandleAsync(request) is { } reply ? reply : primary.State.NotPrimary
        );

    public Task<Reply<MessageReply>> CallBrokerAsync(MessageRequest request) =>
        HandleAsync(primary => primary.Broker.HandleAsync(request));

    public Task<Reply<LogPresence>> FindInLogAsync(LogRequest request) =>
        HandleAsync(primary => Task.FromResult(primary.FindInLog(request)));

    public Task<Reply<SyncKind>> StartSyncAsync(SyncStartRequest request) =>
        HandleAsync(primary => Task.FromResult(primary.Replicas.StartSync(request)));

    public Task<Reply<KeyPage>> ReadPageAsync(SyncPageRequest request) =>
        HandleAsync(primary => primary.Replicas.ReadPageAsync(request));

    public Task<Reply<ChangePage>> ReadSyncChangesAsync(SyncChangesRequest request) =>
        HandleAsync(primary => primary.Replicas.ReadChangesAsync(request));

    public Task<Reply<bool>> StartStreamAsync(StreamRequest request) =>
        HandleAsync(primary => Task.FromResult(primary.Replicas.StartStream(request)));

    public Task<Reply<bool>> CheckStreamAsync(StreamRequest request) =>
        HandleAsync(primary => Task.FromResult(primary.Replicas.CheckStream(request)));

    private Task<Reply<T>> HandleAsync<T>(Func<PrimaryRole, Task<Reply<T>>> handle) =>
        HandleAsync(handle, static view => Refusal.NotPrimary(view));

    // A refusal has the newest known view, so that the caller finds the primary.
    private Task<T> HandleAsync<T>(Func<PrimaryRole, Task<T>> handle, Func<MasterView?, T> refuse)
    {
        return context.IsOnScheduler ? HandleOrRefuseAsync() : context.InvokeAsync(HandleOrRefuseAsync);

        Task<T> HandleOrRefuseAsync() =>
            roleManager.Primary is { } primary ? handle(primary) : Task.FromResult(refuse(roleManager.Views.Newest));
    }
}
