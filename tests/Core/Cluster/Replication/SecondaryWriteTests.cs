using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Writes through the secondary, which has their batch but does not know yet that it is committed.</summary>
public sealed class SecondaryWriteTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private readonly FailingStore _store = new();
    private readonly FakePair _pair = new();
    private Node _node = null!;
    private Batch _batch = null!;

    public async ValueTask InitializeAsync()
    {
        var timeline = Guid.NewGuid();
        LogPosition start = new(1, 1);
        await _store.StartSyncAsync(1, SyncKind.Full, timeline);
        await _store.WriteChangesAsync(
            1,
            new ChangePage([], 1, IsComplete: true, start, new EpochHistory([new EpochStart(1, 1)]), 0)
        );
        _node = new NodeBuilder(_store, _pair)
        {
            Settings = new NodeSettings
            {
                Name = OneNode.Name,
                MaxStaleness = TimeSpan.FromHours(1),
                ReplyTimeout = TimeSpan.FromMilliseconds(200),
            },
        }.Build();
        MasterView view = _pair.View = new MasterView(2, timeline, _pair.Primary, _node.Id, OtherInSync: true);
        bool hasPolled = false;
        _pair.OnFollow = request =>
        {
            hasPolled |= request.IsMaster;
            return new InvalidationReply(
                view,
                new InvalidationPage(timeline, [], start, IsComplete: true, RequiresReset: false, TimeSpan.Zero)
            );
        };
        _node.Start();
        await Eventually.TrueAsync(() => hasPolled);

        string[] keys = ["first", "second", "third"];
        _batch = new Batch(
            start,
            [.. keys.Select((key, i) => new Entry(key, [1], null, new LogPosition(2, 2 + i)))],
            DateTimeOffset.UnixEpoch
        );
        ReplicateReply reply = await _node.Calls.Replica.ReplicateAsync(
            new ReplicateRequest(view, _node.Id, _batch, start)
        );
        Assert.Equal(_batch.Last, reply.Persisted);
        _pair.OnWrite = _ => new WriteReply(new(WriteOutcome.Created, _batch.Last, Node: "", Timeline: view.Timeline));
    }

    public async ValueTask DisposeAsync()
    {
        _store.WriteGate?.TrySetResult();
        _store.FailsReads = true; // ends the node at once, without a search for a successor
        await _node.GetAsync("end");
    }

    /// <summary>A batch can hold several writes, and the answer can be that to an earlier request.</summary>
    [Theory]
    [InlineData(0, false)]
    [InlineData(1, false)]
    [InlineData(2, true)]
    public async Task A_client_reads_what_it_has_written(int index, bool isReplay)
    {
        Entry written = _batch.WholeEntries()[index];
        _pair.OnWrite = _ => new WriteReply(
            new(WriteOutcome.Created, written.Version, Node: "", Timeline: _pair.View!.Timeline, IsReplay: isReplay)
        );
        Assert.Null((await _node.Calls.Entries.GetLocalAsync(written.Key)).Entry);

        Assert.Equal(WriteOutcome.Created, (await WriteAsync()).Outcome);

        Assert.Equal(written.Version, (await _node.Calls.Entries.GetLocalAsync(written.Key)).Entry?.Version);
        Assert.Empty(_pair.Fetches);
    }

    [Fact]
    public async Task A_write_is_acknowledged_although_the_store_here_fails()
    {
        _store.FailsWrites = true;

        WriteResult result = await WriteAsync();

        Assert.Equal((WriteOutcome.Created, _batch.Last), (result.Outcome, result.Version));
    }

    [Fact]
    public async Task A_write_is_acknowledged_although_the_disk_here_stands_still()
    {
        _store.WriteGate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);

        Assert.Equal(WriteOutcome.Created, (await WriteAsync()).Outcome);
    }

    private Task<WriteResult> WriteAsync() =>
        _node.WriteAsync(new Write("third", [1]).AsRequest()).AsTask().WaitAsync(Deadline);
}
