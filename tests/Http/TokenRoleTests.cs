using Diststore.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Http.Tests;

/// <summary>Routes, the roles that they require, and the keys that a token's prefix allows.</summary>
public sealed class TokenRoleTests : IAsyncLifetime
{
    private readonly TokenFileFolder _folder = new(AccessMatrix.FileLines);
    private TestServer _server = null!;

    public static TheoryData<int> Tokens => [.. Enumerable.Range(0, AccessMatrix.Tokens.Count)];

    public async Task InitializeAsync() => _server = await TestServer.StartAsync(options => options.TokensFile = TokensFile.Open(_folder.File));

    public async Task DisposeAsync()
    {
        await _server.DisposeAsync();
        _folder.Dispose();
    }

    [Theory]
    [MemberData(nameof(Tokens))]
    public async Task A_token_allows_only_what_its_role_and_its_prefix_include(int token)
    {
        AccessToken used = AccessMatrix.Tokens[token];
        var description = new Description((await _server.SendAsync("GET", "/openapi/v1.json")).Body);
        Assert.Null(await AccessMatrix.RunAsync(used, "127.0.0.1", _server.Port, (request, status, headers, body) =>
            description.ProblemWith(request.Split(' ')[0], request.Split(' ')[1], new Answer(status, headers, body))));
        Assert.Equal(used.Role == "admin" ? 3 : 0, _server.Store.RoleWishes.Count);
        Assert.All(_server.Store.LocalOnly.Keys, key => Assert.True(!used.HasPrefix || key.StartsWith(AccessMatrix.Prefix, StringComparison.Ordinal), key));
    }

    [Fact]
    public void The_table_of_routes_matches_the_matrix()
    {
        using var memory = new MemoryLimiter(1 << 30, TimeProvider.System);
        var store = new FakeStore();
        var table = new RouteTable(
            store, store, new FakeActivity(), _server.Services.GetRequiredService<RequestActivity>(), store, new DiststoreHttpOptions(), memory,
            _server.Services.GetRequiredService<ConnectionLimit>(),
            static _ => Task.CompletedTask, TimeProvider.System, NullLogger.Instance, CancellationToken.None);
        IEnumerable<string> routes = table.Routes.SelectMany(static route => route.Methods.Split(", ")
            .Where(static method => method != "HEAD")
            .Select(method => $"{method} {route.Path} {route.Role?.ToString().ToLowerInvariant()}"));
        Assert.Equal(AccessMatrix.Cases.Select(static row => $"{row.Route} {row.Role}").Distinct().Order(), routes.Order());
        Assert.All(table.Routes, static route => Assert.True(!route.TakesIdempotencyKey || route.Role == TokenRole.Write, route.Path));
    }

    [Fact]
    public void A_new_route_is_for_admins_and_not_for_tokens_with_a_prefix()
    {
        var route = new Route("POST", "/v1/new", static (_, _) => Task.CompletedTask);
        Assert.Equal((TokenRole.Admin, KeySource.Unstated), (route.Role, route.Keys));
        Assert.Equal(403, new RequestAccess("mine/").Check(route, default)?.Status);
        Assert.Null(new RequestAccess(null).Check(route, default));
    }

    [Theory]
    [InlineData("POST", "/v1/cluster/new", 403)]
    [InlineData("PUT", "/v1/cluster/backup", 403)]
    [InlineData("OPTIONS", "/v1/kv/k", 405)]
    [InlineData("POST", "http://x/v1/cluster/step-down", 403)]
    [InlineData("POST", "/v1/%63luster/step-down", 404)]
    [InlineData("POST", "/v1//cluster/step-down", 404)]
    [InlineData("POST", "/x/../v1/cluster/step-down", 404)]
    public async Task Other_spellings_do_not_bypass_the_admin_role(string method, string target, int status)
    {
        Assert.Equal(status, (await SendAsync(method, target, "writer")).Status);
        Assert.Empty(_server.Store.RoleWishes);
    }

    private Task<Answer> SendAsync(string method, string target, string token) =>
        _server.SendAsync(method, target, $"Authorization: Bearer {token}\r\n", method is "PUT" or "POST" ? "v" : "");
}
