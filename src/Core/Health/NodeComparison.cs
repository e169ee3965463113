using System.Globalization;

namespace Diststore.Core.Health;

/// <summary>Finds the problems of a node that show only beside the others. Pure functions of one round of pings.</summary>
internal static class NodeComparison
{
    /// <summary>The free bytes below which a disk counts as full.</summary>
    private const long MinFreeBytes = 16 << 20;

    /// <summary>The largest difference of clocks that is accepted. It exceeds the time that a round of pings can take.</summary>
    private static readonly TimeSpan MaxClockOffset = TimeSpan.FromSeconds(5);

    /// <summary>Returns the warnings about a node, without its name.</summary>
    public static IEnumerable<string> WarningsOf(PingReply node, IReadOnlyCollection<PingReply> all)
    {
        PingReply usual = MedianOf(all);
        TimeSpan offset = node.Clock - usual.Clock;
        if (offset.Duration() > MaxClockOffset)
        {
            yield return string.Create(
                CultureInfo.InvariantCulture,
                $"its clock is {offset.Duration().TotalSeconds:N0} s {(offset > TimeSpan.Zero ? "ahead of" : "behind")} that of {usual.Id.Name}, ")
                + "so keys expire at the wrong time if the primary changes; synchronize the clocks";
        }

        long needed = all.Where(static other => other.Role == NodeRole.Primary).Select(static primary => primary.LiveBytes).FirstOrDefault();
        if (node.FreeBytes < MinFreeBytes)
        {
            yield return "its disk is full, so it cannot work as a master; free space";
        }
        else if (node is { IsEligible: true, Role: NodeRole.Copies } && node.FreeBytes + node.LiveBytes < needed)
        {
            yield return "its disk has less room than the masters' data takes, so it may fail as a master; free space, or set Masters:Eligible=false";
        }
    }

    // Of two clocks, the earlier one counts: a primary whose clock is ahead deletes keys too early.
    private static PingReply MedianOf(IEnumerable<PingReply> all)
    {
        PingReply[] sorted = [.. all.OrderBy(static node => node.Clock)];
        return sorted[(sorted.Length - 1) / 2];
    }
}
