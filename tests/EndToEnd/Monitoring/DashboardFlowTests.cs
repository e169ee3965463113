using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>Work with keys in the dashboard of a healthy cluster.</summary>
[Trait("Category", "long"), Collection(nameof(DashboardTests.Machine))]
public sealed class DashboardFlowTests(DashboardTests.Machine machine)
{
    [Fact]
    public Task An_edit_changes_only_what_the_user_changed() =>
        RunAsync(
            The_expiry_runs_on_and_stays,
            The_expiry_ignores_a_wrong_clock_of_the_server,
            A_new_key_is_in_the_chosen_database,
            A_conflict_keeps_my_line_ends_and_their_expiry,
            A_new_expiry_does_not_hit_their_value_unseen,
            Other_kinds_of_JSON_are_saved_and_a_foreign_type_is_refused,
            The_history_shows_each_change_and_restores_an_expiry,
            A_draft_stays_while_the_user_is_elsewhere,
            A_busy_key_can_be_deleted,
            Any_value_can_be_read_whole_and_get_another_expiry
        );

    [Fact]
    public Task An_action_shows_that_it_runs_runs_once_and_reports_to_its_place() =>
        RunAsync(A_save_that_waits_says_so, A_double_click_saves_once, A_slow_delete_leaves_another_editor_alone);

    [Fact]
    public Task Lists_find_what_is_there() =>
        RunAsync(
            A_pattern_is_found_behind_another_database,
            Live_changes_follow_the_search_from_now_on,
            A_list_keeps_its_length_and_loses_expired_keys,
            A_field_of_a_large_hash_is_found,
            A_folder_finds_a_new_key_and_a_page_follows_a_list_that_shrinks,
            A_name_like_that_of_a_database_is_found_and_back_ends_its_question,
            The_keyboard_reaches_the_editor_and_a_long_name_fits,
            Six_tabs_follow_their_keys
        );

    private Task RunAsync(params Func<Dashboard, Task>[] steps)
    {
        Needs.NothingMissing(Browser.Missing);
        return Dashboard.RunAsync(machine.Browser, machine.Api.Url, steps);
    }

    private async Task The_expiry_runs_on_and_stays(Dashboard ui)
    {
        await PutAsync("edit/session?ttl=89", "old");
        string? expiry = await ExpiryAsync("edit/session");
        await ui.EditAsync("edit/session", "new");
        string first = await ui.Region("Value").GetByText("expires in").InnerTextAsync();
        await Dashboard.GoneAsync(ui.Page.GetByText(first));
        await SaveAsync(ui);
        Assert.Equal(("new", expiry), (await ReadAsync("edit/session"), await ExpiryAsync("edit/session")));
    }

    private async Task The_expiry_ignores_a_wrong_clock_of_the_server(Dashboard ui)
    {
        await PutAsync("edit/clock?ttl=18000", "1");
        Dashboard tab = await ui.NewTabAsync();
        await tab.Page.RouteAsync("**/v1/**", static async route =>
        {
            IAPIResponse response = await route.FetchAsync();
            Dictionary<string, string> headers = response.Headers;
            headers["date"] = $"{DateTimeOffset.UtcNow.AddHours(2):R}";
            await route.FulfillAsync(new() { Response = response, Headers = headers });
        });
        await tab.GoAsync("keys?prefix=edit/clock");
        await tab.SeeAsync("expires in 5 h");
        await tab.Page.UnrouteAllAsync(new() { Behavior = UnrouteBehavior.IgnoreErrors });
        await tab.Page.CloseAsync();
    }

    private async Task A_new_key_is_in_the_chosen_database(Dashboard ui)
    {
        await ui.GoAsync("keys?prefix=redis/4/");
        await ui.SeeAsync("This database has no keys");
        await ui.Link("New key").ClickAsync();
        await ui.Page.GetByLabel("Key", new() { Exact = true }).FillAsync("flag");
        await ui.Editor.FillAsync("on");
        await SaveAsync(ui);
        Assert.Equal("on", await ReadAsync("redis/4/flag"));
    }

    private async Task A_conflict_keeps_my_line_ends_and_their_expiry(Dashboard ui)
    {
        await PutAsync("edit/lines", "a\r\nb\r\n");
        await ui.EditAsync("edit/lines", "a\nc\n");
        await PutAsync("edit/lines?ttl=900", "x");
        string? expiry = await ExpiryAsync("edit/lines");
        await ui.ClickAsync("Save");
        await SaveAsync(ui, "Replace it with mine");
        Assert.Equal(("a\r\nc\r\n", expiry), (await ReadAsync("edit/lines"), await ExpiryAsync("edit/lines")));
    }

