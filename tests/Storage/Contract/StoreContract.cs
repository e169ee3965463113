using System.Collections.Immutable;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Contract;

/// <summary>
/// The tests that every <see cref="IStore"/> must pass. Derive one class for each store. This file tests the log.
/// <c>StoreStateTests</c> has the rules that need no rows.
/// </summary>
public abstract partial class StoreContract : IAsyncLifetime
{
    private protected static readonly Guid Timeline = new("11111111-0000-0000-0000-000000000001");
    private protected static readonly Guid OtherTimeline = new("22222222-0000-0000-0000-000000000002");
    private protected static readonly MasterId A = Master("a", 1);
    private protected static readonly MasterId B = Master("b", 2);

    private readonly List<IStore> _opened = [];

    private protected TestTime Time { get; } = new();

    private protected IStore Store { get; private set; } = null!;

    public async ValueTask InitializeAsync() => Store = await OpenAsync();

    public async ValueTask DisposeAsync()
    {
        foreach (IStore store in _opened)
        {
            await store.DisposeAsync();
        }
    }

    /// <summary>A new, empty store.</summary>
    protected abstract ValueTask<IStore> CreateAsync(TimeProvider time);

    /// <summary>Returns the store after a restart; the same one if it is in memory.</summary>
    protected abstract ValueTask<IStore> ReopenAsync(IStore store, TimeProvider time);

    [Fact]
    public async Task A_new_store_is_empty_and_fully_synced()
    {
        Assert.Equal(StoreState.Empty, Store.State);
        Assert.NotEqual(Guid.Empty, Store.Id);
        Assert.Null(await Store.ReadAsync("a"));
        KeyPage page = await Store.ScanAsync(All);
        Assert.Empty(page.Entries);
        Assert.False(page.HasMore);
        ChangePage changes = await Store.ReadChangesAsync(0, 1000);
        Assert.Empty(changes.Entries);
        Assert.True(changes.IsComplete);
    }

    [Fact]
    public async Task A_pending_batch_is_invisible_until_it_is_applied()
    {
        Batch batch = Next(Store, 1, Put("a", "1"), Put("b", "2"));
        AppendResult result = await Store.AppendAsync(1, batch);

        Assert.Equal(new AppendResult(AppendStatus.Persisted, new LogPosition(1, 2)), result);
        Assert.Equal(LogPosition.Zero, Store.State.Applied);
        Assert.Equal(new LogPosition(1, 2), Store.State.Last);
        Assert.Single(Store.State.Pending);
        Assert.Null(await Store.ReadAsync("a"));
        Assert.Empty((await Store.ScanAsync(All)).Entries);
        Assert.Empty((await Store.ReadChangesAsync(0, 1000)).Entries);

        StoreState applied = await Store.ApplyAsync(batch.Last);

        Assert.Equal(Store.State, applied);
        Assert.Equal(batch.Last, applied.Applied);
        Assert.Empty(applied.Pending);
        Assert.Equal(2, applied.Entries);
        Assert.Equal(batch.WholeEntries()[0], await Store.ReadAsync("a"));
        Assert.Equal(batch.WholeEntries().AsEnumerable(), (await Store.ScanAsync(All)).Entries);
        Assert.Equal(batch.WholeEntries().AsEnumerable(), (await Store.ReadChangesAsync(0, 1000)).Entries);
    }

    [Fact]
    public async Task A_candidate_is_remembered_until_a_higher_epoch_than_its_own()
    {
        await Store.AdoptAsync(View(3), asPrimary: true);
        await Store.RememberCandidateAsync(3, B);
        Store = await ReopenTrackedAsync(Store);

        Assert.Equal(B, Store.State.Candidate);
        Assert.Equal(B, (await Store.AdoptAsync(View(3), asPrimary: true)).Candidate);
        Assert.Null((await Store.AdoptAsync(View(4), asPrimary: true)).Candidate);
        await Store.RememberCandidateAsync(3, B);
        Assert.Null(Store.State.Candidate);
    }

