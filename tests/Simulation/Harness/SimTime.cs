using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Simulation.Harness;

/// <summary>
/// Decides which wall clocks are wrong, and records the cluster's time whenever a primary orders a batch. In most runs
/// one machine has a wrong clock, and the cluster's time must stay right. In the others, all clocks are wrong.
/// </summary>
internal sealed class SimTime(Pump pump, SimOptions options)
{
    // Far less than the error of a wrong clock. It covers the drift of a primary that reaches no majority for long.
    private static readonly TimeSpan MaxError = TimeSpan.FromSeconds(3);

    // A primary that begins so late may have given up waiting for a majority of the clocks.
    private static readonly TimeSpan LateStart = TimeSpan.FromSeconds(4.5);

    private readonly Dictionary<MasterId, (SimClock Clock, List<Sample> Samples)> _primaries = [];
    private readonly int _wrongNode = pump.Random.Next(options.Nodes);
    private (MasterId? Id, TimeSpan Since) _elected;

    /// <summary>False if the faults of this run excuse a wrong time.</summary>
    public bool MustBeRight { get; set; } = options.AreClocksRight || pump.Random.Next(4) > 0;

    public bool MayBeWrong(SimNode node) => !MustBeRight || node.Number == _wrongNode;

    public bool StartsWrong(SimNode node) => !options.AreClocksRight && MayBeWrong(node);

    public void OnView(MasterView view)
    {
        if (view.Primary != _elected.Id)
        {
            _elected = (view.Primary, pump.Elapsed);
        }
    }

    public void OnOrdered(Node primary, SimClock clock, LogPosition last)
    {
        TimeSpan error = primary.UtcNow - SimClock.TrueTimeAt(pump.Now);
        if (_primaries.TryAdd(primary.Id, (clock, [])))
        {
            MustBeRight &= error.Duration() <= MaxError || pump.Elapsed - _elected.Since < LateStart;
        }

        pump.Require(!MustBeRight || error.Duration() <= MaxError, $"the time of {primary.Name} is off by {error}");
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
