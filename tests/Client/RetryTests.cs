namespace Diststore.Client.Tests;

/// <summary>Retries, their addresses and the resulting exceptions.</summary>
public sealed partial class RetryTests
{
    private static readonly (string, string) RetryAfter = ("Retry-After", "1");

    [Theory]
    [InlineData("nothing-done")]
    [InlineData("busy")]
    [InlineData("not-known")]
    public async Task If_nothing_was_applied_the_next_address_is_tried(string word)
    {
        Script script = new Script().Refuses(503, word, RetryAfter).Answers(201);
        using DiststoreClient client = script.Client();

        Assert.Equal(WriteStatus.Created, (await client.PutAsync("k", "v")).Status);

        Assert.Equal(
            ["http://a:1/v1/kv/k", "http://b:2/v1/kv/k"],
            script.Sent.Select(static sent => sent.Uri.OriginalString)
        );
    }

    [Fact, Trait("Category", "long")]
    public async Task The_reason_of_a_server_is_reported_although_later_addresses_refuse_the_connection()
    {
        Script script = Enumerable
            .Range(0, 5000)
            .Aggregate(new Script().Refuses(503, "nothing-done"), static (next, _) => next.NoConnection());
        using DiststoreClient client = script.Client(static options => options.Timeout = TimeSpan.FromSeconds(2));

        DiststoreUnavailableException failure = await Assert.ThrowsAsync<DiststoreUnavailableException>(() =>
            client.GetAsync("k")
        );

        Assert.Equal(DiststoreProblem.NothingDone, failure.Problem);
        Assert.True(script.Sent.Count > 1);
    }

    [Theory]
    [InlineData("http://b:2", "http://a:1", "The response timed out.")]
    [InlineData("http://a:1", "http://a:1", "refused")]
    public void A_timeout_explains_more_than_a_refused_connection_to_another_address(
        string refusing,
        string reported,
        string text
    )
    {
        var call = new Call("get", HttpMethod.Get, "/", RetryCondition.Always);
        var state = new RetryState(call, TimeSpan.FromSeconds(8), 0) { AttemptTimeout = TimeSpan.FromSeconds(4) };
        Failure timeout = Failure.Of(new OperationCanceledException(), mayHaveArrived: true, isTimeout: true);
        state.BeginAttempt();
        state.RecordFailure(timeout, new Uri("http://a:1"));
        state.Remaining = TimeSpan.FromSeconds(1);
        state.BeginAttempt();
        state.RecordFailure(new Failure(FailureKind.NotSent, "refused"), new Uri(refusing));
        state.BeginAttempt();
        state.RecordFailure(timeout, new Uri("http://a:1"));

        (Failure failure, Uri address) = state.GetFailureToReport();

        Assert.Equal((new Uri(reported), text), (address, failure.Text));
    }

    [Fact]
    public async Task A_write_is_sent_again_with_the_same_key_and_the_same_body()
    {
        Script script = new Script()
            .Refuses(503, "outcome-unknown")
            .Loses()
            .NoConnection()
            .Refuses(500, "failed")
            .Answers(502, "<html>")
            .Answers(204, "", ("Idempotency-Replayed", "true"), ("Diststore-Sequence", "7"), ("ETag", "\"1-7\""));
        using DiststoreClient client = script.Client();

        WriteResult result = await client.PutAsync("k", "v");

        Assert.Equal(
            (WriteStatus.Replaced, true, 7L, "1-7"),
            (result.Status, result.IsReplayed, result.Sequence!.Value, result.Version.ToString())
        );
        Assert.Equal(6, script.Sent.Count);
        Assert.Equal("v", Assert.Single(script.Sent.Select(static sent => sent.Text).Distinct()));
        Assert.Matches(
            "^\"[0-9a-f]{32}\"$",
            Assert.Single(script.Sent.Select(static sent => sent.Header("Idempotency-Key")).Distinct())
        );
    }

