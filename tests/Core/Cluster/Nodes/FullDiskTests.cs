using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>Two masters whose disks run low, or are full. A node that stops is restarted by its host.</summary>
public sealed class FullDiskTests : IAsyncLifetime
{
    private readonly FakePair _pair = new();
    private readonly TestTime _time = new();
    private Master _primary = null!;
    private Master _secondary = null!;

    public async ValueTask InitializeAsync()
    {
        var timeline = Guid.NewGuid();
        _primary = await CreateAsync(OneNode.Name, timeline);
        _secondary = await CreateAsync("p", timeline);
        _pair.View = new MasterView(2, timeline, _primary.Node.Id, _secondary.Node.Id, OtherInSync: true);
        _pair.Nodes.ForEach(static node => node.Start());
        await CreateWhenWritableAsync("kept");
    }

    // The nodes need no stop: they do nothing while no test moves their clock.
    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Below_the_reserve_of_either_master_growth_is_refused_and_deletes_work(bool isPrimaryLow)
    {
        FailingStore low = (isPrimaryLow ? _primary : _secondary).Store;
        low.Space = DiskSpace.Low;
        await WriteAsync("its reply has the state of the secondary's disk");

        WriteResult refused = await WriteAsync("more");
        Assert.Equal((WriteOutcome.OverQuota, RefusalText.DiskLow), (refused.Outcome, refused.Detail));
        Assert.Equal(WriteOutcome.Deleted, (await _primary.Node.WriteAsync(new Write("kept", Value: null))).Outcome);
        await UntilAsync(() => _secondary.Node.Availability.Refusal == WriteRefusal.DiskLow);

        // No batch is sent meanwhile.
        low.Space = DiskSpace.Enough;
        await UntilAsync(() => _secondary.Node.Availability.IsWritable);
        Assert.Equal(WriteOutcome.Created, (await WriteAsync("more")).Outcome);
    }

    [Fact]
    public async Task Below_the_reserve_local_only_entries_do_not_grow()
    {
        _secondary.Store.Space = DiskSpace.Low;

        WriteResult refused = await _secondary.Node.Calls.Entries.PutLocalAsync("local", [1], null);

        Assert.Equal(WriteOutcome.OverQuota, refused.Outcome);
        Assert.Contains("disk is nearly full", refused.Detail, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task If_both_disks_are_full_both_masters_serve_reads_until_one_has_room(bool isPrimaryFreed)
    {
        await FillAsync(_primary, _secondary);

        await ServesReadsAsync(_primary, _secondary);
        Assert.Equal(WriteOutcome.Unavailable, (await WriteAsync("more")).Outcome);

        (isPrimaryFreed ? _primary : _secondary).Store.Space = DiskSpace.Low;
        await UntilAsync(() => _primary.HasStopped && _secondary.HasStopped);
    }

    [Fact]
    public async Task A_primary_with_a_full_disk_gives_way_only_to_a_secondary_with_room()
    {
        _secondary.Store.Space = DiskSpace.Full;
        await FillAsync(_primary);
        await ServesReadsAsync(_primary, _secondary);

        _secondary.Store.Space = DiskSpace.Enough;
        await UntilAsync(() => _primary.HasStopped);
        Assert.False(_secondary.HasStopped);
    }

    [Fact]
    public async Task A_primary_that_cannot_persist_the_view_without_its_secondary_still_serves_reads()
    {
        await FillAsync(_primary, _secondary);

        _pair.View = _pair.View! with { Epoch = 3, OtherInSync = false };

        await UntilAsync(() => _secondary.HasStopped && _primary.Node.KnownView == _pair.View);
        await ServesReadsAsync(_primary);
        Assert.Equal(WriteOutcome.Unavailable, (await WriteAsync("more")).Outcome);
    }

    [Fact]
    public async Task After_another_error_the_last_master_does_not_reopen_its_store_although_it_has_room()
    {
        _pair.View = _pair.View! with { Epoch = 3, Other = null, OtherInSync = false };
        await UntilAsync(() => _primary.Store.State.View == _pair.View);
        await CreateWhenWritableAsync("alone");

        _primary.Store.FailsWrites = true;
        Assert.Equal(WriteOutcome.Unknown, (await WriteAsync("failed")).Outcome);
        _primary.Store.FailsWrites = false;

        await ServesReadsAsync(_primary);
        Assert.Equal(WriteOutcome.Unavailable, (await WriteAsync("more")).Outcome);
    }

    private async Task<Master> CreateAsync(string name, Guid timeline)
    {
        var store = new FailingStore();
        LogPosition start = new(1, 1);
        var epochs = new EpochHistory([new EpochStart(1, 1)]);
        await store.StartSyncAsync(1, SyncKind.Full, timeline);
        await store.WriteChangesAsync(1, new ChangePage([], 1, IsComplete: true, start, epochs, 0));

        // The clock jumps, and no call must time out because of that.
        var settings = new NodeSettings { Name = name, ReplyTimeout = TimeSpan.FromHours(1) };
        Node node = new NodeBuilder(store, _pair) { Settings = settings, Time = _time }.Build();
        _pair.Nodes.Add(node);
        return new Master(node, store);
    }

    private async Task FillAsync(params Master[] masters)
    {
        foreach (Master master in masters)
        {
            master.Store.IsDiskFull = true;
            master.Store.Space = DiskSpace.Full;
            master.Store.FailsWrites = true;
        }

        // The write does not grow the data, so it reaches the stores.
        Assert.Equal(WriteOutcome.Unknown, (await WriteAsync("kept")).Outcome);
        await UntilAsync(() => _primary.Node.Availability.Refusal == WriteRefusal.DiskFailed);
    }

    // Reads during several of the periods in which a master looks for room.
    private async Task ServesReadsAsync(params Master[] masters)
    {
        for (int second = 0; second < 5; second++)
        {
            _time.AdvanceSeconds(1);
            foreach (Master master in masters)
            {
                ReadResult read = await master.Node.GetAsync("kept", new ReadOptions(IsStrong: true));
                Assert.Equal(ReadOutcome.Found, read.Outcome);
                Assert.Equal(ReadOutcome.Found, (await master.Node.GetAsync("kept")).Outcome);
                Assert.False(master.HasStopped);
            }
        }
    }

    private Task UntilAsync(Func<bool> condition) => _time.AdvanceUntilAsync(() => Task.FromResult(condition()));

    private async Task CreateWhenWritableAsync(string key)
    {
        await UntilAsync(() => _secondary.Node.Availability.InSync.Length == _pair.View!.InSyncSet.Count());
        await UntilAsync(() => _secondary.Node.Availability.IsWritable);
        Assert.Equal(WriteOutcome.Created, (await WriteAsync(key)).Outcome);
    }

    private Task<WriteResult> WriteAsync(string key) =>
        _primary.Node.WriteAsync(new Write(key, [1])).AsTask().WaitAsync(Eventually.Timeout);

    private sealed record Master(Node Node, FailingStore Store)
    {
        public bool HasStopped => Node.NotReadyReason == "the node has failed";
    }
}
