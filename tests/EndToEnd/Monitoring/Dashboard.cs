using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>The dashboard in one tab, as a user works with it.</summary>
/// <param name="page">The tab.</param>
/// <param name="url">The address of a node or a gateway.</param>
internal sealed class Dashboard(IPage page, string url)
{
    /// <summary>The tab.</summary>
    public IPage Page => page;

    /// <summary>The text field of the editor.</summary>
    public ILocator Editor => page.GetByRole(AriaRole.Textbox, new() { Name = "Value", Exact = true });

    /// <summary>The box that shows the live changes.</summary>
    public ILocator Live => page.GetByRole(AriaRole.Checkbox, new() { Name = "Live changes" });

    /// <summary>The rows of the list of keys.</summary>
    public ILocator Rows => Region("Keys").GetByRole(AriaRole.Listitem);

    /// <summary>Runs the steps of a flow in one tab. Fails if a script of the page throws.</summary>
    public static async Task RunAsync(Browser browser, string url, params Func<Dashboard, Task>[] steps)
    {
        await using IBrowserContext profile = await browser.NewProfileAsync();
        var errors = new ConcurrentQueue<string>();
        profile.WebError += (_, error) => errors.Enqueue(error.Error);
        var dashboard = new Dashboard(await profile.NewPageAsync(), url);
        foreach (Func<Dashboard, Task> step in steps)
        {
            try
            {
                await step(dashboard);
            }
            catch (TimeoutException timeout)
            {
                string shown = await dashboard.Page.Locator("body").InnerTextAsync();
                throw new TimeoutException(
                    $"{timeout.Message}\nThe page shows:\n{shown}\n{string.Join('\n', errors)}",
                    timeout
                );
            }
        }

        Assert.Empty(errors);
    }

    /// <summary>Opens another tab, which shares the connections of this one.</summary>
    public async Task<Dashboard> NewTabAsync() => new(await page.Context.NewPageAsync(), url);

    /// <summary>Goes to a view, without a reload.</summary>
    public Task GoAsync(string view) => page.GotoAsync($"{url}/ui/#/{view}");

    /// <summary>Finds a card.</summary>
    public ILocator Region(string name) => page.GetByRole(AriaRole.Region, new() { Name = name, Exact = true });

    /// <summary>Finds a button.</summary>
    public ILocator Button(string name) => page.GetByRole(AriaRole.Button, new() { Name = name, Exact = true });

    /// <summary>Finds a link.</summary>
    public ILocator Link(string name) => page.GetByRole(AriaRole.Link, new() { Name = name, Exact = true });

    /// <summary>Clicks a button.</summary>
    public Task ClickAsync(string name) => Button(name).ClickAsync();

    /// <summary>Clicks a button, and agrees in its dialog.</summary>
    public async Task ConfirmAsync(string name)
    {
        await ClickAsync(name);
        await AgreeAsync();
    }

    /// <summary>Agrees in the open dialog.</summary>
    public Task AgreeAsync() => page.Locator("dialog button[value=yes]").ClickAsync();

    /// <summary>Opens the editor of a key, and replaces its text.</summary>
    public async Task EditAsync(string key, string text)
    {
        await GoAsync($"keys?key={key}");
        await Region("Value").GetByRole(AriaRole.Heading, new() { Name = key, Exact = true }).WaitForAsync();
        await ClickAsync("Edit");
        await Editor.FillAsync(text);
    }

    /// <summary>Waits until the page shows a text that matches a regular expression.</summary>
    public Task SeeAsync(string pattern) => page.GetByText(new Regex(pattern)).First.WaitForAsync();

    /// <summary>Waits until an element has gone.</summary>
    public static Task GoneAsync(ILocator element) =>
        element.WaitForAsync(new() { State = WaitForSelectorState.Hidden });

    /// <summary>Holds back the page's requests of one method, like a frozen server, until the result is set.</summary>
    public async Task<TaskCompletionSource> HoldAsync(string method)
    {
        var released = new TaskCompletionSource();
        await page.RouteAsync(new Regex("/v1/kv/"), async route =>
        {
            await (route.Request.Method == method ? released.Task : Task.CompletedTask);
            await route.FallbackAsync();
        });
        return released;
    }
}
