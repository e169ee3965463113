using System.Collections.Concurrent;
using System.Net;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Deque.AxeCore.Commons;
using Deque.AxeCore.Playwright;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>The dashboard at <c>/ui/</c>, in a real browser and with real nodes.</summary>
[Collection(nameof(Machine))]
public sealed class DashboardTests(DashboardTests.Machine machine)
{
    private static readonly string[] Views = ["", "hot", "keys", "keys?new", "events", "operate"];

    [Fact, Trait("Category", "long")]
    public async Task A_new_key_appears_in_the_list_and_among_the_live_changes()
    {
        Needs.NothingMissing(Browser.Missing);
        IPage page = await machine.OpenAsync("keys?prefix=new%2F");
        await page.GetByText("No key begins with new/").WaitForAsync();
        await page.GetByLabel("Live changes").CheckAsync();
        await page.GetByText("Waiting for the next change").WaitForAsync();

        await page.GetByRole(AriaRole.Link, new() { Name = "New key" }).ClickAsync();
        await page.GetByLabel("Key", new() { Exact = true }).FillAsync("new/ä b");
        await page.GetByRole(AriaRole.Textbox, new() { Name = "Value", Exact = true }).FillAsync("hello");
        await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();

        await page.GetByRole(AriaRole.Region, new() { Name = "Value" }).GetByText("hello").WaitForAsync();
        await page.GetByRole(AriaRole.Region, new() { Name = "Keys" })
            .GetByRole(AriaRole.Link, new() { Name = "ä b" })
            .WaitForAsync();
        await page.GetByRole(AriaRole.Region, new() { Name = "Live changes" }).GetByText("new/ä b").WaitForAsync();
        Assert.Equal("hello", (await machine.Api.ReadStrongAsync("new/ä b")).Text);
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "long")]
    public async Task The_overview_can_be_left_and_the_editor_keeps_mixed_line_ends()
    {
        Needs.NothingMissing(Browser.Missing);
        await machine.Api.PutUntilDoneAsync("mixed", "one\r\ntwo\nthree\r\nfour\rfive", machine.Cluster.Tails);
        IPage page = await machine.OpenAsync("");
        var errors = new ConcurrentQueue<string>();
        page.PageError += (_, error) => errors.Enqueue(error);
        await page.Locator(".line canvas").First.WaitForAsync();

        await page.EvaluateAsync("location.hash = '#/keys?key=mixed'");
        await page.GetByRole(AriaRole.Button, new() { Name = "Edit" }).ClickAsync();
        await page.GetByRole(AriaRole.Textbox, new() { Name = "Value", Exact = true })
            .FillAsync("ONE\ntwo\nnew\nthree\nfour\nfive");
        await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        await page.GetByRole(AriaRole.Button, new() { Name = "Edit" }).WaitForAsync();

        Assert.Equal("ONE\r\ntwo\nnew\r\nthree\r\nfour\rfive", (await machine.Api.ReadStrongAsync("mixed")).Text);
        Assert.Empty(errors);
        await page.CloseAsync();
    }

    [Theory, Trait("Category", "long")]
    [InlineData("image/svg+xml", null)]
    [InlineData("image/PNG; a=b, image/svg+xml", "image/png")] // a browser takes the last type of a list
    public async Task The_address_of_a_preview_never_runs_a_script(string type, string? previewType)
    {
        Needs.NothingMissing(Browser.Missing);
        using var svg = new ByteArrayContent(
            "<svg xmlns='http://www.w3.org/2000/svg' width='7' height='7'><script>alert(1)</script></svg>"u8.ToArray()
        );
        svg.Headers.TryAddWithoutValidation("Content-Type", type);
        string key = $"preview-{Guid.NewGuid():N}";
        Assert.Equal(201, (await machine.Api.SendAsync(HttpMethod.Put, $"/v1/kv/{key}", svg)).Status);
        IPage page = await machine.OpenAsync($"keys?key={key}");

        ILocator content = page.GetByRole(AriaRole.Region, new() { Name = "Value" }).Locator("img, pre");
        string? openedType = null;
        if (await content.GetAttributeAsync("src") is { } address)
        {
            IPage opened = await page.RunAndWaitForPopupAsync(() =>
                page.EvaluateAsync("url => { open(url); }", address)
            );
            await opened.WaitForLoadStateAsync();
            openedType = await opened.EvaluateAsync<string>("document.contentType");
        }

        Assert.Equal(previewType, openedType);
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "long")]
    public async Task A_hash_is_found_by_its_database_and_folder_and_cannot_be_edited()
    {
        Needs.NothingMissing(Browser.Missing);
        using Wire wire = await Wire.ConnectAsync(machine.RedisPort, machine.Cluster.Running.Last().Address);
        await wire.SendAsync("SELECT 7", "HSET user:1 name \u00c3\u009cmit", "EXPIRE user:1 9000");

        IPage page = await machine.OpenAsync("keys");
        await page.GetByLabel("Database").SelectOptionAsync(new SelectOptionValue { Label = "7 (1 key)" });
        await page.GetByRole(AriaRole.Link, new() { Name = "user:" }).ClickAsync();
        await page.GetByText("hash, 1 element, expires in").WaitForAsync();
        await page.GetByRole(AriaRole.Link, new() { Name = "1", Exact = true }).ClickAsync();

        await page.GetByRole(AriaRole.Cell, new() { Name = "Ümit" }).WaitForAsync();
        Assert.Equal(0, await page.GetByRole(AriaRole.Button, new() { Name = "Edit" }).CountAsync());
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "long")]
    public async Task A_long_list_is_shown_with_its_length_and_in_pages()
    {
        Needs.NothingMissing(Browser.Missing);
        using Wire wire = await Wire.ConnectAsync(machine.RedisPort, machine.Cluster.Running.Last().Address);
        await wire.AskAsync($"RPUSH jobs {string.Join(' ', Enumerable.Range(0, 2000).Select(static i => $"job-{i}"))}");

        IPage page = await machine.OpenAsync("keys?key=jobs");

        foreach (string region in new[] { "Keys", "Value" })
        {
            await page.GetByRole(AriaRole.Region, new() { Name = region })
                .GetByText("list, 2,000 elements")
                .WaitForAsync();
        }

        foreach (
            (string button, string element) in new[]
            {
                ("Next", "job-39"),
                ("Last", "job-1999"),
                ("Previous", "job-1960"),
            }
        )
        {
            await page.GetByRole(AriaRole.Button, new() { Name = button }).ClickAsync();
            await page.GetByRole(AriaRole.Cell, new() { Name = element, Exact = true }).WaitForAsync();
        }

        Assert.Equal(0, await page.GetByRole(AriaRole.Button, new() { Name = "Edit" }).CountAsync());
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "long")]
    public async Task A_token_is_not_called_invalid_while_its_request_waits()
    {
        Needs.NothingMissing(Browser.Missing);
        IPage page = await machine.OpenAsync("");
        await page.RouteAsync("**/v1/**", static route =>
            route.Request.Headers.GetValueOrDefault("authorization") == "Bearer valid"
                ? Task.CompletedTask // no answer, as in an outage
                : route.FulfillAsync(new() { Status = 401 })
        );
        ILocator token = page.GetByLabel("Token", new() { Exact = true });
        ILocator refusal = page.GetByText("This token is not valid");

        await token.FillAsync("wrong");
        await token.PressAsync("Enter");
        await refusal.WaitForAsync();
        await token.FillAsync("valid");
        await token.PressAsync("Enter");

        await page.GetByText(new Regex("Waiting for the cluster|The state of the cluster is unknown")).WaitForAsync();
        Assert.Equal(0, await refusal.CountAsync());

        // A reload keeps the token.
        await page.RunAndWaitForRequestAsync(
            () => page.ReloadAsync(),
            static request => request.Headers.GetValueOrDefault("authorization") == "Bearer valid"
        );
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "nightly")]
    public async Task The_first_screen_has_the_state_the_rates_the_nodes_and_the_last_backup()
    {
        Needs.NothingMissing(Browser.Missing);
        await machine.Cluster.WaitForTwoMastersAsync(machine.Cluster[1], Eventually.Timeout);
        using GatewayProcess gateway = await machine.Cluster.StartGatewayAsync();
        IPage page = await machine.OpenAsync("");
        await page.SetViewportSizeAsync(1440, 900);
        await page.GetByText("No backup").WaitForAsync();
        using var empty = new ByteArrayContent([]);
        Assert.Equal(204, (await machine.Api.SendAsync(HttpMethod.Post, "/v1/cluster/backup/stored", empty)).Status);

        var memoryAndProcessor = new Regex(@"\d [MG]iB\s*[\d.]*[1-9][\d.]* %");
        ILocator[] parts =
        [
            page.Locator(".nodes tr").Filter(new() { HasTextRegex = memoryAndProcessor }).Nth(3),
            page.GetByText("since the last backup"),
            page.GetByRole(AriaRole.Region, new() { Name = "Rates and latencies" }),
            page.Locator("h1"),
        ];
        foreach (ILocator part in parts)
        {
            Assert.InRange(await part.EvaluateAsync<double>("part => part.getBoundingClientRect().bottom"), 1, 900);
        }

        await page.SetViewportSizeAsync(390, 844);
        await Eventually.TrueAsync(() => page.EvaluateAsync<bool>("document.documentElement.scrollWidth <= 390"));
        await page.CloseAsync();

        // A killed gateway would be in the title that the other tests of this cluster see.
        gateway.Process.Terminate();
        Assert.Equal(0, await gateway.Process.WaitForExitAsync(Eventually.Timeout));
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Any_finding_of_the_server_is_shown_and_ends_the_green_state()
    {
        Needs.NothingMissing(Browser.Missing);
        IPage page = await machine.OpenAsync("");
        await page.GetByRole(AriaRole.Heading, new() { Name = "Every write is on two nodes" }).WaitForAsync();
        JsonNode cluster = JsonNode.Parse(
            await page.EvaluateAsync<string>("fetch('/v1/cluster').then(r => r.text())")
        )!;
        cluster["findings"] = JsonNode.Parse("""[{"text":"versions differ"},{"text":"other","expectedMasters":1}]""");
        await page.RouteAsync("**/v1/cluster", route => route.FulfillAsync(new() { Body = cluster.ToJsonString() }));

        ILocator findings = page.GetByRole(AriaRole.Region, new() { Name = "Findings" });
        await findings.GetByText("versions differ").WaitForAsync();
        Assert.Equal(1, await findings.GetByRole(AriaRole.Listitem).CountAsync());
        Assert.Equal("state warning", await page.Locator("h1 i").GetAttributeAsync("class"));
        AxeResult accessibility = await findings.RunAxe();
        Assert.Empty(accessibility.Violations);
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Operate_shows_settings_and_tokens_and_does_not_poll_them()
    {
        Needs.NothingMissing(Browser.Missing);
        IPage page = await machine.OpenAsync("operate");
        await page.GetByRole(AriaRole.Cell, new() { Name = "Data:MaxBytes" }).WaitForAsync();
        const string Body = """{"settings":[],"tokens":[{"name":"shop","role":"write","id":"1f","prefix":"s/"}]}""";
        int reads = 0;
        await page.RouteAsync("**/v1/cluster/configuration", route =>
        {
            Interlocked.Increment(ref reads);
            return route.FulfillAsync(new() { Body = Body });
        });

        await page.GetByRole(AriaRole.Button, new() { Name = "Read again" }).ClickAsync();
        await page.GetByRole(AriaRole.Row, new() { Name = "shop write s/ 1f" }).WaitForAsync();
        for (int i = 0; i < 4; i++)
        {
            await page.WaitForResponseAsync("**/v1/activity");
        }

        Assert.Equal(1, reads);
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_leaderboard_is_not_called_a_queue()
    {
        Needs.NothingMissing(Browser.Missing);
        using Wire wire = await Wire.ConnectAsync(machine.RedisPort, machine.Cluster.Running.Last().Address);
        await wire.AskAsync($"ZADD scores {string.Join(' ', Enumerable.Range(0, 2000).Select(i => $"{i} user-{i}"))}");

        IPage page = await machine.OpenAsync("");

        await page.GetByRole(AriaRole.Region, new() { Name = "Queues and sorted sets" })
            .GetByRole(AriaRole.Row, new() { Name = "scores sorted set" })
            .WaitForAsync();
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Of_two_tabs_that_edit_a_key_the_second_is_told()
    {
        Needs.NothingMissing(Browser.Missing);
        await machine.Api.PutUntilDoneAsync("shared", "old", machine.Cluster.Tails);
        IPage[] tabs = [await machine.OpenAsync("keys?key=shared"), await machine.OpenAsync("keys?key=shared")];
        foreach (IPage tab in tabs)
        {
            await tab.GetByRole(AriaRole.Button, new() { Name = "Edit" }).ClickAsync();
        }

        await SaveAsync(tabs[0], "of the first");
        await tabs[0].GetByRole(AriaRole.Button, new() { Name = "Edit" }).WaitForAsync();
        await SaveAsync(tabs[1], "of the second");
        await tabs[1].GetByText("Another client has changed this key").WaitForAsync();
        Assert.Equal("of the first", await ReadAsync());

        await tabs[1].GetByRole(AriaRole.Button, new() { Name = "Replace it with mine" }).ClickAsync();
        await tabs[1].GetByRole(AriaRole.Button, new() { Name = "Edit" }).WaitForAsync();
        Assert.Equal("of the second", await ReadAsync());

        // The first tab follows the key.
        await tabs[0].GetByText("of the second").WaitForAsync();
        await Task.WhenAll(tabs.Select(static tab => tab.CloseAsync()));

        static async Task SaveAsync(IPage tab, string value)
        {
            await tab.GetByRole(AriaRole.Textbox, new() { Name = "Value", Exact = true }).FillAsync(value);
            await tab.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        }

        async Task<string> ReadAsync() => (await machine.Api.ReadStrongAsync("shared")).Text;
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Every_view_can_be_used_with_a_screen_reader()
    {
        Needs.NothingMissing(Browser.Missing);
        await machine.Api.PutUntilDoneAsync("read", "1", machine.Cluster.Tails);
        Assert.Equal(200, (await machine.Api.GetAsync("read")).Status);
        using Wire wire = await Wire.ConnectAsync(machine.RedisPort, machine.Cluster.Running.Last().Address);
        Assert.Equal(
            ":1",
            await wire.AskAsync($"EVAL {Wire.Quote("for i = 1, 5e5 do tostring(i) end return 1")} 1 costly")
        );
        IPage page = await machine.OpenAsync("");
        await page.Locator(".note a").First.WaitForAsync();
        foreach (ColorScheme scheme in (ColorScheme[])[ColorScheme.Light, ColorScheme.Dark])
        {
            await page.EmulateMediaAsync(new() { ColorScheme = scheme, ReducedMotion = ReducedMotion.Reduce });
            foreach (string view in Views)
            {
                await page.EvaluateAsync($"location.hash = '#/{view}'");
                await page.Locator(view == "operate" ? ".configuration" : "h1").WaitForAsync();
                AxeResult result = await page.RunAxe();
                string problems = string.Join(
                    '\n',
                    result
                        .Violations.Where(static violation => violation.Impact is "serious" or "critical")
                        .Select(violation =>
                            $"{scheme} #/{view}: {violation.Help}: {string.Join(", ", violation.Nodes.Select(static node => node.Html))}"
                        )
                );
                Assert.True(problems.Length == 0, problems);
            }
        }

        await page.CloseAsync();
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_hot_key_is_on_the_page()
    {
        Needs.NothingMissing(Browser.Missing);
        IPage page = await machine.OpenAsync("hot");
        await machine.Api.PutUntilDoneAsync("loud", "1", machine.Cluster.Tails);
        ILocator key = page.GetByRole(AriaRole.Link, new() { Name = "loud", Exact = true });
        await Eventually.TrueAsync(
            async () =>
            {
                for (int i = 0; i < 20; i++)
                {
                    Assert.Equal(200, (await machine.Api.GetAsync("loud")).Status);
                }

                return await key.CountAsync() > 0 ? null : await page.Locator("main").InnerTextAsync();
            },
            Eventually.Timeout
        );
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_slow_disk_is_named_by_the_page()
    {
        Needs.NothingMissing(Browser.Missing);
        Needs.NothingMissing(SyscallFault.Missing);
        ClusterView view = await machine.Cluster.WaitForTwoMastersAsync(machine.Cluster[1], Eventually.Timeout);
        SiloProcess master = machine.Cluster[view.Secondary!];
        using SyscallFault slow = await SyscallFault.DelayAsync(
            master.Process,
            "fsync,fdatasync",
            TimeSpan.FromMilliseconds(200)
        );
        for (int i = 0; i < 5; i++)
        {
            await machine.Api.PutUntilDoneAsync("slow", $"{i}", machine.Cluster.Tails);
        }

        IPage page = await machine.OpenAsync("");
        await page.GetByText($"The disk of {master.Name} is slow: fsyncs take up to").WaitForAsync();
        await page.CloseAsync();
    }

    [Fact, Trait("Category", "nightly")]
    public async Task The_page_shows_how_far_a_long_sync_is()
    {
        Needs.NothingMissing(Browser.Missing);
        Needs.NothingMissing(SyscallFault.Missing);
        ClusterView view = await machine.Cluster.WaitForTwoMastersAsync(machine.Cluster[1], Eventually.Timeout);
        SiloProcess primary = machine.Cluster[view.Primary!];
        SiloProcess secondary = machine.Cluster[view.Secondary!];
        SiloProcess learner = machine.Cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));
        for (int i = 0; i < 90; i++) // the sync must last longer than a few updates of the page on a slow machine
        {
            await primary.Http.PutUntilDoneAsync($"long/{i}", new string('x', 1 << 20), machine.Cluster.Tails);
        }

        IPage page = await machine.OpenAsync("", primary);
        using (await SyscallFault.DelayAsync(learner.Process, "write", TimeSpan.FromMilliseconds(150)))
        {
            secondary.Kill();
            await page.GetByText(new Regex($"{learner.Name} becomes the secondary \\(\\d+ %")).WaitForAsync();
        }

        await page.GetByRole(
                AriaRole.Heading,
                new() { Name = $"{secondary.Name} is down, and every write is still on two nodes" }
            )
            .WaitForAsync();
        await page.GetByRole(AriaRole.Row).Filter(new() { HasText = secondary.Name }).GetByText("down").WaitForAsync();
        await page.CloseAsync();
        secondary.Start();
        await secondary.WaitUntilReadyAsync();
    }

    [Fact, Trait("Category", "nightly")]
    public async Task The_page_of_a_lost_primary_says_so_and_that_of_another_node_shows_the_failover()
    {
        Needs.NothingMissing(Browser.Missing);
        ClusterView before = await machine.Cluster.WaitForTwoMastersAsync(machine.Cluster[1], Eventually.Timeout);
        SiloProcess primary = machine.Cluster[before.Primary!];
        IPage lost = await machine.OpenAsync("", primary);
        await lost.GetByRole(AriaRole.Heading, new() { Name = "Every write is on two nodes" }).WaitForAsync();
        await lost.GetByText($"seen from {primary.Name}").WaitForAsync();

        primary.Kill();
        await lost.GetByText("The state of the cluster is unknown since").WaitForAsync();
        await lost.CloseAsync();
        IPage page = await machine.OpenAsync("", machine.Cluster[before.Secondary!]);
        await page.GetByText(new Regex($"took over from {primary.Name}")).First.WaitForAsync();
        await page.GetByText("Failover at").WaitForAsync();
        await page.GetByRole(AriaRole.Region, new() { Name = "Findings" }).GetByText(primary.Name).First.WaitForAsync();

        // Writes go on.
        await page.EvaluateAsync("location.hash = '#/keys?new'");
        await page.GetByLabel("Key", new() { Exact = true }).FillAsync("after");
        await page.GetByRole(AriaRole.Textbox, new() { Name = "Value", Exact = true }).FillAsync("still here");
        await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        await page.GetByRole(AriaRole.Region, new() { Name = "Value" }).GetByText("still here").WaitForAsync();
        await page.CloseAsync();
        primary.Start();
        await primary.WaitUntilReadyAsync();
    }

    /// <summary>The classes that share one <see cref="Machine"/>.</summary>
    [CollectionDefinition(nameof(Machine))]
    public sealed class SharedMachine : ICollectionFixture<Machine>;

    /// <summary>Three nodes and the browser. Empty if the browser is missing.</summary>
    public sealed class Machine : IAsyncLifetime
    {
        private ProcessCluster? _cluster;
        private Browser? _browser;

        internal ProcessCluster Cluster => _cluster!;

        internal Browser Browser => _browser!;

        internal int RedisPort { get; } = Ports.Free(1, [IPAddress.Any])[0];

        internal HttpCalls Api => Cluster.Running.Last().Http;

        /// <inheritdoc/>
        public async ValueTask InitializeAsync()
        {
            if (Browser.Missing is null)
            {
                var shape = new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={RedisPort}"] };
                _cluster = await ProcessCluster.StartAsync(shape);
                await Api.PutUntilDoneAsync("first", "1", _cluster.Tails);
                _browser = await Browser.StartAsync();
            }
        }

        /// <inheritdoc/>
        public async ValueTask DisposeAsync()
        {
            await (_browser?.DisposeAsync() ?? ValueTask.CompletedTask);
            await (_cluster?.DisposeAsync() ?? ValueTask.CompletedTask);
        }

        /// <summary>Opens a view of the page, by default at the last node.</summary>
        internal Task<IPage> OpenAsync(string view, SiloProcess? node = null) =>
            _browser!.OpenAsync($"{(node?.Http ?? Api).Url}/ui/#/{view}");
    }
}
