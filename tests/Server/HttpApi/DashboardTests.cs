using Diststore.Core.Model;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi;

public sealed class DashboardTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async ValueTask InitializeAsync() =>
        _server = await TestServer.StartAsync(static options => options.UseAdminTokens("secret"));

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Browsers_are_led_to_the_page_and_other_clients_are_not()
    {
        foreach (string target in (string[])["/", "/ui"])
        {
            Answer answer = await _server.SendAsync("GET", target, "Accept: text/html,*/*;q=0.8\r\n");
            Assert.Equal(302, answer.Status);
            var belowPath = new Uri(new Uri($"http://proxy/store{target}"), answer.Header("Location"));
            Assert.Equal("/store/ui/", belowPath.AbsolutePath);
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
    public async Task The_scripts_load_behind_a_proxy_that_replaces_the_host() =>
        Assert.Equal(200, (await _server.SendAsync("GET", "/ui/app.js", "Origin: http://proxy\r\n")).Status);

    [Theory]
    [InlineData("Origin: http://proxy\r\nDiststore-Path-Length: 8", 201)]
    [InlineData("Origin: https://proxy\r\nDiststore-Path-Length: 8\r\nSec-Fetch-Site: same-origin", 201)]
    [InlineData("Origin: https://proxy\r\nDiststore-Path-Length: 8\r\nSec-Fetch-Site: same-site", 403)]
    [InlineData("Origin: null\r\nDiststore-Path-Length: 8", 403)]
    [InlineData("Origin: http://proxy", 403)]
    public async Task Only_the_page_itself_writes_behind_a_proxy_that_replaces_the_host(string headers, int status)
    {
        await using TestServer server = await TestServer.StartAsync(
            static options => options.UseAdminTokens("secret"),
            http: new() { AllowedHosts = ["x"] }
        );
        Answer answer = await server.SendAsync(
            "PUT",
            "/v1/kv/k",
            $"{headers}\r\nAuthorization: Bearer secret\r\n",
            "v"
        );
        Assert.Equal(status, answer.Status);
    }

    [Fact]
    public async Task Another_origin_gets_no_permission_to_send_the_header_of_the_page()
    {
        const string Preflight =
            "Origin: http://evil.example\r\nAccess-Control-Request-Method: PUT\r\n"
            + "Access-Control-Request-Headers: diststore-path-length\r\n";
        Assert.Equal(403, (await _server.SendAsync("OPTIONS", "/v1/kv/k", Preflight)).Status);
    }

    // The name of a hostile page can resolve to the proxy's address.
    [Theory]
    [InlineData("proxy:8000", 201)]
    [InlineData("evil.example:8000", 421)]
    public async Task Without_tokens_a_page_behind_a_proxy_writes_only_from_an_allowed_host(string host, int status)
    {
        await using TestServer server = await TestServer.StartAsync(http: new() { AllowedHosts = ["x", "proxy"] });
        string headers = $"Origin: http://{host}\r\nDiststore-Path-Length: 8\r\n";
        Assert.Equal(status, (await server.SendAsync("PUT", "/v1/kv/k", headers, "v")).Status);
    }

    [Theory]
    [InlineData("a//b", "a/b", 400)]
    [InlineData("a/../b", "b", 400)]
    [InlineData("a//b", "a%2F%2Fb", 201)]
    [InlineData("a/b:c+", "a/b:c+", 201)]
    [InlineData("ä %41 😀", "%C3%A4%20%2541%20%F0%9F%98%80", 201)]
    public async Task A_proxy_may_decode_a_key_of_the_page_but_not_change_it(string key, string arrived, int status)
    {
        string headers = $"Diststore-Path-Length: {$"/v1/kv/{key}".Length}\r\nAuthorization: Bearer secret\r\n";
        Assert.Equal(status, (await _server.SendAsync("PUT", $"/v1/kv/{arrived}", headers, "v")).Status);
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
