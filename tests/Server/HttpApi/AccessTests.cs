using System.Diagnostics;
using System.Net;
using Diststore.Core.Model.Entries;
using Diststore.HttpApi.Settings;
using Diststore.Server.Settings.Sections;
using Diststore.Server.Settings.Values;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>Checks of the host, the origin and the transfer coding.</summary>
public sealed class AccessTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async ValueTask InitializeAsync() =>
        _server = await TestServer.StartAsync(
            http: new() { AllowedHosts = HttpApiOptions.HostsOf(IPAddress.Loopback, "Node-1") }
        );

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Theory]
    [InlineData("127.0.0.1", true)]
    [InlineData("127.0.0.1:8181", true)]
    [InlineData("127.1.2.3:1", true)]
    [InlineData("[::1]:8181", true)]
    [InlineData("[::1]", true)]
    [InlineData("localhost", true)]
    [InlineData("LocalHost.:8181", true)]
    [InlineData("node-1:8181", true)]
    [InlineData("evil.example", false)]
    [InlineData("localhost.evil.example", false)]
    [InlineData("127.0.0.1.evil.example:8181", false)]
    [InlineData("10.0.0.1", false)]
    [InlineData("[::2]", false)]
    [InlineData("", false)]
    public async Task Only_the_hosts_of_a_loopback_address_are_served(string host, bool isServed)
    {
        foreach (string target in new[] { "/health/live", "/v1/kv/k", "/get/k", "/v1/cluster" })
        {
            int status = (
                await _server.SendAsync($"GET {target} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")
            ).Status;
            int servedStatus = target.EndsWith('k') ? 404 : 200;
            Assert.Equal(isServed ? servedStatus : 421, status);
        }
    }

    [Theory]
    [InlineData("http://evil.example/health/live", "evil.example", 421)]
    [InlineData("http://evil.example:81/health/live", "evil.example:81", 421)]
    [InlineData("http://localhost/health/live", "localhost", 200)]
    [InlineData("http://127.0.0.1:9/health/live", "127.0.0.1:9", 200)]
    public async Task The_host_of_an_absolute_target_counts(string target, string host, int status) =>
        Assert.Equal(
            status,
            (await _server.SendAsync($"GET {target} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")).Status
        );

    [Fact]
    public async Task An_invalid_international_host_is_refused_also_if_a_request_has_an_activity()
    {
        // A log level for one provider has the same effect, because it overrides the filter for ASP.NET's category.
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source == _server.Services.GetRequiredService<ActivitySource>(),
            Sample = static (ref _) => ActivitySamplingResult.AllData,
        };
        ActivitySource.AddActivityListener(listener);

        Assert.Equal(421, (await _server.SendAsync("GET /v1/kv/k HTTP/1.1\r\nHost: xn--\r\n\r\n")).Status);
    }

    [Fact]
    public async Task HTTP_1_0_requests_without_a_host_are_served() =>
        Assert.Equal(200, (await _server.SendAsync("GET /health/live HTTP/1.0\r\n\r\n")).Status);

    [Fact]
    public async Task A_server_without_a_list_of_hosts_serves_any_host()
    {
        await using TestServer any = await TestServer.StartAsync(
            http: new() { AllowedHosts = HttpApiOptions.HostsOf(IPAddress.Any, "n") }
        );
        Assert.Equal(200, (await any.SendAsync("GET /health/live HTTP/1.1\r\nHost: silo-1:8181\r\n\r\n")).Status);
    }

    [Theory]
    [InlineData("db.example", 200)]
    [InlineData("10.0.0.11:8181", 200)]
    [InlineData("10.0.0.12:8181", 421)]
    [InlineData("node-1", 421)]
    public async Task The_servers_own_address_is_always_allowed(string host, int status)
    {
        await using TestServer named = await TestServer.StartAsync(
            http: new()
            {
                AllowedHosts = HttpApiOptions.HostsOf(IPAddress.Parse("10.0.0.11"), "node-1", ["db.example"]),
            }
        );
        Assert.Equal(status, (await named.SendAsync($"GET /health/live HTTP/1.1\r\nHost: {host}\r\n\r\n")).Status);
    }

    [Theory]
    [InlineData("*", true)]
    [InlineData("a.example, 10.0.0.1,[::1],x_y", true)]
    [InlineData("", false)]
    [InlineData("a,*", false)]
    [InlineData("a:80", false)]
    [InlineData("http://a", false)]
    [InlineData("a b", false)]
    public void A_list_of_hosts_is_checked(string text, bool isGood) =>
        Assert.Equal(isGood, HttpOptions.AreValidHosts(CommaList.Parse(text)));

    [Theory]
    [InlineData("Sec-Fetch-Site: cross-site", 403)]
    [InlineData("Sec-Fetch-Site: same-site", 403)]
    [InlineData("Sec-Fetch-Site: same-origin", 200)]
    [InlineData("Sec-Fetch-Site: none", 200)]
    [InlineData("Origin: http://evil.example", 403)]
    [InlineData("Origin: null", 403)]
    [InlineData("Origin: http://localhost:3000", 403)]
    [InlineData("Origin: http://localhost", 403)]
    [InlineData("Origin: http://localhost:8181", 200)]
    [InlineData("Origin: http://LOCALHOST:8181", 200)]
    [InlineData("Origin: https://localhost:8181", 200)]
    [InlineData("Origin: http://localhost:8181\r\nSec-Fetch-Site: cross-site", 403)]
    [InlineData("Origin: http://localhost:8181\r\nOrigin: http://evil.example", 403)]
    public async Task A_page_of_another_origin_changes_and_reads_nothing(string headers, int status)
    {
        foreach (string target in new[] { "/k", "/local/k", "/v1/cluster/step-down" })
        {
            // A rejected request must respond without its body.
            string body = status == 403 ? "" : "v";
            string request =
                $"POST {target} HTTP/1.1\r\nHost: localhost:8181\r\nContent-Length: 1\r\nConnection: close\r\n{headers}\r\n\r\n{body}";
            Assert.Equal(status, (await _server.SendAsync(request)).Status);
        }

        Assert.Equal(
            status == 200,
            _server.Store.RoleWishes.Count > 0 && !_server.Store.Replicated.IsEmpty && !_server.Store.LocalOnly.IsEmpty
        );
        Answer read = await _server.SendAsync(
            $"GET /get/none HTTP/1.1\r\nHost: localhost:8181\r\nConnection: close\r\n{headers}\r\n\r\n"
        );
        Assert.Equal(status == 200 ? 404 : 403, read.Status);
    }

    [Theory]
    [InlineData("GET", "document", 404)]
    [InlineData("HEAD", "document", 404)]
    [InlineData("POST", "document", 403)]
    [InlineData("GET", "iframe", 403)]
    [InlineData("GET", "empty", 403)]
    public async Task Only_links_work_from_a_page_of_another_origin(string method, string destination, int status)
    {
        string request =
            $"{method} /get/none HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\nConnection: close\r\n";
        Assert.Equal(
            status,
            (
                await _server.SendAsync($"{request}Sec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: {destination}\r\n\r\n")
            ).Status
        );
    }

    [Fact]
    public async Task An_origin_without_a_port_has_the_schemes_default_port()
    {
        foreach (
            (string origin, string host) in new[]
            {
                ("http://localhost", "localhost:80"),
                ("https://localhost", "localhost"),
                ("http://[::1]", "[::1]"),
            }
        )
        {
            Assert.Equal(
                200,
                (
                    await _server.SendAsync(
                        $"POST /k HTTP/1.1\r\nHost: {host}\r\nContent-Length: 1\r\nConnection: close\r\nOrigin: {origin}\r\n\r\nv"
                    )
                ).Status
            );
        }
    }

    [Fact]
    public async Task Missing_keys_have_the_resource_policy_of_stored_values()
    {
        foreach (string target in new[] { "GET /get/k", "GET /getlocal/k", "GET /v1/kv/k", "HEAD /v1/kv/k" })
        {
            Answer answer = await SendHeadersAsync(target);
            Assert.Equal((404, "same-origin"), (answer.Status, answer.Header("Cross-Origin-Resource-Policy")));
        }
    }

    [Fact]
    public async Task Stored_values_are_sandboxed()
    {
        _server.Store.Change(new Entry("k", "<script>"u8.ToArray(), "text/html", new LogPosition(1, 1)));
        foreach (
            string target in new[]
            {
                "GET /get/k",
                "GET /getlocal/k",
                "GET /v1/kv/k",
                "HEAD /v1/kv/k",
                "GET /v1/changes?live=false",
            }
        )
        {
            Answer answer = await SendHeadersAsync(target);
            Assert.Equal("sandbox; default-src 'none'", answer.Header("Content-Security-Policy"));
            Assert.Equal("same-origin", answer.Header("Cross-Origin-Resource-Policy"));
            Assert.Equal("nosniff", answer.Header("X-Content-Type-Options"));
            Assert.Null(answer.Header("Access-Control-Allow-Origin"));
        }
    }

    [Theory]
    [InlineData("Transfer-Encoding: gzip, chunked")]
    [InlineData("Transfer-Encoding: gzip\r\nTransfer-Encoding: chunked")]
    [InlineData("Transfer-Encoding: identity, chunked")]
    public async Task Transfer_codings_other_than_chunked_are_rejected(string header)
    {
        foreach (string target in new[] { "PUT /v1/kv/k", "POST /k", "POST /local/k" })
        {
            Answer answer = await _server.SendAsync(
                $"{target} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n\r\n1\r\nx\r\n0\r\n\r\n"
            );
            Assert.Equal(501, answer.Status);
            Assert.Contains("chunked", answer.Body, StringComparison.Ordinal);
        }

        Assert.Empty(_server.Store.Replicated);
        Assert.Empty(_server.Store.LocalOnly);
    }

    [Theory]
    [InlineData("FFFFFFFFFFFFFFFF\r\n")]
    [InlineData("7FFFFFFFFFFFFFFF\r\n")]
    [InlineData("80000000\r\n")]
    [InlineData("-1\r\n")]
    [InlineData("x\r\n")]
    [InlineData("1\r\nxy\r\n0\r\n\r\n")]
    public async Task A_malformed_chunk_is_a_client_error(string body)
    {
        foreach (
            string start in new[]
            {
                "PUT /v1/kv/k HTTP/1.1",
                "POST /k HTTP/1.1",
                "POST / HTTP/1.1\r\nContent-Type: application/x-www-form-urlencoded",
                "POST / HTTP/1.1\r\nContent-Type: multipart/form-data; boundary=b",
                "POST /v1/nothing HTTP/1.1",
            }
        )
        {
            Answer answer = await _server.SendAsync(
                $"{start}\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n{body}"
            );
            Assert.True(answer.Status is 400 or 404 or 413, $"{start} {answer.Status} {answer.Body}");
        }

        Assert.Empty(_server.Store.Replicated);
        Assert.Equal("", _server.Log.TakeErrors());
    }

    private Task<Answer> SendHeadersAsync(string request) =>
        _server.SendAsync($"{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
}
