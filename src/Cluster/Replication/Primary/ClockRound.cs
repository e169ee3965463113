using System.Globalization;
using Diststore.Core.Model.Health;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>The bounds of what a wall clock showed at the start of a round. It was read within the round trip.</summary>
/// <param name="Node">The node's name.</param>
/// <param name="Min">The lower bound.</param>
/// <param name="Max">The upper bound.</param>
/// <param name="ClusterTime">The time that the node has kept from a former primary, if any.</param>
internal sealed record ClockReading(string Node, DateTimeOffset Min, DateTimeOffset Max, DateTimeOffset? ClusterTime);

/// <summary>One reading of the nodes' wall clocks, and what follows from it if most clocks are right.</summary>
/// <param name="Time">The cluster's time at the start of the round.</param>
/// <param name="Timestamp">The start of the round.</param>
/// <param name="Readings">The clocks that have answered.</param>
/// <param name="NodeCount">The number of clocks, with those that have not answered.</param>
internal sealed record ClockRound(DateTimeOffset Time, long Timestamp, ClockReading[] Readings, int NodeCount)
{
    /// <summary>Clocks that differ by less than this agree.</summary>
    public static readonly TimeSpan Tolerance = TimeSpan.FromSeconds(2);

    /// <summary>No third clock can decide between two, so a small difference must not stop writes for good.</summary>
    public static readonly TimeSpan ToleranceOfTwo = TimeSpan.FromMinutes(1);

    private const int MaxClocksNamed = 7;

    public bool HasMajority => Readings.Length >= Majority;

    /// <summary>The nearest time to <see cref="Time"/> that no majority finds too early or too late.</summary>
    public DateTimeOffset Corrected =>
        new(
            Math.Clamp(Time.UtcTicks, Earliest(Readings, Majority).UtcTicks, Latest(Readings, Majority).UtcTicks),
            TimeSpan.Zero
        );

    private int Majority => (NodeCount / 2) + 1;

    /// <summary>Returns the time on which enough clocks agree; null if they leave it open.</summary>
    /// <param name="stored">The last time in the store. A clock that is behind it is wrong.</param>
    /// <param name="trustsOneAnswer">True to follow a clock although no other one has answered.</param>
    public DateTimeOffset? Decide(DateTimeOffset? stored, bool trustsOneAnswer)
    {
        // A majority overrules the stored time, because that may be from clocks which have been corrected since.
        if (HasMajority && Latest(Readings, Majority) - Earliest(Readings, Majority) < Tolerance)
        {
            return Corrected;
        }

        if (Readings.Max(static one => one.ClusterTime) is { } kept)
        {
            return kept;
        }

        // One more clock must agree than can still be wrong.
        ClockReading[] plausible = Array.FindAll(Readings, one => !IsBehind(one, stored));
        int wrong = Readings.Length - plausible.Length;
        int quorum = NodeCount == 2 ? 1 : NodeCount - Majority - wrong + 1;
        if (quorum < 1 || plausible.Length < quorum || (Readings.Length == 1 && !trustsOneAnswer))
        {
            return null;
        }

        DateTimeOffset one = Earliest(plausible, quorum);
        DateTimeOffset other = Latest(plausible, quorum);
        bool agree = (one - other).Duration() < (NodeCount == 2 ? ToleranceOfTwo : Tolerance);
        return agree ? new[] { one, other }.Min() : null;
    }

    /// <summary>Returns a time at which no key expires early, for as long as the time is open.</summary>
    public DateTimeOffset LowerBound(DateTimeOffset? stored)
    {
        // A store without a time is new, or of format 10.
        DateTimeOffset? byClocks = HasMajority || stored is null ? Earliest(Readings, Majority) : null;
        return new[] { stored, byClocks }.Max()!.Value;
    }

    /// <summary>Tells the operator why the time is open, and what to do.</summary>
    public string DescribeDoubt(DateTimeOffset? stored)
    {
        IEnumerable<string> clocks = Readings.OrderBy(static one => one.Max).Take(MaxClocksNamed).Select(Describe);
        string advice = Readings.Length < NodeCount ? ", or start the other nodes" : "";
        return $"{RefusalText.TimeIsOpen}, because too few clocks agree: {string.Join(", ", clocks)}; "
            + $"correct the wrong ones{advice}";

        string Describe(ClockReading one) =>
            string.Create(CultureInfo.InvariantCulture, $"{one.Node} shows {one.Max.UtcDateTime:s}Z")
            + (IsBehind(one, stored) ? " (before the last write)" : "");
    }

    private static bool IsBehind(ClockReading one, DateTimeOffset? stored) => one.Max + Tolerance < stored;

    // That many clocks are at least this late. If there are fewer, all are.
    private static DateTimeOffset Earliest(ClockReading[] readings, int count) =>
        readings.Select(static one => one.Min).OrderDescending().Take(count).Last();

    // That many clocks are at most this late. Two majorities share a clock, so for them this is not before Earliest.
    private static DateTimeOffset Latest(ClockReading[] readings, int count) =>
        readings.Select(static one => one.Max).Order().Take(count).Last();
}