    private async Task A_new_expiry_does_not_hit_their_value_unseen(Dashboard ui)
    {
        await PutAsync("edit/shared", "old");
        await ui.EditAsync("edit/shared", "old");
        await ui.Page.GetByLabel("Expires after seconds").FillAsync("800");
        await PutAsync("edit/shared", "theirs");
        await ui.ClickAsync("Save");
        await ui.SeeAsync("Another client has changed this key");
        Assert.Null(await ExpiryAsync("edit/shared"));
        await SaveAsync(ui, "Save anyway");
        Assert.NotNull(await ExpiryAsync("edit/shared"));
    }

    private async Task Other_kinds_of_JSON_are_saved_and_a_foreign_type_is_refused(Dashboard ui)
    {
        foreach (
            (string type, string text) in new[]
            {
                ("application/json", "\uFEFF{}"),
                ("application/stream+json", "1\n2"),
            }
        )
        {
            await PutAsync($"edit/{text.Length}{type.Length}", "old");
            await ui.EditAsync($"edit/{text.Length}{type.Length}", text);
            await ui.Page.GetByLabel("Type").FillAsync("text/日本語");
            await ui.ClickAsync("Save");
            await ui.SeeAsync("only ASCII characters");
            await ui.Page.GetByLabel("Type").FillAsync(type);
            await SaveAsync(ui);
        }
    }

    private async Task The_history_shows_each_change_and_restores_an_expiry(Dashboard ui)
    {
        await RedisAsync("SET config/edit 1");
        await RedisAsync("SET config/edit 2");
        await RedisAsync("SET config/edit 2");
        await RedisAsync("EXPIRE config/edit 900");
        string? expiry = await ExpiryAsync("config/edit");
        await RedisAsync("DEL config/edit");
        await ui.GoAsync("keys?key=config/edit");
        await ui.Region("History").Locator("ins").GetByText("2").WaitForAsync();
        await ui.SeeAsync("It got an expiry");
        await ui.Region("History").GetByRole(AriaRole.Button).First.ClickAsync();
        await ui.AgreeAsync();
        await ui.SeeAsync("Restored");
        Assert.Equal(expiry, await ExpiryAsync("config/edit"));
    }

    private async Task A_draft_stays_while_the_user_is_elsewhere(Dashboard ui)
    {
        await PutAsync("edit/draft", "old");
        await ui.EditAsync("edit/draft", "unsaved");
        await ui.Page.GetByLabel("Search").FillAsync("other");
        await Dashboard.GoneAsync(ui.Editor);
        await ui.GoAsync("keys?key=edit/draft");
        Assert.Equal("unsaved", await ui.Editor.InputValueAsync());
        await ui.ClickAsync("Cancel");
        Assert.Equal("old", await ReadAsync("edit/draft"));
    }

    private async Task A_busy_key_can_be_deleted(Dashboard ui)
    {
        await RedisAsync("RPUSH edit/busy 1");
        await ui.GoAsync("keys?key=edit/busy");
        await ui.SeeAsync("list, 1 element, version");
        await ui.ClickAsync("Delete");
        await RedisAsync("RPUSH edit/busy 2");
        await ui.AgreeAsync();
        await ui.Button("Delete anyway").WaitForAsync();
        await RedisAsync("RPUSH edit/busy 3");
        await ui.SeeAsync("list, 3 elements, version");
        await ui.ClickAsync("Delete anyway");
        await ui.SeeAsync("Deleted");
        Assert.Equal(404, (await machine.Api.ReadStrongAsync("edit/busy")).Status);
    }

    private async Task Any_value_can_be_read_whole_and_get_another_expiry(Dashboard ui)
    {
        await RedisAsync($"HSET edit/hash field {new string('x', 5000)}end", "SETRANGE edit/binary 300000 end");
        await ui.GoAsync("keys?key=edit/hash");
        await ui.ClickAsync("Change the expiry");
        await ui.Page.GetByLabel("Expires after seconds").FillAsync("900");
        await SaveAsync(ui);
        Assert.NotNull(await ExpiryAsync("edit/hash"));
        await ui.Page.GetByText("5,003 characters").ClickAsync();
        await ui.SeeAsync("xend");

        await RedisAsync("EXPIRE edit/binary 900");
        await ui.GoAsync("keys?key=edit/binary");
        IDownload file = await ui.Page.RunAndWaitForDownloadAsync(() => ui.ClickAsync("Download"));
        await ui.ClickAsync("Change the expiry");
        await ui.Page.GetByLabel("Remove the expiry").CheckAsync();
        await SaveAsync(ui);
        Assert.Null(await ExpiryAsync("edit/binary"));
        byte[] stored = (await machine.Api.ReadStrongAsync("edit/binary")).Body;
        Assert.Equal(300_003, stored.Length);
        Assert.Equal(stored, await File.ReadAllBytesAsync(await file.PathAsync()));
    }

