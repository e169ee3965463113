using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Limits of a primary: keys are read together, answers have a maximum size, and no loop spins.</summary>
[Trait("Category", "long")]
public sealed class PrimaryBoundsTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    private readonly FailingStore _store = new();
    private readonly OneNode _transport = new();
    private Node? _node;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync() => await (_node?.StopAsync() ?? Task.CompletedTask);

    [Fact]
    public async Task With_too_few_in_sync_the_expiry_sweep_retries_once_a_second()
    {
        await ExpiredAsync(2000);
        var time = new TestTime();
        Node node = Start(minInSync: 2, time: time);

        // On a busy machine, the clock can pass the timeout of a write before the node has refused it.
        WriteOutcome outcome = WriteOutcome.Unknown;
        for (int attempt = 0; attempt < 100 && outcome == WriteOutcome.Unknown; attempt++)
        {
            Task<WriteResult> write = WriteAsync(node, "x", 1);
            await time.AdvanceUntilAsync(() => Task.FromResult(write.IsCompleted));
            outcome = (await write).Outcome;
        }

        Assert.Equal(WriteOutcome.Unavailable, outcome);

        // Each attempt needs a second, but for one that is under way. A loop that spins makes thousands.
        int before = _store.Reads.Expired;
        int seconds = 0;
        await time.AdvanceUntilAsync(() => Task.FromResult(++seconds >= 20 && _store.Reads.Expired >= before + 3));
        Assert.InRange(_store.Reads.Expired - before, 3, seconds + 1);
    }

    [Fact]
    public async Task Two_thousand_entries_that_expire_at_once_become_tombstones()
    {
        await ExpiredAsync(2000);
        Node node = Start(minInSync: 1);
        Assert.Equal(WriteOutcome.Created, (await WriteAsync(node, "x", 1)).Outcome);

        await Eventually.TrueAsync(() => _store.State.Entries <= 1, () => $"{_store.State.Entries} entries are left");
    }

    [Fact]
    public async Task The_keys_of_a_batch_are_read_together_and_without_their_values()
    {
        Node node = Start(minInSync: 1);
        await WriteAsync(node, "first", 1);
        (_, int headers, int entries) = _store.Reads;

        WriteResult[] results = await Task.WhenAll(
            Enumerable.Range(0, 500).Select(i => WriteAsync(node, $"key-{i}", 1))
        );

        Assert.All(results, static result => Assert.Equal(WriteOutcome.Created, result.Outcome));
        Assert.InRange(_store.Reads.Headers - headers, 1, 100);
        Assert.Equal(entries, _store.Reads.Entries);
    }

    [Fact]
    public async Task Reads_of_many_keys_end_at_a_number_of_bytes()
    {
        Node node = Start(minInSync: 1);
        string[] keys = [.. Enumerable.Range(0, 6).Select(static i => $"key-{i}")];
        foreach (string key in keys)
        {
            await WriteAsync(node, key, 400_000);
        }

        ReadResult?[] shown = await node.ReadBatchAsync([.. keys, "none"], 1 << 20);
        ReadResult?[] least = await node.ReadBatchAsync(keys, 1);

        Assert.Equal(
            [true, true, false, false, false, false, false],
            shown.Select(static result => result is not null)
        );
        Assert.Equal([true, false, false, false, false, false], least.Select(static result => result is not null));
    }

    [Fact]
    public async Task A_position_beyond_a_finished_epoch_is_gone_at_once_and_one_of_this_epoch_waits()
    {
        Node node = Start(minInSync: 1);
        LogPosition written = (await WriteAsync(node, "key", 1)).Version;

        Reply<ChangesResult> over = await node.Calls.Primary.ReadChangesAsync(
            new ChangesQuery(new LogPosition(written.Epoch - 1, written.Sequence + 1000), TimeSpan.Zero)
        );
        Reply<ChangesResult> ahead = await node.Calls.Primary.ReadChangesAsync(
            new ChangesQuery(written with { Sequence = written.Sequence + 1000 }, TimeSpan.Zero)
        );

        Reply<ChangesResult> lost = await node.Calls.Primary.ReadChangesAsync(
            new ChangesQuery(new LogPosition(written.Epoch + 1000, 1), TimeSpan.Zero)
        );

        Assert.Equal(RefusalCode.Gone, over.Refusal?.Code);
        Assert.Equal(RefusalCode.Gone, lost.Refusal?.Code); // no primary had that epoch
        Assert.Null(ahead.Refusal);
        Assert.Empty(ahead.Value!.Entries);
    }

    private static Task<WriteResult> WriteAsync(Node node, string key, int bytes) =>
        node.WriteAsync(new Write(key, new byte[bytes])).AsTask();

    private async Task ExpiredAsync(int count)
    {
        foreach (int[] part in Enumerable.Range(0, count).Chunk(500))
        {
            LogPosition last = _store.State.Last;
            var batch = new Batch(
                last,
                [
                    .. part.Select(
                        (number, i) =>
                            new Entry(
                                $"old-{number}",
                                [1],
                                null,
                                new LogPosition(1, last.Sequence + 1 + i),
                                DateTimeOffset.UnixEpoch
                            )
                    ),
                ],
                DateTimeOffset.UnixEpoch
            );
            await _store.AppendAsync(1, batch);
            await _store.ApplyAsync(batch.Last);
        }
    }

    private Node Start(int minInSync, TimeProvider? time = null)
    {
        _node = new NodeBuilder(_store, _transport)
        {
            Settings = new NodeSettings { Name = OneNode.Name, MinInSync = minInSync },
            Time = time ?? AwakeTime.Clock,
        }.Build();
        _node.Start();
        return _node;
    }
}
