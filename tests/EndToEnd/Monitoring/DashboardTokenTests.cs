using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>The dashboard of a new node with access tokens, over TLS and behind a reverse proxy.</summary>
[Trait("Category", "long"), Collection(nameof(DashboardTests.Machine))]
public sealed class DashboardTokenTests(DashboardTests.Machine machine)
{
    private HttpCalls _api = null!;

    [Fact]
    public async Task The_screen_belongs_to_the_present_token()
    {
        Needs.NothingMissing(Browser.Missing);
        using var directory = new TempDirectory();
        await File.WriteAllLinesAsync(directory["tokens"], AccessMatrix.FileLines);
        string[] settings = ["Security:Tokens=the-token-of-root", $"Security:TokensFile={directory["tokens"]}"];
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new() { Nodes = 1, Settings = settings });
        _api = cluster[1].Http;
        await using ReverseProxy proxy = await ReverseProxy.StartAsync(_api.Url);
        await Dashboard.RunAsync(
            machine.Browser,
            proxy.Url,
            A_look_at_a_new_cluster_elects_no_masters,
            A_backup_shows_its_progress_and_counts,
            The_history_shows_a_change_and_undoes_it,
            Nothing_of_the_former_token_stays,
            Each_rule_is_listed_and_only_one_allows_writes,
            A_token_with_foreign_characters_is_not_valid
        );
    }

    private async Task A_look_at_a_new_cluster_elects_no_masters(Dashboard ui)
    {
        await ui.GoAsync("");
        await UseAsync(ui, "admin");
        await ui.SeeAsync("Ready for the first key");
        await ui.GoAsync("keys?key=secret");
        await ui.SeeAsync("This key does not exist");
        await ui.SeeAsync("This database has no keys");
        Assert.Null((await _api.ClusterAsync()).Primary);

        await ui.Link("New key").ClickAsync();
        await ui.Page.GetByLabel("Key", new() { Exact = true }).FillAsync("secret");
        await ui.Editor.FillAsync("for admins");
        await ui.ClickAsync("Save");
        await ui.Link("secret").WaitForAsync();
    }

    private static async Task A_backup_shows_its_progress_and_counts(Dashboard ui)
    {
        // The test cannot operate the browser's file dialog. The file is a real one, in the storage of the page, and
        // is written when the test allows it.
        await ui.GoAsync("operate");
        await ui.Page.EvaluateAsync(
            """
            () => {
                window.showSaveFilePicker = async () => {
                    window.file = await (await navigator.storage.getDirectory()).getFileHandle('b', { create: true });
                    const allowed = new Promise(resolve => window.allow = resolve);
                    return { createWritable: () => allowed.then(() => file.createWritable()) };
                };
            }
            """
        );
        await ui.ClickAsync("Download a backup");
        await ui.SeeAsync(@"Downloading, \d");
        await ui.GoAsync("");
        await ui.Page.GetByLabel("Notices").GetByText("Downloading").WaitForAsync();
        await ui.Page.EvaluateAsync("allow()");
        await ui.Page.GetByLabel("Notices").GetByText("The backup is stored").WaitForAsync();
        await ui.SeeAsync("since the last backup");
        Assert.True(await ui.Page.EvaluateAsync<int>("file.getFile().then(file => file.size)") > 0);

        // Other browsers download it, and only the user knows whether the file was saved.
        await ui.Page.EvaluateAsync("window.showSaveFilePicker = undefined");
        await ui.GoAsync("operate");
        await ui.Page.RunAndWaitForDownloadAsync(() => ui.ClickAsync("Download a backup"));
        await ui.ClickAsync("It is saved");
        await ui.SeeAsync("The backup is stored");
    }

    private async Task The_history_shows_a_change_and_undoes_it(Dashboard ui)
    {
        await _api.PutUntilDoneAsync("config/mode", "same\ngood");
        await ui.EditAsync("config/mode", "same\nbad");
        await ui.ClickAsync("Save");
        await ui.Region("History").GetByText("changed by admin").WaitForAsync();
        await ui.Region("History").Locator("del").GetByText("good").WaitForAsync();
        await ui.Region("History").GetByRole(AriaRole.Button).ClickAsync();
        await ui.AgreeAsync();
        await ui.SeeAsync("Restored the value");
        Assert.Equal("same\ngood", (await _api.ReadStrongAsync("config/mode")).Text);
    }

    private async Task Nothing_of_the_former_token_stays(Dashboard ui)
    {
        await _api.PutUntilDoneAsync("secret", "for admins");
        await _api.PutUntilDoneAsync("mine/a", "for all");
        await ui.GoAsync("keys?key=secret");
        await ui.Live.CheckAsync();
        await ui.SeeAsync("for admins");

        await ui.ClickAsync("admin");
        await UseAsync(ui, "reader-of-some");
        await ui.Button("reader-of-some").WaitForAsync();
        await ui.SeeAsync("not allowed");
        await ui.Rows.GetByText("mine/").WaitForAsync();
        Assert.DoesNotContain("for admins", await ui.Page.ContentAsync(), StringComparison.Ordinal);
        Assert.Equal(1, await ui.Rows.CountAsync());
        Assert.Equal(0, await ui.Region("Live changes").Or(ui.Link("New key")).CountAsync());
        await ui.GoAsync("");
        await ui.SeeAsync("need a token that may read all keys");
        Assert.Equal(0, await ui.Page.Locator(".failure").CountAsync());

        await SignOutAsync(ui);
    }

    private async Task Each_rule_is_listed_and_only_one_allows_writes(Dashboard ui)
    {
        await _api.PutUntilDoneAsync("ours/a", "to read");
        await ui.GoAsync("keys?match=*a");
        await UseAsync(ui, "writer-with-rules");
        await ui.Link("ours/a").ClickAsync();
        await ui.Button("Download").WaitForAsync();
        Assert.Equal(0, await ui.Button("Edit").Or(ui.Button("Delete")).CountAsync());
        await ui.Link("mine/a").ClickAsync();
        await ui.ClickAsync("Delete");
        await ui.Page.Locator("dialog").WaitForAsync();

        // The other steps need this token, so the page only learns that it is revoked.
        await ui.Page.RouteAsync("**/v1/cluster", static route => route.FulfillAsync(new() { Status = 401 }));
        await Dashboard.GoneAsync(ui.Page.Locator("dialog"));
        await ui.Page.UnrouteAsync("**/v1/cluster");
        await SignOutAsync(ui);
    }

    private static async Task A_token_with_foreign_characters_is_not_valid(Dashboard ui)
    {
        await UseAsync(ui, "\u201cadmin\u201d\u200b");
        await ui.SeeAsync("This token is not valid");
        await ui.Page.ReloadAsync();
        await ui.SeeAsync("This token is not valid");
    }

    private static async Task SignOutAsync(Dashboard ui)
    {
        await ui.ClickAsync("Sign out");
        await ui.SeeAsync("The dashboard keeps it only in this tab");
        Assert.Equal(0, await ui.Page.EvaluateAsync<int>("sessionStorage.length"));
    }

    private static async Task UseAsync(Dashboard ui, string token)
    {
        await ui.Page.GetByLabel("Token", new() { Exact = true }).FillAsync(token);
        await ui.ClickAsync("Use it");
    }
}