    [Fact]
    public async Task All_of_the_state_outlives_a_restart()
    {
        await Store.AdoptAsync(View(3), asPrimary: true);
        await WriteAsync(Store, 3, Put("a", "1"), Put("b", "1"), Delete("b"));
        Batch pending = await AppendAsync(Store, 3, Put("c", "1"));
        await Store.PutLocalOnlyAsync(Local("l", "1"));
        (StoreState before, Guid id) = (Store.State, Store.Id);

        Store = await ReopenTrackedAsync(Store);

        Assert.Equal(id, Store.Id);
        Assert.Equal(before with { Epochs = Store.State.Epochs, Pending = Store.State.Pending }, Store.State);
        Assert.Equal(before.Epochs.Starts, Store.State.Epochs.Starts.AsEnumerable());
        Assert.Equal(pending.Entries.AsEnumerable(), Assert.Single(Store.State.Pending).Entries);
        Assert.Equal("1", Text(await Store.ReadAsync("a")));
        Assert.Equal("1", Text(await Store.ReadLocalOnlyAsync("l")));
        await Store.ApplyAsync(pending.Last);
        Assert.Equal("1", Text(await Store.ReadAsync("c")));
    }

    private protected static MasterId Master(string name, byte seed) =>
        new(name, new Guid(seed, 0, 0, new byte[8]), new Guid(seed, 1, 0, new byte[8]));

    private protected static MasterView View(long epoch, Guid? timeline = null) =>
        new(epoch, timeline ?? Timeline, A, B, OtherInSync: true);

    private protected static (string Key, byte[]? Value) Put(string key, string value) =>
        (key, Encoding.UTF8.GetBytes(value));

    private protected static (string Key, byte[]? Value) Delete(string key) => (key, null);

    private protected static Entry Local(string key, string value) =>
        new(key, Encoding.UTF8.GetBytes(value), "text/plain", LogPosition.Zero);

    private protected static string? Text(Entry? entry) =>
        entry?.Value is null ? null : Encoding.UTF8.GetString(entry.Value);

    private protected static ImmutableArray<Entry> Versioned(
        long epoch,
        long before,
        params (string Key, byte[]? Value)[] writes
    ) =>
        [
            .. writes.Select(
                (write, i) => new Entry(write.Key, write.Value, "text/plain", new LogPosition(epoch, before + 1 + i))
            ),
        ];

    private protected Batch Next(IStore store, long epoch, params (string Key, byte[]? Value)[] writes) =>
        new(store.State.Last, Versioned(epoch, store.State.Last.Sequence, writes).Logged(), Time.GetUtcNow());

    private protected Batch Follow(Batch batch, long epoch, params (string Key, byte[]? Value)[] writes) =>
        new(batch.Last, Versioned(epoch, batch.Last.Sequence, writes).Logged(), Time.GetUtcNow());

    /// <summary>Appends a batch that continues the log.</summary>
    private protected async Task<Batch> AppendAsync(
        IStore store,
        long epoch,
        params (string Key, byte[]? Value)[] writes
    )
    {
        Batch batch = Next(store, epoch, writes);
        Assert.Equal(
            new AppendResult(AppendStatus.Persisted, batch.Last),
            await store.AppendAsync(Math.Max(epoch, store.State.HighestEpoch), batch)
        );
        return batch;
    }

    /// <summary>Appends and applies a batch.</summary>
    private protected async Task<Batch> WriteAsync(
        IStore store,
        long epoch,
        params (string Key, byte[]? Value)[] writes
    )
    {
        Batch batch = await AppendAsync(store, epoch, writes);
        await store.ApplyAsync(batch.Last);
        return batch;
    }

    private protected async Task<IStore> OpenAsync()
    {
        IStore store = await CreateAsync(Time);
        _opened.Add(store);
        return store;
    }

    private protected async Task<IStore> ReopenTrackedAsync(IStore store)
    {
        _opened.Remove(store);
        IStore reopened = await ReopenAsync(store, Time);
        _opened.Add(reopened);
        return reopened;
    }
}
