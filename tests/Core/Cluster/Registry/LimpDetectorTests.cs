using Diststore.Cluster.Registry;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <summary>The comparison of the delays of the primary a and the secondary b. Times are in milliseconds.</summary>
public sealed class LimpDetectorTests
{
    private const int Window = LimpDetector.WindowRounds;

    private static readonly MasterId A = new("a", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterId B = new("b", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterId C = new("c", Guid.NewGuid(), Guid.NewGuid());

    private readonly List<EventDraft> _events = [];
    private readonly LimpDetector _detector;
    private MasterView _view = new(5, Guid.NewGuid(), A, B, OtherInSync: true);
    private TimeSpan _now;
    private long _sequence;
    private bool _hasWrites = true;
    private MasterId? _inGracePeriod;
    private MasterId? _ineligible;

    public LimpDetectorTests()
    {
        var log = new MasterRegistryLog(NullLogger.Instance, new EventRecorder("c", _events.Add));
        _detector = new LimpDetector(log, static () => new RegistrySettings());
        Run(1); // shows where the log ends
    }

    [Theory]
    [InlineData(400, 2, 0, "a")]
    [InlineData(2, 400, 0, "b")]
    [InlineData(60, 2, 60, "a")]
    [InlineData(75, 2, 0, null)]
    [InlineData(400, 80, 0, null)]
    [InlineData(400, 400, 0, null)]
    public void A_master_limps_above_both_limits(int fsyncOfA, int fsyncOfB, int pingOfA, string? expected)
    {
        Run(Window - 1, fsyncOfA, fsyncOfB, pingOfA);
        Assert.Null(_detector.Limping);

        Run(1, fsyncOfA, fsyncOfB, pingOfA);
        Assert.Equal(expected, _detector.Limping?.Id.Name);
    }

    [Fact]
    public void Occasional_stalls_are_not_reported()
    {
        for (int i = 0; i < Window; i++)
        {
            Run(7);
            Run(3, fsyncOfA: 400, pingOfA: 400);
        }

        Assert.Empty(_events);
    }

    [Fact]
    public void Rounds_without_writes_do_not_count()
    {
        _hasWrites = false;
        Run(2 * Window, fsyncOfA: 400);
        Assert.Empty(_events);
    }

    [Fact]
    public void Rounds_with_a_grace_period_do_not_count()
    {
        _inGracePeriod = B;
        Run(2 * Window, fsyncOfA: 400);
        Assert.Empty(_events);
    }

    [Fact]
    public void A_report_lasts_near_the_limit_and_has_one_event_for_its_start_and_one_for_its_end()
    {
        Run(Window, fsyncOfA: 80);
        Run(Window, fsyncOfA: 70);
        Assert.Equal(TimeSpan.FromMilliseconds(70), _detector.Limping?.Delay);

        Run(Window);
        Assert.Null(_detector.Limping);
        Assert.Equal(["a limps", "a no longer counts as limping"], _events.Select(static draft => draft.Text));
        Assert.All(_events, static draft => Assert.Equal(("limping", "a"), (draft.Kind, draft.Node)));
    }

    [Fact]
    public void A_report_ends_when_its_delays_are_out_of_date()
    {
        Run(Window, fsyncOfA: 400);
        _hasWrites = false;
        Run(Window, fsyncOfA: 400);
        Assert.NotNull(_detector.Limping);

        _now += LimpDetector.IdleLimit;
        Run(1, fsyncOfA: 400);
        Assert.Null(_detector.Limping);
    }

    [Fact]
    public void A_report_outlasts_a_handover_and_ends_when_the_master_leaves()
    {
        Run(Window, fsyncOfA: 400);
        Assert.Equal(
            "a ping and an fsync take 400 ms, against 2 ms on b; to replace it, run 'diststore step-down a' and then "
                + "again 'diststore step-down a'",
            Assert.Single(_events).Detail
        );

        _view = _view with { Primary = B, Other = A };
        Run(1, fsyncOfA: 400);
        string? advice = _detector.Limping?.Describe(_view, minInSync: 2);
        Assert.Contains("run 'diststore step-down a' (writes are refused until", advice, StringComparison.Ordinal);

        _view = _view with { Other = C, OtherInSync = false };
        Run(1, fsyncOfA: 400);
        Assert.Null(_detector.Limping);
    }

    [Fact]
    public void Without_a_successor_the_advice_has_no_command()
    {
        _ineligible = C;
        Run(Window, fsyncOfA: 400);
        Assert.EndsWith(
            "on b; no other node can replace it, so repair its machine, or add a node",
            Assert.Single(_events).Detail,
            StringComparison.Ordinal
        );
    }

    private void Run(int rounds, int fsyncOfA = 2, int fsyncOfB = 2, int pingOfA = 0)
    {
        for (int i = 0; i < rounds; i++)
        {
            _now += MasterRegistry.TickPeriod;
            _sequence += _hasWrites ? 1 : 0;
            _detector.OnPlainPing(A, TimeSpan.FromMilliseconds(pingOfA));
            _detector.OnPlainPing(B, TimeSpan.Zero);
            PingReply[] replies = [ReplyOf(A, fsyncOfA), ReplyOf(B, fsyncOfB), ReplyOf(C, fsync: 2)];
            _detector.OnRound(_view, replies.ToDictionary(static reply => reply.Id.Name), _now);
        }
    }

    private PingReply ReplyOf(MasterId node, int fsync)
    {
        var last = new LogPosition(_view.Epoch, _sequence);
        return new PingReply(node, _view, _view.Epoch, last, last, 0, true, null, _view.RoleOf(node))
        {
            IsEligible = node != _ineligible,
            Disk = new DiskReport(HasWritten: false, node == _inGracePeriod, TimeSpan.FromMilliseconds(fsync)),
        };
    }
}
