using System.Text;
using System.Text.Json;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Types;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

/// <summary>The values of Redis clients that are no strings.</summary>
public sealed class CollectionTests
{
    // The last page number, the seed, the height and the number of items. Each item is a key and a value.
    private const string Hash = "\0\0\0\u0001\u0005hasha\u0002<\"";
    private const string PagedList = "application/vnd.diststore.list; length=9000; tree=1.2.1";

    [Fact]
    public async Task A_small_collection_has_its_type_and_length_in_the_media_type()
    {
        await using TestServer server = await TestServer.StartAsync();
        var format = new ValueFormat((byte)ValueKind.Hash, ContentType: null, Length: 1);
        server.Store.Change(new Entry("k", Encoding.ASCII.GetBytes(Hash), format, new LogPosition(1, 1)));

        Answer answer = await server.SendAsync("GET", "/v1/kv/k");

        Assert.Equal((200, Hash), (answer.Status, answer.Body));
        Assert.Contains("Type: application/vnd.diststore.hash; length=1\r\n", answer.Headers, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("PUT", "/v1/kv/k", PagedList, "")]
    [InlineData("PUT", "/v1/kv/k", "application/vnd.diststore.hash", Hash)]
    [InlineData("PUT", "/v1/kv/k", "application/vnd.diststore.list", Hash)]
    [InlineData("PUT", "/v1/kv/k", "application/vnd.diststore.set", Hash)]
    [InlineData("PUT", "/v1/kv/k", "application/vnd.diststore.zset; a=b", Hash)]
    [InlineData("PUT", "/v1/kv/k", "Application/Vnd.Diststore.Stream", Hash)]
    [InlineData("POST", "/k", PagedList, "")]
    [InlineData("POST", "/local/k", PagedList, "")]
    [InlineData(
        "POST",
        "/v1/transaction",
        "application/json",
        $$"""{"operations":[{"put":"k","value":"","contentType":"{{PagedList}}"}]}"""
    )]
    [InlineData(
        "POST",
        "/",
        "multipart/form-data; boundary=b",
        "--b\r\nContent-Disposition: form-data; name=key\r\n\r\nk\r\n"
            + $"--b\r\nContent-Disposition: form-data; name=value\r\nContent-Type: {PagedList}\r\n\r\nv\r\n--b--\r\n"
    )]
    public async Task No_client_can_write_a_collection(string method, string target, string type, string body)
    {
        await using TestServer server = await TestServer.StartAsync();

        Answer answer = await server.SendAsync(method, target, $"Content-Type: {type}\r\n", body);

        Assert.Equal(400, answer.Status);
        Assert.Contains("only Redis commands", answer.Body, StringComparison.Ordinal);
        Assert.Empty(server.Store.Replicated.Concat(server.Store.LocalOnly));
    }

    [Theory]
    [InlineData("GET", "/v1/kv/jobs", "", "")]
    [InlineData("GET", "/v1/kv/jobs", "Accept: application/json\r\n", "")]
    [InlineData("GET", "/v1/kv/jobs", "Range: bytes=0-9\r\n", "")]
    [InlineData("GET", "/get/jobs", "", "")]
    [InlineData("GET", "/getlocal/jobs", "", "")]
    [InlineData("POST", "/v1/read", "Content-Type: application/json\r\n", """{"keys":["none","jobs"]}""")]
    public async Task A_read_of_a_paged_key_is_refused(string method, string target, string headers, string body)
    {
        await using TestServer server = await StartWithPagedListAsync();
        server.Store.LocalOnly["jobs"] = server.Store.Replicated["jobs"];
        var description = new Description((await server.SendAsync("GET", "/openapi/v1.json")).Body);

        Answer answer = await server.SendAsync(method, target, headers, body);

        Assert.Equal(409, answer.Status);
        Assert.Contains("paged-key", answer.Headers + answer.Body, StringComparison.Ordinal);
        Assert.Contains("jobs", answer.Body, StringComparison.Ordinal);
        Assert.Null(description.ProblemWith(method, target, answer));
    }

    [Theory]
    [InlineData("/v1/kv?values=true", true)]
    [InlineData("/v1/kv?values=false", false)]
    [InlineData("/v1/changes?live=false", true)]
    [InlineData("/v1/changes?live=false&values=false", false)]
    public async Task Listings_and_changes_have_an_error_in_the_place_of_the_value(string target, bool wantsValues)
    {
        await using TestServer server = await StartWithPagedListAsync();

        string body = await server.Client.GetStringAsync(new Uri(target, UriKind.Relative));

        using var json = JsonDocument.Parse(body.Split('\n')[0]);
        JsonElement entry = json.RootElement.TryGetProperty("keys", out JsonElement keys) ? keys[0] : json.RootElement;
        Assert.Equal(PagedList, entry.GetProperty("contentType").GetString());
        Assert.False(entry.TryGetProperty("value", out _));
        Assert.Equal(wantsValues, entry.TryGetProperty("valueError", out _));
    }

    [Theory]
    [InlineData("HEAD", "", 200, "1.2.1")]
    [InlineData("PATCH", "?ttl=60", 204, "1.2.1")]
    [InlineData("PUT", "", 204, null)]
    [InlineData("DELETE", "", 204, null)]
    public async Task Requests_without_the_value_work(string method, string query, int status, string? treeAfter)
    {
        await using TestServer server = await StartWithPagedListAsync();

        Assert.Equal(status, (await server.SendAsync(method, $"/v1/kv/jobs{query}")).Status);
        Assert.Equal(treeAfter, server.Store.Replicated.GetValueOrDefault("jobs")?.Format.Tree);
    }

    [Fact]
    public async Task A_paged_key_does_not_equal_an_empty_value()
    {
        await using TestServer server = await StartWithPagedListAsync();
        const string Body = """{"conditions":[{"key":"jobs","value":""}],"operations":[{"delete":"jobs"}]}""";

        Answer answer = await server.SendAsync("POST", "/v1/transaction", "Content-Type: application/json\r\n", Body);

        Assert.Equal(412, answer.Status);
    }

    private static async Task<TestServer> StartWithPagedListAsync()
    {
        TestServer server = await TestServer.StartAsync();
        var format = new ValueFormat((byte)ValueKind.List, ContentType: null, Tree: "1.2.1", Length: 9000);
        server.Store.Change(new Entry("jobs", Value: [], format, new LogPosition(1, 1)));
        return server;
    }
}
