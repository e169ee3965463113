using Diststore.Core.Model;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.Http;

public sealed class DashboardTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async Task InitializeAsync() =>
        _server = await TestServer.StartAsync(static options => options.UseAdminTokens("secret"));

    public async Task DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Browsers_are_led_to_the_page_and_other_clients_are_not()
    {
        foreach (string target in (string[])["/", "/ui"])
        {
            Answer answer = await _server.SendAsync("GET", target, "Accept: text/html,*/*;q=0.8\r\n");
            Assert.Equal((302, "/ui/"), (answer.Status, answer.Header("Location")));
        }

        Assert.Equal(404, (await _server.SendAsync("GET", "/", "Accept: */*\r\n")).Status);
    }

    [Fact]
    public async Task The_page_needs_no_token_and_loads_only_its_own_files()
    {
        Answer page = await _server.SendAsync("GET", "/ui/");
        Assert.Equal((200, "text/html"), (page.Status, page.Header("Content-Type")));
        string policy = page.Header("Content-Security-Policy")!;
        Assert.StartsWith("default-src 'none'; script-src 'self'; style-src 'self';", policy, StringComparison.Ordinal);
        Assert.DoesNotContain("unsafe", policy, StringComparison.Ordinal);

        string[] files =
        [
            .. page.Body.Split('"').Where(static text => Path.GetExtension(text) is ".js" or ".css" or ".svg"),
        ];
        Assert.Contains("app.js", files);
        foreach (string file in files)
        {
            Answer answer = await _server.SendAsync("GET", $"/ui/{file}");
            Assert.Equal((200, "nosniff"), (answer.Status, answer.Header("X-Content-Type-Options")));
            Assert.Equal(
                304,
                (await _server.SendAsync("GET", $"/ui/{file}", $"If-None-Match: {answer.Header("ETag")}\r\n")).Status
            );
        }
    }

    [Fact]
    public async Task Open_pages_share_the_status_of_the_cluster_and_others_get_a_new_one()
    {
        var time = new TestTime();
        await using TestServer server = await TestServer.StartAsync(time: time);
        ClusterStatus status = await server.Store.GetStatusAsync();
        int reads = 0;
        server.Store.Status = () =>
        {
            reads++;
            return status;
        };
        await GetAsync("Cache-Control: max-age=1\r\n");
        await GetAsync("Cache-Control: max-age=1\r\n");
        Assert.Equal(1, reads);
        await GetAsync("");
        Assert.Equal(2, reads);
        time.AdvanceSeconds(1);
        await GetAsync("Cache-Control: max-age=1\r\n");
        Assert.Equal(3, reads);

        async Task GetAsync(string headers) =>
            Assert.Equal(200, (await server.SendAsync("GET", "/v1/cluster", headers)).Status);
    }

    [Fact]
    public async Task Unknown_files_are_not_found()
    {
        foreach (string file in (string[])["none.js", "../openapi.json", "%2e%2e/openapi.json"])
        {
            Assert.Equal(404, (await _server.SendAsync("GET", $"/ui/{file}")).Status);
        }
    }

    [Fact]
    public async Task The_page_of_another_node_is_refused_like_any_other()
    {
        const string Headers =
            "Sec-Fetch-Site: cross-site\r\nOrigin: http://10.0.0.2:8181\r\nAuthorization: Bearer secret\r\n";
        ClusterStatus status = await _server.Store.GetStatusAsync();
        _server.Store.Status = () => status with { Nodes = [status.Nodes[0] with { Url = "http://10.0.0.2:8181/" }] };

        foreach (string method in (string[])["OPTIONS", "GET", "PUT"])
        {
            Answer refused = await _server.SendAsync(method, "/v1/kv/k", Headers);
            Assert.Equal((403, null), (refused.Status, refused.Header("Access-Control-Allow-Origin")));
        }
    }
}
