using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Grains.Events;
using Diststore.Tests.Common;

namespace Diststore.Grains.Tests;

/// <summary>The events that one node keeps.</summary>
public sealed class EventLogTests
{
    private static readonly DateTimeOffset At = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private readonly EventLog _log = new("a", TimeProvider.System);

    [Fact]
    public void A_flood_of_events_stays_bounded_and_leaves_rare_ones()
    {
        _log.Record(new EventDraft("took-over", EventLevel.Warning, "a took over from b"));
        for (int i = 0; i < 100_000; i++)
        {
            _log.Record(new EventDraft("refused", EventLevel.Warning, $"{i}"));
        }

        Assert.Equal(1 + EventLog.MaxPerMinute, _log.Latest(int.MaxValue).Length);

        // The flood of all other nodes.
        foreach (int[] numbers in Enumerable.Range(0, 100_000).Chunk(IClusterEvents.MaxEvents))
        {
            _log.Add(numbers.Select(static i => Event($"b-{i}", At.AddYears(10).AddSeconds(i), "refused")));
        }

        ClusterEvent[] latest = _log.Latest(int.MaxValue);
        Assert.Equal(IClusterEvents.MaxEvents, latest.Length);
        Assert.Equal("b-99999", latest[0].Id);
        Assert.Single(latest, static one => one.Kind == "took-over");
        Assert.Equal(IClusterEvents.MaxEvents, _log.Read(Guid.Empty, 0).Events.Length);
    }

    [Fact]
    public void Events_of_the_same_time_keep_the_order_of_their_numbers()
    {
        const int Surplus = 20;
        string[] ids = [.. Enumerable.Range(1, IClusterEvents.MaxEvents + Surplus).Select(static i => $"b-{i}")];

        _log.Add(ids.Select(static id => Event(id, At, "refused")));

        Assert.Equal(ids.Skip(Surplus).Reverse(), _log.Latest(int.MaxValue).Select(static one => one.Id));
    }

    [Fact]
    public void Nodes_agree_on_an_event_that_several_of_them_observed()
    {
        var other = new EventLog("b", TimeProvider.System);
        foreach (EventLog log in new[] { _log, other })
        {
            log.Record(
                new EventDraft("lost", EventLevel.Bad, "c is lost")
                {
                    SharedId = "ended-c",
                    IsSeenByAll = true,
                    Node = "c",
                }
            );
        }

        _log.Add(other.Read(Guid.Empty, 0).Events);
        other.Add(_log.Read(Guid.Empty, 0).Events);
        Assert.Equal(Assert.Single(_log.Latest(10)), Assert.Single(other.Latest(10)));
        Assert.Empty(_log.Read(Guid.Empty, 0, onlyToSend: true).Events);
        _log.Record(
            new EventDraft("out-of-sync", EventLevel.Warning, "c is no longer in sync")
            {
                SharedId = "out-of-sync-4",
                Node = "c",
            }
        );
        Assert.Single(_log.Read(Guid.Empty, 0, onlyToSend: true).Events);
    }

    [Fact]
    public void A_reader_gets_each_event_once_and_all_of_them_from_another_log()
    {
        _log.Add([Event("x", At, "joined"), Event("y", At, "joined")]);
        EventPage first = _log.Read(Guid.Empty, 0);
        Assert.Equal(2, first.Events.Length);
        _log.Add([Event("y", At, "joined"), Event("z", At.AddDays(-1), "joined")]);
        Assert.Equal("z", Assert.Single(_log.Read(first.Log, first.Through).Events).Id);
        Assert.Equal(3, _log.Read(Guid.NewGuid(), first.Through).Events.Length);
    }

    [Fact]
    public void A_node_with_a_wrong_clock_dates_its_events_by_the_time_of_the_cluster()
    {
        var log = new EventLog("c", new TestTime { Start = At.AddHours(2) }) { ClusterTime = static () => At };

        log.Record(new EventDraft("sync", EventLevel.Info, "c syncs"));
        log.Record(new EventDraft("lost", EventLevel.Bad, "b is lost") { Time = At.AddHours(2).AddSeconds(-5) });

        Assert.Equal([At, At.AddSeconds(-5)], log.Latest(10).Select(static one => one.Time));
    }

    [Fact]
    public void Long_texts_are_cut_and_refused()
    {
        _log.Record(
            new EventDraft(
                "disk",
                EventLevel.Bad,
                new string('x', 10_000),
                string.Concat(Enumerable.Repeat("\U0001F600", 5_000))
            )
        );
        ClusterEvent cut = Assert.Single(_log.Latest(1));
        EventDraft.Validate([cut]);
        Assert.Equal(EventDraft.MaxLength, cut.Text.Length);
        Assert.EndsWith("\U0001F600…", cut.Detail, StringComparison.Ordinal);
        Assert.Throws<ArgumentException>(() =>
            EventDraft.Validate([cut with { Id = new string('x', EventDraft.MaxLength + 1) }])
        );
        Assert.ThrowsAny<ArgumentException>(() =>
            EventDraft.Validate([.. Enumerable.Repeat(cut, IClusterEvents.MaxEvents + 1)])
        );
    }

    private static ClusterEvent Event(string id, DateTimeOffset time, string kind) =>
        new(id, time, "b", kind, EventLevel.Info, id);
}
