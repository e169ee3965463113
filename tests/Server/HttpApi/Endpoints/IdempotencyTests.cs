using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

/// <summary>Which requests with the same Idempotency-Key are repeats.</summary>
public sealed class IdempotencyTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async ValueTask InitializeAsync() => _server = await TestServer.StartAsync();

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Theory]
    [InlineData("POST", "/v1/kv/iz?add=1", "/v1/kv/i%7A?add=1")]
    [InlineData("POST", "/v1/kv/iz?add=1&ttl=60", "/v1/kv/iz?ttl=60.0&&%61dd=1")]
    [InlineData("POST", "/v1/kv/a%2Fb?add=1", "http://x/v1/kv/a/b?add=1")]
    [InlineData("PUT", "/v1/kv/%c3%a9?ttl=5", "/v1/kv/%C3%A9?ttl=5.", "v")]
    [InlineData(
        "PUT",
        "/v1/kv/k?expiresAt=2990-01-31T12:00:00Z",
        "/v1/kv/k?expiresAt=2990-01-31T13:00:00.000%2B01:00",
        "v"
    )]
    [InlineData("POST", "/raw%2dkey", "/raw-key?", "v")]
    [InlineData(
        "POST",
        "/v1/transaction",
        "/v1/transaction?&",
        """{"operations":[{"put":"a","value":"YQ=="}]}""",
        "Content-Type: application/json\r\n"
    )]
    public async Task A_repeat_can_be_escaped_differently(
        string method,
        string target,
        string again,
        string body = "",
        string headers = ""
    )
    {
        headers += "Idempotency-Key: once\r\n";
        Answer first = await _server.SendAsync(method, target, headers, body);
        Assert.InRange(first.Status, 200, 204);
        Answer second = await _server.SendAsync(method, again, headers, body);
        Assert.Equal(
            (first.Status, "true", first.Body),
            (second.Status, second.Header("Idempotency-Replayed"), second.Body)
        );
    }

    [Fact]
    public async Task The_position_of_a_client_is_passed_on_unchanged()
    {
        const string Key = "Idempotency-Key: once\r\n";
        Answer first = await _server.SendAsync("POST", "/v1/kv/n?add=1", Key + "Idempotency-Position: none\r\n");
        Answer foreign = await _server.SendAsync(
            "POST",
            "/v1/kv/n?add=1",
            Key + $"Idempotency-Position: {Guid.NewGuid():N}-7\r\n"
        );
        Assert.Equal((409, 409), (first.Status, foreign.Status));
        Assert.Contains("position-expired", first.Body, StringComparison.Ordinal);

        string position = first.Header("Idempotency-Position")!;
        Answer done = await _server.SendAsync(
            "POST",
            "/v1/kv/n?add=1",
            Key + $"Idempotency-Position: {position}\r\nIdempotency-Repeat: true\r\n"
        );

        Assert.Equal((200, "1"), (done.Status, done.Body));
        Assert.Equal(position, _server.Store.AskedToken!.Position!.ToString());
        Assert.Equal(Attempt.Repeat, _server.Store.AskedToken.Attempt);
        Assert.NotNull(CommittedPosition.Parse(done.Header("Idempotency-Position")));
    }

    [Theory]
    [InlineData("Idempotency-Position: 3-17")]
    [InlineData("Idempotency-Position: 00000000000000000000000000000000--1")]
    [InlineData("Idempotency-Position: none\r\nIdempotency-Position: none")]
    [InlineData("Idempotency-Repeat: yes")]
    public async Task An_invalid_position_is_refused(string header) =>
        Assert.Equal(
            400,
            (await _server.SendAsync("DELETE", "/v1/kv/k", $"Idempotency-Key: once\r\n{header}\r\n")).Status
        );

    [Fact]
    public async Task Without_the_header_a_client_never_gets_position_expired()
    {
        _server.Store.Write = new WriteResult(
            WriteOutcome.PositionExpired,
            default,
            "a",
            Committed: new(Guid.NewGuid(), 1)
        );

        Answer answer = await _server.SendAsync("DELETE", "/v1/kv/k", "Idempotency-Key: once\r\n");

        Assert.Contains("nothing-done", answer.Body, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("PATCH", "/v1/kv/k?ttl=60", "/v1/kv/k?ttl=none")]
    [InlineData("PATCH", "/v1/kv/k?ttl=60", "/v1/kv/k?ttl=60.0000001")]
    [InlineData("PATCH", "/v1/kv/k?expiresAt=2990-01-31T12:00:00.0000001Z", "/v1/kv/k?expiresAt=2990-01-31T12:00:00Z")]
    [InlineData("POST", "/v1/kv/n?add=1", "/v1/kv/n?add=1&ttl=60")]
    [InlineData("POST", "/v1/kv/n?add=1", "/v1/kv/n%2F?add=1")]
    [InlineData("DELETE", "/v1/kv/k", "/v1/kv/%6b", "If-Match: *\r\n")]
    public async Task A_different_request_is_not_a_repeat(
        string method,
        string target,
        string other,
        string headers = ""
    )
    {
        _server.Store.Change(new Entry("k", [1], null, new LogPosition(1, 1)));
        Assert.InRange((await _server.SendAsync(method, target, "Idempotency-Key: once\r\n")).Status, 200, 204);
        Assert.Equal(422, (await _server.SendAsync(method, other, headers + "Idempotency-Key: once\r\n")).Status);
    }

    [Theory]
    [InlineData("\"1-1\"", " \"1-1\" , \"other\"", true)]
    [InlineData("\"1-1\"", "*", false)]
    [InlineData("\"1-1\"", "\"1-1\", \"1-2\"", false)]
    public async Task Conditions_are_compared_by_their_versions(string tags, string again, bool isSame)
    {
        _server.Store.Change(new Entry("k", [1], null, new LogPosition(1, 1)));
        Assert.Equal(
            204,
            (await _server.SendAsync("DELETE", "/v1/kv/k", $"Idempotency-Key: once\r\nIf-Match: {tags}\r\n")).Status
        );
        Assert.Equal(
            isSame ? 204 : 422,
            (await _server.SendAsync("DELETE", "/v1/kv/k", $"Idempotency-Key: once\r\nIf-Match: {again}\r\n")).Status
        );
    }

    [Fact]
    public async Task Transactions_with_different_conditions_are_different_requests()
    {
        _server.Store.Change(new Entry("k", [1], null, new LogPosition(1, 1)));
        const string Headers = "Idempotency-Key: once\r\nContent-Type: application/json\r\n";
        const string Guarded =
            """{"conditions":[{"key":"k","value":"AQ=="}],"operations":[{"put":"a","value":"YQ=="}]}""";

        Assert.Equal(200, (await _server.SendAsync("POST", "/v1/transaction", Headers, Guarded)).Status);
        Assert.Equal(
            "true",
            (await _server.SendAsync("POST", "/v1/transaction", Headers, Guarded)).Header("Idempotency-Replayed")
        );
        string other = Guarded.Replace("AQ==", "Ag==", StringComparison.Ordinal);
        Assert.Equal(422, (await _server.SendAsync("POST", "/v1/transaction", Headers, other)).Status);
    }

    [Theory]
    [InlineData("", null)]
    [InlineData("Idempotency-Lifetime: 30\r\n", 30)]
    [InlineData("Idempotency-Lifetime: 300\r\n", 300)]
    public async Task The_lifetime_of_a_key_is_passed_on(string header, int? seconds)
    {
        foreach (
            (string method, string target, string body) in new[]
            {
                ("PUT", "/v1/kv/k", "v"),
                ("POST", "/raw", "v"),
                ("POST", "/v1/transaction", """{"operations":[{"put":"a","value":"YQ=="}]}"""),
            }
        )
        {
            string headers = $"Content-Type: application/json\r\nIdempotency-Key: {target}\r\n{header}";
            Assert.InRange((await _server.SendAsync(method, target, headers, body)).Status, 200, 204);
            Assert.Equal(seconds, _server.Store.AskedToken!.Lifetime?.TotalSeconds);
        }
    }

    [Theory]
    [InlineData("0")]
    [InlineData("301")]
    [InlineData("-1")]
    [InlineData("1.5")]
    [InlineData("")]
    [InlineData("99999999999")]
    [InlineData("30\r\nIdempotency-Lifetime: 30")]
    public async Task An_invalid_lifetime_is_refused(string lifetime)
    {
        Answer answer = await _server.SendAsync(
            "PUT",
            "/v1/kv/k",
            $"Idempotency-Key: once\r\nIdempotency-Lifetime: {lifetime}\r\n",
            "v"
        );
        Assert.Equal(400, answer.Status);
        Assert.Contains("from 1 to 300", answer.Body, StringComparison.Ordinal);
    }

    /// <summary>
    /// Stores keep fingerprints, and during an upgrade nodes of two releases have to recognize the same repeats.
    /// </summary>
    [Theory]
    [InlineData(
        "PUT",
        "/v1/kv/users%2F42?ttl=1.5",
        "v",
        "Content-Type: text/plain\r\nIf-None-Match: *\r\n",
        "B74E9820D07B8978"
    )]
    [InlineData("PUT", "/v1/kv/k?expiresAt=2990-01-31T12%3A00%3A00.250Z", "v", "", "682B7F47FCA460EF")]
    [InlineData("PATCH", "/v1/kv/k?ttl=none", "", "If-Match: \"1-1\"\r\n", "BAE85FD9A9BC731E")]
    [InlineData("POST", "/v1/kv/n?add=-5&ttl=60", "", "", "113D1593CF873072")]
    [InlineData(
        "POST",
        "/",
        "key=a&value=b",
        "Content-Type: application/x-www-form-urlencoded\r\n",
        "4543509AD9622ED1"
    )]
    [InlineData(
        "POST",
        "/v1/transaction",
        """{"operations":[{"put":"a","value":"YQ=="}]}""",
        "Content-Type: application/json\r\n",
        "CA8B344B714EB5EB"
    )]
    public async Task The_fingerprint_of_a_request_never_changes(
        string method,
        string target,
        string body,
        string headers,
        string fingerprint
    )
    {
        await _server.SendAsync(method, target, headers + "Idempotency-Key: once\r\n", body);
        Assert.Equal(fingerprint, Convert.ToHexString(_server.Store.AskedToken!.Fingerprint.AsSpan()[..8]));
    }
}
