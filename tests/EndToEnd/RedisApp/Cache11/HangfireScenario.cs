using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Hangfire;
using Hangfire.Redis.StackExchange;
using Hangfire.Storage;
using Hangfire.Storage.Monitoring;
using StackExchange.Redis;
using static Diststore.RedisApp.Scenarios;

namespace Diststore.RedisApp;

/// <summary>Runs queued, delayed, continued, recurring, retried and failing jobs of Hangfire.</summary>
internal static class HangfireScenario
{
    private static readonly int Backlog = int.Parse(
        Environment.GetEnvironmentVariable("DISTSTORE_BACKLOG")!,
        CultureInfo.InvariantCulture
    );
    private static readonly int Threads = Backlog / 50;
    private static readonly TimeSpan Delay = TimeSpan.FromSeconds(2);
    private static readonly ConcurrentQueue<string> Ran = new();
    private static int _attempts;

    public static async Task RunAsync(ConfigurationOptions redis)
    {
        // Hangfire blocks threads, and the pool would add more only slowly.
        ThreadPool.SetMinThreads(2 * Threads, Threads);
        await using ConnectionMultiplexer connection = await ConnectionMultiplexer.ConnectAsync(redis);
        var storage = new RedisStorage(connection);
        var client = new BackgroundJobClient(storage);
        IMonitoringApi monitor = storage.GetMonitoringApi();
        var parallel = new ParallelOptions { MaxDegreeOfParallelism = Threads };
        Parallel.For(0, Backlog, parallel, number => client.Enqueue(() => Work($"queued {number}")));
        Show("waiting", monitor.EnqueuedCount("default"));

        var options = new BackgroundJobServerOptions
        {
            WorkerCount = Threads,
            SchedulePollingInterval = TimeSpan.FromMilliseconds(200),
        };
        using var server = new BackgroundJobServer(options, storage);
        await UntilAsync(() => Ran.Count >= Backlog);

        async Task<string> ResultOfAsync(string job)
        {
            using IStorageConnection reader = storage.GetConnection();
            await UntilAsync(() => reader.GetStateData(job).Name == "Succeeded");
            return reader.GetStateData(job).Data["Result"];
        }

        string sum = client.Enqueue(() => Add(2, 3));
        string continued = client.ContinueJobWith(sum, () => Add(4, 6));
        Show("result", await ResultOfAsync(sum), await ResultOfAsync(continued));

        // Hangfire rounds the time down to whole seconds.
        var clock = Stopwatch.StartNew();
        Show("delayed", await ResultOfAsync(client.Schedule(() => Add(3, 4), Delay)), clock.Elapsed >= Delay / 2);
        Show("attempts", await ResultOfAsync(client.Enqueue(() => FailOnce())));

        client.Enqueue(() => Fail());
        await UntilAsync(() => monitor.FailedCount() > 0);
        Show("failed", monitor.FailedCount(), monitor.FailedJobs(0, 1)[0].Value.ExceptionMessage);

        var recurring = new RecurringJobManager(storage);
        recurring.AddOrUpdate("report", () => Work("recurring"), Cron.Never());
        recurring.Trigger("report");
        await UntilAsync(() => Ran.Count > Backlog && monitor.ProcessingCount() == 0);
        StatisticsDto statistics = monitor.GetStatistics();
        recurring.RemoveIfExists("report");
        Show("recurring", statistics.Recurring, monitor.GetStatistics().Recurring);
        Show("ran", Ran.Count - 1, Ran.Distinct().Count() - 1); // without the recurring job
        Show("left", statistics.Enqueued, statistics.Scheduled, statistics.Processing);
    }

    public static void Work(string name) => Ran.Enqueue(name);

    public static int Add(int left, int right) => left + right;

    [AutomaticRetry(Attempts = 1, DelaysInSeconds = [1])]
    public static int FailOnce()
    {
        int attempt = Interlocked.Increment(ref _attempts);
        return attempt > 1 ? attempt : throw new InvalidOperationException("out of milk");
    }

    [AutomaticRetry(Attempts = 0)]
    public static void Fail() => throw new InvalidOperationException("out of tea");

    // The test has the deadline.
    private static async Task UntilAsync(Func<bool> condition)
    {
        while (!condition())
        {
            await Task.Delay(50); // Hangfire has no event for it
        }
    }
}
