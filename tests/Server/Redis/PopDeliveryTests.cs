using Diststore.Server.Redis.Cluster;

namespace Diststore.Server.Tests.Redis;

/// <summary>The rule that decides whether the elements of a blocking pop return.</summary>
public sealed class PopDeliveryTests
{
    private const int Never = -1;

    // The reply is 4 s old, and the previous one 60 s. A failure counts from 4 s before a reply.
    [Theory]
    [InlineData(false, nameof(NextStep.Command), false, Never, true)]
    [InlineData(false, nameof(NextStep.Silence), false, Never, true)]
    [InlineData(false, nameof(NextStep.ClosedByClient), false, Never, true)]
    [InlineData(false, nameof(NextStep.ClosedByServer), false, Never, true)]
    [InlineData(true, nameof(NextStep.Command), false, Never, false)]
    [InlineData(true, nameof(NextStep.Command), true, 0, false)]
    [InlineData(true, nameof(NextStep.ClosedByServer), false, Never, true)]
    [InlineData(true, nameof(NextStep.Silence), false, Never, false)]
    [InlineData(true, nameof(NextStep.Silence), true, Never, true)]
    [InlineData(true, nameof(NextStep.Silence), false, 0, true)]
    [InlineData(true, nameof(NextStep.Silence), false, 7, true)]
    [InlineData(true, nameof(NextStep.Silence), false, 8, false)]
    [InlineData(true, nameof(NextStep.ClosedByClient), false, Never, false)]
    [InlineData(true, nameof(NextStep.ClosedByClient), true, Never, true)]
    [InlineData(true, nameof(NextStep.ClosedByClient), false, 0, true)]
    [InlineData(true, nameof(NextStep.ClosedByClient), false, 63, true)]
    [InlineData(true, nameof(NextStep.ClosedByClient), false, 64, false)]
    public void An_element_returns_only_if_its_reply_is_in_doubt_or_something_failed(
        bool hasArrived,
        string next,
        bool wasPaused,
        int secondsSinceFailure,
        bool returns
    )
    {
        var delivery = new PopDelivery(
            hasArrived,
            Enum.Parse<NextStep>(next),
            wasPaused,
            Reply: TimeSpan.FromSeconds(4),
            PreviousReply: TimeSpan.FromSeconds(60),
            secondsSinceFailure == Never ? TimeSpan.MaxValue : TimeSpan.FromSeconds(secondsSinceFailure)
        );

        Assert.Equal(returns, delivery.MustRequeue());
    }
}
