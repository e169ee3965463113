using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Grains;

/// <summary>Passes the calls between nodes on: to this silo's node, or, in a relay, to another node.</summary>
internal abstract class PeerCallsGrain : Grain, IPeerCallsGrain
{
    protected abstract PeerCalls Target { get; }

    public abstract Task<Chunk> ExchangeChunkAsync(Chunk chunk);

    public Task<WriteReply> WriteAsync(ForwardedWrite request, CancellationToken cancellationToken) =>
        Target.Primary.WriteAsync(request, cancellationToken);

    public Task<Reply<PipelineResult[]>> QueryAsync(CommandRequest request) => Target.Primary.QueryAsync(request);

    public Task<Reply<Entry?[]>> ReadSnapshotAsync(MultiGetRequest query)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(query.Keys.Length, MultiGetRequest.MaxKeys);
        return Target.Primary.ReadSnapshotAsync(query);
    }

    public Task<Reply<ListResult>> ListAsync(ListQuery query) => Target.Primary.ListAsync(query);

    public Task<Reply<ChangesResult>> ReadChangesAsync(ChangesQuery query) => Target.Primary.ReadChangesAsync(query);

    public Task<Reply<InvalidationReply>> GetInvalidationsAsync(InvalidationRequest request) =>
        Target.Primary.GetInvalidationsAsync(request);

    public Task<Reply<GatewayInvalidationReply>> PollAsync(GatewayInvalidationRequest request) =>
        Target.Primary.PollAsync(request);

    public Task<Reply<MessageReply>> CallBrokerAsync(MessageRequest request) => Target.Primary.CallBrokerAsync(request);

    public Task<Reply<LogPresence>> FindInLogAsync(LogRequest request) => Target.Primary.FindInLogAsync(request);

    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) => Target.Replica.ReplicateAsync(request);

    public Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request) =>
        Target.Replica.ReconcileLogAsync(request);

    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) => Target.Replica.ConfirmEpochAsync(request);

    public Task<Reply<WitnessPage>> ReadWitnessLogAsync(WitnessRead request) =>
        Target.Replica.ReadWitnessLogAsync(request);

    public Task<Reply<SyncKind>> StartSyncAsync(SyncStartRequest request) => Target.SyncSource.StartSyncAsync(request);

    public Task<Reply<KeyPage>> ReadPageAsync(SyncPageRequest request) => Target.SyncSource.ReadPageAsync(request);

    public Task<Reply<ChangePage>> ReadSyncChangesAsync(SyncChangesRequest request) =>
        Target.SyncSource.ReadSyncChangesAsync(request);

    public Task<Reply<bool>> StartStreamAsync(StreamRequest request) => Target.SyncSource.StartStreamAsync(request);

    public Task<Reply<bool>> CheckStreamAsync(StreamRequest request) => Target.SyncSource.CheckStreamAsync(request);

    public Task<PingReply> PingAsync(bool write) => Target.Peer.PingAsync(write);

    public Task AnnounceAsync(MasterView view) => Target.Peer.AnnounceAsync(view);

    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(requests.Length, BatchLimits.MaxRequests);
        return Target.Peer.FetchAsync(requests);
    }

    public Task<LocalOnlyReply> FetchLocalOnlyAsync(string key) => Target.Peer.FetchLocalOnlyAsync(key);

    public Task<MasterReply> ScrubAsync() => Target.Peer.ScrubAsync();

    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(wanted.Length, BatchLimits.MaxRequests);
        return Target.Peer.ReadVersionsAsync(wanted);
    }

    public Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) => Target.Peer.ReadQuarantinedIndexAsync(after);

    public Task<Reply<Batch>> ReadQuarantinedBatchAsync(QuarantinedBatchRead request) =>
        Target.Peer.ReadQuarantinedBatchAsync(request);
}
