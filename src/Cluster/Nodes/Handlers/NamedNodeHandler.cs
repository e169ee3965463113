using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.LocalOnly;
using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Nodes.Handlers;

/// <summary>Handles the requests that name this node. Thread-safe.</summary>
internal sealed class NamedNodeHandler(
    NodeContext context,
    RoleManager roleManager,
    RoleChanges roleChanges,
    InvalidationPoller poller,
    ReadDispatcher reads
) : INodeAdmin, INodeEntries
{
    private readonly BackupSessions _backups = new(context);
    private readonly KeyLister _keyLister = new(context, roleManager);
    private readonly LocalOnlyEntries _localOnly = new(context, roleManager, poller);

    public Task<Reply<Guid>> StartOwnBackupAsync() =>
        context.InvokeAsync(async () =>
        {
            if (roleManager.Primary is { } primary)
            {
                await primary.State.WaitUntilReadyAsync();
            }

            // The backup must have every acknowledged write. A secondary applies the last batch only when it learns
            // that the batch is committed. It learns this from a poll of the primary.
            bool isCurrent = await poller.RefreshAsync() && roleManager.ReadSource.IsFromStore;
            Reply<Guid> reply = isCurrent ? _backups.Start() : BackupSessions.NoMaster;
            return reply.From(context.Name);
        });

    public Task<BackupPart> ReadBackupAsync(Guid id) => context.InvokeAsync(() => _backups.ReadAsync(id));

    public Task<bool> EndBackupAsync(Guid id) => context.InvokeAsync(() => Task.FromResult(_backups.End(id)));

    public Task<RoleResult> StepDownAsync() => roleChanges.StepDownAsync();

    public Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType) =>
        context.InvokeAsync(() => _localOnly.PutAsync(new Entry(key, value, contentType, LogPosition.Zero)));

    public Task<WriteResult> DeleteLocalAsync(string key) => context.InvokeAsync(() => _localOnly.DeleteAsync(key));

    public Task<ReadResult> GetLocalAsync(string key) => reads.GetLocalAsync(key);

    public async Task<Reply<KeysResult>> GetKeysAsync(string? after) =>
        (await _keyLister.ReadAsync(after)).From(context.Name);
}
