using Diststore.Tests.Common;

namespace Diststore.Client.Tests;

/// <summary>The <c>Idempotency-Position</c> of the attempts of a write.</summary>
public sealed class PositionTests
{
    private const string Header = "Idempotency-Position";

    [Fact]
    public async Task A_write_fetches_a_position_unless_the_client_has_a_recent_one()
    {
        var time = new TestTime();
        Script script = new Script()
            .Refuses(409, "position-expired", (Header, "a"))
            .Answers(204, "", (Header, "b"))
            .Answers(204, "", (Header, "c"))
            .Refuses(409, "position-expired", (Header, "d"))
            .Answers(204);
        using DiststoreClient client = script.Client(options => options.TimeProvider = time);

        await client.PutAsync("k", "1");
        await client.PutAsync("k", "2");
        time.Advance(TimeSpan.FromSeconds(10));
        await client.PutAsync("k", "3");

        Assert.Equal(["none", "a", "b", "none", "d"], script.Sent.Select(static sent => sent.Header(Header)));
    }

    [Fact]
    public async Task After_a_lost_attempt_the_position_stays_and_if_it_expires_the_write_is_unknown()
    {
        Script script = new Script()
            .Refuses(409, "position-expired", (Header, "a"))
            .Loses()
            .Refuses(409, "position-expired", (Header, "b"));
        using DiststoreClient client = script.Client();

        await Assert.ThrowsAsync<DiststoreOutcomeUnknownException>(() => client.IncrementAsync("n"));

        Assert.Equal(["none", "a", "a"], script.Sent.Select(static sent => sent.Header(Header)));
        Assert.Equal([null, null, "true"], script.Sent.Select(static sent => sent.Header("Idempotency-Repeat")));
    }

    [Fact]
    public async Task A_lost_attempt_without_a_position_does_not_keep_the_write_from_taking_one()
    {
        Script script = new Script().Loses().Refuses(409, "position-expired", (Header, "a")).Answers(204);
        using DiststoreClient client = script.Client();

        Assert.Equal(WriteStatus.Replaced, (await client.PutAsync("k", "1")).Status);
    }
}
