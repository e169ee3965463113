using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;

namespace Diststore.Grains;

/// <summary>
/// Forwards calls to the primary, for nodes that cannot reach the primary directly. This grain runs in the silo of the
/// relay, and has no state. It always calls the primary directly, even if the relay's own node uses a relay. So no call
/// passes two relays. The calling nodes limit their calls in progress, so this grain needs no limit.
/// </summary>
[GrainType(TypeName), Reentrant, Immovable, NodePlacement, GrainDirectory(NoDirectory.Name)]
internal sealed class RelayGrain(ITransport transport) : Grain, IRelayGrain
{
    private const string TypeName = "diststore-relay";

    // Separates the relay from the target in the grain's key. A node's name cannot contain this character.
    private const char Separator = '>';

    public static GrainType Type { get; } = GrainType.Create(TypeName);

    // The node to which calls are forwarded. The grain's key has the form "relay>target".
    private IPeer Target => transport.Peer(this.GetPrimaryKeyString().Split(Separator)[^1]);

    /// <summary>Returns the key of the grain that calls <paramref name="node"/> from the relay's silo.</summary>
    public static string KeyOf(string relay, string node) => $"{relay}{Separator}{node}";

    /// <summary>Returns the name of the relay in a grain key from <see cref="KeyOf"/>.</summary>
    public static string RelayOf(string key) => key.Split(Separator)[0];

    public Task<WriteReply> WriteOnPrimaryAsync(WriteRequest request, CancellationToken cancellationToken) =>
        Target.WriteOnPrimaryAsync(request, cancellationToken);

    public Task<Chunk> ExchangeChunkAsync(Chunk chunk) => ((IChunkedPeer)Target).ExchangeChunkAsync(chunk);

    public Task<PrefixDeleteReply> DeletePrefixPageAsync(PrefixDeleteRequest request) =>
        Target.DeletePrefixPageAsync(request);

    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) => Target.ReplicateAsync(request);

    public Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request) => Target.ReconcileLogAsync(request);

    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) => Target.ConfirmEpochAsync(request);

    public Task<PingReply> PingAsync(bool write) => Target.PingAsync(write);

    public Task<MasterReply> ScrubAsync() => Target.ScrubAsync();

    public Task AnnounceAsync(MasterView view) => Target.AnnounceAsync(view);

    public Task<LogReply> FindInLogAsync(LogRequest request) => Target.FindInLogAsync(request);

    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted) => Target.ReadVersionsAsync(wanted);

    public Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) => Target.ReadQuarantinedIndexAsync(after);

    public Task<SyncStartReply> StartSyncAsync(SyncStartRequest request) => Target.StartSyncAsync(request);

    public Task<SyncPageReply> ReadPageAsync(SyncPageRequest request) => Target.ReadPageAsync(request);

    public Task<SyncChangesReply> ReadSyncChangesAsync(SyncChangesRequest request) =>
        Target.ReadSyncChangesAsync(request);

    public Task<MasterReply> StartStreamAsync(StreamRequest request) => Target.StartStreamAsync(request);

    public Task<MasterReply> CheckStreamAsync(StreamRequest request) => Target.CheckStreamAsync(request);

    public Task<InvalidationReply> GetInvalidationsAsync(InvalidationRequest request) =>
        Target.GetInvalidationsAsync(request);

    public Task<GatewayInvalidationReply?> PollOnPrimaryAsync(GatewayInvalidationRequest request) =>
        Target.PollOnPrimaryAsync(request);

    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests) => Target.FetchAsync(requests);

    public Task<SnapshotReply> ReadSnapshotAsync(MultiGetRequest query) => Target.ReadSnapshotAsync(query);

    public Task<LocalReply> FetchLocalAsync(string key) => Target.FetchLocalAsync(key);

    public Task<ListResult?> ListFromPrimaryAsync(ListQuery query) => Target.ListFromPrimaryAsync(query);

    public Task<QueryResult?> QueryOnPrimaryAsync(CommandRequest request) => Target.QueryOnPrimaryAsync(request);

    public Task<MessageReply> CallBrokerOnPrimaryAsync(MessageRequest request) =>
        Target.CallBrokerOnPrimaryAsync(request);

    public Task<WatchReply> WatchAsync(ChangesQuery query) => Target.WatchAsync(query);

    public Task<BackupStart> StartBackupAsync() => Target.StartBackupAsync();

    public Task<BackupPart> ReadBackupAsync(Guid id) => Target.ReadBackupAsync(id);

    public Task<bool> EndBackupAsync(Guid id) => Target.EndBackupAsync(id);

    public Task<RoleResult> StepDownAsync() => Target.StepDownAsync();

    public Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType) =>
        Target.PutLocalAsync(key, value, contentType);

    public Task<WriteResult> DeleteLocalAsync(string key) => Target.DeleteLocalAsync(key);

    public Task<ReadResult> GetLocalAsync(string key) => Target.GetLocalAsync(key);

    public Task<KeysResult> GetKeysAsync(string? after) => Target.GetKeysAsync(after);
}