    [Fact]
    public async Task Each_write_has_its_own_key_and_reads_have_none()
    {
        Script script = new Script().Answers(201).Answers(201).Answers(200);
        using DiststoreClient client = script.Client();

        await client.PutAsync("k", "v");
        await client.PutAsync("k", "v");
        await client.GetAsync("k");

        string?[] keys = [.. script.Sent.Select(static sent => sent.Header("Idempotency-Key"))];
        Assert.NotEqual(keys[0], keys[1]);
        Assert.Null(keys[2]);
    }

    [Fact]
    public async Task A_refused_access_token_does_not_tell_what_became_of_an_earlier_attempt()
    {
        using DiststoreClient client = new Script().Loses().Refuses(401, "unauthorized").Client();

        Assert.Equal(
            DiststoreProblem.Unauthorized,
            (await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => client.DeleteAsync("k"))).Problem
        );
    }

    [Fact]
    public async Task A_refusal_by_who_knows_the_data_does()
    {
        using DiststoreClient client = new Script()
            .Loses()
            .Refuses(412, "condition-failed")
            .Loses()
            .Refuses(507, "over-quota")
            .Client();

        Assert.Equal(
            WriteStatus.ConditionFailed,
            (await client.PutAsync("k", "v", new PutOptions { Condition = WriteCondition.IfAbsent })).Status
        );
        Assert.Equal(
            DiststoreProblem.OverQuota,
            (await Assert.ThrowsAsync<DiststoreRequestException>(() => client.PutAsync("k", "v"))).Problem
        );
    }

    [Fact]
    public async Task A_write_without_a_key_is_not_sent_again_once_it_may_have_been_done()
    {
        var unkeyed = new PutOptions { IsRetryable = false };
        Script script = new Script().NoConnection().Refuses(503, "busy", RetryAfter).Loses();
        using DiststoreClient client = script.Client();

        Assert.Null(
            (
                await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => client.PutAsync("k", "v", unkeyed))
            ).IdempotencyKey
        );

        Assert.Equal(3, script.Sent.Count);
        Assert.All(script.Sent, static sent => Assert.Null(sent.Header("Idempotency-Key")));
    }

    [Fact]
    public async Task A_local_only_write_goes_on_only_where_it_was_not_sent()
    {
        Script script = new Script()
            .NoConnection()
            .Refuses(503, "busy", RetryAfter)
            .Loses()
            .Refuses(503, "outcome-unknown");
        using DiststoreClient client = script.Client();

        await Assert.ThrowsAsync<DiststoreUnavailableException>(() => client.Node("n1").PutAsync("k", "v"));
        Assert.Equal(2, script.Sent.Count);
        await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => client.Node("n1").DeleteAsync("k"));
        Assert.Equal(3, script.Sent.Count);
        await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => client.Node("n1").PutAsync("k", "v"));
        Assert.Equal(4, script.Sent.Count);
    }

    [Fact]
    public async Task Cluster_operations_are_not_retried_after_an_unknown_outcome()
    {
        Script script = new Script().Refuses(503, "outcome-unknown").Refuses(409, "conflict");
        using DiststoreClient client = script.Client();

        Assert.Null(
            (
                await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => client.Cluster.StepDownAsync("n1"))
            ).IdempotencyKey
        );
        Assert.Equal(
            DiststoreProblem.Conflict,
            (await Assert.ThrowsAsync<DiststoreRequestException>(() => client.Cluster.StepDownAsync("n1"))).Problem
        );

        Assert.Equal(2, script.Sent.Count);
    }

    [Fact]
    public async Task A_read_is_repeated_whatever_went_wrong()
    {
        Script script = new Script()
            .Loses()
            .Refuses(500, "failed")
            .Answers(502)
            .Throws(new IOException("broke"))
            .Answers(200, "v");
        using DiststoreClient client = script.Client();

        Assert.Equal("v", (await client.GetAsync("k"))!.GetText());
        Assert.Equal(5, script.Sent.Count);
    }

    [Fact]
    public async Task A_working_address_is_reused()
    {
        Script script = new Script().NoConnection().Answers(200).Answers(200);
        using DiststoreClient client = script.Client();

        await client.GetAsync("k");
        await client.GetAsync("k");

        Assert.Equal(["a", "b", "b"], script.Sent.Select(static sent => sent.Uri.Host));
    }

    [Fact]
    public async Task Responses_of_proxies_are_not_results()
    {
        Script script = new Script()
            .Then(static (_, _) => Task.FromResult(new HttpResponseMessage(System.Net.HttpStatusCode.NotFound)))
            .Then(static (_, _) => Task.FromResult(new HttpResponseMessage(System.Net.HttpStatusCode.OK)))
            .Then(static (_, _) => Task.FromResult(new HttpResponseMessage(System.Net.HttpStatusCode.NotFound)))
            .Answers(200, "{]");
        using DiststoreClient client = script.Client();

        await Assert.ThrowsAsync<DiststoreRequestException>(() => client.GetAsync("k"));
        await Assert.ThrowsAsync<DiststoreResponseException>(() => client.GetAsync("k"));
        await Assert.ThrowsAsync<DiststoreRequestException>(() => client.GetInfoAsync("k"));
        await Assert.ThrowsAsync<DiststoreResponseException>(() => client.CountAsync());
    }

    [Fact]
    public async Task A_success_that_is_no_node_s_leaves_a_write_s_outcome_unknown()
    {
        Script script = new Script()
            .Then(static (_, _) => Task.FromResult(new HttpResponseMessage(System.Net.HttpStatusCode.Created)))
            .Answers(204)
            .Answers(200, "many", ("ETag", "\"1-1\""));
        using DiststoreClient client = script.Client();

        Assert.Equal(WriteStatus.Replaced, (await client.PutAsync("k", "v")).Status);
        Assert.Equal(2, script.Sent.Count);
        await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => client.IncrementAsync("k"));
    }

    [Fact]
    public async Task Cancellation_ends_every_attempt()
    {
        var asked = new TaskCompletionSource();
        using DiststoreClient client = new Script().Hangs(asked).Client();
        using var cancellation = new CancellationTokenSource();

        Task<DiststoreEntry?> get = client.GetAsync("k", cancellationToken: cancellation.Token);
        await asked.Task;
        await cancellation.CancelAsync();

        Assert.Equal(
            cancellation.Token,
            (await Assert.ThrowsAnyAsync<OperationCanceledException>(() => get)).CancellationToken
        );
    }

    [Fact]
    public async Task A_client_that_was_disposed_of_says_so_at_once()
    {
        var script = new Script();
        DiststoreClient client = script.Client();
        client.Dispose();

        await Assert.ThrowsAsync<ObjectDisposedException>(() => client.StartSession().GetAsync("k"));
        await Assert.ThrowsAsync<ObjectDisposedException>(async () => await client.WatchAsync().ToListAsync());
        Assert.Empty(script.Sent);
    }

    [Theory]
    [InlineData("text/plain\r\nIf-Match: *")]
    [InlineData("text/\u00e4")]
    public async Task A_media_type_that_no_header_can_carry_is_the_caller_s_mistake(string type)
    {
        using DiststoreClient client = new Script().Client();
        var none = new PutOptions { ContentType = type };

        await Assert.ThrowsAsync<FormatException>(() => client.PutAsync("k", "v", none));
        await Assert.ThrowsAsync<FormatException>(() => client.PutAsync("k", new MemoryStream(), none));
        await Assert.ThrowsAsync<FormatException>(() => client.Node().PutAsync("k", "v", type));
    }

    [Fact]
    public async Task A_stream_that_can_go_back_is_sent_from_where_it_stood_and_another_only_once()
    {
        Script script = new Script().Loses().Answers(201).Loses();
        using DiststoreClient client = script.Client();
        using var seekable = new MemoryStream("0123"u8.ToArray()) { Position = 1 };
        await using Stream once = new OnceStream("0123"u8.ToArray());

        await client.PutAsync("k", seekable);
        Assert.Equal(["123", "123"], script.Sent.Select(static sent => sent.Text));
        Assert.NotNull(
            (
                await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => client.PutAsync("k", once))
            ).IdempotencyKey
        );
        Assert.Equal("0123", script.Sent.Last().Text);
        Assert.True(seekable.CanRead && once.CanRead);
    }

    [Fact]
    public async Task Idempotency_keys_are_quoted_and_validated()
    {
        Script script = new Script().Answers(204);
        using DiststoreClient client = script.Client();

        await client.DeleteAsync("k", new WriteOptions { IdempotencyKey = "a\"b\\c d" });
        Assert.Equal("\"a\\\"b\\\\c d\"", script.Only.Header("Idempotency-Key"));
        foreach (string wrong in (string[])["", new('a', 256), "ä", "a\n"])
        {
            await Assert.ThrowsAsync<ArgumentException>(() =>
                client.DeleteAsync("k", new WriteOptions { IdempotencyKey = wrong })
            );
        }

        await Assert.ThrowsAsync<ArgumentException>(() =>
            client.DeleteAsync("k", new WriteOptions { IdempotencyKey = "a", IsRetryable = false })
        );
        Assert.Single(script.Sent);
    }

    [Fact]
    public async Task All_attempts_of_a_call_have_the_same_access_token()
    {
        int given = 0;
        Script script = new Script().Loses().Answers(204).Answers(204);
        using DiststoreClient client = script.Client(options => options.TokenProvider = _ => new($"token{++given}"));

        await client.DeleteAsync("k");
        await client.DeleteAsync("k");

        Assert.Equal(
            ["Bearer token1", "Bearer token1", "Bearer token2"],
            script.Sent.Select(static sent => sent.Header("Authorization"))
        );
    }

    [Fact]
    public async Task A_key_that_stands_for_another_request_is_the_caller_s_mistake()
    {
        using DiststoreClient client = new Script().Refuses(422, "key-reused").Client();

        Assert.Equal(
            DiststoreProblem.IdempotencyKeyReused,
            (
                await Assert.ThrowsAsync<DiststoreRequestException>(() =>
                    client.DeleteAsync("k", new WriteOptions { IdempotencyKey = "a" })
                )
            ).Problem
        );
    }

    [Fact]
    public async Task A_key_that_stands_for_an_attempt_whose_answer_was_lost_says_that_it_may_have_been_done()
    {
        using DiststoreClient client = new Script().Loses().Refuses(422, "key-reused").Client();

        var unknown = await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => client.PutAsync("k", "v"));
        Assert.Equal(DiststoreProblem.IdempotencyKeyReused, unknown.Problem);
    }

    [Fact]
    public void Delays_double_up_to_a_limit_and_Retry_After_counts_after_all_addresses()
    {
        static TimeSpan Ms(int milliseconds) => TimeSpan.FromMilliseconds(milliseconds);
        var longest = new Backoff(Ms(50), Ms(1_000), static () => 0.9999999);
        var shortest = new Backoff(Ms(50), Ms(1_000), static () => 0);

        Assert.Equal(
            [50, 100, 200, 400, 800, 1_000, 1_000],
            Enumerable.Range(1, 7).Select(attempt => Math.Round(longest.GetDelay(attempt, 3, null).TotalMilliseconds))
        );
        Assert.Equal(Ms(25), shortest.GetDelay(1, 3, TimeSpan.FromSeconds(1)));
        Assert.Equal(Ms(700), shortest.GetDelay(3, 3, Ms(700)));
        Assert.Equal(Ms(1_000), shortest.GetDelay(3, 3, TimeSpan.FromHours(1)));
        Assert.Equal(Ms(500), shortest.GetDelay(int.MaxValue, 1, null));
        Assert.Equal(Ms(1), new Backoff(Ms(1), Ms(1), static () => 0).GetDelay(1, 1, null));
    }

    private sealed class OnceStream(byte[] bytes) : MemoryStream(bytes)
    {
        public override bool CanSeek => false;
    }
}
