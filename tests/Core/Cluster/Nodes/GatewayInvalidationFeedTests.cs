using Diststore.Cluster.Nodes;
using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>The responses of a node to gateways with a local cache.</summary>
public sealed class GatewayInvalidationFeedTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60),
        Long = TimeSpan.FromMinutes(10);

    private readonly NodeScheduler _scheduler = new();
    private readonly OneNode _transport = new();
    private readonly MemoryStore _store = new(Guid.NewGuid(), TimeProvider.System);
    private Node _node = null!;

    public async ValueTask InitializeAsync()
    {
        // A primary without other nodes: its data is always current.
        _node = new NodeBuilder(_store, _transport) { Scheduler = _scheduler }.Build();
        _node.Start();
        await PutAsync("a");
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact]
    public async Task The_first_poll_requires_a_reset_and_the_next_one_gets_all_changes()
    {
        GatewayInvalidationReply first = await AskAsync(null, TimeSpan.Zero);
        Assert.True(first.Page.RequiresReset);
        Assert.True(first.Page.IsComplete);
        Assert.Equal(1, first.Page.Through.Sequence);
        Assert.Equal(_node.KnownView!.Timeline, first.Page.Timeline);

        await PutAsync("b");
        await PutAsync("c");
        GatewayInvalidationReply next = await AskAsync(first, Long);
        Assert.False(next.Page.RequiresReset);
        Assert.True(next.Page.IsComplete);
        Assert.Equal(3, next.Page.Through.Sequence);
        Assert.Equal(["b", "c"], next.Page.Changes.Select(static change => change.Key));
    }

    [Fact]
    public async Task A_poll_waits_for_the_next_change_until_its_timeout()
    {
        GatewayInvalidationReply first = await AskAsync(null, TimeSpan.Zero);
        GatewayInvalidationReply nothing = await AskAsync(first, TimeSpan.FromMilliseconds(30));
        Assert.Equal(
            (0, first.Page.Through, true),
            (nothing.Page.Changes.Length, nothing.Page.Through, nothing.Page.IsComplete)
        );

        Task<GatewayInvalidationReply> waiting = AskAsync(first, Long);
        await PutAsync("b");
        GatewayInvalidationReply told = await waiting;
        Assert.Equal("b", told.Page.Changes.Single().Key);
    }

    [Fact]
    public async Task The_wait_of_a_poll_is_limited()
    {
        GatewayInvalidationReply first = await AskAsync(null, TimeSpan.Zero);
        Assert.Empty((await AskAsync(first, Long).WaitAsync(Deadline)).Page.Changes);
    }

    [Fact]
    public async Task A_position_of_another_timeline_requires_a_reset_and_one_that_is_ahead_does_not()
    {
        GatewayInvalidationReply first = await AskAsync(null, TimeSpan.Zero);
        Assert.True(
            (await AskAsync(first with { Page = first.Page with { Timeline = Guid.NewGuid() } }, Long))
                .Page
                .RequiresReset
        );

        var ahead = new LogPosition(first.Page.Through.Epoch, first.Page.Through.Sequence + 5);
        InvalidationPage page = (
            await AskAsync(first with { Page = first.Page with { Through = ahead } }, TimeSpan.Zero)
        ).Page;
        Assert.False(page.RequiresReset);
        Assert.Equal(ahead, page.Through);
        Assert.Empty(page.Changes);
        Assert.True(page.IsComplete);
    }

    [Fact, Trait("Category", "long")]
    public async Task Excess_polls_do_not_wait()
    {
        GatewayInvalidationReply first = await AskAsync(null, TimeSpan.Zero);
        Task<GatewayInvalidationReply>[] waiting =
        [
            .. Enumerable.Range(0, GatewayInvalidationFeed.MaxWaiting).Select(_ => AskAsync(first, Long)),
        ];
        Assert.Empty((await AskAsync(first, Long).WaitAsync(Deadline)).Page.Changes);
        await PutAsync("b");
        Assert.All(await Task.WhenAll(waiting).WaitAsync(Deadline), static reply =>
            Assert.Equal("b", reply.Page.Changes.Single().Key)
        );
    }

    [Fact]
    public async Task The_keys_of_a_datagram_end_the_wait_and_are_relayed_once()
    {
        GatewayInvalidationReply first = await AskAsync(null, TimeSpan.Zero);
        Task<GatewayInvalidationReply> waiting = AskAsync(first, Long);
        var change = new ChangedKey("a", new LogPosition(first.Page.Through.Epoch, 7));
        byte[] datagram = new byte[DatagramCodec.MaxBytes];
        int length = DatagramCodec.WriteInvalidation(datagram, DatagramCodec.SenderOf("b"), 0, [change], out _);
        _node.ReceiveDatagram("b", datagram.AsSpan(0, length));

        // A datagram is only a hint: it does not advance the position.
        GatewayInvalidationReply told = await waiting.WaitAsync(Deadline);
        Assert.Equal((change, first.Page.Through), (told.Page.Changes.Single(), told.Page.Through));
        Assert.Empty((await AskAsync(told, TimeSpan.Zero)).Page.Changes);
    }

    [Fact]
    public async Task A_poll_that_refreshes_the_data_leaves_no_timer_behind()
    {
        var time = new TestTime();
        TimeSpan maxAge = TimeSpan.FromMilliseconds(346);
        Node node = new NodeBuilder(new MemoryStore(Guid.NewGuid(), time), new OneNode()) { Time = time }.Build();
        node.Start();
        var request = new GatewayInvalidationRequest(Guid.Empty, Since: null, TimeSpan.Zero, maxAge, default);

        // Before the first election, the node has no data that could be fresh.
        await node.GetInvalidationsAsync(request);

        await Eventually.TrueAsync(() => !time.HasTimer(maxAge / 2));
        Task stopping = node.StopAsync();
        await time.AdvanceUntilAsync(() => Task.FromResult(stopping.IsCompleted));
    }

    private async Task<GatewayInvalidationReply> AskAsync(GatewayInvalidationReply? had, TimeSpan wait)
    {
        (InvalidationPage? page, InvalidationNumber last) = (had?.Page, had?.LastInvalidation ?? default);
        var request = new GatewayInvalidationRequest(
            page?.Timeline ?? Guid.Empty,
            page?.Through,
            wait,
            TimeSpan.FromSeconds(1),
            last
        );
        return (await _node.GetInvalidationsAsync(request))!;
    }

    private async Task PutAsync(string key) =>
        Assert.Equal(WriteOutcome.Created, (await _node.WriteAsync(new Write(key, [1]))).Outcome);
}
