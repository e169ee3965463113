using Diststore.Cluster.Nodes;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>What ends a backup, and so frees its snapshot and its place. The store's backups are endless.</summary>
public sealed class BackupSessionTests : IAsyncLifetime
{
    private readonly FailingStore _store = new();
    private readonly TestTime _time = new() { Runs = true };
    private Node _node = null!;

    public async ValueTask InitializeAsync()
    {
        _node = new NodeBuilder(_store, new OneNode()) { Time = _time }.Build();
        _node.Start();
        Assert.Equal(WriteOutcome.Created, (await _node.WriteAsync(new Write("a", [1]))).Outcome);
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact]
    public async Task A_backup_ends_when_its_last_read_is_150_seconds_ago()
    {
        Guid id = (await _node.Calls.Admin.StartOwnBackupAsync()).Value;
        _time.Advance(TimeSpan.FromSeconds(100));
        Assert.NotEmpty((await _node.Calls.Admin.ReadBackupAsync(id)).Bytes!);

        _time.Advance(TimeSpan.FromSeconds(150));

        await _store.BackupEnded.Task.WaitAsync(TimeSpan.FromSeconds(10));
        Assert.Null((await _node.Calls.Admin.ReadBackupAsync(id)).Bytes);
    }

    [Fact]
    public async Task An_idle_backup_ends_with_the_node()
    {
        Reply<Guid> start = await _node.Calls.Admin.StartOwnBackupAsync();
        Assert.Null(start.Refusal);
        Assert.NotEmpty((await _node.Calls.Admin.ReadBackupAsync(start.Value)).Bytes!);
        Assert.False(_store.BackupEnded.Task.IsCompleted);

        await _node.StopAsync();

        await _store.BackupEnded.Task.WaitAsync(TimeSpan.FromSeconds(10));
        Assert.Null((await _node.Calls.Admin.ReadBackupAsync(start.Value)).Bytes);
    }

    [Fact]
    public async Task A_backup_ends_if_the_disk_fills_up_meanwhile()
    {
        Reply<Guid> start = await _node.Calls.Admin.StartOwnBackupAsync();
        Assert.NotEmpty((await _node.Calls.Admin.ReadBackupAsync(start.Value)).Bytes!);

        _store.Space = DiskSpace.Full;

        await _store.BackupEnded.Task.WaitAsync(TimeSpan.FromSeconds(10));
        Assert.Null((await _node.Calls.Admin.ReadBackupAsync(start.Value)).Bytes);
    }

    [Fact]
    public async Task A_backup_that_its_reader_ends_allows_the_next_one()
    {
        Reply<Guid> start = default!;
        for (int i = 0; i < BackupSessions.MaxOpen; i++)
        {
            start = await _node.Calls.Admin.StartOwnBackupAsync();
            Assert.NotEmpty((await _node.Calls.Admin.ReadBackupAsync(start.Value)).Bytes!);
        }

        Assert.Equal(RefusalCode.Busy, (await _node.Calls.Admin.StartOwnBackupAsync()).Refusal?.Code);
        await _node.Admin.EndBackupAsync(start.Node, start.Value);
        await _store.BackupEnded.Task.WaitAsync(TimeSpan.FromSeconds(60));
        Assert.Null((await _node.Calls.Admin.StartOwnBackupAsync()).Refusal);
        Assert.False(await _node.Calls.Admin.EndBackupAsync(start.Value));
    }

    // A caller that got no reply in time starts again, and never learns the id of its first backup.
    [Fact]
    public async Task Backups_that_nobody_has_read_make_room_for_a_new_one()
    {
        INodeAdmin admin = _node.Calls.Admin;
        Guid running = (await admin.StartOwnBackupAsync()).Value;
        Assert.NotEmpty((await admin.ReadBackupAsync(running)).Bytes!);
        Guid lost = (await admin.StartOwnBackupAsync()).Value;

        Reply<Guid> repeated = await admin.StartOwnBackupAsync();

        Assert.Null(repeated.Refusal);
        Assert.NotEmpty((await admin.ReadBackupAsync(repeated.Value)).Bytes!);
        Assert.Null((await admin.ReadBackupAsync(lost)).Bytes);
        Assert.True(await admin.EndBackupAsync(running));
    }
}
