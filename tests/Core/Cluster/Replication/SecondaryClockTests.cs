using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Expiring entries on the secondary, which knows an upper bound of the primary's clock.</summary>
public sealed class SecondaryClockTests : IAsyncLifetime
{
    private const int Seconds = 60;
    private static readonly TimeSpan Ahead = TimeSpan.FromHours(1); // of the primary's clock

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly FakePair _pair = new();
    private readonly NodeSettings _settings = new() { Name = OneNode.Name, MaxStaleness = TimeSpan.FromHours(1) };
    private Node _node = null!;

    public async ValueTask InitializeAsync()
    {
        var timeline = Guid.NewGuid();
        var store = new MemoryStore(Guid.NewGuid(), _time);
        await store.StartSyncAsync(1, SyncKind.Full, timeline);
        var entry = new Entry("key", [1], null, new LogPosition(1, 1), (_time.GetUtcNow() + Ahead).AddSeconds(Seconds));
        await store.WritePageAsync(1, null, new KeyPage([entry], HasMore: false, entry.Version, 0));
        await store.WriteChangesAsync(
            1,
            new ChangePage([], 1, IsComplete: true, entry.Version, new EpochHistory([new EpochStart(1, 1)]), 0)
        );
        _node = new NodeBuilder(store, _pair) { Settings = _settings, Time = _time }.Build();
        _pair.View = new MasterView(2, timeline, _pair.Primary, _node.Id, OtherInSync: true);
        _pair.OnFetch = _ => new FetchReply(FetchStatus.NotFound);
    }

    // The node waits a while for a successor.
    public async ValueTask DisposeAsync()
    {
        Task stopping = _node.StopAsync();
        await Eventually.TrueAsync(() =>
        {
            _time.AdvanceSeconds(1);
            return stopping.IsCompleted;
        });
    }

    [Fact]
    public async Task The_secondary_serves_an_entry_until_it_may_have_expired_at_the_primary()
    {
        await StartAsync(sendsClock: true);
        Assert.Equal(ReadOutcome.Found, (await _node.GetAsync("key")).Outcome);
        Assert.Equal(ReadOutcome.Found, (await _node.Calls.Entries.GetLocalAsync("key")).Outcome);

        Assert.Equal(TimeSpan.FromSeconds(Seconds), (await _node.GetAsync("key")).RemainingTimeToLive);

        _time.Advance(TimeSpan.FromSeconds(Seconds - 1));
        Assert.Equal(TimeSpan.FromSeconds(1), (await _node.GetAsync("key")).RemainingTimeToLive);
        FetchReply? fetched = (await _node.Calls.Peer.FetchAsync([new FetchRequest("key", TimeSpan.FromHours(1))]))[0];
        Assert.Equal((FetchStatus.Found, TimeSpan.FromSeconds(1)), (fetched?.Status, fetched?.RemainingTimeToLive));
        Assert.Empty(_pair.Fetches);

        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal(ReadOutcome.NotFound, (await _node.GetAsync("key")).Outcome);
        Assert.Single(_pair.Fetches);
    }

    [Fact]
    public async Task Without_the_primarys_clock_the_secondary_forwards_the_read()
    {
        await StartAsync(sendsClock: false);

        Assert.Equal(ReadOutcome.NotFound, (await _node.GetAsync("key")).Outcome);

        Assert.Single(_pair.Fetches);
        Assert.Equal(ReadOutcome.Unavailable, (await _node.Calls.Entries.GetLocalAsync("key")).Outcome);
    }

    private async Task StartAsync(bool sendsClock)
    {
        bool hasPolled = false;
        _pair.OnFollow = request =>
        {
            hasPolled |= request.IsMaster;
            DateTimeOffset? clock = sendsClock ? _time.GetUtcNow() + Ahead : null; // each poll gets the current time
            var page = new InvalidationPage(
                _pair.View!.Timeline,
                [],
                new LogPosition(1, 1),
                IsComplete: true,
                RequiresReset: false,
                TimeSpan.Zero
            );
            return new InvalidationReply(_pair.View, page, PrimaryClock: clock);
        };
        _node.Start();
        await Eventually.TrueAsync(() => hasPolled);

        // The node answers this read after its first poll.
        await _node.Calls.Entries.GetLocalAsync("key");
    }
}
