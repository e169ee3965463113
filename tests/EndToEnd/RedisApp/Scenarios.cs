using System.Diagnostics;
using System.Text;
using Medallion.Threading.Redis;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Caching.StackExchangeRedis;
using StackExchange.Redis;

namespace Diststore.RedisApp;

/// <summary>Uses a library and prints the results, for <c>RedisProgramsTests</c>.</summary>
internal static class Scenarios
{
    private static readonly TimeSpan Minutes = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan BackgroundDeadline = TimeSpan.FromSeconds(40);

    // Both builds use the same servers, so the keys have the version.
    private static readonly string Key = $"cache{typeof(RedisCache).Assembly.GetName().Version!.Major}";

    public static async Task CacheAsync(WebApplication app)
    {
        (IDistributedCache cache, IDatabase db) = (
            app.Services.GetRequiredService<IDistributedCache>(),
            app.Services.GetRequiredService<IDatabase>()
        );
        byte[] binary = [.. Enumerable.Range(0, 2 << 20).Select(static i => (byte)(i % 251))];
        Show("missing", await cache.GetAsync(Key) is null);
        await cache.SetAsync(Key, binary);
        Show(
            "binary",
            (await cache.GetAsync(Key))?.SequenceEqual(binary),
            await db.KeyTypeAsync(Key),
            await db.KeyTimeToLiveAsync(Key)
        );
        await cache.SetAsync(Key, [], new() { AbsoluteExpirationRelativeToNow = Minutes });
        Show("empty", (await cache.GetAsync(Key))?.Length, await db.KeyTimeToLiveAsync(Key) > Minutes / 2);
        cache.Set(Key, Encoding.UTF8.GetBytes("grüße"), new() { SlidingExpiration = 3 * Minutes });
        await db.KeyExpireAsync(Key, Minutes);
        await cache.RefreshAsync(Key);
        Show("sliding", await db.KeyTimeToLiveAsync(Key) > Minutes, cache.GetString(Key));
        Show(
            Key,
            string.Join(
                ' ',
                (await db.HashGetAllAsync(Key))
                    .Select(static field => $"{field.Name}={field.Value}")
                    .Order(StringComparer.Ordinal)
            )
        );
        await cache.RemoveAsync(Key);
        Show("removed", await cache.GetAsync(Key) is null);
    }

    public static async Task HybridAsync(WebApplication app)
    {
        (HybridCache cache, IDatabase db) = (
            app.Services.GetRequiredService<HybridCache>(),
            app.Services.GetRequiredService<IDatabase>()
        );
        // Otherwise no read would reach Redis.
        var options = new HybridCacheEntryOptions { Flags = HybridCacheEntryFlags.DisableLocalCache };
        string key = $"{Key}:hybrid";
        ValueTask<string> GetAsync(string otherwise) =>
            cache.GetOrCreateAsync(key, _ => ValueTask.FromResult(otherwise), options, [key]);

        await cache.SetAsync(key, "stored", options, [key]);
        Show(
            "hit",
            await GetAsync("created"),
            await db.KeyTypeAsync(key),
            await db.KeyTimeToLiveAsync(key) > TimeSpan.Zero
        );
        await cache.RemoveAsync(key);
        Show("removed", await db.KeyExistsAsync(key));
        await cache.SetAsync(key, "stored", options, [key]);
        await cache.RemoveByTagAsync(key);
        Show("removed by tag", await GetAsync("created"), await db.KeyTypeAsync($"__MSFT_HCT__{key}"));
    }

    public static async Task SessionAsync(WebApplication app)
    {
        Uri site = await Site.StartAsync(app);
        using HttpClient ann = new() { BaseAddress = site },
            bob = new() { BaseAddress = site };
        static async Task<string> VisitAsync(HttpClient user, string path) =>
            await (await user.PostAsync(path, null)).Content.ReadAsStringAsync();

        Show("new", await VisitAsync(ann, "swap/1"), await VisitAsync(bob, "swap/2"));
        Show(
            "stored",
            await VisitAsync(ann, "swap/3"),
            await VisitAsync(bob, "swap/4"),
            await VisitAsync(ann, "swap/5")
        );
    }

    public static async Task LockAsync(WebApplication app)
    {
        IDatabase db = app.Services.GetRequiredService<IDatabase>();
        string key = $"{Key}:lock";
        var shared = new RedisDistributedLock(key, db, static options =>
            options.Expiry(Minutes).ExtensionCadence(TimeSpan.FromMilliseconds(50))
        );
        await using (await shared.AcquireAsync())
        {
            Show("held", await shared.TryAcquireAsync() is null);
        }

        Show("released", !await db.KeyExistsAsync(key));
        await using (RedisDistributedLockHandle handle = await shared.AcquireAsync())
        {
            await db.KeyExpireAsync(key, Minutes / 10);
            Show("extended", SpinWait.SpinUntil(() => db.KeyTimeToLive(key) > Minutes / 2, Minutes));
            await db.StringSetAsync(key, "other");
            Show("lost", handle.HandleLostToken.WaitHandle.WaitOne(Minutes));
        }

        Show("owner", await db.StringGetAsync(key));
    }

    public static void Show(string label, params object?[] values) =>
        Console.WriteLine($"{label}: {string.Join(' ', values)}");

    /// <summary>Waits for work that a library does in the background. Returns false if it does not happen.</summary>
    public static async Task<bool> BecomesTrueAsync(Func<Task<bool>> condition)
    {
        var clock = Stopwatch.StartNew();
        while (!await condition())
        {
            if (clock.Elapsed > BackgroundDeadline)
            {
                return false;
            }

            await Task.Delay(50); // the libraries have no event for it
        }

        return true;
    }
}
