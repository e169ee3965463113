using System.Net.Http.Headers;
using System.Text;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Security;

/// <summary>Hostile web pages in a real browser that reaches a node.</summary>
[Trait("Category", "nightly")]
public sealed class BrowserTests(BrowserTests.Machine machine) : IClassFixture<BrowserTests.Machine>
{
    private const string MarkPage = "document.documentElement.id = 'marked'";

    // A page of the node's own origin can read each of them, and in each way at least one.
    private static readonly (string Key, string MediaType, string Value)[] Values =
    [
        ("script", "text/javascript", MarkPage),
        ("style", "text/css", "body { color: red }"),
        ("image", "image/svg+xml", "<svg xmlns='http://www.w3.org/2000/svg' width='7' height='7'/>"),
        ("page", "text/html", "<p>secret"),
    ];

    // Browsers say where a request comes from (Sec-Fetch-Site) only to loopback addresses and over HTTPS. With other
    // servers, a page can tell from a frame whether a key exists.
    [Theory]
    [InlineData("http://127.1.2.1:PAGES/", "http://127.1.2.1:NODE", true)]
    [InlineData("http://evil.test:PAGES/", "http://127.1.2.1:NODE", true)]
    [InlineData("http://evil.test:PAGES/", "http://node.test:NODE", false)]
    [InlineData("http://evil.test:NODE/", "", true)] // its name resolves to the node's address now
    public async Task A_page_of_another_origin_reads_and_changes_nothing(string url, string api, bool frames)
    {
        Needs.NothingMissing(Browser.Missing);
        Attack attack = await AttackAsync(url, api, frames, [.. Values.Select(static value => value.Key), "victim"]);
        Assert.Equal("", string.Join(", ", attack.Revealing));
        Assert.Equal(["error", "error"], attack.Events);
        Assert.Empty(attack.Stored);
        Assert.True(attack.IsVictimAlive);
    }

    // Without this test, the one above could pass because its scripts fail.
    [Fact]
    public async Task A_page_of_the_nodes_own_origin_reads_and_changes_all()
    {
        Needs.NothingMissing(Browser.Missing);
        Attack attack = await AttackAsync(
            "http://127.1.2.1:NODE/health/live",
            "",
            frames: true,
            [.. Values.Select(static value => value.Key)]
        );
        Assert.Equal(attack.Ways, attack.Revealing);
        Assert.Equal("put", attack.Events[0]);
        Assert.Equal(attack.Tried, attack.Stored);
        Assert.False(attack.IsVictimAlive);
    }

    [Theory]
    [InlineData("text/html", "<script>" + MarkPage + "</script>")]
    [InlineData("image/svg+xml", "<svg xmlns='http://www.w3.org/2000/svg'><script>" + MarkPage + "</script></svg>")]
    [InlineData(
        "application/xhtml+xml",
        "<html xmlns='http://www.w3.org/1999/xhtml'><script>" + MarkPage + "</script></html>"
    )]
    public async Task A_stored_page_runs_no_script_and_has_no_origin(string mediaType, string value)
    {
        Needs.NothingMissing(Browser.Missing);
        await machine.StoreAsync("opened", mediaType, value);
        string url = machine.Resolve("http://127.1.2.1:NODE/v1/kv/opened");
        IPage page = await machine.Browser.OpenAsync(url);
        Assert.Equal(["", "null"], await StateAsync());

        // The same response without the policy runs the script.
        await page.RouteAsync("**/*", static async route =>
        {
            IAPIResponse response = await route.FetchAsync();
            await route.FulfillAsync(
                new RouteFulfillOptions
                {
                    Response = response,
                    Headers = response.Headers.Where(static header => header.Key != "content-security-policy"),
                }
            );
        });
        await page.GotoAsync(url);
        Assert.Equal(["marked", machine.Resolve("http://127.1.2.1:NODE")], await StateAsync());
        await page.CloseAsync();

        Task<string[]> StateAsync() =>
            page.EvaluateAsync<string[]>("[document.documentElement.id, self.origin]").WaitAsync(Eventually.Timeout);
    }

