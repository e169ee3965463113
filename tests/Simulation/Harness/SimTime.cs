using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Simulation.Harness;

/// <summary>
/// Decides which wall clocks are wrong, and records the cluster's time whenever a primary orders a batch. In most runs
/// one machine has a wrong clock, and the cluster's time must stay right. In the others, all clocks are wrong,
/// most by the same amount, and each can jump.
/// </summary>
internal sealed class SimTime(Pump pump, SimOptions options)
{
    // Far less than the error of a wrong clock. It covers the drift of a primary that reaches no majority for long.
    private static readonly TimeSpan MaxError = TimeSpan.FromSeconds(3);

    private readonly Dictionary<MasterId, (SimClock Clock, List<Sample> Samples)> _primaries = [];
    private readonly int _wrongNode = pump.Random.Next(options.Nodes);

    /// <summary>False if the faults of this run excuse a wrong time.</summary>
    public bool MustBeRight { get; set; } = options.AreClocksRight || pump.Random.Next(4) > 0;

    public bool MayBeWrong(SimNode node) => !MustBeRight || node.Number == _wrongNode;

    /// <summary>Returns the error of a machine's clock after a start; null for a random one.</summary>
    public TimeSpan? ErrorAtStart(SimNode node)
    {
        if (!options.AreClocksRight && node.Number == _wrongNode)
        {
            return null;
        }

        return MustBeRight ? TimeSpan.Zero : TimeSpan.FromHours(_wrongNode + 1);
    }

    /// <summary>Checks that no key can expire early: the time is never ahead, and right when a key gets its expiry.</summary>
    public void OnOrdered(Node primary, SimClock clock, Batch batch)
    {
        LogPosition last = batch.Last;
        TimeSpan error = primary.UtcNow - SimClock.TrueTimeAt(pump.Now);
        bool setsExpiry = batch.Entries.Any(static entry =>
            entry.ExpiresAt is not null && !SystemKeys.IsSystem(entry.Key)
        );
        bool isRight = error <= MaxError && (error >= -MaxError || !setsExpiry);
        pump.Require(!MustBeRight || isRight, $"the time of {primary.Name} is off by {error}");
        _primaries.TryAdd(primary.Id, (clock, []));
        _primaries[primary.Id].Samples.Add(new Sample(pump.Now, last, primary.UtcNow - clock.MonotonicAt(pump.Now)));
    }

    /// <summary>
    /// Returns the bounds of a primary's time from the write of a version until a virtual time. Returns null if they
    /// are unknown, or if that time has jumped.
    /// </summary>
    public PrimaryClock? Find(MasterId primary, LogPosition version, long until)
    {
        if (!_primaries.TryGetValue(primary, out var known))
        {
            return null;
        }

        int first = FindFirst(known.Samples, sample => sample.Last >= version);
        int last = FindFirst(known.Samples, sample => sample.At > until);
        if (last == known.Samples.Count || first > last)
        {
            return null;
        }

        DateTimeOffset[] anchors = [.. known.Samples[first..(last + 1)].Select(static sample => sample.Anchor)];
        var clock = new PrimaryClock(known.Clock, anchors.Min(), anchors.Max());
        return clock.MaxAnchor - clock.MinAnchor < TimeSpan.FromSeconds(1) ? clock : null;
    }

    private static int FindFirst(List<Sample> samples, Predicate<Sample> isReached) =>
        ~samples.BinarySearch(default, Comparer<Sample>.Create((sample, _) => isReached(sample) ? 1 : -1));

    // Anchor is the cluster's time minus the process's monotonic time. Only a correction changes it.
    private readonly record struct Sample(long At, LogPosition Last, DateTimeOffset Anchor);
}

/// <summary>The bounds of a primary's time, over a span in which it may have been corrected a little.</summary>
internal sealed record PrimaryClock(SimClock Clock, DateTimeOffset MinAnchor, DateTimeOffset MaxAnchor)
{
    public DateTimeOffset EarliestAt(long time) => MinAnchor + Clock.MonotonicAt(time);

    public DateTimeOffset LatestAt(long time) => MaxAnchor + Clock.MonotonicAt(time);
}
