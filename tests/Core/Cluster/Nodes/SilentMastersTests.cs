using Diststore.Cluster.Nodes.Health;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>The time that the event of a master's loss gets.</summary>
public sealed class SilentMastersTests
{
    private static readonly MasterId A = new("a", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterId B = new("b", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterId RestartedA = A with { IncarnationId = Guid.NewGuid() };

    private readonly TestTime _time = new();
    private readonly SilentMasters _silent;

    public SilentMastersTests()
    {
        _silent = new SilentMasters(_time);
        _silent.Update([A, B], [A, B], hasMajority: true);
    }

    [Fact]
    public void A_silence_outlasts_the_view_and_the_return_of_a_majority()
    {
        LoseMajority([A], TimeSpan.FromHours(3));
        _time.Advance(SilentMasters.Retention);
        _silent.Update([RestartedA], [RestartedA], hasMajority: true);

        Assert.Equal(_time.Start, _silent.TakeStartOf("a"));
        Assert.Equal(_time.Start, _silent.TakeStartOf("b"));
    }

    [Fact]
    public void A_reply_ends_a_silence()
    {
        LoseMajority([A, B], SilentMasters.MinOutage / 2);
        _silent.Update([A, B], [A], hasMajority: true);

        Assert.Null(_silent.TakeStartOf("a"));
        Assert.Equal(_time.Start, _silent.TakeStartOf("b"));
    }

    [Fact]
    public void A_master_that_dies_soon_after_a_failover_gets_no_earlier_time()
    {
        LoseMajority([A, B], SilentMasters.MinOutage / 2);
        _time.Advance(SilentMasters.Retention / 2);
        _silent.Update([A], [A], hasMajority: true);

        Assert.Null(_silent.TakeStartOf("b"));
    }

    [Fact]
    public void A_former_master_that_a_majority_does_not_declare_lost_is_alive()
    {
        LoseMajority([A], SilentMasters.MinOutage);
        _time.Advance(2 * SilentMasters.Retention);
        _silent.Update([A], [A], hasMajority: true);

        Assert.Null(_silent.TakeStartOf("b"));
    }

    [Fact]
    public void The_loss_of_a_later_incarnation_does_not_get_the_earlier_time()
    {
        LoseMajority([A, B], SilentMasters.MinOutage);
        Assert.Equal(_time.Start, _silent.TakeStartOf("a"));
        LoseMajority([A, B], SilentMasters.MinOutage);
        Assert.Null(_silent.TakeStartOf("a"));

        DateTimeOffset secondLoss = _time.GetUtcNow();
        LoseMajority([RestartedA, B], SilentMasters.MinOutage);
        Assert.Equal(secondLoss, _silent.TakeStartOf("a"));
    }

    private void LoseMajority(MasterId[] inSyncSet, TimeSpan duration)
    {
        _silent.Update(inSyncSet, [], hasMajority: false);
        _time.Advance(duration);
        _silent.Update(inSyncSet, [], hasMajority: false);
    }
}
