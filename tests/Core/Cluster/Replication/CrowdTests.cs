using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Replication.ChangeFeed;
using Diststore.Cluster.Replication.Primary.Reads;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Many concurrent listings and watchers on the primary: their cost is limited, and writes continue.</summary>
public sealed class CrowdTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);
    private static readonly ChangesQuery FromTheStart = new(LogPosition.Zero, TimeSpan.Zero);
    private static readonly TimeSpan SlotWait = new NodeSettings { Name = OneNode.Name }.ReplyTimeout / 2;

    private readonly NodeScheduler _scheduler = new();
    private readonly OneNode _transport = new();
    private readonly FailingStore _store = new();
    private readonly TestTime _time = new();
    private Node _node = null!;

    public async ValueTask InitializeAsync()
    {
        _node = new NodeBuilder(_store, _transport) { Scheduler = _scheduler, Time = _time }.Build();
        _node.Start();
        Assert.Equal(WriteOutcome.Created, (await _node.WriteAsync(new Write("k", [1]))).Outcome);
    }

    public async ValueTask DisposeAsync()
    {
        _store.Gate?.TrySetResult();
        await _node.StopAsync();
    }

    [Fact]
    public async Task Watchers_of_the_same_changes_share_one_read()
    {
        _store.CloseGate();
        Task<Reply<ChangesResult>>[] asked =
        [
            .. Enumerable.Range(0, 200).Select(_ => _node.Calls.Primary.ReadChangesAsync(FromTheStart)),
        ];
        await _store.UntilAtGateAsync(1, Deadline);
        await DrainSchedulerAsync();
        Assert.Equal(1, _store.AtGate);
        _store.Gate!.SetResult();
        Assert.All(await Task.WhenAll(asked).WaitAsync(Deadline), static reply =>
            Assert.Equal("k", reply.Value!.Entries.Single().Key)
        );
    }

    [Fact, Trait("Category", "long")]
    public async Task Watchers_of_different_changes_take_turns_and_writes_continue()
    {
        const int Askers = 40;
        for (int i = 0; i < Askers; i++)
        {
            await _node.WriteAsync(new Write($"k{i}", [1]));
        }

        long epoch = _node.KnownView!.Epoch;
        _store.CloseGate();
        Task<Reply<ChangesResult>>[] asked =
        [
            .. Enumerable
                .Range(1, Askers)
                .Select(i =>
                    _node.Calls.Primary.ReadChangesAsync(new ChangesQuery(new LogPosition(epoch, i), TimeSpan.Zero))
                ),
        ];
        await _store.UntilAtGateAsync(ChangeReader.MaxReads, Deadline);
        await DrainSchedulerAsync();
        Assert.Equal(ChangeReader.MaxReads, _store.AtGate);
        Assert.Equal(
            WriteOutcome.Created,
            (await _node.WriteAsync(new Write("meanwhile", [1])).AsTask().WaitAsync(Deadline)).Outcome
        );

        // Requests without a slot in time report a busy primary, not a missing one.
        Reply<ChangesResult>[] busy = await _time.FireUntilAsync(
            SlotWait,
            Task.WhenAll(asked.Skip(ChangeReader.MaxReads))
        );
        Assert.All(busy, static reply => Assert.Equal((RefusalCode.Busy, null), (reply.Refusal?.Code, reply.Value)));
        var query = new ChangesQuery(new LogPosition(epoch, 30), TimeSpan.Zero);
        Reply<ChangesResult> refused = await _time.FireUntilAsync(SlotWait, _node.ReadChangesAsync(query).AsTask());
        Assert.Equal(RefusalCode.Busy, refused.Refusal?.Code);

        _store.Gate!.SetResult();
        Reply<ChangesResult>[] answered = await Task.WhenAll(asked.Take(ChangeReader.MaxReads)).WaitAsync(Deadline);
        Assert.All(answered, static reply => Assert.NotEmpty(reply.Value!.Entries));
        Assert.NotEmpty(
            (await _node.Calls.Primary.ReadChangesAsync(new ChangesQuery(new LogPosition(epoch, 30), TimeSpan.Zero)))
                .Value!
                .Entries
        );
    }

    [Fact]
    public async Task Listings_beyond_the_limit_and_its_queue_are_rejected_at_once_without_a_retry()
    {
        var query = new ListQuery("", null, 10, IsStrong: true);
        _store.CloseGate();
        Task<Reply<ListResult>>[] asked =
        [
            .. Enumerable
                .Range(0, StoreListings.MaxPages + StoreListings.MaxWaiting)
                .Select(_ => _node.Calls.Primary.ListAsync(query)),
        ];
        await _store.UntilAtGateAsync(StoreListings.MaxPages, Deadline);
        Reply<ListResult> refused = await _node.ListAsync(query).AsTask().WaitAsync(Deadline);
        Assert.Equal((null, RefusalCode.Busy), (refused.Value, refused.Refusal?.Code));
        Assert.Equal(StoreListings.MaxPages, _store.AtGate);

        _store.Gate!.SetResult();
        Assert.All(await Task.WhenAll(asked).WaitAsync(Deadline), static page =>
            Assert.Equal("k", page!.Value!.Keys.Single().Key)
        );
        Assert.True((await _node.ListAsync(query)).Value is not null);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task An_unchanged_page_needs_no_scan(bool isStrong)
    {
        var query = new ListQuery("k", After: null, Limit: 10, isStrong, ListFields.Values);
        await _node.ListAsync(query);
        WriteResult other = await _node.WriteAsync(new Write("other", [1]));

        _store.CloseGate();
        ListResult page = (await _node.ListAsync(query).AsTask().WaitAsync(Deadline)).Value!;

        Assert.Equal(("k", other.Version), (Assert.Single(page.Keys).Key, page.Position));
    }

    [Theory]
    [InlineData(5000, 0)] // more than are checked
    [InlineData(0, 33_000)] // more than are remembered
    public async Task A_repeated_listing_shows_a_change_among_many_others(int othersBefore, int othersAfter)
    {
        var query = new ListQuery("k", After: null, Limit: 10, IsStrong: true, ListFields.Values);
        await _node.ListAsync(query);

        await WriteOthersAsync(othersBefore);
        await _node.WriteAsync(new Write("k", [2]));
        await WriteOthersAsync(othersAfter);

        Assert.Equal([2], Assert.Single((await _node.ListAsync(query)).Value!.Keys).Value);

        async Task WriteOthersAsync(int count)
        {
            foreach (int[] numbers in Enumerable.Range(0, count).Chunk(500))
            {
                WriteResult[] results = await Task.WhenAll(
                    numbers.Select(async number => await _node.WriteAsync(new Write($"other {number}", [1])))
                );
                Assert.All(results, static result => Assert.Equal(WriteOutcome.Created, result.Outcome));
            }
        }
    }

    [Fact]
    public async Task Repeated_listings_show_each_write_and_each_expiry()
    {
        var random = new Random(1);
        Dictionary<string, (byte Value, int Until)> expected = [];
        _store.SweepsNothing = true;
        int now = 0;
        for (int step = 0; step < 500; step++)
        {
            string key = $"{random.Next(3)}/{random.Next(4)}";
            byte[]? value = random.Next(3) == 0 ? null : [(byte)step];
            TimeSpan? life = value is not null && random.Next(2) == 0 ? TimeSpan.FromMilliseconds(5) : null;
            await _node.WriteAsync(new Write(key, value, TimeToLive: life));
            expected[key] = (value?[0] ?? 0, value is null ? 0 : now + (life?.Milliseconds ?? 1000));
            now++;
            _time.Advance(TimeSpan.FromMilliseconds(1));

            string prefix = $"{random.Next(3)}/";
            var query = new ListQuery(prefix, After: null, Limit: 10, random.Next(2) == 0, ListFields.Values);
            ListResult page = (await _node.ListAsync(query)).Value!;
            Assert.Equal(
                expected
                    .Where(pair => pair.Key[0] == prefix[0] && pair.Value.Until > now)
                    .Select(static pair => (pair.Key, pair.Value.Value))
                    .Order(),
                page.Keys.Select(static listed => (listed.Key, listed.Value![0]))
            );
        }
    }

    [Fact]
    public async Task A_page_of_expired_keys_does_not_end_the_listing()
    {
        _store.SweepsNothing = true;
        await _node.WriteAsync(new Write("p/a", [1], null, TimeSpan.FromSeconds(1)));
        await _node.WriteAsync(new Write("p/b", [1]));
        _time.Advance(TimeSpan.FromSeconds(2));

        var keys = new List<string>();
        string? after = null;
        do
        {
            Reply<ListResult> page = await _node.ListAsync(new ListQuery("p/", after, 1));
            Assert.True(page.Value is not null);
            keys.AddRange(page.Value!.Keys.Select(static key => key.Key));
            after = page.Value!.Next;
        } while (after is not null);
        Assert.Equal(["p/b"], keys);
    }

    // Everything that was queued on the node's scheduler before has run.
    private async Task DrainSchedulerAsync()
    {
        for (int i = 0; i < 100; i++)
        {
            await Task.Factory.StartNew(static () => { }, CancellationToken.None, TaskCreationOptions.None, _scheduler);
        }
    }
}
