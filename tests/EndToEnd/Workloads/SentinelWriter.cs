using StackExchange.Redis;
using StackExchange.Redis.Availability;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// A program that writes through Sentinel with StackExchange.Redis until it is killed, and prints the time of each
/// write. It is a process so that it can run in a network namespace. The options are those of
/// <c>docs/guides/failover.md</c>.
/// </summary>
internal static class SentinelWriter
{
    public const string Argument = "sentinel-writer";

    private const string Options =
        "serviceName=mymaster,configChannel=,connectTimeout=1000,syncTimeout=500,asyncTimeout=1000";

    public static async Task RunProgramAsync(string token, string port, string[] hosts)
    {
        // The guide also raises the pool's minimum to 32 threads. Here, tests/Directory.Build.targets does that.
        string addresses = string.Join(',', hosts.Select(host => $"{host}:{port}"));
        var options = ConfigurationOptions.Parse($"{addresses},password={token},{Options}");
        options.BacklogPolicy = BacklogPolicy.FailFast;
        options.HeartbeatInterval = TimeSpan.FromMilliseconds(250);

        // The library subscribes at one Sentinel only. If that one is silent too, only this makes it ask the others.
#pragma warning disable SER007 // experimental
        options.CircuitBreaker = new CircuitBreaker.Builder { MinimumNumberOfFailures = 1, FailureRateThreshold = 0 };
#pragma warning restore SER007
        await using ConnectionMultiplexer redis = await ConnectionMultiplexer.ConnectAsync(options);
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(50));
        while (await timer.WaitForNextTickAsync())
        {
            try
            {
                await redis.GetDatabase().StringSetAsync("StackExchange.Redis", "value");
                Console.WriteLine(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds());
            }
            catch (Exception exception) when (exception is RedisException or RedisTimeoutException)
            {
                Console.WriteLine($"error: {exception.Message.Split(',')[0]}");
            }
        }
    }
}
