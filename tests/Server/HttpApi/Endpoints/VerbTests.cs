using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

/// <summary>Each verb with its good and its bad inputs.</summary>
public sealed class VerbTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public static TheoryData<string> Verbs => [.. VerbScenarios.Names];

    public async ValueTask InitializeAsync() => _server = await TestServer.StartAsync();

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Theory]
    [MemberData(nameof(Verbs))]
    public async Task A_verb_does_what_it_says_and_names_what_is_wrong(string verb)
    {
        var description = new Description((await _server.SendAsync("GET", "/openapi/v1.json")).Body);
        Assert.Null(
            await VerbScenarios.RunAsync(verb, "127.0.0.1", _server.Port, (request, status, headers, body) =>
                description.ProblemWith(request.Split(' ')[0], request.Split(' ')[1], new Answer(status, headers, body))
            )
        );
    }

    [Fact]
    public async Task A_body_of_unknown_length_is_refused_where_none_belongs()
    {
        Assert.Equal(201, (await _server.SendAsync("PUT", "/v1/kv/k", body: "v")).Status);
        Answer answer = await _server.SendAsync(
            "DELETE /v1/kv/k HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nv\r\n0\r\n\r\n"
        );
        Assert.Equal(400, answer.Status);
        Assert.Contains("k", _server.Store.Replicated.Keys);
    }

    [Fact]
    public async Task Who_has_another_token_has_keys_of_its_own()
    {
        await using TestServer server = await TestServer.StartAsync(static options =>
            options.UseAdminTokens("token-one", "token-two")
        );
        Assert.Equal("1", (await AddAsync(server, "token-one", 1)).Body);
        Assert.Equal("3", (await AddAsync(server, "token-two", 2)).Body);
        Answer again = await AddAsync(server, "token-one", 1);
        Assert.Equal(("1", "true"), (again.Body, again.Header("Idempotency-Replayed")));
        Assert.Equal(422, (await AddAsync(server, "token-one", 2)).Status);

        static Task<Answer> AddAsync(TestServer server, string token, int by) =>
            server.SendAsync(
                "POST",
                $"/v1/kv/n?add={by}",
                $"Authorization: Bearer {token}\r\nIdempotency-Key: same\r\n"
            );
    }
}
