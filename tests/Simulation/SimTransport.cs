using System.Globalization;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Simulation;

/// <summary>Connects one host to the others through the simulated network.</summary>
internal sealed class SimTransport(SimNetwork network, SimHost self, IReadOnlyList<string> registries) : ITransport
{
    public IReadOnlyList<string> Members => network.Membership.KnownTo(self.Name).Names;

    public IRegistry Registry => new SimRegistryProxy(network, self, self.Pump.Pick(registries));

    public IPeer Peer(string node) =>
        Members.Contains(node)
            ? new SimPeer(network, self, node)
            : throw new NodeNotFoundException($"no live node is named {node}");

    public IPeer PeerThrough(string relay, string node) =>
        Members.Contains(relay)
            ? new SimPeer(network, self, node, relay)
            : throw new NodeNotFoundException($"no live node is named {relay}");

    public Task<TReply> CallInChunksAsync<TReply>(IPeer peer, object request) =>
        ((SimPeer)peer).CallInChunksAsync<TReply>(request);

    public void Multicast(ReadOnlySpan<byte> datagram)
    {
        byte[] bytes = datagram.ToArray();
        foreach (string member in Members.Where(member => member != self.Name))
        {
            network.Send(self.Name, member, bytes);
        }
    }

    public void Send(string node, ReadOnlySpan<byte> datagram) => network.Send(self.Name, node, datagram.ToArray());
}

internal sealed class SimRegistryProxy(SimNetwork network, SimHost self, string registry) : IRegistry
{
    public Task<MasterView?> ReadAsync() => CallAsync(r => r.ReadAsync());

    public Task<StorageReport> CheckStorageAsync() => CallAsync(r => r.CheckStorageAsync());

    public Task<MasterView?> ElectAsync(string? writer) => CallAsync(r => r.ElectAsync(writer));

    public Task<MasterView?> RemoveFromInSyncAsync(long epoch, MasterId primary) =>
        CallAsync(r => r.RemoveFromInSyncAsync(epoch, primary));

    public Task<MasterView?> AddToInSyncAsync(long epoch, MasterId primary, MasterId learner, long sequence) =>
        CallAsync(r => r.AddToInSyncAsync(epoch, primary, learner, sequence));

    public Task<MasterView?> HandOverAsync(long epoch, MasterId primary, long sequence) =>
        CallAsync(r => r.HandOverAsync(epoch, primary, sequence));

    public Task<MasterView?> LeaveAsync(long epoch, MasterId master, bool stops) =>
        CallAsync(r => r.LeaveAsync(epoch, master, stops));

    public Task<MasterView?> ReportAsync(long epoch) => CallAsync(r => r.ReportAsync(epoch));

    public Task<OperatorReply> StartMaintenanceAsync(string node, TimeSpan time) =>
        CallAsync(r => r.StartMaintenanceAsync(node, time));

    public Task<OperatorReply> ForceElectionAsync(string node, bool acceptsDataLoss) =>
        CallAsync(r => r.ForceElectionAsync(node, acceptsDataLoss));

    private Task<T> CallAsync<T>(Func<IRegistry, Task<T>> call) => network.CallAsync(self, registry, call);
}

internal sealed class SimPeer(SimNetwork network, SimHost self, string node, string? relay = null) : IPeer
{
    public Task<WriteReply> WriteOnPrimaryAsync(WriteRequest request, CancellationToken cancellationToken) =>
        CallAsync(p => p.WriteOnPrimaryAsync(request, cancellationToken));