    private async Task A_save_that_waits_says_so(Dashboard ui)
    {
        await PutAsync("act/slow", "old");
        await ui.EditAsync("act/slow", "new");
        TaskCompletionSource held = await ui.HoldAsync("PUT");
        await ui.ClickAsync("Save");
        await ui.SeeAsync("Saving");
        Assert.True(await ui.Button("Cancel").IsDisabledAsync());
        held.SetResult();
        await ui.SeeAsync(@"\d\d:\d\d:\d\d Saved");
    }

    private async Task A_double_click_saves_once(Dashboard ui)
    {
        await PutAsync("act/twice", "old");
        await ui.EditAsync("act/twice", "new");
        var writes = new ConcurrentBag<string>();
        ui.Page.Request += (_, request) => writes.Add(request.Headers.GetValueOrDefault("idempotency-key", ""));
        await ui.Button("Save").DblClickAsync();
        await ui.Region("Value").Locator("pre").GetByText("new").First.WaitForAsync();
        Assert.Single(writes.Distinct(), static key => key != "");
        await ui.SeeAsync("Saved");
    }

    private async Task A_slow_delete_leaves_another_editor_alone(Dashboard ui)
    {
        await RedisAsync("MSET slow/gone 1 slow/other 1");
        await ui.GoAsync("keys?key=slow/gone");
        TaskCompletionSource held = await ui.HoldAsync("DELETE");
        await ui.Region("Value").GetByText("slow/gone").WaitForAsync();
        await ui.ConfirmAsync("Delete");
        await ui.EditAsync("slow/other", "unsaved");
        await ui.Link("gone").WaitForAsync();
        held.SetResult();
        await Dashboard.GoneAsync(ui.Link("gone"));
        Assert.Equal("unsaved", await ui.Editor.InputValueAsync());
        await ui.Page.GetByLabel("Notices").GetByText("Deleted").WaitForAsync();
    }

    private async Task A_pattern_is_found_behind_another_database(Dashboard ui)
    {
        string users = $"MSET {string.Join(' ', Enumerable.Range(0, 2500).Select(static i => $"user:{i}:name {i}"))}";
        await RedisAsync(users, "SELECT 3", users);
        await ui.GoAsync("keys");
        await ui.Page.GetByLabel("Search").FillAsync("*:name");
        await ui.Link("user:0:name").WaitForAsync();
        await ui.Page.GetByLabel("Search").FillAsync("user:43?:name");
        await Dashboard.GoneAsync(ui.Link("user:0:name"));
        await ui.Link("user:439:name").WaitForAsync();
        Assert.Equal(10, await ui.Rows.CountAsync());
    }

    private async Task Live_changes_follow_the_search_from_now_on(Dashboard ui)
    {
        await ui.GoAsync("keys?match=*:[a-m]ive?");
        await ui.SeeAsync("No key matches");
        await RedisAsync("SET earlier:live1 1");
        await ui.Live.CheckAsync();
        await ui.SeeAsync("Waiting for the next change");
        await RedisAsync("SET no:nive1 1", "SELECT 3", "SET other:live1 1", "SELECT 0");

        // After a stall of the machine, the page leaves changes out.
        ILocator changes = ui.Region("Live changes").GetByRole(AriaRole.Link);
        await Eventually.TrueAsync("a change is shown", async () =>
        {
            await RedisAsync("SET yes:live1 1");
            return await changes.GetByText("yes:live1").CountAsync() > 0;
        });
        Assert.Equal(["yes:live1"], (await changes.AllInnerTextsAsync()).Distinct());
        await ui.Live.UncheckAsync();
    }

    private async Task A_list_keeps_its_length_and_loses_expired_keys(Dashboard ui)
    {
        await RedisAsync($"MSET {string.Join(' ', Enumerable.Range(100, 350).Select(static i => $"rows/{i} 1"))}");
        await ui.GoAsync("keys?prefix=rows/");
        await ui.Link("199").WaitForAsync();
        await ui.ClickAsync("Show more");
        await ui.Link("299").WaitForAsync();
        await ui.ClickAsync("Show more");
        await ui.Link("399").WaitForAsync();
        await ui.EditAsync("rows/100", "longer");
        await RedisAsync("EXPIRE rows/101 2");
        await SaveAsync(ui);
        await ui.Rows.GetByText("string, 6 B").WaitForAsync();
        Assert.InRange(await ui.Rows.CountAsync(), 300, 350);
        await Dashboard.GoneAsync(ui.Link("101"));
    }

