namespace Diststore.Storage.Tests;

public sealed class DiskThreadsTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task Busy_threads_do_not_delay_other_instances()
    {
        using var busy = new DiskThreads("busy", 1);
        using var other = new DiskThreads("other", 1);
        using var release = new ManualResetEventSlim();
        Task<int> first = busy.RunAsync(() =>
        {
            release.Wait();
            return 1;
        });
        Task<int> behind = busy.RunAsync(() => 2);

        Assert.Equal(3, await other.RunAsync(() => 3).WaitAsync(Deadline));
        Assert.False(first.IsCompleted || behind.IsCompleted);
        release.Set();
        Assert.Equal((1, 2), (await first.WaitAsync(Deadline), await behind.WaitAsync(Deadline)));
    }

    [Fact]
    public async Task Reads_run_concurrently_on_dedicated_threads()
    {
        using var threads = new DiskThreads("lane", 2);
        using var both = new Barrier(2);
        Task<bool>[] reads =
        [
            .. Enumerable
                .Range(0, 2)
                .Select(_ =>
                    threads.RunAsync(() => both.SignalAndWait(Deadline) && !Thread.CurrentThread.IsThreadPoolThread)
                ),
        ];

        Assert.All(await Task.WhenAll(reads), Assert.True);
    }

    [Fact]
    public async Task An_exception_reaches_the_caller_and_the_thread_continues()
    {
        using var threads = new DiskThreads("lane", 1);

        await Assert.ThrowsAsync<InvalidDataException>(() =>
            threads.RunAsync<int>(() => throw new InvalidDataException())
        );
        Assert.Equal(1, await threads.RunAsync(() => 1).WaitAsync(Deadline));
    }

    [Fact]
    public async Task Dispose_waits_for_queued_reads_and_rejects_new_ones()
    {
        var threads = new DiskThreads("lane", 1);
        Task<int>[] reads = [.. Enumerable.Range(0, 10).Select(i => threads.RunAsync(() => i))];
        threads.Dispose();

        Assert.Equal(Enumerable.Range(0, 10), await Task.WhenAll(reads));
        await Assert.ThrowsAsync<ObjectDisposedException>(() => threads.RunAsync(() => 1));
    }
}
