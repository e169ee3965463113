using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>
/// Keeps the <see cref="ClusterClock"/> of the primary with the wall clocks of most nodes. The time moves only if a
/// majority finds it too early, or a majority too late, and only as far as that majority agrees. So it never leaves the
/// range of the right clocks, as long as those are the majority. Cache-only nodes have no say. Node scheduler only.
/// </summary>
internal sealed class ClockVote(NodeContext context, PrimaryState primary)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2);

    // The pause between two rounds while the time is open.
    private static readonly TimeSpan OpenPeriod = TimeSpan.FromMilliseconds(250);

    // After a start of all nodes, the longest wait of all requests for clocks that agree. Machines do not start at the
    // same moment. Afterwards only the writes with an expiry wait.
    private static readonly TimeSpan MaxFirstWait = TimeSpan.FromSeconds(5);

    // A confirmation counts only for the start during which it is given. A machine can boot with the same wrong time
    // again.
    private readonly DateTimeOffset? _formerConfirmation = context.ClusterSettings.ConfirmedTime;

    private bool _hasReportedDoubt;
    private bool _followsOwnClock; // true while this is the only node, once it has trusted its clock
    private bool _doubtsOnlyItself; // true if its own clock has left the time open, and no other one has answered

    private bool HasAbsentPartner =>
        primary.View.Other is not null
        || context.Services.Down().Count > 0
        || context.Services.Voters().Voters.Any(voter => voter.Name is { } name && name != context.Name);

    /// <summary>
    /// Gives a time to a node that has inherited none from a former primary. Must end before the first batch.
    /// </summary>
    public async Task StartAsync()
    {
        long startedAt = context.Timestamp;
        while (
            context.Clock is { Certain: null, Doubt: null } && !primary.HasEnded && await ReadClocksAsync() is { } round
        )
        {
            // A round that has lasted through a pause of this process has only its own clock.
            bool beganLate = context.Time.GetElapsedTime(startedAt, round.Timestamp) >= MaxFirstWait;
            if (round.Decide(context.State.LastTime, trustsOneAnswer: beganLate) is { } time)
            {
                SetTime(round, time);
            }
            else if (beganLate || round.Readings.Length == round.NodeCount)
            {
                _doubtsOnlyItself = round is { NodeCount: 2, Readings: [_] };
                LeaveOpen(round, round.LowerBound(context.State.LastTime));
            }
            else
            {
                await context.Delay(NodeContext.RetryPause);
            }
        }
    }

    /// <summary>Corrects the time until the role ends.</summary>
    public async Task RunAsync()
    {
        while (!primary.HasEnded)
        {
            await context.DelayToNextPeriod(context.Clock.Doubt is null ? Period : OpenPeriod);
            if (primary.IsReady && await ReadClocksAsync() is { } round)
            {
                Correct(round);
            }
        }
    }

    private void Correct(ClockRound round)
    {
        if (context.Clock.Doubt is null)
        {
            if (round.HasMajority)
            {
                SetTime(round, round.Corrected);
            }
        }
        else if (round.Decide(context.State.LastTime, trustsOneAnswer: _doubtsOnlyItself) is { } time)
        {
            SetTime(round, time);
        }
        else
        {
            LeaveOpen(round, round.LowerBound(round.Time));
        }
    }

    private void SetTime(ClockRound round, DateTimeOffset time)
    {
        // A node that has lost the role takes its time from the next primary.
        if (primary.HasEnded)
        {
            return;
        }

        context.Clock.Set(time, round.Timestamp);
        if ((time - round.Time).Duration() > ClockRound.Tolerance)
        {
            context.Log.TimeCorrected(time - round.Time);
        }

        EndDoubt();
    }

    // A step of the clock is followed later on, because NTP often corrects a clock only after the node has started.
    private void FollowOwnClock()
    {
        DateTimeOffset known = new[] { context.State.LastTime, context.UtcNow }.Max()!.Value;
        var clock = new LoneClock(context.Time.GetUtcNow(), known);
        DateTimeOffset? confirmed = context.ClusterSettings.ConfirmedTime;
        _followsOwnClock |= clock.IsTrusted(confirmed == _formerConfirmation ? null : confirmed);
        if (_followsOwnClock)
        {
            context.Clock.UseWallClock();
            EndDoubt();
        }
        else
        {
            LeaveOpen(known, context.Timestamp, clock.Doubt);
        }
    }

    private void EndDoubt()
    {
        if (_hasReportedDoubt)
        {
            _hasReportedDoubt = false;
            context.Log.TimeIsKnown();
            context.Events.TimeIsKnown();
        }
    }

    private void LeaveOpen(ClockRound round, DateTimeOffset lowerBound) =>
        LeaveOpen(lowerBound, round.Timestamp, round.DescribeDoubt(context.State.LastTime));

    private void LeaveOpen(DateTimeOffset lowerBound, long timestamp, string doubt)
    {
        if (primary.HasEnded)
        {
            return;
        }

        context.Clock.Set(lowerBound, timestamp, doubt: doubt);
        if (!_hasReportedDoubt)
        {
            _hasReportedDoubt = true;
            context.Log.TimeIsOpen(doubt);
            context.Events.TimeIsOpen(doubt);
        }
    }

    // If this is the only node, sets the time by its own clock, and returns null.
    private async Task<ClockRound?> ReadClocksAsync()
    {
        IEnumerable<string> members = context.Transport.Members.Where(name => !context.Services.IsCacheOnly(name));
        string[] nodes = [.. members.Union([context.Name])];

        // Voters count even while they are down. Otherwise the last node would be a majority by itself. A primary that
        // is no voter knows only from the view that there are at least three.
        int minVoters = primary.View.NeedsTwoDisks && !context.Services.IsStandalone ? VoterReport.MinToSpareOne : 0;
        int count = Math.Max(nodes.Length, Math.Max(minVoters, context.Services.Voters().Voters.Length));

        // Of two nodes, one may start a moment before the other.
        count = count == 1 && HasAbsentPartner ? 2 : count;
        if (count == 1)
        {
            FollowOwnClock();
            return null;
        }

        _followsOwnClock = false;
        DateTimeOffset time = context.UtcNow;
        long timestamp = context.Timestamp;
        ClockReading?[] readings = await Task.WhenAll(nodes.Select(name => ReadClockAsync(name, timestamp)));
        _doubtsOnlyItself &= readings.Count(static reading => reading is not null) == 1;
        return new ClockRound(time, timestamp, [.. readings.OfType<ClockReading>()], count);
    }

    private async Task<ClockReading?> ReadClockAsync(string name, long startedAt)
    {
        NodeDetails? details =
            name == context.Name
                ? new NodeDetails(Clock: context.Time.GetUtcNow())
                : (await context.CallAsync(name, static node => node.Peer.PingAsync(write: false)))?.Details;
        TimeSpan roundTrip = context.TimeSince(startedAt);
        return details is null
            ? null
            : new ClockReading(name, details.Clock - roundTrip, details.Clock, details.ClusterTime - roundTrip);
    }
}
