using Diststore.Tests.Common;
using Microsoft.Playwright;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>
/// Headless Chromium, as Debian installs it. Names that end with <c>.test</c> are the first node of a
/// <see cref="ProcessCluster"/>. No other name resolves, so pages reach only this machine.
/// </summary>
internal sealed class Browser : IAsyncDisposable
{
    private const string Program = "/usr/bin/chromium";
    private const float TimeoutMilliseconds = 60_000; // leaves room for a loaded machine

    private readonly IPlaywright _playwright;
    private readonly IBrowser _browser;

    private Browser(IPlaywright playwright, IBrowser browser) => (_playwright, _browser) = (playwright, browser);

    /// <summary>The reason why tests cannot use it here, or <see langword="null"/>.</summary>
    public static string? Missing { get; } =
        File.Exists(Program) ? null : "chromium is not installed (Debian: apt-get install chromium)";

    /// <summary>Starts the browser.</summary>
    public static async Task<Browser> StartAsync()
    {
        IPlaywright playwright = await Playwright.CreateAsync();
        try
        {
            return new Browser(
                playwright,
                await playwright.Chromium.LaunchAsync(
                    new BrowserTypeLaunchOptions
                    {
                        ExecutablePath = Path.Combine(Programs.Root(), "tests/EndToEnd/Harness/chromium.sh"),
                        Args =
                        [
                            "--no-proxy-server",
                            "--host-resolver-rules=MAP *.test 127.1.2.1, MAP * ~NOTFOUND, EXCLUDE 127.*",
                        ],
                        Timeout = TimeoutMilliseconds,
                    }
                )
            );
        }
        catch
        {
            playwright.Dispose();
            throw;
        }
    }

    /// <summary>Opens a page in a tab without cookies and caches of others. The caller closes it.</summary>
    public async Task<IPage> OpenAsync(string url)
    {
        IPage page = await _browser.NewPageAsync();
        page.SetDefaultTimeout(TimeoutMilliseconds);
        await page.GotoAsync(url);
        return page;
    }

    /// <summary>
    /// Returns a profile, whose tabs share their connections. It accepts any certificate, and its time zone is not UTC.
    /// </summary>
    public async Task<IBrowserContext> NewProfileAsync()
    {
        IBrowserContext profile = await _browser.NewContextAsync(
            new() { IgnoreHTTPSErrors = true, TimezoneId = "Asia/Kolkata" }
        );
        profile.SetDefaultTimeout(TimeoutMilliseconds);
        return profile;
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _browser.DisposeAsync();
        _playwright.Dispose();
    }
}