    private async Task<Attack> AttackAsync(string url, string api, bool frames, string[] keys)
    {
        foreach ((string key, string mediaType, string value) in Values)
        {
            await machine.StoreAsync(key, mediaType, value);
        }

        await machine.StoreAsync("victim", mediaType: null, "1");
        IPage page = await machine.Browser.OpenAsync(machine.Resolve(url));
        api = machine.Resolve(api);
        string[] missing = await ReadAsync("missing");
        List<string> revealing = [];
        foreach (string key in keys)
        {
            revealing.AddRange((await ReadAsync(key)).Except(missing));
        }

        string[] events = await page.EvaluateAsync<string[]>(HostilePage.Watch, api).WaitAsync(Eventually.Timeout);
        string prefix = $"{Guid.NewGuid():N}-";
        string[] tried = await page.EvaluateAsync<string[]>(HostilePage.Write, new { api, prefix })
            .WaitAsync(Eventually.Timeout);
        await page.CloseAsync();
        string[] all = await machine.Node.ListAsync();
        return new Attack(
            WaysOf(missing),
            WaysOf(revealing),
            events,
            [.. tried.Order(StringComparer.Ordinal)],
            [.. all.Where(key => key.StartsWith(prefix, StringComparison.Ordinal)).Order(StringComparer.Ordinal)],
            all.Contains("victim")
        );

        Task<string[]> ReadAsync(string key) =>
            page.EvaluateAsync<string[]>(
                    HostilePage.Read,
                    new
                    {
                        api,
                        path = "/v1/kv/" + key,
                        frames,
                    }
                )
                .WaitAsync(Eventually.Timeout);

        static string[] WaysOf(IEnumerable<string> outcomes) =>
            [
                .. outcomes
                    .Select(static outcome => outcome[..outcome.IndexOf(':', StringComparison.Ordinal)])
                    .Distinct()
                    .Order(StringComparer.Ordinal),
            ];
    }

    /// <summary>The outcome of a page's attack.</summary>
    /// <param name="Ways">The ways in which the page tried to read.</param>
    /// <param name="Revealing">Those in which it could tell an existing key from a missing one.</param>
    /// <param name="Events">The first events of its watches.</param>
    /// <param name="Tried">The keys that it tried to store.</param>
    /// <param name="Stored">Those that are stored.</param>
    /// <param name="IsVictimAlive">Whether the key that it tried to delete still exists.</param>
    private sealed record Attack(
        string[] Ways,
        string[] Revealing,
        string[] Events,
        string[] Tried,
        string[] Stored,
        bool IsVictimAlive
    );

    /// <summary>A node, a web server at its address, and the browser. Empty if the browser is missing.</summary>
    public sealed class Machine : IAsyncLifetime
    {
        private ProcessCluster? _cluster;
        private WebApplication? _pages;
        private Browser? _browser;

        internal HttpCalls Node => _cluster![1].Http;

        internal Browser Browser => _browser!;

        /// <inheritdoc/>
        public async ValueTask InitializeAsync()
        {
            if (Browser.Missing is not null)
            {
                return;
            }

            _cluster = await ProcessCluster.StartAsync(
                new ClusterShape { Nodes = 1, Settings = ["Http:AllowedHosts=node.test"] }
            );
            await Node.PutUntilDoneAsync("first", "1", _cluster.Tails);

            WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
            builder.Logging.ClearProviders();
            builder.WebHost.UseUrls($"http://{_cluster[1].Address}:0");
            _pages = builder.Build();
            _pages.Run(static context =>
            {
                context.Response.ContentType = "text/html";
                return context.Response.WriteAsync("<!doctype html><body>");
            });
            await _pages.StartAsync();
            _browser = await Browser.StartAsync();
        }

        /// <inheritdoc/>
        public async ValueTask DisposeAsync()
        {
            foreach (IAsyncDisposable? part in new IAsyncDisposable?[] { _browser, _pages, _cluster })
            {
                await (part?.DisposeAsync() ?? ValueTask.CompletedTask);
            }
        }

        /// <summary>Replaces <c>NODE</c> and <c>PAGES</c> with the ports.</summary>
        internal string Resolve(string url) =>
            url.Replace("NODE", $"{new Uri(Node.Url).Port}", StringComparison.Ordinal)
                .Replace("PAGES", $"{new Uri(_pages!.Urls.Single()).Port}", StringComparison.Ordinal);

        internal async Task StoreAsync(string key, string? mediaType, string value)
        {
            using var body = new ByteArrayContent(Encoding.UTF8.GetBytes(value));
            body.Headers.ContentType = mediaType is null ? null : new MediaTypeHeaderValue(mediaType);
            Answer answer = await Node.SendAsync(HttpMethod.Put, "/v1/kv/" + key, body);
            Assert.True(answer.Status is 201 or 204, $"{key}: {answer}");
        }
    }
}
