using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Redis;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>
/// The dashboard while BullMQ and Sidekiq run. If <c>DISTSTORE_PICTURES</c> names a folder, the test saves a picture
/// of the docs there.
/// </summary>
[Trait("Category", "nightly")]
public sealed class DashboardQueueTests(DashboardTests.Machine machine) : IClassFixture<DashboardTests.Machine>
{
    [Fact]
    public async Task The_next_job_of_the_longest_busy_queue_is_three_clicks_away()
    {
        Needs.NothingMissing(Browser.Missing);
        Assert.SkipWhen(
            Programs.Find("sidekiq") is null || Programs.Find("npm") is null,
            "sidekiq or npm is not installed"
        );
        using var directory = new TempDirectory();
        string scripts = directory["scripts"];
        await Folder.CopyAsync(Path.Combine(Programs.Root(), "tests/EndToEnd/Redis/Scripts"), scripts);
        (int exitCode, string printed) = await RedisProgramsTests.Servers.InstallNodePackagesAsync(scripts);
        Assert.True(exitCode == 0, printed);
        ClusterView view = await machine.Cluster.WaitForTwoMastersAsync(machine.Cluster[1], Eventually.Timeout);
        SiloProcess node = machine.Cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));
        using var sidekiq = new JobLoad(JobLoad.Sidekiq, new IPEndPoint(node.Address, machine.RedisPort));
        using ChildProcess bullMq = ChildProcess.Start(
            scripts,
            "bullmq",
            ["node", "bullmq-busy.js", $"{node.Address}", $"{machine.RedisPort}"]
        );
        await sidekiq.StartAsync();
        using Wire wire = await Wire.ConnectAsync(machine.RedisPort, node.Address);
        await Eventually.TrueAsync(async () => await wire.AskAsync("EXISTS bull:mail:2400") == ":1");

        IPage page = await machine.OpenAsync("", node);
        ILocator longest = page.GetByRole(AriaRole.Region, new() { Name = "Queues" }).GetByRole(AriaRole.Link).First;
        Assert.Equal("bull:mail:wait", await longest.InnerTextAsync());
        await page.GetByText("blocked Redis clients").WaitForAsync();

        // BullMQ removes a job when it is done, so the worker must wait while the test reads.
        bullMq.Pause();
        await longest.ClickAsync();
        await page.GetByRole(AriaRole.Button, new() { Name = "Last" }).ClickAsync();
        await page.GetByRole(AriaRole.Button, new() { Name = "Last", Disabled = true }).WaitForAsync();
        await page.GetByRole(AriaRole.Table, new() { Name = "Elements" }).GetByRole(AriaRole.Link).Last.ClickAsync();

        int id = int.Parse(await wire.AskAsync("LINDEX bull:mail:wait -1"), provider: null);
        ILocator job = page.GetByText($$"""{"to":"customer-{{id - 1}}@example.org","subject":"Ihre Überweisung"}""");
        await job.WaitForAsync();
        await Assertions.Expect(job).ToBeInViewportAsync();
        await SavePictureAsync(page, "job.png");
    }

    private static async Task SavePictureAsync(IPage page, string name)
    {
        if (Environment.GetEnvironmentVariable("DISTSTORE_PICTURES") is { } folder)
        {
            await page.SetViewportSizeAsync(1280, 720);
            await page.ScreenshotAsync(new() { Path = Path.Combine(folder, name) });
        }
    }
}
