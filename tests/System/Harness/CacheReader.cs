using System.Diagnostics;
using System.Globalization;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.SystemTests;

/// <summary>
/// A number in HybridCache, which one process changes. Another one reads all the time and prints each
/// change that it sees, with a timestamp.
/// </summary>
internal static class CacheReader
{
    public const string Argument = "cache-reader";

    private const string Key = "number";

    private static readonly HybridCacheEntryOptions OnlyRead = new() { Flags = HybridCacheEntryFlags.DisableUnderlyingData };

    /// <summary>Starts the process that reads.</summary>
    public static ChildProcess Start(string folder, IEnumerable<string> addresses) =>
        ChildProcess.Start(folder, Argument, ["dotnet", typeof(CacheReader).Assembly.Location, Argument, .. addresses]);

    /// <summary>Returns the services of a process.</summary>
    public static ServiceProvider Connect(IEnumerable<string> addresses)
    {
        var services = new ServiceCollection();
        services.AddDiststoreClient(options => options.AddAddresses([.. addresses]));
        services.AddDiststoreHybridCache();
        return services.BuildServiceProvider();
    }

    /// <summary>Changes the number.</summary>
    public static ValueTask WriteAsync(ServiceProvider services, int number) => services.GetRequiredService<HybridCache>().SetAsync(Key, number);

    /// <summary>Returns when the reader has seen each change, or a later one.</summary>
    public static List<(int Number, long SeenAt)> ChangesOf(ChildProcess reader) =>
        [.. reader.Output.Split('\n')[..^1]
            .Select(static line => line.Split(' '))
            .Where(static fields => fields is [Key, _, _])
            .Select(static fields => (int.Parse(fields[1], CultureInfo.InvariantCulture), long.Parse(fields[2], CultureInfo.InvariantCulture)))];

    /// <summary>Reads until the process is killed.</summary>
    public static async Task RunAsync(string[] addresses)
    {
        await using ServiceProvider services = Connect(addresses);
        var cache = services.GetRequiredService<HybridCache>();
        for (int last = 0; ;)
        {
            int number = await cache.GetOrCreateAsync(Key, static _ => new ValueTask<int>(0), OnlyRead);
            if (number != last && number != 0) // 0: the cluster did not answer in time, which is a miss
            {
                last = number;
                await Console.Out.WriteLineAsync($"{Key} {number} {Stopwatch.GetTimestamp()}");
            }

            await Task.Delay(1); // polls: reads as often as a timer allows
        }
    }
}
