using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Nodes;
using Diststore.Core.Replication;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests;

/// <summary>
/// A watcher that starts with a snapshot can continue as long as the tombstones since its start are kept.
/// </summary>
public sealed class SnapshotPassTests : IAsyncLifetime
{
    private const int LongBytes = 400_000; // two of them are a page

    private static readonly NodeSettings Settings = new()
    {
        Name = OneNode.Name,
        TombstoneRetention = TimeSpan.FromHours(1),
    };

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly OneNode _transport = new();
    private Node _node = null!;

    public Task InitializeAsync()
    {
        var store = new MemoryStore(Guid.NewGuid(), _time);
        _node = new Node(
            Settings,
            store,
            _transport,
            new NodeScheduler(),
            _time,
            new Random(1),
            NullLogger<Node>.Instance
        );
        _transport.Node = _node;
        _node.Start();
        return Task.CompletedTask;
    }

    public Task DisposeAsync() => _node.StopAsync();

    [Fact]
    public async Task A_pass_that_begins_after_a_compaction_returns_all_entries()
    {
        await PutAsync("a", 1);
        await PutAsync("b", 1);
        await DeleteAsync("a");
        await ForgetAsync();
        Assert.Equal(ChangesOutcome.Gone, (await ReadAsync(new LogPosition(_node.KnownView!.Epoch, 1))).Outcome);

        ChangesResult page = await ReadAsync(ResumeToken.Start);

        Assert.Equal(["b"], page.Entries.Select(static entry => entry.Key));
        Assert.Equal(page.Through, page.TokenAt(page.Through).Position);
        Assert.Equal(ChangesOutcome.Page, (await ReadAsync(page.TokenAt(page.Through))).Outcome);
    }

    [Fact]
    public async Task A_pass_survives_earlier_compactions_but_not_later_ones()
    {
        await PutAsync("gone", 1);
        for (int i = 0; i < 6; i++)
        {
            await PutAsync($"k{i}", LongBytes);
        }

        ChangesResult first = await ReadAsync(ResumeToken.Start);
        ResumeToken second = first.TokenAt(first.Through);
        Assert.NotEqual(LogPosition.Zero, second.SnapshotThrough);

        // The snapshot reports a delete that happens meanwhile, as long as its tombstone is kept.
        await DeleteAsync("k5");
        Assert.Equal(ChangesOutcome.Page, (await ReadAsync(second)).Outcome);

        await ForgetAsync();
        Assert.Equal(ChangesOutcome.Gone, (await ReadAsync(second)).Outcome);
    }

    [Fact]
    public async Task A_pass_returns_every_key_once_and_ends_with_a_plain_resume_token()
    {
        for (int i = 0; i < 6; i++)
        {
            await PutAsync($"k{i}", LongBytes);
        }

        await DeleteAsync("k0");
        await ForgetAsync();
        var seen = new List<string>();
        ResumeToken token = ResumeToken.Start;
        for (int pages = 0; pages < 10; pages++)
        {
            ChangesResult page = await ReadAsync(token);
            Assert.Equal(ChangesOutcome.Page, page.Outcome);
            if (page.Entries.Length == 0)
            {
                break;
            }

            seen.AddRange(page.Entries.Select(static entry => entry.Key));
            token = page.TokenAt(page.Through);
        }

        Assert.Equal(["k1", "k2", "k3", "k4", "k5"], seen);
        Assert.Equal(LogPosition.Zero, token.SnapshotThrough);
        Assert.DoesNotContain('.', token.ToString());
    }

    private async Task PutAsync(string key, int bytes) =>
        Assert.Equal(WriteOutcome.Created, (await _node.WriteAsync(new Write(key, new byte[bytes]))).Outcome);

    private async Task DeleteAsync(string key) =>
        Assert.Equal(WriteOutcome.Deleted, (await _node.WriteAsync(new Write(key, null))).Outcome);

    private async Task ForgetAsync()
    {
        _time.Advance(TimeSpan.FromHours(2));
        await _node.CollectTombstonesAsync();
    }

    private ValueTask<ChangesResult> ReadAsync(ResumeToken since) =>
        _node.ReadChangesAsync(new ChangesQuery(since, TimeSpan.Zero));
}
