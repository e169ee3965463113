using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>Routes, the roles that they require, and the keys that an access token's prefix allows.</summary>
public sealed class TokenRoleTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public static TheoryData<int> Tokens => [.. Enumerable.Range(0, AccessMatrix.Tokens.Count)];

    public async ValueTask InitializeAsync() =>
        _server = await TestServer.StartAsync(options => options.UseTokens(AccessMatrix.FileLines));

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Theory, Trait("Category", "long")]
    [MemberData(nameof(Tokens))]
    public async Task A_token_allows_only_what_its_role_and_its_prefix_include(int token)
    {
        MatrixToken used = AccessMatrix.Tokens[token];
        var description = new Description((await _server.SendAsync("GET", "/openapi/v1.json")).Body);
        Assert.Null(
            await AccessMatrix.RunAsync(used, "127.0.0.1", _server.Port, (request, status, headers, body) =>
                description.ProblemWith(request.Split(' ')[0], request.Split(' ')[1], new Answer(status, headers, body))
            )
        );
        Assert.Equal(used.Role == "admin" ? 3 : 0, _server.Store.RoleWishes.Count);
        Assert.All(_server.Store.LocalOnly.Keys, key =>
            Assert.True(!used.HasPrefix || key.StartsWith(AccessMatrix.Prefix, StringComparison.Ordinal), key)
        );
    }

    [Theory]
    [InlineData("POST", "/v1/cluster/new", 404)]
    [InlineData("PUT", "/v1/cluster/backup", 405)]
    [InlineData("OPTIONS", "/v1/kv/k", 405)]
    [InlineData("POST", "http://x/v1/cluster/step-down", 403)]
    [InlineData("POST", "/v1/%63luster/step-down", 404)]
    [InlineData("POST", "/V1/cluster/step-down", 404)]
    [InlineData("POST", "/v1/cluster/STEP-DOWN", 404)]
    [InlineData("POST", "/v1/cluster/step-down/", 404)]
    [InlineData("post", "/v1/cluster/step-down", 405)]
    [InlineData("POST", "/health/live/../../v1/cluster/step-down", 404)]
    [InlineData("POST", "/ui/../v1/cluster/step-down", 405)]
    [InlineData("POST", "/v1//cluster/step-down", 404)]
    [InlineData("POST", "/x/../v1/cluster/step-down", 404)]
    public async Task Other_spellings_do_not_bypass_the_admin_role(string method, string target, int status)
    {
        Assert.Equal(status, (await SendAsync(method, target, "writer")).Status);
        Assert.Empty(_server.Store.RoleWishes);
    }

    [Theory]
    [InlineData("/health/live/../../v1/kv/k", 401)]
    [InlineData("/health/live/%2e%2e/%2e%2e/v1/kv/k", 401)]
    [InlineData("/v1/kv/../../health/live", 401)]
    [InlineData("/HEALTH/live", 401)]
    [InlineData("/ui/../v1/kv/k", 404)]
    [InlineData("/ui/..%2Fv1%2Fkv%2Fk", 404)]
    public async Task Open_routes_lead_to_no_other_route(string target, int status) =>
        Assert.Equal(status, (await _server.SendAsync("GET", target)).Status);

    [Theory]
    [InlineData("/v1/kv/other/../mine/a")]
    [InlineData("/v1/kv/./mine/a")]
    [InlineData("/v1/kv//mine/a")]
    [InlineData("/v1/kv/MINE/a")]
    [InlineData("/v1/kv/mine%252Fa")]
    [InlineData("http://x/get/other/../mine/a")]
    public async Task Other_spellings_of_a_prefix_are_other_keys(string target) =>
        Assert.Equal(403, (await SendAsync("GET", target, "reader-of-some")).Status);

    private Task<Answer> SendAsync(string method, string target, string token) =>
        _server.SendAsync(method, target, $"Authorization: Bearer {token}\r\n", method is "PUT" or "POST" ? "v" : "");
}
