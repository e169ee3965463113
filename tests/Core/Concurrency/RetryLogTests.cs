using Diststore.Core.Concurrency;

namespace Diststore.Core.Tests.Concurrency;

public sealed class RetryLogTests
{
    private readonly RetryLog _log = new();

    [Fact]
    public void The_first_failure_each_other_reason_and_the_end_are_logged()
    {
        Assert.False(_log.OnSuccess());
        string[] reasons = ["down", "down", "read only", "down", "read only"];
        Assert.Equal([true, false, true, false, false], reasons.Select(_log.OnFailure));
        Assert.Equal([true, false], new[] { _log.OnSuccess(), _log.OnSuccess() });
        Assert.True(_log.OnFailure("down"));
    }

    [Fact]
    public void Reasons_that_differ_only_in_the_counters_at_their_end_are_one()
    {
        string[] reasons =
        [
            .. Enumerable.Range(0, 5).Select(static i => $"{new string('x', RetryLog.ComparedCharacters)}, mc: {i}"),
        ];
        Assert.Equal([true, false, false, false, false], reasons.Select(_log.OnFailure));
    }

    [Fact]
    public void Reasons_that_differ_each_time_are_bounded()
    {
        string[] reasons = [.. Enumerable.Range(1, 100).Select(static i => new string('x', i))];
        Assert.Equal(RetryLog.MaxReasons, reasons.Count(_log.OnFailure));
        Assert.True(_log.OnSuccess());
    }
}