    private async Task A_field_of_a_large_hash_is_found(Dashboard ui)
    {
        await RedisAsync($"HSET wide {string.Join(' ', Enumerable.Range(0, 2500).Select(static i => $"f{i} v{i}"))}");
        await ui.GoAsync("keys?key=wide");
        await ui.Page.GetByLabel("Field contains").FillAsync("f249");
        await ui.SeeAsync("^v2499$");
        Assert.Equal(11, await ui.Region("Value").Locator("tbody tr").CountAsync());
    }

    private async Task A_folder_finds_a_new_key_and_a_page_follows_a_list_that_shrinks(Dashboard ui)
    {
        await ui.GoAsync("keys?prefix=later/");
        await ui.SeeAsync("No key begins with later/");
        await ui.SeeAsync("Read at");
        await RedisAsync($"RPUSH later/list {string.Join(' ', Enumerable.Range(0, 60).Select(static i => $"e{i}"))}");
        await ui.ClickAsync("Refresh");
        await ui.Link("list").ClickAsync();
        await ui.ClickAsync("Next");
        await ui.SeeAsync("^e20$");
        await ui.ClickAsync("Next");
        await ui.SeeAsync("^e59$");
        await RedisAsync("LTRIM later/list 0 4");
        await ui.SeeAsync("^e4$");
    }

    private async Task A_name_like_that_of_a_database_is_found_and_back_ends_its_question(Dashboard ui)
    {
        await RedisAsync("SET redis/config x");
        await ui.GoAsync("keys");
        await ui.Page.GetByLabel("Search").FillAsync("redis/config");
        await ui.Link("redis/0/%/redis/config").ClickAsync();
        await ui.ClickAsync("Delete");
        await ui.Page.Locator("dialog").WaitForAsync();
        await ui.Page.GoBackAsync();
        await Dashboard.GoneAsync(ui.Page.Locator("dialog"));
    }

    private async Task The_keyboard_reaches_the_editor_and_a_long_name_fits(Dashboard ui)
    {
        string name = new('w', 80);
        await PutAsync($"keyboard/{name}", "1");
        await ui.GoAsync("keys?prefix=keyboard/");
        await ui.Link(name).PressAsync("Enter");
        await ui.ClickAsync("Delete");
        Assert.True(await ui.Page.Locator("dialog").EvaluateAsync<bool>("box => box.scrollWidth <= box.clientWidth"));
        await ui.Page.Keyboard.PressAsync("Escape");
        await ui.Button("Edit").PressAsync("Enter");
        await ui.Page.Locator("textarea:focus").WaitForAsync();
        await ui.Button("Cancel").PressAsync("Enter");
        await ui.Page.Locator(".value:focus").WaitForAsync();
    }

    private async Task Six_tabs_follow_their_keys(Dashboard ui)
    {
        await PutAsync("tabs/shared", "old");
        List<Dashboard> tabs = [];
        for (int i = 0; i < 6; i++)
        {
            tabs.Add(i == 0 ? ui : await ui.NewTabAsync());
            await tabs[i].GoAsync("keys?key=tabs/shared");
            await tabs[i].Live.CheckAsync();
            await tabs[i].SeeAsync("Waiting for the next change");
        }

        await ui.EditAsync("tabs/shared", "seen by all");
        await SaveAsync(ui);
        await Task.WhenAll(tabs.Select(static tab => tab.SeeAsync("seen by all")));
    }

    private static async Task SaveAsync(Dashboard ui, string button = "Save")
    {
        await ui.ClickAsync(button);
        await ui.Button("Delete").WaitForAsync();
    }

    private async Task PutAsync(string keyAndQuery, string text)
    {
        using var content = new StringContent(text);
        Assert.InRange(
            (await machine.Api.SendAsync(HttpMethod.Put, $"/v1/kv/{keyAndQuery}", content)).Status,
            201,
            204
        );
    }

    private async Task<string> ReadAsync(string key) => (await machine.Api.ReadStrongAsync(key)).Text;

    private async Task<string?> ExpiryAsync(string key)
    {
        Answer listing = await machine.Api.FetchAsync($"/v1/kv?prefix={key}&consistency=strong");
        return (string?)JsonNode.Parse(listing.Text)!["keys"]![0]!["expiresAt"];
    }

    private async Task RedisAsync(params string[] commands)
    {
        using Wire wire = await Wire.ConnectAsync(machine.RedisPort, machine.Cluster.Running.Last().Address);
        Assert.DoesNotContain(await wire.SendAsync(commands), static reply => reply.StartsWith('-'));
    }
}
