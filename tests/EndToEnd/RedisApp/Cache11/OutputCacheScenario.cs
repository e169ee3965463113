using Microsoft.AspNetCore.OutputCaching;
using StackExchange.Redis;
using static Diststore.RedisApp.Scenarios;

namespace Diststore.RedisApp;

/// <summary>
/// Evicts many pages of ASP.NET's output cache by one tag. The cache ignores the replies when it tags and evicts pages.
/// </summary>
internal static class OutputCacheScenario
{
    private const int Pages = 5000;
    private const int Visitors = 100;
    private const string Tag = "catalog";

    public static async Task RunAsync(WebApplication app)
    {
        string content = "old";
        app.UseOutputCache();
        app.MapGet("/products/{number}", () => content)
            .CacheOutput(static policy => policy.Tag(Tag).Expire(TimeSpan.FromMinutes(10)));
        using var browser = new HttpClient { BaseAddress = await Site.StartAsync(app) };
        IDatabase db = app.Services.GetRequiredService<IDatabase>();
        Task<bool> TagReachesAsync(int pages) =>
            BecomesTrueAsync(async () => await db.SortedSetLengthAsync($"__MSOCT_{Tag}") == pages);
        int StoredPages() => db.Multiplexer.GetServers()[0].Keys(pattern: "__MSOCV_*").Distinct().Count();

        await Parallel.ForAsync(
            0,
            Pages,
            new ParallelOptions { MaxDegreeOfParallelism = Visitors },
            async (number, cancellationToken) => await browser.GetStringAsync($"products/{number}", cancellationToken)
        );
        Show("stored", await TagReachesAsync(Pages), StoredPages());
        content = "new";
        Show("hit", await browser.GetStringAsync($"products/{Pages - 1}"));

        await app.Services.GetRequiredService<IOutputCacheStore>().EvictByTagAsync(Tag, CancellationToken.None);
        Show("evicted", await TagReachesAsync(0), StoredPages());
        Show("miss", await browser.GetStringAsync($"products/{Pages - 1}"));
    }
}
