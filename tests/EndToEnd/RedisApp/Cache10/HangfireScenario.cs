using System.Collections.Concurrent;
using Hangfire;
using Hangfire.Redis.StackExchange;
using Hangfire.Storage;
using Hangfire.Storage.Monitoring;
using StackExchange.Redis;
using static Diststore.RedisApp.Scenarios;

namespace Diststore.RedisApp;

/// <summary>Runs queued, delayed, continued, recurring and failing jobs of Hangfire. Each must run once.</summary>
internal static class HangfireScenario
{
    private const int QueuedJobs = 100;
    private const int OtherJobs = 3;
    private const int Workers = 8;

    private static readonly ConcurrentQueue<string> Ran = new();

    public static async Task RunAsync(ConfigurationOptions redis)
    {
        await using ConnectionMultiplexer connection = await ConnectionMultiplexer.ConnectAsync(redis);
        var storage = new RedisStorage(connection);
        var client = new BackgroundJobClient(storage);
        var recurring = new RecurringJobManager(storage);
        string[] queued = [.. Enumerable.Range(0, QueuedJobs).Select(i => client.Enqueue(() => Work($"queued {i}")))];
        client.ContinueJobWith(queued[^1], () => Work("continued"));
        client.Schedule(() => Work("delayed"), TimeSpan.FromSeconds(1));
        recurring.AddOrUpdate("report", () => Work("recurring"), Cron.Never());
        recurring.Trigger("report");
        client.Enqueue(() => Fail());

        var options = new BackgroundJobServerOptions
        {
            WorkerCount = Workers,
            SchedulePollingInterval = TimeSpan.FromMilliseconds(200),
        };
        using var server = new BackgroundJobServer(options, storage);
        IMonitoringApi monitor = storage.GetMonitoringApi();
        bool IsFinished() => monitor.GetStatistics() is { Succeeded: QueuedJobs + OtherJobs, Failed: 1 };
        Show("finished", await BecomesTrueAsync(() => Task.FromResult(IsFinished())));
        Show("ran", Ran.Count, Ran.Distinct().Count());
        Show("failed", monitor.FailedCount(), monitor.FailedJobs(0, 1)[0].Value.ExceptionMessage);
        StatisticsDto statistics = monitor.GetStatistics();
        Show("left", statistics.Enqueued, statistics.Scheduled, statistics.Processing);
        recurring.RemoveIfExists("report");
        Show("recurring", statistics.Recurring, monitor.GetStatistics().Recurring);
    }

    public static void Work(string name) => Ran.Enqueue(name);

    [AutomaticRetry(Attempts = 0)]
    public static void Fail() => throw new InvalidOperationException("out of tea");
}
