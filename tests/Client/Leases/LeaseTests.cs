using System.Text;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Leases;

public sealed class LeaseTests
{
    [Fact]
    public void Fencing_tokens_are_ordered_by_epoch_then_sequence_also_as_text()
    {
        FencingToken[] rising =
        [
            new(1, 2),
            new(1, 10),
            new(2, 1),
            new(10, 1),
            new(10, long.MaxValue),
            new(long.MaxValue, 0),
        ];

        Assert.Equal(rising, rising.Reverse().Order());
        Assert.Equal(rising, rising.Reverse().OrderBy(static token => token.ToString(), StringComparer.Ordinal));
        Assert.All(rising, static token => Assert.Equal(38, token.ToString().Length));
        Assert.True(
            rising[0] < rising[1]
                && rising[1] <= rising[2]
                && rising[2] > rising[1]
                && rising[0] >= new FencingToken(1, 2)
        );
        Assert.Equal(new FencingToken(3, 14), FencingToken.Of(EntryVersion.Parse("3-14")));
    }

    [Theory]
    [InlineData(0.9)]
    [InlineData(601)]
    public async Task A_term_out_of_range_is_refused(double seconds)
    {
        using DiststoreClient client = new Script().Client();

        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() =>
            client.AcquireLeaseAsync("job", TimeSpan.FromSeconds(seconds))
        );
    }

    [Fact]
    public async Task A_value_that_is_not_a_lease_is_never_overwritten()
    {
        Script script = new Script().Answers(200, "5 apples", ("ETag", "\"1-1\""));
        using DiststoreClient client = script.Client();

        await Assert.ThrowsAsync<InvalidOperationException>(() =>
            client.AcquireLeaseAsync("cart", TimeSpan.FromSeconds(5))
        );
        Assert.Equal("GET", script.Only.Method);
    }

    [Fact]
    public async Task Waiting_goes_on_while_the_cluster_is_away_for_longer_than_the_timeout_of_a_call()
    {
        var time = new TestTime();
        Script script = new Script()
            .NoConnection()
            .NoConnection()
            .Refuses(404, "no-such-key")
            .Refuses(503, "nothing-done")
            .Refuses(503, "nothing-done")
            .Refuses(404, "no-such-key")
            .Answers(201, "", ("ETag", "\"1-1\""))
            .Answers(204);
        using DiststoreClient client = script.Client(options =>
        {
            options.TimeProvider = time;
            options.Timeout = TimeSpan.FromSeconds(1.5);
            options.FirstRetryDelay = options.MaxRetryDelay = TimeSpan.FromSeconds(2);
        });

        Task<DiststoreLease> acquiring = client.AcquireLeaseAsync("job", TimeSpan.FromSeconds(5));
        for (int i = 0; i < 4; i++)
        {
            await time.FireAsync(TimeSpan.FromSeconds(1));
        }

        await using DiststoreLease lease = await acquiring;
        Assert.True(lease.IsHeld);
    }

    [Fact]
    public async Task Waiting_ends_if_the_access_token_is_refused_or_the_caller_cancels()
    {
        using DiststoreClient refused = new Script().NoConnection().Refuses(401, "unauthorized").Client();
        await Assert.ThrowsAsync<DiststoreRequestException>(() =>
            refused.AcquireLeaseAsync("job", TimeSpan.FromSeconds(5))
        );

        using var cancellation = new CancellationTokenSource();
        var arrived = new TaskCompletionSource();
        using DiststoreClient away = new Script().NoConnection().Hangs(arrived).Client();
        Task<DiststoreLease> acquiring = away.AcquireLeaseAsync("job", TimeSpan.FromSeconds(5), cancellation.Token);
        await arrived.Task;
        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => acquiring);
    }

    [Fact]
    public async Task An_attempt_takes_over_if_an_earlier_one_saw_the_same_version_a_term_ago()
    {
        var time = new TestTime();
        string other = Encoding.UTF8.GetString(new LeaseValue("job", TimeSpan.FromSeconds(5)).Bytes.Span);
        Script script = new Script()
            .Answers(200, other, ("ETag", "\"1-7\""))
            .Answers(200, other, ("ETag", "\"1-7\""))
            .Answers(200, other, ("ETag", "\"1-7\""))
            .Answers(204, "", ("ETag", "\"2-9\""))
            .Answers(204);
        using DiststoreClient client = script.Client(options => options.TimeProvider = time);

        Assert.Null(await client.TryAcquireLeaseAsync("job", TimeSpan.FromSeconds(60)));
        time.Advance(TimeSpan.FromSeconds(4.9));
        Assert.Null(await client.TryAcquireLeaseAsync("job", TimeSpan.FromSeconds(60)));
        time.Advance(TimeSpan.FromSeconds(0.1));
        await using DiststoreLease? lease = await client.TryAcquireLeaseAsync("job", TimeSpan.FromSeconds(60));

        Assert.NotNull(lease);
        Assert.Equal(new FencingToken(2, 9), lease.FencingToken);
        Assert.Equal("\"1-7\"", script.Sent.Last().Header("If-Match"));
        Assert.Equal(lease.Value.ToArray(), script.Sent.Last().Body);
        Assert.True(lease.IsHeld);
        time.Advance(TimeSpan.FromSeconds(54));
        // The timer has not fired yet, as after a pause of the process.
        Assert.False(lease.IsHeld || lease.Lost.IsCancellationRequested);
    }

    [Fact]
    public void A_client_remembers_a_limited_number_of_leases()
    {
        var time = new TestTime();
        var sightings = new LeaseSightings(time, maxKeys: 2);

        _ = (sightings.RecordAndGetRemainingTerm(Seen("a")), sightings.RecordAndGetRemainingTerm(Seen("b")));
        time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal(TimeSpan.FromSeconds(4), sightings.RecordAndGetRemainingTerm(Seen("a")));
        _ = sightings.RecordAndGetRemainingTerm(Seen("c")); // forgets b

        Assert.Equal(TimeSpan.FromSeconds(4), sightings.RecordAndGetRemainingTerm(Seen("a")));
        Assert.Equal(TimeSpan.FromSeconds(5), sightings.RecordAndGetRemainingTerm(Seen("b")));
    }

    private static DiststoreEntry Seen(string key) =>
        new(
            new EntryInfo { Key = key, Version = EntryVersion.Parse("1-1") },
            new LeaseValue(key, TimeSpan.FromSeconds(5)).Bytes
        );
}
