using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>A node reports a failed store. It never treats it as "not found" or as a lost call.</summary>
public sealed class FailingStoreTests : IAsyncLifetime
{
    private readonly FailingStore _store = new();
    private readonly OneNode _transport = new();
    private readonly TaskCompletionSource<Exception> _failed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Node _node = null!;

    public async ValueTask InitializeAsync()
    {
        _node = new NodeBuilder(_store, _transport).Build();
        _node.Failed += reason => _failed.TrySetResult(reason);
        _node.Start();
        Assert.Equal(WriteOutcome.Created, (await WriteAsync("a")).Outcome);
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact]
    public async Task A_failed_read_is_not_answered_and_stops_the_node()
    {
        _store.FailsReads = true;

        ReadResult result = await _node.GetAsync("a");

        Assert.Equal(ReadOutcome.Unavailable, result.Outcome);
        Assert.IsType<StoreFailedException>(await _failed.Task.WaitAsync(TimeSpan.FromSeconds(10)));
        Assert.Equal("the node has failed", _node.NotReadyReason);

        // The node serves no reads at all, not even of readable entries.
        _store.FailsReads = false;
        Assert.Null((await _node.ReadBatchAsync(["a"], long.MaxValue))[0]);
        Assert.NotEqual(
            FetchStatus.NotFound,
            (await _node.Calls.Peer.FetchAsync([new FetchRequest("b", TimeSpan.FromSeconds(1))]))[0]?.Status
        );
    }

    [Theory]
    [InlineData("who-has by another node")]
    [InlineData("list")]
    [InlineData("changes")]
    [InlineData("local")]
    [InlineData("write")]
    public async Task The_node_notices_each_failure_of_the_store(string who)
    {
        _store.FailsReads = true;
        Task asked = who switch
        {
            "list" => _node.Calls.Primary.ListAsync(new ListQuery("", null, 10)),
            "changes" => _node.Calls.Primary.ReadChangesAsync(new ChangesQuery(LogPosition.Zero, TimeSpan.Zero)),
            "local" => _node.Calls.Entries.GetLocalAsync("l"),
            "write" => WriteAsync("b"),
            _ => _node.Calls.Peer.FetchAsync([new FetchRequest("a", TimeSpan.FromSeconds(1))]),
        };

        Assert.IsType<StoreFailedException>(await _failed.Task.WaitAsync(TimeSpan.FromSeconds(10)));
        if (who == "write")
        {
            Assert.Contains(
                (await (Task<WriteResult>)asked).Outcome,
                new[] { WriteOutcome.Unavailable, WriteOutcome.Unknown }
            );
        }
        else
        {
            await Assert.ThrowsAsync<StoreFailedException>(() => asked);
        }
    }

    [Fact]
    public async Task The_last_master_in_sync_refuses_writes_and_serves_reads_when_writing_fails()
    {
        _store.FailsWrites = true;

        Assert.Equal(WriteOutcome.Unknown, (await WriteAsync("b")).Outcome);
        Assert.Equal(WriteOutcome.Unavailable, (await WriteAsync("b")).Outcome);
        Assert.Equal(ReadOutcome.Found, (await _node.GetAsync("a")).Outcome);
        await Assert.ThrowsAsync<StoreFailedException>(() => _node.Calls.Peer.PingAsync(write: true));
        await Assert.ThrowsAsync<StoreFailedException>(() => _node.Calls.Entries.PutLocalAsync("l", [1], null));
        Assert.Equal(ReadOutcome.Found, (await _node.GetAsync("a")).Outcome);
        Assert.False(_failed.Task.IsCompleted);

        // Unreadable entries are not served.
        _store.FailsReads = true;
        Assert.Equal(ReadOutcome.Unavailable, (await _node.GetAsync("a")).Outcome);
        await _failed.Task.WaitAsync(TimeSpan.FromSeconds(10));
    }

    [Fact]
    public async Task After_a_write_failure_the_last_master_in_sync_takes_no_learner_and_serves_reads()
    {
        MasterView alone = _node.KnownView!;
        var learner = new MasterId("l", Guid.NewGuid(), Guid.NewGuid());
        MasterView view = alone with { Epoch = alone.Epoch + 1, Other = learner };
        await _node.Calls.Peer.AnnounceAsync(view);
        while (_store.State.View?.Epoch != view.Epoch)
        {
            await Task.Yield();
        }

        SyncStartRequest request = new(view, learner, Guid.Empty, LogPosition.Zero, Attempt: 1);
        Assert.Equal(new Reply<SyncKind>(SyncKind.Full), await _node.Calls.SyncSource.StartSyncAsync(request));

        _store.FailsWrites = true;
        await WriteAsync("b");

        Assert.True((await _node.Calls.SyncSource.StartSyncAsync(request with { Attempt = 2 })).IsRefused);
        Assert.False(
            (
                await _node.Calls.SyncSource.StartStreamAsync(
                    new StreamRequest(view, learner, _store.State.Applied, Attempt: 1)
                )
            ).Value
        );
        Assert.Equal(ReadOutcome.Found, (await _node.GetAsync("a", new ReadOptions(IsStrong: true))).Outcome);
        Assert.Equal(view, _node.KnownView);
        Assert.False(_failed.Task.IsCompleted);
    }

    private Task<WriteResult> WriteAsync(string key) => _node.WriteAsync(new Write(key, [1])).AsTask();
}
