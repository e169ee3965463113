using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Server.Tests.HttpApi.Changes;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.Access;

/// <summary>HTTP requests while the cluster's access tokens change.</summary>
public sealed class TokenChangeTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);

    [Fact]
    public async Task Requests_get_503_before_the_first_configuration_and_then_follow_each_change()
    {
        await using TestServer server = await StartAsync();
        Assert.Equal((503, 503, 503), await TryAsync(server));

        server.Configuration.Change(Line("ann", "read", "one"), Line("bob", "read", "two"));
        Assert.Equal((404, 404, 401), await TryAsync(server));

        server.Configuration.Change(Line("ann", "read", "one"), Line("bob", "read", "six"));
        Assert.Equal((404, 401, 404), await TryAsync(server));
    }

    [Fact]
    public async Task A_token_with_a_role_of_a_later_release_is_denied()
    {
        await using TestServer server = await StartAsync(Line("ann", "admin", "one"), Line("bob", "admin", "two"));
        ClusterConfiguration next = server.Configuration.Current.With("Redis:Scripts=false");
        next.Tokens[1] = next.Tokens[1] with { Role = TokenRole.Admin + 1 };

        server.Configuration.Adopt(next);

        Assert.Equal((404, 401, 401), await TryAsync(server));
    }

    [Fact]
    public async Task A_prefix_is_percent_encoded_and_can_change()
    {
        await using TestServer server = await StartAsync(
            Line("ann", "write", "one") + " %C3%BC%20%2F",
            Line("bob", "read", "two")
        );
        Assert.Equal((201, 403, 403), await PutAsync(server));
        server.Configuration.Change(Line("ann", "write", "one") + " %C3%BC+", Line("bob", "read", "two"));
        Assert.Equal((403, 201, 403), await PutAsync(server));

        static async Task<(int, int, int)> PutAsync(TestServer server)
        {
            return (await SendAsync("%C3%BC%20/a"), await SendAsync("%C3%BC+a"), await SendAsync("u%20/a"));

            async Task<int> SendAsync(string key) =>
                (await server.SendAsync("PUT", "/v1/kv/" + key, "Authorization: Bearer one\r\n", "v")).Status;
        }
    }

    [Fact]
    public async Task Idempotency_records_survive_the_rotation_of_a_token()
    {
        await using TestServer server = await StartAsync(Line("ann", "write", "one"), Line("bob", "write", "two"));
        Assert.Equal(("1", null), await AddAsync(server, "one"));
        Assert.Equal(("2", null), await AddAsync(server, "two"));

        server.Configuration.Change(Line("ann", "write", "six"), Line("bob", "write", "two"));
        Assert.Equal(("1", "true"), await AddAsync(server, "six"));
        Assert.Equal(("2", "true"), await AddAsync(server, "two"));

        static async Task<(string, string?)> AddAsync(TestServer server, string token)
        {
            Answer answer = await server.SendAsync(
                "POST",
                "/v1/kv/n?add=1",
                $"Authorization: Bearer {token}\r\nIdempotency-Key: same\r\n"
            );
            return (answer.Body, answer.Header("Idempotency-Replayed"));
        }
    }

    [Fact]
    public async Task Revoking_a_token_ends_only_its_own_streams()
    {
        await using TestServer server = await StartAsync(Line("ann", "read", "one"), Line("bob", "read", "two"));
        using HttpResponseMessage stays = await Feed.OpenAsync(server, "/v1/changes", ("Authorization", "Bearer one"));
        using HttpResponseMessage ends = await Feed.OpenAsync(server, "/v1/changes", ("Authorization", "Bearer two"));
        server.Configuration.Change(Line("ann", "read", "one"));
        Exception? cut = await Record.ExceptionAsync(() => ends.Content.ReadAsStringAsync().WaitAsync(Deadline));
        Assert.True(cut is null or HttpRequestException, cut?.ToString());

        server.Store.Change(new Entry("k", [1], null, new LogPosition(1, 1)));
        using var reader = new StreamReader(await stays.Content.ReadAsStreamAsync());
        Assert.NotNull(await Feed.LineAsync(reader, static line => line.Contains("\"k\"", StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("GET", "/list")]
    [InlineData("POST", "/v1/cluster/backup")]
    [InlineData("GET", "/v1/kv/long")]
    [InlineData("GET", "/get/long")]
    [InlineData("GET", "/getlocal/long")]
    [InlineData("GET", "/v1/kv?values=true")]
    [InlineData("POST", "/v1/read")]
    public async Task Revoking_a_token_aborts_long_responses(string method, string target)
    {
        await using TestServer server = await StartAsync(Line("ann", "admin", "one"));
        server.Store.Keys = static (_, _) =>
            new Reply<KeysResult>(
                new([.. Enumerable.Repeat(new string('k', 1000), 1000)], "next"),
                Node: FakeStore.Name
            );
        // More than can be read before the deadline.
        server.Store.BackupParts = new Queue<byte[]>(Enumerable.Repeat(new byte[1 << 20], 100_000));
        using var request = new HttpRequestMessage(new HttpMethod(method), target);
        request.Headers.Add("Authorization", "Bearer one");
        request.Content =
            target == "/v1/read" ? new StringContent("""{"keys":["long"]}""", null, "application/json") : null;
        server.Store.Change(new Entry("long", new byte[32 << 20], null, new LogPosition(1, 1)));
        using HttpResponseMessage answer = await server
            .Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead)
            .WaitAsync(Deadline);
        using Stream body = await answer.Content.ReadAsStreamAsync();
        Assert.Equal(1, await body.ReadAsync(new byte[1]));
        server.Configuration.Change(Line("ann", "admin", "two"));

        // A backup holds no memory, but this one never ends by itself.
        var memory = server.Services.GetRequiredService<MemoryBudget>();
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} taken");
        await Assert.ThrowsAnyAsync<IOException>(() => body.CopyToAsync(Stream.Null).WaitAsync(Deadline));
    }

    [Fact]
    public async Task Revoking_a_token_aborts_unread_values_and_refuses_a_write_whose_body_was_held_back()
    {
        await using TestServer server = await StartAsync(Line("ann", "write", "one"));
        server.Store.Change(new Entry("long", new byte[32 << 20], null, new LogPosition(1, 1)));
        using var writer = new TcpClient();
        await writer.ConnectAsync(IPAddress.Loopback, server.Port);
        const string Begun =
            "PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer one\r\nContent-Length: 2\r\n\r\nv";
        await writer.GetStream().WriteAsync(Encoding.ASCII.GetBytes(Begun));
        var memory = server.Services.GetRequiredService<MemoryBudget>();
        var connections = server.Services.GetRequiredService<ConnectionLimit>();
        await Eventually.TrueAsync(() => connections.OpenConnections.Any(static open => open.Account.HeldBytes == 2));
        using HttpResponseMessage unread = await Feed.OpenAsync(server, "/v1/kv/long", ("Authorization", "Bearer one"));
        await Eventually.TrueAsync(() => memory.ReservedBytes > 32 << 20, () => $"{memory.ReservedBytes} taken");
        server.Configuration.Change(Line("ann", "write", "two"));
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} taken");
        await writer.GetStream().WriteAsync("v"u8.ToArray());
        Assert.Equal(401, (await Answer.ReadAsync(writer.GetStream())).Status);
        Assert.Equal(404, (await server.SendAsync("GET", "/v1/kv/k", "Authorization: Bearer two\r\n")).Status);
    }

    private static string Line(string name, string role, string token) => TestConfiguration.Line(name, role, token);

    private static async Task<(int One, int Two, int Six)> TryAsync(TestServer server)
    {
        return (await GetAsync("one"), await GetAsync("two"), await GetAsync("six"));

        async Task<int> GetAsync(string token) =>
            (await server.SendAsync("GET", "/v1/kv/none", $"Authorization: Bearer {token}\r\n")).Status;
    }

    private static Task<TestServer> StartAsync(params string[] tokens) =>
        TestServer.StartAsync(options => options.UseTokens(tokens), new TestTime());
}
