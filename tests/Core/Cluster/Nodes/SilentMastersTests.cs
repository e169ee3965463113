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
        _silent.Update([A], [], hasMajority: false);
        _time.Advance(TimeSpan.FromHours(3));
        _silent.Update([A], [RestartedA], hasMajority: false);
        _time.Advance(SilentMasters.Retention);
        _silent.Update([RestartedA], [RestartedA], hasMajority: true);

        Assert.Equal(_time.Start, _silent.TakeStartOf("a"));
        Assert.Equal(_time.Start, _silent.TakeStartOf("b"));
    }

    [Fact]
    public void A_reply_ends_a_silence()
    {
        _silent.Update([A, B], [], hasMajority: true);
        _time.Advance(2 * SilentMasters.Retention);
        _silent.Update([A, B], [A], hasMajority: true);

        Assert.Null(_silent.TakeStartOf("a"));
        Assert.Equal(_time.Start, _silent.TakeStartOf("b"));
    }

    [Fact]
    public void A_former_master_that_a_majority_does_not_declare_lost_is_alive()
    {
        _silent.Update([A], [A], hasMajority: true);
        _time.Advance(2 * SilentMasters.Retention);
        _silent.Update([A], [A], hasMajority: true);

        Assert.Null(_silent.TakeStartOf("b"));
    }

    [Fact]
    public void The_loss_of_a_later_incarnation_does_not_get_the_earlier_time()
    {
        _silent.Update([A, B], [B], hasMajority: true);
        Assert.Equal(_time.Start, _silent.TakeStartOf("a"));
        _time.Advance(TimeSpan.FromSeconds(1));
        _silent.Update([A, B], [B], hasMajority: true);
        Assert.Null(_silent.TakeStartOf("a"));

        _silent.Update([RestartedA, B], [B], hasMajority: true);
        Assert.Equal(_time.GetUtcNow(), _silent.TakeStartOf("a"));
    }
}
