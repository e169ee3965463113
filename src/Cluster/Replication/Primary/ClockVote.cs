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

    // The longest wait for a majority that agrees, after a start of all nodes. Machines do not start at the same
    // moment.
    private static readonly TimeSpan MaxFirstWait = TimeSpan.FromSeconds(5);

    // Clocks that differ by less than this agree, and smaller corrections are not logged.
    private static readonly TimeSpan Tolerance = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Gives a time to a node that has inherited none from a former primary. Must end before the first batch. If no
    /// majority agrees, it takes the time that another node has kept. Without such a node, the earlier clock wins after
    /// a while, because the later one could expire all entries at once.
    /// </summary>
    public async Task StartAsync()
    {
        long startedAt = context.Timestamp;
        while (!context.Clock.HasAnchor && !primary.HasEnded && await ReadClocksAsync() is { } round)
        {
            bool doMostAgree = round.HasMajority && round.Latest - round.Earliest < Tolerance;
            DateTimeOffset? time = doMostAgree ? round.Corrected : round.Readings.Max(static one => one.ClusterTime);

            // A round that has lasted through a pause of this process has only its own clock.
            bool beganLate = context.Time.GetElapsedTime(startedAt, round.Timestamp) >= MaxFirstWait;
            if (time is not null || round.Readings.Length == round.NodeCount || beganLate)
            {
                SetTime(round, time ?? round.Earliest);
                return;
            }

            await context.Delay(NodeContext.RetryPause);
        }
    }

    /// <summary>Corrects the time until the role ends.</summary>
    public async Task RunAsync()
    {
        while (!primary.HasEnded)
        {
            await context.DelayToNextPeriod(Period);
            if (primary.IsReady && await ReadClocksAsync() is { HasMajority: true } round)
            {
                SetTime(round, round.Corrected);
            }
        }
    }

    private void SetTime(Round round, DateTimeOffset time)
    {
        // A node that has lost the role takes its time from the next primary.
        if (primary.HasEnded)
        {
            return;
        }

        context.Clock.Set(time, round.Timestamp);
        if ((time - round.Time).Duration() > Tolerance)
        {
            context.Log.TimeCorrected(time - round.Time);
        }
    }

    // Returns null if this is the only node. Its wall clock then rules.
    private async Task<Round?> ReadClocksAsync()
    {
        IEnumerable<string> members = context.Transport.Members.Where(name => !context.Services.IsCacheOnly(name));
        string[] nodes = [.. members.Union([context.Name])];

        // Voters count even while they are down. Otherwise the last node would be a majority by itself.
        int count = Math.Max(nodes.Length, context.Services.Voters().Voters.Length);
        if (count == 1)
        {
            context.Clock.UseWallClock();
            return null;
        }

        DateTimeOffset time = context.UtcNow;
        long timestamp = context.Timestamp;
        Reading?[] readings = await Task.WhenAll(nodes.Select(name => ReadClockAsync(name, timestamp)));
        return new Round(time, timestamp, [.. readings.OfType<Reading>()], count);
    }

    private async Task<Reading?> ReadClockAsync(string name, long startedAt)
    {
        NodeDetails? details =
            name == context.Name
                ? new NodeDetails(Clock: context.Time.GetUtcNow())
                : (await context.CallAsync(name, static node => node.Peer.PingAsync(write: false)))?.Details;
        TimeSpan roundTrip = context.TimeSince(startedAt);
        return details is null
            ? null
            : new Reading(details.Clock - roundTrip, details.Clock, details.ClusterTime - roundTrip);
    }

    // The bounds of what a wall clock showed at the start of the round. The node read it within the round trip.
    private sealed record Reading(DateTimeOffset Min, DateTimeOffset Max, DateTimeOffset? ClusterTime);

    // Time is the cluster's time at the start of the round.
    private sealed record Round(DateTimeOffset Time, long Timestamp, Reading[] Readings, int NodeCount)
    {
        public bool HasMajority => Readings.Length >= Majority;

        // A majority of the clocks is at least this late. Without a majority, all that have answered are.
        public DateTimeOffset Earliest =>
            Readings.Select(static one => one.Min).OrderDescending().Take(Majority).Last();

        // A majority of the clocks is at most this late. Two majorities share a clock, so this is not before Earliest.
        public DateTimeOffset Latest => Readings.Select(static one => one.Max).Order().Take(Majority).Last();

        public DateTimeOffset Corrected =>
            new(Math.Clamp(Time.UtcTicks, Earliest.UtcTicks, Latest.UtcTicks), TimeSpan.Zero);

        private int Majority => (NodeCount / 2) + 1;
    }
}
