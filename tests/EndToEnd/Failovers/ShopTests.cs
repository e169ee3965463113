using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Text.RegularExpressions;
using Diststore.Client;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>Two instances of <c>samples/Shop</c> while the primary is killed.</summary>
[Trait("Category", "nightly")]
public sealed partial class ShopTests(ITestOutputHelper output)
{
    private const string Product = "cup";
    private const int HttpShoppers = 4;
    private const int PiecesPerPhase = 10; // for each shopper, before and after the kill
    private const int OrderLimit = 10; // as in the shop

    [Fact]
    public async Task Two_instances_share_a_cart_and_lose_nothing_silently_when_the_primary_is_killed()
    {
        Needs.NothingMissing(Browser.Missing);
        int redisPort = Ports.Free(1, [IPAddress.Any])[0];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={redisPort}"] }
        );
        await cluster[1].Http.PostUntilDoneAsync("config/shop/Banner", "Free delivery", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        using var folder = new TempDirectory();
        Uri[] shops =
        [
            .. Ports.Free(2, [IPAddress.Loopback]).Select(static port => new Uri($"http://127.0.0.1:{port}")),
        ];

        // The first instance names the primary first, so it loses its connection too.
        SiloProcess primary = cluster[view.Primary!];
        SiloProcess[] nodes = [.. cluster.Nodes.OrderBy(node => node != primary)];
        using ChildProcess first = Start(folder, nodes, redisPort, shops[0]);
        using ChildProcess second = Start(folder, [.. nodes.Reverse()], redisPort, shops[1]);
        string Tails() => $"{first.Tail()}\n{second.Tail()}\n{cluster.Tails()}";
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false });
        foreach (Uri shop in shops)
        {
            await Eventually.TrueAsync(
                async () =>
                    await NumberedKey.TryAsync(async () => await http.GetStringAsync(new Uri(shop, "/health")))
                        is "Healthy"
                        ? null
                        : $"{shop} is not healthy",
                Eventually.Timeout,
                Tails
            );
        }

        await using Browser browser = await Browser.StartAsync();
        IPage page = await browser.OpenAsync(shops[0].ToString());
        page.SetDefaultTimeout((float)Eventually.Timeout.TotalMilliseconds / 2); // so that a failure names the browser's step
        Assert.True(await AddInBrowserAsync(page, "teapot"));
        await page.GotoAsync(shops[1].ToString());
        Assert.Equal("1", await page.TextContentAsync("#teapot"));
        Assert.Equal("Free delivery", await page.TextContentAsync(".banner"));
        await ChangePriceAsync(http, shops, "11.25", Tails);
        await OrderAsync(http, shops, OrderLimit - 1, HttpStatusCode.Redirect);

        // Instances on one machine would also share keys in a directory, so the shared cart does not show this.
        using var client = new DiststoreClient([.. cluster.Nodes.Select(static node => node.Http.Url)]);
        Assert.NotNull(await client.GetAsync("shop/data-protection", ReadOptions.Strong));

        using var stop = new CancellationTokenSource();
        using var watching = new CancellationTokenSource();
        var tokens = new ConcurrentQueue<string>();
        Task offers = CheckOffersAsync(client, tokens, watching.Token);
        Shopper[] shoppers =
        [
            new BrowserShopper(page),
            .. Enumerable.Range(0, HttpShoppers).Select(static _ => new HttpShopper()),
        ];
        Task[] shopping = [.. shoppers.Select(shopper => shopper.RunAsync(shops, stop.Token))];
        await WaitForPiecesAsync(shoppers, shopping, Tails);
        primary.Kill();
        await WaitForPiecesAsync(shoppers, shopping, Tails);
        await stop.CancelAsync();
        await Task.WhenAll(shopping);
        output.WriteLine(
            $"requests succeeded again within {shoppers.Max(static shopper => shopper.LongestGap).TotalMilliseconds:0} ms "
                + $"({shoppers[0].LongestGap.TotalMilliseconds:0} ms in the browser); "
                + $"{shoppers.Sum(static shopper => shopper.Added)} pieces added, none lost, "
                + $"{shoppers.Sum(static shopper => shopper.Failed)} requests failed visibly"
        );

        // The limit counts the orders of both instances, before and after the failover.
        await OrderAsync(http, shops, 1, HttpStatusCode.Redirect);
        await OrderAsync(http, shops, shops.Length, HttpStatusCode.TooManyRequests);
        await ChangePriceAsync(http, shops, "12.75", Tails);

        // The other instance takes over the job when the lease has expired.
        ChildProcess holder = await Eventually.GetAsync<ChildProcess>(
            () =>
                Task.FromResult(
                    tokens.LastOrDefault() is { } token
                    && Array.Find([first, second], shop =>
                        shop.Output.Contains($"fencing token {token}\n", StringComparison.Ordinal)
                    )
                        is { } found
                        ? (found, (string?)null)
                        : (null, "no instance has logged that it has the job")
                ),
            Eventually.Timeout,
            Tails
        );
        int holders = tokens.Count;
        holder.Kill();
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(tokens.Count > holders || offers.IsCompleted ? null : "no other instance has the job"),
            Eventually.Timeout,
            Tails
        );
        await watching.CancelAsync();
        await offers;
    }

    private static ChildProcess Start(TempDirectory folder, SiloProcess[] nodes, int redisPort, Uri address) =>
        ChildProcess.Start(
            folder.Path,
            $"shop-{address.Port}",
            [
                "dotnet",
                Programs.Built("samples/Shop", "Shop"),
                "--urls",
                address.ToString(),
                "--contentRoot",
                Path.Combine(Programs.Root(), "samples", "Shop"),
                .. nodes.Select(static (node, i) => $"--Diststore:Addresses:{i}={node.Http.Url}"),
                $"--ConnectionStrings:Redis={string.Join(',', nodes.Select(node => $"{node.Address}:{redisPort}"))}",
            ]
        );

    // The second instance has cached the old price for minutes, so only the backplane can make it show the new one.
    private static async Task ChangePriceAsync(HttpClient http, Uri[] shops, string price, Func<string> tails)
    {
        await http.GetStringAsync(shops[1]);
        using HttpResponseMessage changed = await http.PostAsync(
            new Uri(shops[0], $"/products/cup?price={price}"),
            null
        );
        Assert.Equal(HttpStatusCode.NoContent, changed.StatusCode);
        await Eventually.TrueAsync(
            async () =>
            {
                string page = await http.GetStringAsync(shops[1]);
                return page.Contains(price, StringComparison.Ordinal) ? null : $"the price {price} is not shown";
            },
            Eventually.Timeout,
            tails
        );
    }

    private static async Task OrderAsync(HttpClient http, Uri[] shops, int orders, HttpStatusCode expected)
    {
        for (int i = 0; i < orders; i++)
        {
            using HttpResponseMessage response = await http.PostAsync(
                new Uri(shops[i % shops.Length], "/orders"),
                null
            );
            Assert.Equal(expected, response.StatusCode);
        }
    }

    // Returns true if the shop acknowledged the piece.
    private static async Task<bool> AddInBrowserAsync(IPage page, string product)
    {
        await page.EvaluateAsync("window.isFormerPage = true");
        IResponse response = await page.RunAndWaitForResponseAsync(
            () => page.ClickAsync($"form[action='/cart/{product}'] button"),
            static response => response.Request.Method == "POST"
        );
        if (response.Status != (int)HttpStatusCode.Redirect)
        {
            return false;
        }

        // The next navigation must not overlap with that of the redirect.
        await page.WaitForFunctionAsync("!window.isFormerPage && document.readyState === 'complete'");
        return true;
    }

    private static async Task WaitForPiecesAsync(Shopper[] shoppers, Task[] shopping, Func<string> tails)
    {
        int[] targets = [.. shoppers.Select(static shopper => shopper.Added + PiecesPerPhase)];
        foreach ((int i, Shopper shopper) in shoppers.Index())
        {
            await Eventually.TrueAsync(
                () => shopper.Added >= targets[i] || shopping[i].IsCompleted,
                () => $"{string.Join<Shopper>('\n', shoppers)}\n{tails()}"
            );
        }
    }

    // Each offer has the fencing token of the instance that chose it. Two instances at a time would mix their tokens.
    private static async Task CheckOffersAsync(
        DiststoreClient client,
        ConcurrentQueue<string> tokens,
        CancellationToken stop
    )
    {
        try
        {
            await foreach (Change change in client.WatchAsync(new WatchOptions { Key = "shop/offer" }, stop))
            {
                string token = change.Entry!.GetText().Split(' ')[1];
                if (tokens.LastOrDefault() != token)
                {
                    Assert.True(
                        string.CompareOrdinal(tokens.LastOrDefault(), token) < 0,
                        $"{token} follows {tokens.LastOrDefault()}"
                    );
                    tokens.Enqueue(token);
                }
            }
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The end of the test.
        }
    }

    [GeneratedRegex($"id=\"{Product}\">([^<]*)<")]
    private static partial Regex Pieces();

    /// <summary>Adds pieces to one cart, at each instance in turn, and checks the cart that each page shows.</summary>
    private abstract class Shopper
    {
        private int _minPieces; // the last number shown, plus the acknowledged pieces since then

        public int Added { get; private set; }

        public int Failed { get; private set; }

        /// <summary>The longest time between two acknowledged pieces at the same instance.</summary>
        public TimeSpan LongestGap { get; private set; }

        public override string ToString() =>
            $"{GetType().Name}: {Added} added, {Failed} failed, longest gap {LongestGap.TotalSeconds:0.0} s";

        public async Task RunAsync(Uri[] shops, CancellationToken stop)
        {
            var lastAdded = new Dictionary<Uri, long>();
            for (int i = 0; ; i++)
            {
                Uri shop = shops[i % shops.Length];
                bool isChecked = Check(await ReadPiecesAsync(shop));
                if (isChecked && stop.IsCancellationRequested)
                {
                    return;
                }

                if (!await AddAsync(shop))
                {
                    Failed++;
                    continue;
                }

                long now = Stopwatch.GetTimestamp();
                TimeSpan gap = Stopwatch.GetElapsedTime(lastAdded.GetValueOrDefault(shop, now), now);
                if (gap > LongestGap)
                {
                    LongestGap = gap;
                }

                lastAdded[shop] = now;
                _minPieces++;
                Added++;
            }
        }

        /// <summary>Opens the page and returns the number of pieces, or "?" if the session could not be read.</summary>
        protected abstract Task<string> ReadPiecesAsync(Uri shop);

        /// <summary>Adds a piece. Returns true if the shop acknowledged it.</summary>
        protected abstract Task<bool> AddAsync(Uri shop);

        private bool Check(string shown)
        {
            if (shown == "?")
            {
                return false;
            }

            // A request that failed may have added its piece.
            int pieces = int.Parse(shown, CultureInfo.InvariantCulture);
            Assert.InRange(pieces, _minPieces, Added + Failed);
            _minPieces = pieces;
            return true;
        }
    }

    private sealed class BrowserShopper(IPage page) : Shopper
    {
        protected override async Task<string> ReadPiecesAsync(Uri shop)
        {
            await page.GotoAsync(shop.ToString());
            return await page.InnerTextAsync($"#{Product}");
        }

        protected override Task<bool> AddAsync(Uri shop) => AddInBrowserAsync(page, Product);
    }

    // Sends far more requests than a browser, so that some are under way when the primary is killed.
    private sealed class HttpShopper : Shopper
    {
        private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false });

        protected override async Task<string> ReadPiecesAsync(Uri shop) =>
            Pieces().Match(await _http.GetStringAsync(shop)).Groups[1].Value;

        protected override async Task<bool> AddAsync(Uri shop)
        {
            using HttpResponseMessage response = await _http.PostAsync(new Uri(shop, $"/cart/{Product}"), null);
            return response.StatusCode == HttpStatusCode.Redirect;
        }
    }
}