    public Task<PrefixDeleteReply> DeletePrefixPageAsync(PrefixDeleteRequest request) =>
        CallAsync(p => p.DeletePrefixPageAsync(request));

    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) => CallAsync(p => p.ReplicateAsync(request));

    public Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request) =>
        CallAsync(p => p.ReconcileLogAsync(request));

    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) => CallAsync(p => p.ConfirmEpochAsync(request));

    public Task<PingReply> PingAsync(bool write) => CallAsync(p => p.PingAsync(write));

    public Task AnnounceAsync(MasterView view) =>
        CallAsync(async p =>
        {
            await p.AnnounceAsync(view);
            return true;
        });

    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted) => CallAsync(p => p.ReadVersionsAsync(wanted));

    public Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) =>
        CallAsync(p => p.ReadQuarantinedIndexAsync(after));

    public Task<LogReply> FindInLogAsync(LogRequest request) => CallAsync(p => p.FindInLogAsync(request));

    public Task<SyncStartReply> StartSyncAsync(SyncStartRequest request) => CallAsync(p => p.StartSyncAsync(request));

    public Task<SyncPageReply> ReadPageAsync(SyncPageRequest request) => CallAsync(p => p.ReadPageAsync(request));

    public Task<SyncChangesReply> ReadSyncChangesAsync(SyncChangesRequest request) =>
        CallAsync(p => p.ReadSyncChangesAsync(request));

    public Task<MasterReply> StartStreamAsync(StreamRequest request) => CallAsync(p => p.StartStreamAsync(request));

    public Task<MasterReply> ScrubAsync() => CallAsync(p => p.ScrubAsync());

    public Task<MasterReply> CheckStreamAsync(StreamRequest request) => CallAsync(p => p.CheckStreamAsync(request));

    public Task<InvalidationReply> GetInvalidationsAsync(InvalidationRequest request) =>
        CallAsync(p => p.GetInvalidationsAsync(request));

    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests) => CallAsync(p => p.FetchAsync(requests));

    public Task<SnapshotReply> ReadSnapshotAsync(MultiGetRequest query) => CallAsync(p => p.ReadSnapshotAsync(query));

    public Task<LocalReply> FetchLocalAsync(string key) => CallAsync(p => p.FetchLocalAsync(key));

    public Task<ListResult?> ListFromPrimaryAsync(ListQuery query) => CallAsync(p => p.ListFromPrimaryAsync(query));

    public Task<QueryResult?> QueryOnPrimaryAsync(CommandRequest request) =>
        CallAsync(p => p.QueryOnPrimaryAsync(request));

    public Task<GatewayInvalidationReply?> PollOnPrimaryAsync(GatewayInvalidationRequest request) =>
        CallAsync(p => p.PollOnPrimaryAsync(request));

    public Task<MessageReply> CallBrokerOnPrimaryAsync(MessageRequest request) =>
        CallAsync(p => p.CallBrokerOnPrimaryAsync(request));

    public Task<WatchReply> WatchAsync(ChangesQuery query) => CallAsync(p => p.WatchAsync(query));

    public Task<BackupStart> StartBackupAsync() => CallAsync(p => p.StartBackupAsync());

    public Task<BackupPart> ReadBackupAsync(Guid id) => CallAsync(p => p.ReadBackupAsync(id));

    public Task<bool> EndBackupAsync(Guid id) => CallAsync(p => p.EndBackupAsync(id));

    public Task<RoleResult> StepDownAsync() => CallAsync(p => p.StepDownAsync());

    public Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType) =>
        CallAsync(p => p.PutLocalAsync(key, value, contentType));

    public Task<WriteResult> DeleteLocalAsync(string key) => CallAsync(p => p.DeleteLocalAsync(key));

    public Task<ReadResult> GetLocalAsync(string key) => CallAsync(p => p.GetLocalAsync(key));

    public Task<KeysResult> GetKeysAsync(string? after) => CallAsync(p => p.GetKeysAsync(after));

    /// <summary>Starts a call and polls for its reply. A lost message or a restart of the node ends the call.</summary>
    public async Task<TReply> CallInChunksAsync<TReply>(object request)
    {
        var clock = new SimClock(self.Pump, self.Scheduler, 1, TimeSpan.Zero);
        var timeout = TimeSpan.Parse(CallTimeouts.Limit, CultureInfo.InvariantCulture);
        (IPeer callee, Task reply) = await CallAsync(p => Task.FromResult((p, Start(p, request))))
            .WaitAsync(timeout, clock);
        try
        {
            while (
                !await CallAsync(p =>
                        Task.FromResult(p == callee ? reply.IsCompleted : throw new KeyNotFoundException())
                    )
                    .WaitAsync(timeout, clock)
            )
            {
                await Task.Delay(TimeSpan.FromMilliseconds(100), clock);
            }
        }
        catch (NodeNotFoundException exception)
        {
            throw new IOException("the node has left after it had the whole request", exception);
        }

        return await (Task<TReply>)reply;
    }

    private static Task Start(IPeer callee, object request) =>
        request switch
        {
            WriteRequest write => callee.WriteOnPrimaryAsync(write),
            CommandRequest query => callee.QueryOnPrimaryAsync(query),
            _ => callee.ReplicateAsync((ReplicateRequest)request),
        };

    private Task<T> CallAsync<T>(Func<IPeer, Task<T>> call) =>
        relay is null
            ? network.CallAsync(self, node, call)
            : network.CallAsync(self, relay, (IPeer _) => PassOnAsync(network.HostAt(relay), call));

    // Runs in the process of the relay.
    private async Task<T> PassOnAsync<T>(SimHost host, Func<IPeer, Task<T>> call)
    {
        if (!network.Membership.KnownTo(host.Name).Names.Contains(node))
        {
            throw new NodeNotFoundException($"no live node is named {node}");
        }

        T reply = await network.CallAsync(host, node, call);
        network.RelayedWrites += reply is WriteReply ? 1 : 0;
        return reply;
    }
}
