using Diststore.Core.Model.Entries;
using Diststore.Storage.Reads;

namespace Diststore.Storage.Tests.Reads;

public sealed class SingleFlightReadsTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task A_key_has_at_most_one_queued_and_one_running_read()
    {
        using var threads = new DiskThreads("test", threads: 1);
        using var mayContinue = new SemaphoreSlim(0);
        using var hasBegun = new SemaphoreSlim(0);
        int reads = 0;
        var singleFlight = new SingleFlightReads(threads, (_, key) =>
        {
            hasBegun.Release();
            Assert.True(mayContinue.Wait(Deadline));
            return new Entry(key, [(byte)++reads], null, default, null);
        });

        Task<Entry?> first = singleFlight.ReadAsync(ColumnFamily.Entries, "k");
        Assert.True(await hasBegun.WaitAsync(Deadline));

        // These must see writes made since the first read began.
        Task<Entry?>[] later =
        [
            .. Enumerable.Range(0, 1_000).Select(_ => singleFlight.ReadAsync(ColumnFamily.Entries, "k")),
        ];
        Task<Entry?> other = singleFlight.ReadAsync(ColumnFamily.Local, "k");
        mayContinue.Release(3);
        Assert.Equal(1, (await first.WaitAsync(Deadline))!.Value![0]);
        Assert.All(await Task.WhenAll(later).WaitAsync(Deadline), static entry => Assert.Equal(2, entry!.Value![0]));
        Assert.Equal(3, (await other.WaitAsync(Deadline))!.Value![0]);
    }
}
