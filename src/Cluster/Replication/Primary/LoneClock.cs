using System.Globalization;
using Diststore.Core.Model.Health;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>The wall clock of a lone node, which only the time that the node already knows can contradict.</summary>
/// <param name="Wall">The wall clock.</param>
/// <param name="Known">A lower bound of the cluster's time, unless a clock was ahead earlier.</param>
internal readonly record struct LoneClock(DateTimeOffset Wall, DateTimeOffset Known)
{
    // An operator may need this long to copy the command from the error.
    private static readonly TimeSpan ConfirmationTolerance = TimeSpan.FromHours(1);

    /// <summary>Tells the operator why the time is open, and what to do.</summary>
    public string Doubt =>
        $"{RefusalText.TimeIsOpen}, because the clock of the only node shows {Format(Wall)}, "
        + $"but by its stored time it is at least {Format(Known)}; correct the clock, "
        + $"or if it is right, run 'diststore config set Masters:ConfirmedTime {Format(Wall)}'";

    /// <summary>Returns whether the node may follow this clock.</summary>
    /// <param name="confirmed">The setting <c>Masters:ConfirmedTime</c>.</param>
    public bool IsTrusted(DateTimeOffset? confirmed) =>
        Known - Wall < ClockRound.ToleranceOfTwo || (confirmed - Wall)?.Duration() < ConfirmationTolerance;

    private static string Format(DateTimeOffset time) =>
        string.Create(CultureInfo.InvariantCulture, $"{time.UtcDateTime:s}Z");
}
