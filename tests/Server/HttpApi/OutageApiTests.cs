using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>
/// While a node's host is down, the process is live and every response says why the node is not ready.
/// </summary>
public sealed class OutageApiTests
{
    private const string Reason = "n1 is down: no space";

    [Fact]
    public async Task Only_the_health_check_of_the_process_succeeds()
    {
        await using TestServer server = await TestServer.StartAsync(outage: Reason);
        Answer live = await server.SendAsync("GET", "/health/live");
        Assert.Equal((200, "ok\n"), (live.Status, live.Body));
        Answer ready = await server.SendAsync("GET", "/health/ready");
        Assert.Equal((503, Reason + "\n"), (ready.Status, ready.Body));
        foreach (
            (string method, string target, string type) in new[]
            {
                ("GET", "/v1/kv/key", "not-known"),
                ("PUT", "/v1/kv/key", "nothing-done"),
                ("GET", "/v1/cluster", "not-known"),
                ("GET", "/metrics", "not-known"),
                ("POST", "/key", "nothing-done"),
                ("GET", "/unknown", "not-known"),
            }
        )
        {
            Answer answer = await server.SendAsync(method, target);
            Assert.Equal(
                (503, "1", FakeStore.Name),
                (answer.Status, answer.Header("Retry-After"), answer.Header("Diststore-Node"))
            );
            Assert.Contains(Reason, answer.Body, StringComparison.Ordinal);
            Assert.Contains(type, answer.Header("Diststore-Problem") ?? answer.Body, StringComparison.Ordinal);
            Assert.Equal(
                target.StartsWith("/v1/", StringComparison.Ordinal),
                answer.Header("Content-Type") == "application/problem+json"
            );
        }
    }

    [Fact]
    public async Task A_browser_gets_the_dashboard()
    {
        await using TestServer server = await TestServer.StartAsync(
            static options => options.UseAdminTokens("secret"),
            outage: Reason
        );
        Assert.Equal(302, (await server.SendAsync("GET", "/", "Accept: text/html\r\n")).Status);
        Assert.Equal(503, (await server.SendAsync("GET", "/")).Status);
        Assert.Equal(200, (await server.SendAsync("GET", "/ui/")).Status);
        Assert.Equal(200, (await server.SendAsync("GET", "/ui/app.js")).Status);
    }

    [Fact]
    public async Task A_foreign_host_learns_no_reason()
    {
        await using TestServer server = await TestServer.StartAsync(
            http: new() { AllowedHosts = ["here"] },
            outage: Reason
        );
        Answer answer = await server.SendAsync("GET", "/health/ready");
        Assert.Equal(421, answer.Status);
        Assert.DoesNotContain(Reason, answer.Body, StringComparison.Ordinal);
    }
}
