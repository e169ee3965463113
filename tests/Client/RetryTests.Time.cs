using System.IO.Pipelines;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests;

/// <content>Timeouts of calls.</content>
public sealed partial class RetryTests
{
    private readonly TestTime _time = new();

    [Theory]
    [InlineData(null)]
    [InlineData("mine")]
    public async Task An_unknown_outcome_at_the_timeout_has_the_key_that_the_caller_chose(string? key)
    {
        Script script = new Script().Hangs().Hangs();
        using DiststoreClient client = script.Client(options =>
        {
            options.TimeProvider = _time;
            options.AttemptTimeout = TimeSpan.FromSeconds(10);
            options.Timeout = TimeSpan.FromSeconds(15);
            options.FirstRetryDelay = options.MaxRetryDelay = TimeSpan.FromSeconds(2);
        });

        Task<WriteResult> put = client.PutAsync("k", "v", new PutOptions { IdempotencyKey = key });
        await _time.FireAsync(TimeSpan.FromSeconds(7.5));
        await _time.FireAsync(TimeSpan.FromSeconds(1));
        await _time.FireAsync(TimeSpan.FromSeconds(6.5));
        var error = await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => put);

        Assert.Equal(key, error.IdempotencyKey);
        Assert.Equal((2, new Uri("http://b:2")), (error.Attempts, error.Address));
        Assert.Single(script.Sent.Select(static sent => sent.Header("Idempotency-Key")).Distinct());
        Assert.All(script.Sent, sent => Assert.Equal(key is null ? "15" : null, sent.Header("Idempotency-Lifetime")));
    }

    [Theory]
    [InlineData(10, 2)]
    [InlineData(0.5, 0.25)]
    public async Task A_call_leaves_a_node_that_hangs_in_time(double timeout, double attempt)
    {
        Script script = new Script().Hangs().Answers(201);
        using DiststoreClient client = script.Client(options =>
        {
            options.TimeProvider = _time;
            options.Timeout = TimeSpan.FromSeconds(timeout);
            options.FirstRetryDelay = options.MaxRetryDelay = TimeSpan.FromMilliseconds(100);
        });

        Task<WriteResult> put = client.PutAsync("k", "v");
        await _time.FireAsync(TimeSpan.FromSeconds(attempt));
        await _time.FireAsync(TimeSpan.FromMilliseconds(50));

        Assert.True((await put).IsApplied);
    }

    [Fact]
    public async Task Attempts_get_more_time_after_a_timeout()
    {
        using DiststoreClient client = new Script()
            .Hangs()
            .Hangs()
            .Hangs()
            .Client(options =>
            {
                options.TimeProvider = _time;
                options.Timeout = TimeSpan.FromSeconds(16);
                options.FirstRetryDelay = options.MaxRetryDelay = TimeSpan.FromSeconds(2);
            });

        Task<DiststoreEntry?> get = client.GetAsync("k");
        foreach (int seconds in new[] { 2, 1, 4, 1, 8 })
        {
            await _time.FireAsync(TimeSpan.FromSeconds(seconds));
        }

        Assert.Equal(3, (await Assert.ThrowsAsync<DiststoreUnavailableException>(() => get)).Attempts);
    }

    [Fact]
    public async Task A_response_that_has_begun_may_take_the_rest_of_the_call()
    {
        var body = new Pipe();
        using DiststoreClient client = new Script().Client(options =>
        {
            options.TimeProvider = _time;
            options.CreateHandler = () => new SlowBody(body.Reader.AsStream());
        });

        Task<DiststoreEntry?> get = client.GetAsync("k");
        _time.AdvanceSeconds(29);
        await body.Writer.WriteAsync("value"u8.ToArray());
        await body.Writer.CompleteAsync();

        Assert.Equal("value", (await get.WaitAsync(Eventually.Timeout))!.GetText());
    }

    [Fact]
    public async Task The_lifetime_of_a_key_is_the_timeout_of_the_call()
    {
        Script script = new Script().Answers(201).Answers(201).Answers(200, "1", ("Diststore-Sequence", "1"));
        using DiststoreClient client = script.Client();
        await client.PutAsync("k", "v", new PutOptions { Timeout = TimeSpan.FromMilliseconds(1500) });
        await client.PutAsync("k", "v", new PutOptions { Timeout = TimeSpan.FromMinutes(5) });
        await client.IncrementAsync("k");
        Assert.Equal(["2", "300", "30"], script.Sent.Select(static sent => sent.Header("Idempotency-Lifetime")));
    }

    [Fact]
    public async Task A_write_is_not_repeated_after_the_machine_was_suspended_beyond_the_timeout()
    {
        Script script = new Script().Hangs().Answers(201);
        using DiststoreClient client = script.Client(options => options.TimeProvider = _time);

        Task<WriteResult> put = client.PutAsync("k", "v");
        _time.JumpWall(TimeSpan.FromMinutes(1));
        await _time.FireAsync(TimeSpan.FromSeconds(2));
        Assert.Equal(
            1,
            (
                await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() =>
                    put.WaitAsync(TimeSpan.FromSeconds(30))
                )
            ).Attempts
        );
        Assert.Single(script.Sent);
    }

    [Fact]
    public async Task A_long_value_may_take_all_of_the_call_s_time_to_be_sent()
    {
        using DiststoreClient client = new Script()
            .Hangs()
            .Client(options =>
            {
                options.TimeProvider = _time;
                options.AttemptTimeout = TimeSpan.FromSeconds(10);
                options.Timeout = TimeSpan.FromSeconds(15);
            });

        Task<WriteResult> put = client.PutAsync("k", new byte[2 << 20]);
        await _time.FireAsync(TimeSpan.FromSeconds(15));
        Assert.Equal(1, (await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => put)).Attempts);
    }

    [Fact]
    public async Task A_timeout_before_the_connection_means_that_nothing_was_applied()
    {
        using DiststoreClient client = new Script().Client(static options =>
        {
            options.CreateHandler = static () => new NeverConnected();
            options.Timeout = TimeSpan.FromMilliseconds(50);
        });

        await Assert.ThrowsAsync<DiststoreUnavailableException>(() => client.PutAsync("k", "v"));
        await Assert.ThrowsAsync<DiststoreUnavailableException>(() => client.DeleteAsync("k"));
    }

    [Fact]
    public async Task A_write_whose_connection_takes_too_long_is_retried_as_a_timeout()
    {
        var retry = new TaskCompletionSource<RetryInfo>(TaskCreationOptions.RunContinuationsAsynchronously);
        using DiststoreClient client = new Script().Client(options =>
        {
            options.CreateHandler = static () =>
                new SocketsHttpHandler
                {
                    ConnectTimeout = TimeSpan.FromMilliseconds(1),
                    ConnectCallback = static (_, timeout) =>
                        new(new TaskCompletionSource<Stream>().Task.WaitAsync(timeout)),
                };
            options.TimeProvider = _time;
            options.OnRetry = info => retry.TrySetResult(info);
        });
        using var stop = new CancellationTokenSource();

        Task<WriteResult> put = client.PutAsync("k", "v", cancellationToken: stop.Token);

        RetryInfo first = await retry.Task.WaitAsync(Eventually.Timeout);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => put);
        Assert.Equal(ConnectLimit.TimeoutText, first.Reason);
        Assert.True(first.IsTimeout);
    }

    [Fact]
    public async Task An_unknown_outcome_stays_unknown_after_later_failures()
    {
        Script script = new Script()
            .Loses()
            .Refuses(503, "nothing-done")
            .Refuses(503, "nothing-done")
            .Refuses(503, "nothing-done");
        using DiststoreClient client = script.Client(FourAttempts);

        Task<WriteResult> delete = client.DeleteAsync("k");
        await PassFourAttemptsAsync();
        var error = await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => delete);

        Assert.Equal(DiststoreProblem.NothingDone, error.Problem);
    }

    [Fact]
    public async Task If_the_last_attempt_is_cut_short_the_exception_has_the_earlier_reason()
    {
        using DiststoreClient client = new Script()
            .Throws(new HttpRequestException(HttpRequestError.SecureConnectionError, "wrong certificate"))
            .Hangs()
            .Client(options =>
            {
                options.TimeProvider = _time;
                options.Timeout = TimeSpan.FromSeconds(1.8);
                options.FirstRetryDelay = options.MaxRetryDelay = TimeSpan.FromSeconds(2);
            });

        Task<DiststoreEntry?> get = client.GetAsync("k");
        await _time.FireAsync(TimeSpan.FromSeconds(1));
        await _time.FireAsync(TimeSpan.FromSeconds(0.8));
        var error = await Assert.ThrowsAsync<DiststoreUnavailableException>(() => get);

        Assert.Contains("wrong certificate", error.Message, StringComparison.Ordinal);
        Assert.Equal((2, new Uri("http://a:1")), (error.Attempts, error.Address));
    }

    [Fact]
    public async Task If_no_attempt_was_applied_the_exception_says_so()
    {
        Script script = new Script()
            .Refuses(503, "nothing-done")
            .Refuses(503, "nothing-done")
            .Refuses(503, "nothing-done")
            .Refuses(503, "nothing-done");
        using DiststoreClient client = script.Client(FourAttempts);

        Task<WriteResult> put = client.PutAsync("k", "v");
        await PassFourAttemptsAsync();
        var error = await Assert.ThrowsAsync<DiststoreUnavailableException>(() => put);

        Assert.Equal((DiststoreProblem.NothingDone, 503, 4), (error.Problem, error.StatusCode, error.Attempts));
        Assert.Equal(4, script.Sent.Count);
    }

    [Fact]
    public async Task No_attempt_starts_without_time_left()
    {
        // The timeout falls between two readings of the clock, depending on how long each takes.
        for (int microseconds = 503; microseconds < 30_000; microseconds += 503)
        {
            var script = new Script();
            for (int i = 0; i < 100; i++)
            {
                script.Refuses(503, "nothing-done");
            }

            using DiststoreClient client = script.Client(options =>
            {
                options.TimeProvider = new SlowClock(TimeSpan.FromMicroseconds(microseconds));
                options.Timeout = TimeSpan.FromMilliseconds(100);
            });

            var error = await Assert.ThrowsAsync<DiststoreUnavailableException>(() => client.PutAsync("k", "v"));
            Assert.Equal(DiststoreProblem.NothingDone, error.Problem);
        }
    }

    // The attempts begin after 0, 200, 400 and 600 ms. A fifth would begin when the call's time is over.
    private void FourAttempts(DiststoreClientOptions options)
    {
        options.TimeProvider = _time;
        options.Timeout = TimeSpan.FromMilliseconds(750);
        options.FirstRetryDelay = options.MaxRetryDelay = TimeSpan.FromMilliseconds(400);
    }

    private async Task PassFourAttemptsAsync()
    {
        for (int wait = 0; wait < 3; wait++)
        {
            await _time.FireAsync(TimeSpan.FromMilliseconds(200));
        }
    }

    // Each reading takes the same time. Waits between attempts end at once, and no attempt ever reaches its deadline.
    private sealed class SlowClock(TimeSpan reading) : SteppingTime(reading)
    {
        private static readonly TimeSpan Wait = TimeSpan.FromMilliseconds(1);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            System.CreateTimer(callback, state, dueTime == Wait ? TimeSpan.Zero : Timeout.InfiniteTimeSpan, period);
    }

    private sealed class SlowBody(Stream body) : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request,
            CancellationToken cancellationToken
        ) =>
            Task.FromResult(
                new HttpResponseMessage
                {
                    Headers = { { "Diststore-Node", "a" }, { "ETag", "\"1-1\"" } },
                    Content = new StreamContent(body),
                }
            );
    }

    // Waits for a connection, so that the body is never read.
    private sealed class NeverConnected : HttpMessageHandler
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request,
            CancellationToken cancellationToken
        )
        {
            await new TaskCompletionSource().Task.WaitAsync(cancellationToken);
            throw new InvalidOperationException("this never ends");
        }
    }
}
