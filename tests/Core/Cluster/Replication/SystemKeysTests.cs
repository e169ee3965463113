using System.Security.Cryptography;
using System.Text;
using Diststore.Cluster.Caching;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>System keys appear in no change feed and no invalidation, and do not block them.</summary>
public sealed class SystemKeysTests : IAsyncLifetime
{
    private readonly OneNode _transport = new();
    private readonly MemoryStore _store = new(Guid.NewGuid(), TimeProvider.System);
    private Node? _node;

    private Node Running => _node!;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync() => await (_node?.StopAsync() ?? Task.CompletedTask);

    [Fact]
    public async Task Watchers_skip_system_keys()
    {
        Start();
        await PutAsync("a");
        Reply<ChangesResult> page = await Running.ReadChangesAsync(new ChangesQuery(ResumeToken.Start, TimeSpan.Zero));

        Assert.Equal(["a"], page.Value!.Entries.Select(static entry => entry.Key));
        Assert.Equal(_store.State.Applied, page.Value!.Through);
        Assert.True(page.Value!.Through > page.Value!.Entries[0].Version);
        Assert.Empty(
            (await Running.ReadChangesAsync(new ChangesQuery(page.Value!.TokenAt(page.Value!.Through), TimeSpan.Zero)))
                .Value!
                .Entries
        );

        // The page between the write and its idempotency record is empty, but advances the position.
        Reply<ChangesResult> empty = await Running.ReadChangesAsync(
            new ChangesQuery(page.Value!.Entries[0].Version, TimeSpan.Zero)
        );
        Assert.Equal((0, _store.State.Applied), (empty.Value!.Entries.Length, empty.Value!.Through));
    }

    [Theory]
    [InlineData("\0")]
    [InlineData("\0p")]
    public async Task An_internal_prefix_lists_nothing(string prefix)
    {
        string page = SystemKeys.PagesOf("1") + "0/0";
        await ApplyAsync(page);
        Start();
        await PutAsync("a");

        foreach (ListFields fields in Enum.GetValues<ListFields>())
        {
            Reply<ListResult> listed = await Running.ListAsync(
                new ListQuery(prefix, After: null, Limit: 9, Fields: fields)
            );
            Assert.NotNull(listed.Value);
            Assert.Empty(listed.Value.Keys);
            Assert.Equal(0, listed.Value.Count);
            Assert.Null(listed.Value.Next);
        }

        Reply<ListResult> afterPrefix = await Running.ListAsync(new ListQuery(Prefix: "", After: prefix, Limit: 9));
        Assert.Equal("a", Assert.Single(afterPrefix.Value!.Keys).Key);
        Assert.False((await _store.ReadAsync(page))!.IsTombstone);
    }

    [Fact]
    public async Task Polling_nodes_skip_system_keys_also_in_older_changes()
    {
        // The recent changes do not include those from before the node started.
        LogPosition old = await ApplyAsync("old");
        await ApplyAsync("older");
        Start();
        await PutAsync("a");
        MasterView view = Running.KnownView!;

        InvalidationPage recent = await FollowAsync(new LogPosition(1, 4));
        Assert.Equal(["a"], recent.Changes.Select(static change => change.Key));
        Assert.Equal(_store.State.Applied, recent.Through);
        Assert.True(recent.IsComplete);
        Assert.False(recent.RequiresReset);

        InvalidationPage earlier = await FollowAsync(old);
        Assert.Equal(["older", "a"], earlier.Changes.Select(static change => change.Key));
        Assert.Equal(_store.State.Applied, earlier.Through);
        Assert.True(earlier.IsComplete);
        Assert.False(earlier.RequiresReset);
        Assert.True((await FollowAsync(_store.State.Applied)).IsComplete);

        async Task<InvalidationPage> FollowAsync(LogPosition since) =>
            (
                await Running.Calls.Primary.GetInvalidationsAsync(
                    new InvalidationRequest(view.Epoch, false, view.Timeline, since, "poller")
                )
            )
                .Value!
                .Page;
    }

    [Fact]
    public void Recent_changes_omit_system_keys_but_include_their_positions()
    {
        var changes = new RecentChanges();
        changes.Reset(Guid.NewGuid(), LogPosition.Zero);
        changes.Add(BatchOf("k", Memory("1")));
        Assert.Equal("k", Assert.Single(changes.PageAfter(LogPosition.Zero, TimeSpan.Zero).Changes).Key);
        Assert.Equal(new LogPosition(1, 2), changes.End);
    }

    private static string Memory(string request) =>
        SystemKeys.IdempotencyRecord(SHA256.HashData(Encoding.UTF8.GetBytes(request)));

    private static Batch BatchOf(params string[] keys) =>
        new(
            LogPosition.Zero,
            [.. keys.Select(static (key, i) => new Entry(key, [1], null, new LogPosition(1, 1 + i)))],
            default
        );

    private async Task<LogPosition> ApplyAsync(string key)
    {
        Batch batch = BatchOf(key, Memory(key));
        LogPosition last = _store.State.Last;
        batch = new Batch(
            last,
            [
                .. batch
                    .WholeEntries()
                    .Select((entry, i) => entry with { Version = new LogPosition(1, last.Sequence + 1 + i) }),
            ],
            default
        );
        await _store.AppendAsync(1, batch);
        await _store.ApplyAsync(batch.Last);
        return batch.Last;
    }

    private void Start()
    {
        _node = new NodeBuilder(_store, _transport).Build();
        _node.Start();
    }

    // With an idempotency record in the same batch.
    private async Task PutAsync(string key)
    {
        var token = new IdempotencyToken(Memory(key), SHA256.HashData(Encoding.UTF8.GetBytes(key)));
        Assert.Equal(WriteOutcome.Created, (await Running.WriteWithPositionAsync(new Write(key, [1]), token)).Outcome);
    }
}
