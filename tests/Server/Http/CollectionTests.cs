using Diststore.Server.Formats;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.Http;

/// <summary>The values of Redis clients that are no strings.</summary>
public sealed class CollectionTests
{
    private const string Hash = "\0\0\0\u0001a\0\0\0\u0002<\"";

    [Theory]
    [InlineData("hash", Hash, "*/*", "hash", Hash)]
    [InlineData("hash", Hash, "application/json;q=0", "hash", Hash)]
    [InlineData("hash", Hash, "application/json", "hash+json", "{\"a\":\"\\u003C\\u0022\"}")]
    [InlineData("list", Hash, "application/json", "list+json", "[\"a\",\"\\u003C\\u0022\"]")]
    [InlineData("hash", "\0\0\0\u0009a", "application/json", "hash", "\0\0\0\u0009a")]
    public async Task The_bytes_are_returned_unless_JSON_is_accepted_and_possible(
        string kind,
        string value,
        string accept,
        string type,
        string body
    )
    {
        await using TestServer server = await TestServer.StartAsync();
        await server.SendAsync("PUT", "/v1/kv/k", $"Content-Type: application/vnd.diststore.{kind}\r\n", value);

        Answer answer = await server.SendAsync("GET", "/v1/kv/k", $"Accept: {accept}\r\n");

        Assert.Equal((200, body), (answer.Status, answer.Body));
        Assert.Contains(
            $"\r\nContent-Type: application/vnd.diststore.{type}\r\n",
            answer.Headers,
            StringComparison.Ordinal
        );
        Assert.Contains("\r\nVary: Accept", answer.Headers, StringComparison.Ordinal);
    }

    [Fact]
    public void An_item_that_is_no_text_is_Base64_in_JSON() =>
        Assert.Equal(
            "{\"a\":{\"base64\":\"/w==\"}}"u8.ToArray(),
            CollectionValues.ToJson(ValueKind.Hash, [0, 0, 0, 1, (byte)'a', 0, 0, 0, 1, 0xff])
        );
}
