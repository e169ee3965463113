using System.Net;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>
/// An operator's hour in short. After each trouble, the command line, the dashboard, Grafana's queries and the alerts
/// must all show it. If <c>DISTSTORE_PICTURES</c> names a folder, the test saves a wide and a narrow picture of each
/// step.
/// </summary>
[Trait("Category", "nightly")]
public sealed class TroubleTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int MiB = 1 << 20;
    private const string Queue = "bull:notifications-by-mail:wait";

    private readonly TempDirectory _directory = new();
    private readonly int[] _redisPorts = Ports.Free(2, [IPAddress.Any]);
    private ProcessCluster _cluster = null!;
    private PrometheusServer _prometheus = null!;
    private SiloProcess _primary = null!;
    private IPage _page = null!;
    private volatile bool _isWorkerRunning = true;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        _prometheus?.Dispose();
        await (_cluster?.DisposeAsync() ?? ValueTask.CompletedTask);
        _directory.Dispose();
    }

    [Fact]
    public async Task All_tools_agree_with_what_has_happened()
    {
        Needs.NothingMissing(Browser.Missing);
        Needs.NothingMissing(PrometheusServer.Missing);
        _cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={_redisPorts[0]}", $"Data:MaxBytes={20 * MiB}"] }
        );
        await _cluster[1].Http.PutUntilDoneAsync("flag", "on", _cluster.Tails);
        ClusterView view = await _cluster.WaitForTwoMastersAsync(_cluster[1], Eventually.Timeout);
        _primary = _cluster[view.Primary!];
        using GatewayProcess gateway = await _cluster.StartGatewayAsync($"Redis:Port={_redisPorts[1]}");
        Assert.Equal(204, (await gateway.Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup/stored")).Status);
        MonitoringFiles.CopyTo(_directory.Path, _cluster);
        MonitoringFiles.ShortenWaitingTimes(_directory.Path);
        _prometheus = await PrometheusServer.StartAsync(machine: null, _directory.Path);
        await using Browser browser = await Browser.StartAsync();
        _page = await browser.OpenAsync($"{_primary.Http.Url}/ui/");
        using Wire redis = await Wire.ConnectAsync(_redisPorts[0], _primary.Address);
        using var end = new CancellationTokenSource();
        Task load = LoadAsync(_cluster.Nodes.Single(node => !view.Masters.Contains(node.Name)), end.Token);

        await ExpectAsync("healthy", check: "^OK: .*; 1 gateway is ready.$", page: "Every write is on two nodes");
        await PanelAsync("Writes behind the primary", static lag => lag is [< 100]);
        await PanelAsync("Share of hits", static share => share is [> 0.9]);
        await PanelAsync("Errors by kind", static rates => rates.Length >= 3 && rates.Max() == 0);

        _isWorkerRunning = false;
        await redis.SendAsync(
            $"RPUSH {Queue} {string.Join(' ', Enumerable.Range(0, 12_000))}",
            "XGROUP CREATE orders billing 0 MKSTREAM"
        );
        await redis.SendAsync(Enumerable.Repeat("XADD orders * n 1", 20_000));
        await redis.AskAsync("XREADGROUP GROUP billing first COUNT 40 STREAMS orders >");
        string queues = $@"{Queue}\s+list\s+1\d,\d+\s+\+\d.*group billing lags by 19,960, 40 pending";
        await ExpectAsync("worker", check: "^OK: ", page: queues, "DiststoreQueueLong");
        await PanelAsync("Length of queues", static values => values is [20_000, > 12_000, 19_960]);
        Assert.Equal(Queue, (await RunAsync("keys", "bull:*:wait")).Trim());
        await _page.GotoAsync($"{_primary.Http.Url}/ui/#/keys");
        await _page.GetByLabel("Search").FillAsync("bull:*:wait");
        await _page.GetByRole(AriaRole.Link, new() { Name = Queue }).WaitForAsync();
        await SavePicturesAsync("search");
        await _page.GotoAsync($"{_primary.Http.Url}/ui/#/");
        _isWorkerRunning = true;
        await redis.AskAsync($"DEL {Queue} orders");

        SiloProcess secondary = _cluster[view.Secondary!];
        secondary.Process.Pause();
        await ExpectAsync(
            "frozen",
            check: $"^WARNING: .*{secondary.Name}: this node is down",
            page: $"{secondary.Name} is down",
            "DiststoreNodeDown",
            "DiststoreVoterMissing"
        );
        Assert.Contains($"{secondary.Name}\tnone\tdown", await RunAsync("cluster"), StringComparison.Ordinal);
        await PanelAsync("Processes down", static down => down is [1]);
        secondary.Kill();
        await _cluster.StartAgainAsync();

        gateway.Process.Kill();
        await ExpectAsync(
            "gateway",
            check: "^WARNING: 0 of 1 gateways are ready.$",
            page: @"The gateway \S+ is lost",
            "DiststoreNodeDown"
        );

        await redis.SendAsync(Enumerable.Range(0, 17).Select(static i => $"SETRANGE image:{i} {MiB} x"));
        await ExpectAsync(
            "quota",
            check: @"^WARNING: .*8\d % of Data:MaxBytes are in use",
            page: @"8\d % of Data:MaxBytes are in use.*8\d %\s+of the quota of 20 MiB.*free on the disk",
            "DiststoreNodeDown",
            "DiststoreQuotaNearlyUsed"
        );
        await PanelAsync("Size of the data", static sizes => sizes is [> 17 * MiB, 20 * MiB]);
        await end.CancelAsync();
        await load;
    }

    // A producer, a worker, and a reader of a flag.
    private async Task LoadAsync(SiloProcess node, CancellationToken end)
    {
        using Wire redis = await Wire.ConnectAsync(_redisPorts[0], node.Address);
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(20));
        while (!end.IsCancellationRequested && await timer.WaitForNextTickAsync(CancellationToken.None))
        {
            await redis.SendAsync($"RPUSH {Queue} job", _isWorkerRunning ? $"LPOP {Queue}" : "PING", "GET session");
            await node.Http.GetAsync("flag");
        }
    }

    private async Task ExpectAsync(string step, string check, string page, params string[] alerts)
    {
        await UntilMatchAsync(check, () => RunAsync("check", "--gateways", "1"));
        await UntilMatchAsync(page, () => _page.Locator("main").InnerTextAsync());

        // A busy machine makes commands slow.
        await UntilMatchAsync($"^{string.Join(' ', alerts)}$", async () =>
            string.Join(' ', (await _prometheus.FiringAsync()).Except(["DiststoreRedisSlow"]))
        );
        foreach (string query in MonitoringFiles.AllQueries())
        {
            Assert.All(await _prometheus.ValuesAsync(query), value => Assert.True(value >= 0, $"{value}: {query}"));
        }

        output.WriteLine($"{step}: {await RunAsync("check", "--gateways", "1")}");
        await SavePicturesAsync(step);
    }

    private Task UntilMatchAsync(string pattern, Func<Task<string>> read) =>
        Eventually.TrueAsync(
            async () =>
            {
                string text = (await read()).Trim();
                return Regex.IsMatch(text, pattern, RegexOptions.Singleline) ? null : $"no '{pattern}' in: {text}";
            },
            Eventually.Timeout,
            _cluster.Tails
        );

    private Task PanelAsync(string title, Func<double[], bool> isExpected) =>
        Eventually.TrueAsync(
            async () =>
            {
                double[][] results = await Task.WhenAll(
                    MonitoringFiles.QueriesOf(title).Select(_prometheus.ValuesAsync)
                );
                double[] values = [.. results.SelectMany(static result => result)];
                return isExpected(values) ? null : $"'{title}' shows {string.Join(' ', values)}";
            },
            Eventually.Timeout
        );

    private async Task<string> RunAsync(params string[] command) =>
        (
            await ChildProcess.RunAsync(_directory.Path, [.. Programs.Cli, .. command, "--url", _primary.Http.Url])
        ).Output;

    private async Task SavePicturesAsync(string step)
    {
        if (Environment.GetEnvironmentVariable("DISTSTORE_PICTURES") is not { } folder)
        {
            return;
        }

        foreach (int width in (int[])[390, 1280])
        {
            await _page.SetViewportSizeAsync(width, 900);
            await _page.ScreenshotAsync(new() { Path = Path.Combine(folder, $"{step}-{width}.png"), FullPage = true });
        }
    }
}
