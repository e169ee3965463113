using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using Diststore.Client;
using Diststore.Testing;
using Microsoft.Playwright;
using Xunit.Abstractions;

namespace Diststore.SystemTests;

/// <summary>
/// Two instances of <c>samples/Shop</c> while the primary is killed. <c>DISTSTORE_SHOP_SECONDS</c> sets a longer run.
/// </summary>
[Trait("Category", "nightly")]
public sealed class ShopTests(ITestOutputHelper output)
{
    private const string Product = "cup";
    private const int Shoppers = 8;

    [SkippableFact]
    public async Task Two_instances_share_a_cart_and_lose_nothing_silently_when_the_primary_is_killed()
    {
        Skip.IfNot(Browser.Missing is null, Browser.Missing);
        int redisPort = Ports.Free(1, [IPAddress.Any])[0];
        await using TestCluster cluster = await TestCluster.StartAsync(new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={redisPort}"] });
        await cluster[1].Http.PostUntilDoneAsync("shop/settings/Banner", "Free delivery", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        using var folder = new TempDirectory();
        Uri[] shops = [.. Ports.Free(2, [IPAddress.Loopback]).Select(static port => new Uri($"http://127.0.0.1:{port}"))];
        using ChildProcess first = Start(folder, cluster, redisPort, shops[0]);
        using ChildProcess second = Start(folder, cluster, redisPort, shops[1]);
        string Tails() => $"{first.Tail()}\n{second.Tail()}\n{cluster.Tails()}";
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        foreach (Uri shop in shops)
        {
            await Eventually.TrueAsync(
                async () => await NumberedKey.TryAsync(async () => await http.GetStringAsync(new Uri(shop, "/health"))) is "Healthy"
                    ? null : $"{shop} is not healthy",
                Eventually.Timeout,
                Tails);
        }

        await UseBrowserAsync(shops);

        // Instances on one machine would also share keys in a directory, so the shared cart does not show this.
        using var client = new DiststoreClient([.. cluster.Nodes.Select(static node => node.Http.Url)]);
        Assert.NotNull(await client.GetAsync("shop/data-protection", ReadOptions.Strong));

        using var stop = new CancellationTokenSource();
        using var watching = new CancellationTokenSource();
        var tokens = new ConcurrentQueue<string>();
        Task offers = CheckOffersAsync(client, tokens, watching.Token);
        Shopper[] shoppers = [.. Enumerable.Range(0, Shoppers).Select(_ => new Shopper(shops))];
        Task load = Task.WhenAll(shoppers.Select(shopper => shopper.RunAsync(stop.Token)));
        TimeSpan time = TimeSpan.FromSeconds(LongRun.Number("DISTSTORE_SHOP_SECONDS", 12));
        await Task.Delay(time / 3); // polls: the load runs meanwhile
        cluster[view.Primary!].Kill();
        await Task.Delay(time * 2 / 3); // polls: the load runs meanwhile
        await stop.CancelAsync();
        await load;

        int added = 0, failed = 0;
        foreach (Shopper shopper in shoppers)
        {
            int pieces = await shopper.CountAsync();
            Assert.True(
                pieces >= shopper.Added && pieces <= shopper.Added + shopper.Failed,
                $"the cart has {pieces} pieces; {shopper.Added} were added, {shopper.Failed} requests failed\n{Tails()}");
            (added, failed) = (added + shopper.Added, failed + shopper.Failed);
        }

        Assert.True(added > 0, Tails());

        // The other instance takes over the job when the lease has expired.
        ChildProcess holder = await Eventually.GetAsync<ChildProcess>(
            () => Task.FromResult(tokens.LastOrDefault() is { } token
                && Array.Find([first, second], shop => shop.Output.Contains($"fencing token {token}\n", StringComparison.Ordinal)) is { } found
                    ? (found, (string?)null) : (null, "no instance has logged that it has the job")),
            Eventually.Timeout,
            Tails);
        int holders = tokens.Count;
        holder.Kill();
        await Eventually.TrueAsync(
            () => Task.FromResult(tokens.Count > holders || offers.IsCompleted ? null : "no other instance has the job"), Eventually.Timeout, Tails);
        await watching.CancelAsync();
        await offers;
        output.WriteLine(string.Create(
            CultureInfo.InvariantCulture,
            $"{added} pieces added, {failed} requests failed visibly, the longest took {Longest(static shopper => shopper.LongestWrite):0} ms; "
            + $"{shoppers.Sum(static shopper => shopper.Pages)} pages, the slowest {Longest(static shopper => shopper.LongestPage):0} ms; "
            + $"the job moved {tokens.Count - 1} times"));

        double Longest(Func<Shopper, TimeSpan> time) => shoppers.Max(time).TotalMilliseconds;
    }

    private static ChildProcess Start(TempDirectory folder, TestCluster cluster, int redisPort, Uri address) => ChildProcess.Start(
        folder.Path,
        $"shop-{address.Port}",
        [
            "dotnet", Programs.Built("samples/Shop", "Shop"), "--urls", address.ToString(),
            .. cluster.Nodes.Select(static (node, i) => $"--Diststore:Addresses:{i}={node.Http.Url}"),
            $"--ConnectionStrings:Redis={string.Join(',', cluster.Nodes.Select(node => $"{node.Address}:{redisPort}"))}",
        ]);

    private static async Task UseBrowserAsync(Uri[] shops)
    {
        await using Browser browser = await Browser.StartAsync();
        IPage page = await browser.OpenAsync(shops[0].ToString());
        await page.ClickAsync("form[action='/cart/teapot'] button");
        await page.GotoAsync(shops[1].ToString());
        Assert.Equal("1", await page.TextContentAsync("#teapot"));
        Assert.Equal("Free delivery", await page.TextContentAsync(".banner"));
        await page.CloseAsync();
    }

    // Each offer has the fencing token of the instance that chose it. Two instances at a time would mix their tokens.
    private static async Task CheckOffersAsync(DiststoreClient client, ConcurrentQueue<string> tokens, CancellationToken stop)
    {
        try
        {
            await foreach (Change change in client.WatchAsync(new WatchOptions { Key = "shop/offer" }, stop))
            {
                string token = change.Entry!.GetText().Split(' ')[1];
                if (tokens.LastOrDefault() != token)
                {
                    Assert.True(string.CompareOrdinal(tokens.LastOrDefault(), token) < 0, $"{token} follows {tokens.LastOrDefault()}");
                    tokens.Enqueue(token);
                }
            }
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The end of the test.
        }
    }

    // Puts pieces into a cart, in turn at all instances, and looks at the page.
    private sealed class Shopper(Uri[] shops)
    {
        private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false });

        public int Added { get; private set; }

        public int Failed { get; private set; }

        public int Pages { get; private set; }

        public TimeSpan LongestWrite { get; private set; }

        public TimeSpan LongestPage { get; private set; }

        public async Task RunAsync(CancellationToken stop)
        {
            for (int i = 0; !stop.IsCancellationRequested; i++)
            {
                Uri shop = shops[i % shops.Length];
                long began = Stopwatch.GetTimestamp();
                using HttpResponseMessage added = await _http.PostAsync(new Uri(shop, $"/cart/{Product}"), null, CancellationToken.None);
                TimeSpan took = Stopwatch.GetElapsedTime(began);
                LongestWrite = took > LongestWrite ? took : LongestWrite;
                (Added, Failed) = added.StatusCode == HttpStatusCode.Redirect ? (Added + 1, Failed) : (Added, Failed + 1);

                began = Stopwatch.GetTimestamp();
                using HttpResponseMessage page = await _http.GetAsync(shop, CancellationToken.None);
                took = Stopwatch.GetElapsedTime(began);
                Assert.Equal(HttpStatusCode.OK, page.StatusCode);
                (Pages, LongestPage) = (Pages + 1, took > LongestPage ? took : LongestPage);
            }
        }

        public async Task<int> CountAsync() =>
            int.Parse(await _http.GetStringAsync(new Uri(shops[0], $"/cart/{Product}")), CultureInfo.InvariantCulture);
    }
}
