using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Storage.Tests.Writes;

/// <summary>Syncs, quotas, closing.</summary>
public sealed class GroupCommitterTests : IDisposable
{
    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Concurrent_appends_share_a_sync()
    {
        const int Count = 500;
        using var counts = new StorageCounts();
        await using RocksStore store = RocksStore.Open(_folder.Options with { NodeName = counts.Node });
        LogPosition last = LogPosition.Zero;
        var answers = new List<Task<AppendResult>>();
        for (int i = 0; i < Count; i++)
        {
            Batch batch = StoreWrites.Next(last, ($"k{i}", "1"));
            answers.Add(store.AppendAsync(1, batch).AsTask());
            last = batch.Last;
        }

        AppendResult[] results = await Task.WhenAll(answers);

        Assert.All(results, result => Assert.Equal(AppendStatus.Persisted, result.Status));
        Assert.Equal(Enumerable.Range(1, Count).Select(i => (long)i), results.Select(result => result.Last.Sequence));
        Assert.Equal((last, Count), (store.State.Last, store.State.Pending.Count));
        Assert.InRange(counts.Fsyncs, 1, Count / 4);
        Assert.Equal(1 + Count, counts.Batches); // the opening has folded
    }

    [Fact]
    public async Task Sequential_appends_are_each_synced_and_applies_are_not()
    {
        using var counts = new StorageCounts();
        await using RocksStore store = RocksStore.Open(_folder.Options with { NodeName = counts.Node });
        for (int i = 1; i <= 10; i++)
        {
            await store.WriteAsync(("a", $"{i}"));
            Assert.Equal(1 + i, counts.Fsyncs); // the opening has folded
        }
    }

    [Fact]
    public async Task Writes_without_a_pause_do_not_put_off_a_sync()
    {
        const int Ahead = 1_000,
            Most = 20_000;
        using var counts = new StorageCounts();
        await using RocksStore store = RocksStore.Open(_folder.Options with { NodeName = counts.Node });
        int count = 0;
        Task[] first = [.. Enumerable.Range(0, Ahead).Select(_ => AppendAsync())];
        while (!first[^1].IsCompleted)
        {
            Assert.InRange(counts.Batches, 0, Most);
            if (count < counts.Batches + Ahead)
            {
                _ = AppendAsync(); // the queue is never empty, unless this thread has to wait for a processor
            }
        }

        await Task.WhenAll(first);

        Task AppendAsync() =>
            store.AppendAsync(1, StoreWrites.Next(new(count == 0 ? 0 : 1, count++), ("a", "1"))).AsTask();
    }

    [Fact]
    public async Task Adopting_the_current_view_again_writes_it_again()
    {
        using var counts = new StorageCounts();
        await using RocksStore store = RocksStore.Open(_folder.Options with { NodeName = counts.Node });
        var view = new MasterView(3, Guid.NewGuid(), new MasterId("a", store.Id, Guid.NewGuid()), null, false);
        await store.AdoptAsync(view, asPrimary: true);
        long syncs = counts.Fsyncs;
        Assert.Equal(view, (await store.AdoptAsync(view, asPrimary: true)).View);
        Assert.Equal(syncs + 1, counts.Fsyncs);
    }

    [Fact]
    public async Task Operations_run_in_call_order()
    {
        await using RocksStore store = _folder.Open();
        Batch first = StoreWrites.Next(LogPosition.Zero, ("a", "1"));
        Batch second = StoreWrites.Next(first.Last, ("a", "2"));
        Task append = store.AppendAsync(1, first).AsTask();
        Task<StoreState> apply = store.ApplyAsync(first.Last).AsTask();
        Task<AppendResult> next = store.AppendAsync(1, second).AsTask();
        Task<bool> align = store.ReconcileLogAsync(1, EpochHistory.Empty, LogPosition.Zero).AsTask();

        Assert.Equal(first.Last, (await apply).Applied);
        Assert.True(append.IsCompletedSuccessfully); // an apply waits for the sync of its batch
        Assert.Equal(AppendStatus.Persisted, (await next).Status);
        Assert.True(await align);
        Assert.Empty(store.State.Pending);
        Assert.Equal("1", (await store.ReadAsync("a")).Text());
    }

    [Fact]
    public async Task Dispose_completes_queued_operations_and_rejects_later_ones()
    {
        RocksStore store = _folder.Open();
        Batch batch = StoreWrites.Next(LogPosition.Zero, ("a", "1"));
        Task<AppendResult> append = store.AppendAsync(1, batch).AsTask();
        await store.DisposeAsync();
        await store.DisposeAsync();

        Assert.Equal(AppendStatus.Persisted, (await append).Status);
        await Assert.ThrowsAsync<ObjectDisposedException>(async () => await store.ApplyAsync(batch.Last));
        await Assert.ThrowsAsync<ObjectDisposedException>(async () => await store.ReadAsync("a"));
        await Assert.ThrowsAsync<ObjectDisposedException>(async () =>
            await store.ScanAsync(new KeyScan(null, 1, 1, true))
        );
    }

    [Fact]
    public async Task Dispose_waits_for_readers()
    {
        RocksStore store = _folder.Open();
        await store.FillAsync(20_000);
        var all = new KeyScan(null, int.MaxValue, int.MaxValue, true);
        Task<KeyPage>[] scans = [.. Enumerable.Range(0, 20).Select(_ => store.ScanAsync(all).AsTask())];
        await store.DisposeAsync();
        foreach (Task<KeyPage> scan in scans)
        {
            try
            {
                Assert.Equal(20_000, (await scan).Entries.Length);
            }
            catch (ObjectDisposedException)
            {
                // Closing had begun first.
            }
        }
    }

    [Fact]
    public async Task A_cached_entry_is_read_synchronously_and_never_stale()
    {
        await using RocksStore store = _folder.Open();
        await store.WriteAsync(("a", "0"));
        using var stop = new CancellationTokenSource();
        Task[] readers =
        [
            .. Enumerable
                .Range(0, 3)
                .Select(_ =>
                    Task.Run(async () =>
                    {
                        long newest = 0;
                        while (!stop.IsCancellationRequested)
                        {
                            await Task.Yield(); // otherwise synchronous reads would block all pool threads
                            long applied = store.State.Applied.Sequence;
                            long read = (await store.ReadAsync("a"))!.Version.Sequence;
                            Assert.True(
                                read >= applied && read >= newest,
                                $"read {read} after {newest}, applied {applied}"
                            );
                            newest = read;
                        }
                    })
                ),
        ];
        for (int i = 1; i < 100; i++)
        {
            await store.WriteAsync(("a", $"{i}"));
        }

        await stop.CancelAsync();
        await Task.WhenAll(readers);
        await store.ReadAsync("a");
        Task<Entry?> hot = store.ReadAsync("a").AsTask();
        Assert.True(hot.IsCompletedSuccessfully);
    }
}
