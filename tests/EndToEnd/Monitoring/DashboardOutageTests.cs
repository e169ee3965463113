using System.Text.Json.Nodes;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>The dashboard of a node that is no master at first, while the cluster around it fails.</summary>
[Trait("Category", "nightly")]
public sealed class DashboardOutageTests
{
    private const string Time = @"\d\d:\d\d:\d\d";

    private ProcessCluster _cluster = null!;
    private SiloProcess _own = null!;

    [Fact]
    public async Task The_screen_belongs_to_the_present_state()
    {
        Needs.NothingMissing(Browser.Missing);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new() { Nodes = 3 });
        await using Browser browser = await Browser.StartAsync();
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        _cluster = cluster;
        _own = await cluster.WaitForRoleAsync(NodeRole.Cache);
        await Dashboard.RunAsync(
            browser,
            _own.Http.Url,
            The_outcome_of_a_task_has_a_time,
            A_task_that_a_setting_forbids_is_disabled,
            A_killed_gateway_is_down,
            Without_masters_the_tasks_are_disabled_and_the_loss_has_its_own_time,
            A_stopped_master_is_down,
            A_page_without_its_node_knows_nothing_and_recovers
        );
    }

    private async Task The_outcome_of_a_task_has_a_time(Dashboard ui)
    {
        ClusterView view = await _own.Http.ClusterAsync();
        await ui.GoAsync("operate");
        await ui.ConfirmAsync("Change the primary");
        await ui.SeeAsync($"{Time} {view.Primary} gave its role to {view.Secondary}");
    }

    private async Task A_task_that_a_setting_forbids_is_disabled(Dashboard ui)
    {
        await _cluster.WaitForTwoMastersAsync(_own, Eventually.Timeout);
        Programs.Run("dotnet", [Programs.Cli[^1], "--url", _own.Http.Url, "config", "set", "Masters:MinInSync", "2"]);
        await ui.Region("Restart a master").GetByText("Masters:MinInSync").WaitForAsync();
        Assert.True(await ui.Button("Keep its place").IsDisabledAsync());
        Programs.Run("dotnet", [Programs.Cli[^1], "--url", _own.Http.Url, "config", "set", "Masters:MinInSync", "1"]);
    }

    private async Task A_killed_gateway_is_down(Dashboard ui)
    {
        using GatewayProcess gateway = await _cluster.StartGatewayAsync("Node:Name=web");
        await ui.GoAsync("");
        await ui.Page.GetByRole(AriaRole.Row, new() { Name = "web gateway" }).WaitForAsync();
        gateway.Process.Kill();
        await ui.Page.GetByRole(AriaRole.Row, new() { Name = "gateway web down" }).WaitForAsync();
        await ui.Page.Locator("h1 .warning").WaitForAsync();
    }

    private async Task Without_masters_the_tasks_are_disabled_and_the_loss_has_its_own_time(Dashboard ui)
    {
        // The backup is larger than all buffers, and the page stops reading it until its source is dead.
        for (int i = 0; i < 40; i++)
        {
            await _own.Http.PutUntilDoneAsync($"large/{i}", new string('x', 1 << 20), _cluster.Tails);
        }

        await ui.GoAsync("operate");
        await ui.Page.EvaluateAsync(
            """
            () => {
                const allowed = new Promise(resolve => window.allow = resolve);
                window.showSaveFilePicker = async () => ({ createWritable: () => new WritableStream({ write: () => allowed }) });
            }
            """
        );
        await ui.ClickAsync("Download a backup");
        await ui.SeeAsync(@"Downloading, \d");
        foreach (SiloProcess master in _cluster.Nodes.Where(node => node != _own))
        {
            master.Kill();
        }

        await ui.Page.EvaluateAsync("allow()");
        await ui.SeeAsync(@"The download broke off after .*: node-0\d or the connection to it has failed");
        await ui.Region("Back up").GetByText("No master in sync answers").WaitForAsync();
        Assert.Equal(0, await ui.Page.Locator(".task button:enabled").CountAsync());
        await ui.GoAsync("");
        await ui.SeeAsync($"is missing since {Time}");

        DateTimeOffset beforeReturn = TimeProvider.System.GetUtcNow();
        await _cluster.StartAgainAsync();
        JsonArray events = JsonNode.Parse((await _own.Http.FetchAsync("/v1/events")).Text)!["events"]!.AsArray();
        JsonNode?[] lost = [.. events.Where(static one => (string?)one!["kind"] == "lost")];
        Assert.Equal(2, lost.Length);
        Assert.All(lost, one => Assert.True((DateTimeOffset)one!["time"]! < beforeReturn, $"{one}"));
    }

    private async Task A_stopped_master_is_down(Dashboard ui)
    {
        ClusterView view = await _cluster.WaitForTwoMastersAsync(_own, Eventually.Timeout);
        SiloProcess master = _cluster[view.Masters.Last(name => name != _own.Name)];
        master.Process.Terminate();
        await master.Process.WaitForExitAsync(Eventually.Timeout);
        await ui.Page.GetByRole(AriaRole.Row, new() { Name = $"{master.Name} down" }).WaitForAsync();
    }

    private async Task A_page_without_its_node_knows_nothing_and_recovers(Dashboard ui)
    {
        foreach (SiloProcess node in _cluster.Running.ToArray())
        {
            node.Kill();
        }

        await ui.SeeAsync($"The state of the cluster is unknown since {Time}");
        Assert.Equal(0, await ui.Page.Locator(".nodes, .good").CountAsync());

        _own.Start();
        await ui.SeeAsync("voters");
        await ui.Page.ReloadAsync();
        await ui.SeeAsync("The state of the cluster is unknown");
        await ui.SeeAsync("voters");
        await _cluster.StartAgainAsync();
        await ui.SeeAsync("Nodes and gateways");
    }
}
