using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Grains;

/// <summary>Passes the calls between nodes on: to this silo's node, or, in a relay, to another node.</summary>
internal abstract class PeerCallsGrain : Grain, IPeerCallsGrain
{
    protected abstract PeerCalls Target { get; }

    public abstract Task<Chunk> ExchangeChunkAsync(Chunk chunk);

    Task<WriteReply> IPrimary.WriteAsync(ForwardedWrite request, CancellationToken cancellationToken) =>
        Target.Primary.WriteAsync(request, cancellationToken);

    Task<PrefixDeleteReply> IPrimary.DeletePrefixPageAsync(PrefixDeleteRequest request) =>
        Target.Primary.DeletePrefixPageAsync(request);

    Task<Reply<PipelineResult[]>> IPrimary.QueryAsync(CommandRequest request) => Target.Primary.QueryAsync(request);

    Task<Reply<Entry?[]>> IPrimary.ReadSnapshotAsync(MultiGetRequest query)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(query.Keys.Length, MultiGetRequest.MaxKeys);
        return Target.Primary.ReadSnapshotAsync(query);
    }

    Task<Reply<ListResult>> IPrimary.ListAsync(ListQuery query) => Target.Primary.ListAsync(query);

    Task<Reply<ChangesResult>> IPrimary.ReadChangesAsync(ChangesQuery query) => Target.Primary.ReadChangesAsync(query);

    Task<Reply<InvalidationReply>> IPrimary.GetInvalidationsAsync(InvalidationRequest request) =>
        Target.Primary.GetInvalidationsAsync(request);

    Task<Reply<GatewayInvalidationReply>> IPrimary.PollAsync(GatewayInvalidationRequest request) =>
        Target.Primary.PollAsync(request);

    Task<Reply<MessageReply>> IPrimary.CallBrokerAsync(MessageRequest request) =>
        Target.Primary.CallBrokerAsync(request);

    Task<Reply<LogPresence>> IPrimary.FindInLogAsync(LogRequest request) => Target.Primary.FindInLogAsync(request);

    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) => Target.Replica.ReplicateAsync(request);

    public Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request) =>
        Target.Replica.ReconcileLogAsync(request);

    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) => Target.Replica.ConfirmEpochAsync(request);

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

    public Task<LocalReply> FetchLocalAsync(string key) => Target.Peer.FetchLocalAsync(key);

    public Task<MasterReply> ScrubAsync() => Target.Peer.ScrubAsync();

    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(wanted.Length, BatchLimits.MaxRequests);
        return Target.Peer.ReadVersionsAsync(wanted);
    }

    public Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) => Target.Peer.ReadQuarantinedIndexAsync(after);

    public Task<Reply<Guid>> StartOwnBackupAsync() => Target.Named.StartOwnBackupAsync();

    public Task<BackupPart> ReadBackupAsync(Guid id) => Target.Named.ReadBackupAsync(id);

    public Task<bool> EndBackupAsync(Guid id) => Target.Named.EndBackupAsync(id);

    public Task<RoleResult> StepDownAsync() => Target.Named.StepDownAsync();

    public virtual Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType) =>
        Target.Named.PutLocalAsync(key, value, contentType);

    public virtual Task<WriteResult> DeleteLocalAsync(string key) => Target.Named.DeleteLocalAsync(key);

    public virtual Task<ReadResult> GetLocalAsync(string key) => Target.Named.GetLocalAsync(key);

    public Task<Reply<KeysResult>> GetKeysAsync(string? after) => Target.Named.GetKeysAsync(after);
}
