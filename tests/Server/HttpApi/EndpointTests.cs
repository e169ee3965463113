using System.Text.Json.Nodes;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Diststore.Server.Settings;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>Checks all endpoints that the server has, so that a new one cannot be forgotten.</summary>
public sealed class EndpointTests : IAsyncLifetime
{
    private static readonly string[] OpenPaths =
    [
        "/",
        "/health/live",
        "/health/ready",
        "/openapi/v1.json",
        "/ui/{key}",
    ];

    private TestServer _server = null!;

    private IEnumerable<Operation> Operations =>
        from endpoint in _server.Services.GetRequiredService<EndpointDataSource>().Endpoints.Cast<RouteEndpoint>()
        where endpoint.Order != int.MaxValue // the fallback
        from method in endpoint.Metadata.GetRequiredMetadata<IHttpMethodMetadata>().HttpMethods
        select new Operation(
            method,
            endpoint.RoutePattern.RawText!.Replace("**", "", StringComparison.Ordinal),
            endpoint
        );

    public async ValueTask InitializeAsync() => _server = await TestServer.StartAsync(UseTokens);

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Each_endpoint_refuses_a_request_without_a_token_or_is_listed_as_open()
    {
        Assert.NotEmpty(Operations);
        foreach ((string method, string path, _) in Operations)
        {
            Answer answer = await _server.SendAsync(method, path.Replace("{key}", "k", StringComparison.Ordinal));
            bool isOpen = method is "GET" or "HEAD" && OpenPaths.Contains(path);
            Assert.True(isOpen == (answer.Status != 401), $"{method} {path} returned {answer.Status}");
        }
    }

    [Fact]
    public async Task The_description_has_exactly_the_endpoints()
    {
        JsonObject paths = JsonNode.Parse((await _server.SendAsync("GET", "/openapi/v1.json")).Body)![
            "paths"
        ]!.AsObject();
        IEnumerable<string> described =
            from path in paths
            from operation in path.Value!.AsObject()
            where operation.Key != "parameters"
            select $"{operation.Key.ToUpperInvariant()} {path.Key}";
        Assert.Equal(described.Order(), Operations.Select(static one => $"{one.Method} {one.Path}").Order());
    }

    [Fact]
    public void The_matrix_of_access_has_each_endpoint_with_its_role()
    {
        IEnumerable<string> mapped = Operations
            .Where(static one => one.Method != "HEAD")
            .Select(static one => $"{one.Method} {one.Path} {RolePolicies.Of(one.Endpoint)}");
        Assert.Equal(
            AccessMatrix.Cases.Select(static access => $"{access.Route} {access.Role}").Distinct().Order(),
            mapped.Order()
        );
    }

    [Fact]
    public void Only_writes_take_an_idempotency_key() =>
        Assert.All(Operations.Where(static one => one.Endpoint.TakesIdempotencyKey()), static one =>
            Assert.Equal(RoleNames.Write, RolePolicies.Of(one.Endpoint))
        );

    [Theory]
    [InlineData("/new/without-policy", "admin", 403)]
    [InlineData("/new/without-role", "admin", 403)]
    [InlineData("/new/without-keys", "reader-of-some", 403)]
    [InlineData("/new/without-keys", "reader", 200)]
    public async Task A_new_route_refuses_until_it_states_its_role_and_its_keys(string path, string token, int status)
    {
        await using TestServer server = await TestServer.StartAsync(UseTokens, addRoutes: static app =>
        {
            app.MapGet("/new/without-policy", static _ => Task.CompletedTask);
            app.MapGet("/new/without-role", static _ => Task.CompletedTask).RequireAuthorization();
            app.MapGet("/new/without-keys", static _ => Task.CompletedTask).RequireAuthorization(RoleNames.Read);
        });

        Assert.Equal(status, (await server.SendAsync("GET", path, $"Authorization: Bearer {token}\r\n")).Status);
    }

    [Theory]
    [InlineData("GET", "/v1/kv/", 400)]
    [InlineData("DELETE", "/v1/kv/?prefix=k", 400)]
    [InlineData("PUT", "/v1/kv", 405)]
    [InlineData("GET", "/get", 400)]
    [InlineData("GET", "/GET/k", 404)]
    [InlineData("GET", "/list/", 404)]
    [InlineData("POST", "/LOCAL/k", 404)]
    public async Task The_case_and_a_final_slash_count(string method, string target, int status) =>
        Assert.Equal(status, (await _server.SendAsync(method, target, "Authorization: Bearer admin\r\n")).Status);

    private static void UseTokens(ServerOptions options) => options.UseTokens(AccessMatrix.FileLines);

    private sealed record Operation(string Method, string Path, RouteEndpoint Endpoint);
}
