using System.Buffers.Binary;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Replication;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>
/// Writes with short-lived idempotency records for a long time, at the rate that the limit is made for. Rate and limit
/// are a thousandth of the real ones, and the clock is moved by hand.
/// </summary>
public sealed class ShortIdempotencyTests : IAsyncLifetime
{
    private const int Scale = 1000;
    private const int WritesPerSecond = 30_000 / Scale;

    private static readonly NodeSettings Real = new() { Name = OneNode.Name };
    private static readonly NodeSettings Scaled = Real with
    {
        ShortIdempotencyMaxBytes = Real.ShortIdempotencyMaxBytes / Scale,
    };

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly OneNode _transport = new();
    private MemoryStore _store = null!;
    private Node _node = null!;
    private int _writes;

    public ValueTask InitializeAsync()
    {
        _store = new MemoryStore(Guid.NewGuid(), _time);
        Start();
        return ValueTask.CompletedTask;
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact, Trait("Category", "long")]
    public async Task The_full_rate_never_ends_in_busy_not_even_after_a_failover()
    {
        long steady = await WriteForAsync(TimeSpan.FromMinutes(6), WritesPerSecond);

        // The new primary counts the retention of all records from zero.
        await RestartAsync();
        long afterFailover = await WriteForAsync(TimeSpan.FromMinutes(4), WritesPerSecond);

        Assert.InRange(steady, Scaled.ShortIdempotencyMaxBytes / 4, Scaled.ShortIdempotencyMaxBytes / 2);
        Assert.InRange(afterFailover, steady * 3 / 2, Scaled.ShortIdempotencyMaxBytes);
        Assert.Equal(0, _store.State.Idempotency.Count);
    }

    [Fact, Trait("Category", "long")]
    public async Task Beyond_the_limit_writes_are_refused_until_records_expire()
    {
        WriteResult result;
        do
        {
            result = await WriteAsync(Token());
        } while (result.Outcome is WriteOutcome.Created or WriteOutcome.Replaced);

        Assert.Equal(WriteOutcome.Busy, result.Outcome);
        Assert.Contains("Idempotency-Lifetime", result.Detail, StringComparison.Ordinal);
        Assert.InRange(
            _store.State.ShortIdempotencySize,
            Scaled.ShortIdempotencyMaxBytes,
            Scaled.ShortIdempotencyMaxBytes + 1000
        );
        Assert.Equal(WriteOutcome.Replaced, (await WriteAsync(Token() with { Lifetime = null })).Outcome);
        Assert.Equal(WriteOutcome.Replaced, (await WriteAsync(null)).Outcome);

        await PassAsync(Scaled.ShortIdempotencyRetention + TimeSpan.FromSeconds(2));
        Assert.Equal((0L, 0L), (_store.State.ShortIdempotency.Count, _store.State.ShortIdempotencyBytes));
        Assert.Equal(WriteOutcome.Replaced, (await WriteAsync(Token())).Outcome);
    }

    [Fact]
    public async Task A_repeat_within_the_lifetime_is_not_done_again_also_by_a_new_primary()
    {
        IdempotencyToken token = Token();
        LogPosition version = (await WriteAsync(token)).Version;
        await PassAsync(IdempotencyToken.MaxShortLifetime);
        Assert.Equal((true, version), await RepeatAsync());

        await RestartAsync();
        await PassAsync(IdempotencyToken.MaxShortLifetime);
        Assert.Equal((true, version), await RepeatAsync());

        await PassAsync(Scaled.ShortIdempotencyRetention);
        Assert.False((await RepeatAsync()).IsReplay);

        async Task<(bool IsReplay, LogPosition Version)> RepeatAsync() =>
            await WriteAsync(token) is var result ? (result.IsReplay, result.Version) : default;
    }

    // Returns when the node is the ready primary again.
    private async Task RestartAsync()
    {
        await _node.StopAsync();
        Start();
        _time.Advance(ReadLease.DurationAtReplica);
        Assert.True((await WriteAsync(token: null)).IsAcknowledged);
    }

    // Returns the highest size of the records.
    private async Task<long> WriteForAsync(TimeSpan duration, int writesPerSecond)
    {
        long highest = 0;
        for (int second = 0; second < duration.TotalSeconds; second++)
        {
            for (int i = 0; i < writesPerSecond; i++)
            {
                WriteResult result = await WriteAsync(Token());
                Assert.True(
                    result.Outcome is WriteOutcome.Created or WriteOutcome.Replaced,
                    $"{result.Outcome} after {second} s: {result.Detail}"
                );
            }

            highest = Math.Max(highest, _store.State.ShortIdempotencySize);
            await PassAsync(TimeSpan.FromSeconds(1));
        }

        return highest;
    }

    private async Task PassAsync(TimeSpan time)
    {
        for (int second = 0; second < time.TotalSeconds; second++)
        {
            _time.Advance(TimeSpan.FromSeconds(1));
            await _node.PurgeIdempotencyRecordsAsync();
        }
    }

    private Task<WriteResult> WriteAsync(IdempotencyToken? token) =>
        _node.WriteWithPositionAsync(new Write("k", [1]), token);

    private IdempotencyToken Token()
    {
        byte[] hash = new byte[32];
        BinaryPrimitives.WriteInt32LittleEndian(hash, ++_writes);
        return new IdempotencyToken(SystemKeys.IdempotencyRecord(hash), hash, IdempotencyToken.MaxShortLifetime);
    }

    private void Start()
    {
        _node = new NodeBuilder(_store, _transport) { Settings = Scaled, Time = _time }.Build();
        _node.Start();
    }
}
