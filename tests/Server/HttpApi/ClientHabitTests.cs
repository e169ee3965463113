using System.Text;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>Requests in the forms in which common libraries and editors make them.</summary>
public sealed class ClientHabitTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync();
        await _server.SendAsync("PUT", "/v1/kv/k", body: "1");
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Theory]
    [InlineData("DELETE /v1/kv/k", 204)]
    [InlineData("PATCH /v1/kv/k?ttl=500", 204)]
    [InlineData("POST /v1/kv/k?add=1", 200)]
    public async Task An_empty_chunked_body_is_no_body(string start, int status)
    {
        string headers = $"{start} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";

        Answer refused = await _server.SendAsync($"{headers}1\r\nx\r\n0\r\n\r\n");
        Assert.Equal(400, refused.Status);
        Assert.Contains("takes no body", refused.Body);
        Assert.Equal(status, (await _server.SendAsync($"{headers}0\r\n\r\n")).Status);
    }

    [Theory]
    [InlineData("/v1/kv?values=True")]
    [InlineData("/v1/kv?count=TRUE&values=False")]
    [InlineData("/v1/changes?since=0&live=False&values=False")]
    public async Task True_and_false_may_have_capitals(string target)
    {
        Answer answer = await _server.SendAsync("GET", target);
        Answer expected = await _server.SendAsync("GET", target.ToLowerInvariant());
        Assert.Equal((200, expected.Body), (answer.Status, answer.Body));
    }

    [Theory]
    [InlineData("utf-8", 200, "\"key\":\"k\"")]
    [InlineData("utf-16", 400, "UTF-8")]
    public async Task A_JSON_body_may_have_the_byte_order_mark_of_UTF_8(string encoding, int status, string says)
    {
        byte[] body = Encoding.GetEncoding(encoding).GetBytes("\uFEFF" + """{"keys":["k"]}""");
        string headers = $"Content-Type: application/json\r\nContent-Length: {body.Length}\r\n";
        Answer answer = await _server.SendAsync(
            $"POST /v1/read HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{headers}\r\n",
            body
        );
        Assert.Equal(status, answer.Status);
        Assert.Contains(says, answer.Body);
    }
}
