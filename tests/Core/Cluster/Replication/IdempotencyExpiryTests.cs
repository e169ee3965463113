using System.Diagnostics.Metrics;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>The expiry of idempotency records on the monotonic clock.</summary>
public sealed class IdempotencyExpiryTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    private static readonly NodeSettings Settings = new()
    {
        Name = OneNode.Name,
        IdempotencyRetention = TimeSpan.FromMinutes(10),
    };

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly CountedMeters _meters = new();
    private readonly OneNode _transport = new();
    private MemoryStore _store = null!;
    private Node _node = null!;
    private int _marks;

    public ValueTask InitializeAsync()
    {
        _store = new MemoryStore(Guid.NewGuid(), _time);
        Start();
        return ValueTask.CompletedTask;
    }

    public async ValueTask DisposeAsync()
    {
        await _node.StopAsync();
        _meters.Dispose();
    }

    [Fact]
    public async Task Records_expire_after_the_retention_and_are_removed()
    {
        IdempotencyToken token = Mark();
        Assert.Equal(1, (await AddAsync(token)).Results![0].Number);
        await PassAsync(TimeSpan.FromMinutes(9.8));
        WriteResult again = await AddAsync(token);
        Assert.Equal((true, 1L), (again.IsReplay, again.Results![0].Number!.Value));

        await PassUntilAsync(() => _store.State.Idempotency.Count == 0, TimeSpan.FromMinutes(1));
        Assert.Equal(2, (await AddAsync(token)).Results![0].Number);
    }

    [Fact]
    public async Task A_jump_of_the_wall_clock_expires_no_records()
    {
        IdempotencyToken token = Mark();
        await AddAsync(token);
        _time.JumpWall(TimeSpan.FromDays(400));
        await PassAsync(TimeSpan.FromMinutes(5));
        Assert.True((await AddAsync(token)).IsReplay);
        Assert.Equal(0, _store.State.Idempotency.ExpiredThrough);
    }

    [Fact]
    public async Task A_new_primary_counts_the_retention_from_zero()
    {
        IdempotencyToken token = Mark();
        await AddAsync(token);
        await PassAsync(TimeSpan.FromMinutes(9));
        await _node.StopAsync();
        Start();
        await PassAsync(TimeSpan.FromMinutes(9));
        Assert.True((await AddAsync(token)).IsReplay);
    }

    [Fact]
    public async Task Without_records_no_expiry_is_written()
    {
        await _node.WriteAsync(new Write("k", [1]));
        LogPosition before = _store.State.Last;
        await PassAsync(TimeSpan.FromMinutes(25));
        Assert.Equal(before, _store.State.Last);

        // The same after all records are purged.
        await AddAsync(Mark());
        await PassUntilAsync(() => _store.State.Idempotency.Count == 0, TimeSpan.FromMinutes(11));
        before = _store.State.Last;
        await PassAsync(TimeSpan.FromMinutes(25));
        Assert.Equal(before, _store.State.Last);
    }

    [Fact]
    public async Task Writes_without_a_key_cause_no_further_expiry_markers()
    {
        await AddAsync(Mark());
        for (int minute = 0; minute < 60; minute++)
        {
            // There is a record at all times.
            await PassAsync(TimeSpan.FromMinutes(1));
            await _node.WriteAsync(new Write("k", [1]));
            if (minute % 8 == 7)
            {
                await AddAsync(Mark());
            }
        }

        Assert.InRange((await _store.ReadChangesAsync(0, int.MaxValue)).Applied.Sequence, 0, 60 + (2 * 8) + 8);
    }

    [Fact]
    public async Task An_expiry_that_cannot_be_written_is_written_later()
    {
        await AddAsync(Mark());
        await PassAsync(TimeSpan.FromSeconds(2));
        await AnnounceAsync(isSplitBrain: true);
        LogPosition before = _store.State.Last;
        await PassAsync(TimeSpan.FromMinutes(20));
        Assert.Equal((1L, before), (_store.State.Idempotency.Count, _store.State.Last));

        await AnnounceAsync(isSplitBrain: false);
        await PassUntilAsync(() => _store.State.Idempotency.Count == 0, TimeSpan.FromMinutes(1));

        Task AnnounceAsync(bool isSplitBrain) =>
            _node.Calls.Peer.AnnounceAsync(
                _node.KnownView! with
                {
                    Epoch = _node.KnownView.Epoch + 1,
                    IsSplitBrain = isSplitBrain,
                }
            );
    }

    [Fact]
    public async Task Expiry_works_above_the_quota_and_is_not_counted_as_a_write()
    {
        await _node.StopAsync();
        Start(Settings with { DataMaxBytes = 2 });
        await AddAsync(Mark());
        Assert.Equal(WriteOutcome.OverQuota, (await _node.WriteAsync(new Write("k", [1]))).Outcome);
        Assert.Equal((2L, 3L), (_store.State.LiveBytes, _meters.Writes)); // one write has only fetched a position

        await PassUntilAsync(() => _store.State.Idempotency.Count == 0, TimeSpan.FromMinutes(11));
        Assert.Equal((2L, 3L), (_store.State.LiveBytes, _meters.Writes)); // one write has only fetched a position
    }

    [Fact]
    public async Task System_keys_are_invisible_to_clients()
    {
        await AddAsync(Mark());
        await _node.WriteAsync(new Write("k", [1]));
        Assert.Equal(
            ["n", "k"],
            (await _node.ReadChangesAsync(new ChangesQuery(ResumeToken.Start, TimeSpan.Zero))).Value!.Entries.Select(
                static entry => entry.Key
            )
        );
        Assert.Equal(
            ["k", "n"],
            (await _node.ListAsync(new ListQuery("", null, 10))).Value!.Keys.Select(static key => key.Key)
        );
        Assert.Equal(["k", "n"], (await _node.NamedNodeEntries.GetKeysAsync(null, null)).Value!.Keys);
        Assert.Equal(2, (await _node.ListAsync(new ListQuery("", null, 10, Fields: ListFields.Count))).Value!.Count);
        Assert.Equal(2, (await _node.Calls.Peer.PingAsync(write: false)).Keys);

        MasterView view = _node.KnownView!;
        var request = new InvalidationRequest(
            view.Epoch,
            false,
            view.Timeline,
            new LogPosition(view.Epoch, 1),
            "poller"
        );
        InvalidationPage told = (await _node.Calls.Primary.GetInvalidationsAsync(request)).Value!.Page;
        Assert.True(told.IsComplete);
        Assert.False(told.RequiresReset);
        Assert.Equal(_store.State.Applied, told.Through);
        Assert.DoesNotContain(told.Changes, static change => SystemKeys.IsSystem(change.Key));
    }

    private void Start(NodeSettings? settings = null)
    {
        _node = new NodeBuilder(_store, _transport)
        {
            Settings = settings ?? Settings,
            Time = _time,
            Meters = _meters,
        }.Build();
        _node.Start();
    }

    private IdempotencyToken Mark()
    {
        byte[] hash = new byte[32];
        hash[0] = (byte)++_marks;
        return new IdempotencyToken(SystemKeys.IdempotencyRecord(hash), hash);
    }

    private async Task<WriteResult> AddAsync(IdempotencyToken token)
    {
        Task<WriteResult> write = _node.WriteWithPositionAsync(
            new Write("n", null, Kind: WriteKind.Add, Increment: 1),
            token
        );
        return await write.WaitAsync(Deadline);
    }

    private Task PassAsync(TimeSpan time) => PassUntilAsync(static () => false, time, mustHold: false);

    // Advances the clock second by second, as in the node's own loops.
    private async Task PassUntilAsync(Func<bool> condition, TimeSpan atMost, bool mustHold = true)
    {
        for (TimeSpan passed = TimeSpan.Zero; passed < atMost && !condition(); passed += TimeSpan.FromSeconds(1))
        {
            _time.Advance(TimeSpan.FromSeconds(1));
            await _node.PurgeIdempotencyRecordsAsync();
        }

        Assert.True(!mustHold || condition());
    }

    /// <summary>Counts the writes in the metrics.</summary>
    private sealed class CountedMeters : IMeterFactory
    {
        private readonly MeterListener _listener = new();
        private readonly List<Meter> _meters = [];
        private long _writes;

        public CountedMeters()
        {
            _listener.InstrumentPublished = (instrument, listener) =>
            {
                if (instrument.Name == "diststore.writes" && instrument.Meter.Scope == this)
                {
                    listener.EnableMeasurementEvents(instrument);
                }
            };
            _listener.SetMeasurementEventCallback<long>((_, value, _, _) => Interlocked.Add(ref _writes, value));
            _listener.Start();
        }

        public long Writes => Interlocked.Read(ref _writes);

        public Meter Create(MeterOptions options)
        {
            ArgumentNullException.ThrowIfNull(options);
            var meter = new Meter(new MeterOptions(options.Name) { Scope = this });
            _meters.Add(meter);
            return meter;
        }

        public void Dispose()
        {
            _listener.Dispose();
            _meters.ForEach(static meter => meter.Dispose());
        }
    }
}
